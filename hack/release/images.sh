#!/usr/bin/env bash
# Builds the container images without a Docker daemon.
#
#	hack/release/images.sh v0.3.0 DIRECTORY
#
# The directory receives an OCI layout (layout/), digests.txt, SBOMs (sbom/) and base.txt, which has
# the value of HAPROXY_IMAGE that repeats the build. This script must work with macOS's bash 3.2.
#
#	ARCHS          architectures to build (default: amd64 arm64)
#	REGISTRY       registry to push to (default: do not push)
#	HAPROXY_IMAGE  base image of the proxy and the controller (default: the official image); for tests,
#	               "stand-in" pushes an imitation of the official image to REGISTRY, and uses it
#	UNRELEASED=1   reuse the build cache of "make build"; the result is not reproducible
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly version=${1:?a version, such as v0.3.0} out=${2:?a directory for the images} haproxy=3.4
read -ra archs <<<"${ARCHS:-amd64 arm64}"
hack/release/check-push.sh
export CGO_ENABLED=0
tools=$PWD/bin/tools
binaries=$(mktemp -d)
trap 'rm -rf "$binaries"' EXIT
base=${HAPROXY_IMAGE:-haproxy:$haproxy}
mirror=''
if [[ $base == stand-in ]]; then mirror=$(hack/setup/debian-mirror.sh); fi

images() {
	"$tools/images" -binaries "$binaries" -out "$out" -version "$version" -registry "${REGISTRY:-}" \
		-created "${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}" -archs "${archs[*]}" -base "$base" \
		-haproxy "hack/release/haproxy-$haproxy.lock" -mirror "$mirror" -cache _output/debs "$1"
}

# with_current_lock repeats a command after exit code 3, which means that a pinned package is gone.
# Mirrors keep only the newest version.
with_current_lock() {
	"$@" || {
		(($? == 3)) || exit 1
		hack/setup/haproxy-lock.sh "$haproxy" >&2
		echo "images: updated the pinned packages; commit hack/release/haproxy-$haproxy.lock" >&2
		"$@"
	}
}

# Omit local paths and build IDs, so that the build is reproducible.
flags=(-trimpath -buildvcs=false)
[[ -z ${UNRELEASED:-} ]] || flags=(-buildvcs=false)

echo "images: building the tools"
mkdir -p "$tools" "$out/sbom"
(cd hack/release && go build -p "${JOBS:-2}" -ldflags=-w -o "$tools/" ./images github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod)

if [[ $base == stand-in ]]; then
	base=${REGISTRY:?the stand-in needs a registry}/holdfast-haproxy:stand-in
	with_current_lock images stand-in
fi
base=$(images resolve) || {
	echo "images: set HAPROXY_IMAGE to an image of HAProxy $haproxy that this machine can pull." >&2
	exit 1
}
echo "images: HAProxy comes from $base"

for arch in "${archs[@]}"; do
	echo "images: building the binaries for $arch"
	mkdir "$binaries/$arch"
	GOOS=linux GOARCH=$arch go build -p "${JOBS:-2}" "${flags[@]}" \
		-ldflags "-s -w -buildid= $(hack/build/version-flags.sh "$version")" -o "$binaries/$arch/" ./cmd/...
	for binary in "$binaries/$arch"/*; do
		"$tools/cyclonedx-gomod" bin -json -noserial -notimestamp -version "$version" \
			-output "$out/sbom/${binary##*/}-$arch.cdx.json" "$binary" 2>/dev/null
	done
done

images build
