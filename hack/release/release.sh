#!/usr/bin/env bash
# Builds a release: the images, the Helm chart and the install-*.yaml files. The
# chart and the install files reference the images by digest. If REGISTRY is set, the images and
# the chart are pushed to it. If COSIGN_KEY is set, they are signed; see hack/release/sign.sh. GoReleaser
# builds the kubectl plugin. hack/release/images.sh lists more settings. This script must work with macOS's bash 3.2.
#
#	hack/release/release.sh v0.3.0 DIRECTORY
#
# Before it builds anything, it checks that you may push to these repositories below REGISTRY: holdfast-agent,
# holdfast-apiserver, holdfast-controller, holdfast-haproxy, holdfast-issuer, kubectl-retained and charts/holdfast.
# Create them if your registry does not do so on the first push. To install the chart from
# oci://REGISTRY/charts/holdfast, run "helm registry login" first.
#
# HAPROXY_IMAGE replaces the base image haproxy:3.4 with another one, by tag or digest. It needs HAProxy 3.4 on its
# PATH, with OpenSSL, PCRE2 and the Prometheus exporter, the file /etc/ssl/certs/ca-certificates.crt, and /bin/sh,
# which starts HAProxy in the proxy pod. images/base.txt records the image with its digest.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly version=${1:?a version, such as v0.3.0} out=${2:?a directory} helm=$PWD/bin/helm
[[ -z ${COSIGN_KEY:-} ]] || hack/release/sign.sh # check the key before building
hack/release/images.sh "$version" "$out/images"

# Write the image digests into a copy of the chart.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r charts/holdfast "$work/"
{
	printf 'registry: "%s"\nimages:\n' "${REGISTRY:-}"
	while IFS=':@' read -r name tag digest; do
		printf '  %s: {repository: %s, tag: "%s", digest: "%s"}\n' "${name#holdfast-}" "$name" "$tag" "$digest"
	done < <(sed 's|.*/||' "$out/images/digests.txt")
} >"$work/holdfast/images.yaml"
"$helm" package "$work/holdfast" --version "${version#v}" --app-version "$version" --destination "$out"

hack/release/install-files.sh "$work/holdfast" "$out"

if [[ -n ${REGISTRY:-} ]]; then
	push=("$helm" push)
	[[ $REGISTRY != localhost:* && $REGISTRY != 127.* ]] || push+=(--plain-http)
	# Helm prefers its own credentials. Use the ones that were checked and that pushed the images.
	for file in "${DOCKER_CONFIG:-$HOME/.docker}/config.json" "${REGISTRY_AUTH_FILE:-}" "${XDG_RUNTIME_DIR:-}/containers/auth.json"; do
		[[ -f $file ]] || continue
		push+=(--registry-config "$file")
		break
	done
	"${push[@]}" "$out/holdfast-${version#v}.tgz" "oci://$REGISTRY/charts" 2>&1 | tee "$work/pushed"
fi

if [[ -n ${COSIGN_KEY:-} ]]; then
	artifacts=("$out/holdfast-${version#v}.tgz" "$out"/install-*.yaml)
	if [[ -n ${REGISTRY:-} ]]; then
		while read -r image; do artifacts+=("$image"); done <"$out/images/digests.txt"
		artifacts+=("$REGISTRY/charts/holdfast@$(sed -n 's/^Digest: //p' "$work/pushed")")
	fi
	hack/release/sign.sh "${artifacts[@]}"
fi
