#!/usr/bin/env bash
# Copies the programs and the HAProxy of the previous release to bin/previous, for "make test-upgrade".
#
#	hack/test/previous-release.sh COMMIT [BUILT-CHECKOUT]
#
# Without a checkout, it builds COMMIT in _output/previous.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly commit=$1 checkout=${2:-_output/previous}
if (($# == 1)); then
	rm -rf "$checkout"
	git clone --quiet --shared --no-checkout . "$checkout"
	git -C "$checkout" checkout --quiet --detach "$commit"
	MAKEFLAGS='' make --no-print-directory -C "$checkout" build
fi

rm -rf bin/previous
mkdir bin/previous
cp "$checkout"/bin/holdfast-* "$checkout"/bin/kubectl-retained bin/previous
hack/setup/haproxy.sh "$(sed -n 's/.*image: haproxy://p' "$checkout/manifests/base/proxy/deployment.yaml")" "$PWD/bin/previous-haproxy"
cp bin/containers/previous-haproxy bin/previous/haproxy
