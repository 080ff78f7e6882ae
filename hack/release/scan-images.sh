#!/usr/bin/env bash
# Scans the images of an OCI layout with Grype, for every architecture. It fails if an image has a
# high or critical vulnerability, whether or not a fix exists.
#
#	hack/release/scan-images.sh LAYOUT
set -euo pipefail

layout=$(realpath "${1:?the OCI layout that hack/release/images.sh has written}")
# Grype reads only layouts that contain a single image.
single=$(mktemp -d)
trap 'rm -rf "$single"' EXIT
cp -r "$layout"/{blobs,oci-layout} "$single"

status=0
images=$(jq -r '.manifests[] | "\(.annotations["org.opencontainers.image.ref.name"]) \(.digest)"' "$layout/index.json")
while read -r name digest; do
	index=$layout/blobs/${digest/://}
	architectures=$(jq -r '.manifests[].platform.architecture' "$index")
	for arch in $architectures; do
		echo "scan: $name for $arch"
		jq --arg arch "$arch" '.manifests |= map(select(.platform.architecture == $arch))' "$index" >"$single/index.json"
		grype "oci-dir:$single" --platform "linux/$arch" --fail-on high </dev/null || status=1
	done
done <<<"$images"
exit $status
