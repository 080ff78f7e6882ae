#!/usr/bin/env bash
# Builds the container images without a Docker daemon.
#
#	hack/images.sh v0.1.0 DIRECTORY
#
# The directory receives an OCI layout (layout/), digests.txt and SBOMs (sbom/).
#
#	ARCHS          architectures to build (default: amd64 arm64)
#	REGISTRY       registry to push to (default: do not push)
#	DEBIAN_MIRROR  see hack/debian-mirror.sh
#	UNRELEASED=1   reuse the build cache of "make build"; the result is not reproducible
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly version=${1:?a version, such as v0.1.0} out=${2:?a directory for the images} haproxy=3.4
read -ra archs <<<"${ARCHS:-amd64 arm64}"
hack/check-push.sh
export CGO_ENABLED=0
tools=$PWD/_output/tools
binaries=$(mktemp -d)
trap 'rm -rf "$binaries"' EXIT
mirror=$(hack/debian-mirror.sh)

# Omit local paths and build IDs, so that the build is reproducible.
flags=(-trimpath -buildvcs=false)
[[ -z ${UNRELEASED:-} ]] || flags=(-buildvcs=false)

echo "images: building the tools"
mkdir -p "$tools" "$out/sbom"
(cd hack/release && go build -p "${JOBS:-2}" -ldflags=-w -o "$tools/" ./images github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod)
for arch in "${archs[@]}"; do
	echo "images: building the binaries for $arch"
	mkdir "$binaries/$arch"
	GOOS=linux GOARCH=$arch go build -p "${JOBS:-2}" "${flags[@]}" \
		-ldflags "-s -w -buildid= -X k8s.io/component-base/version.gitVersion=$version" -o "$binaries/$arch/" ./cmd/...
	for binary in "$binaries/$arch"/*; do
		"$tools/cyclonedx-gomod" bin -json -noserial -notimestamp -version "$version" \
			-output "$out/sbom/${binary##*/}-$arch.cdx.json" "$binary" 2>/dev/null
	done
done

images() {
	"$tools/images" -binaries "$binaries" -out "$out" -version "$version" -registry "${REGISTRY:-}" \
		-created "${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}" \
		-haproxy "hack/release/haproxy-$haproxy.lock" -mirror "$mirror" -cache _output/debs
}
images || {
	(($? == 3)) || exit 1
	# Exit code 3: a pinned package is gone, because mirrors keep only the newest version.
	hack/haproxy-lock.sh "$haproxy" >&2
	echo "images: updated the pinned packages; commit hack/release/haproxy-$haproxy.lock" >&2
	images
}
