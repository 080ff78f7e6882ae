#!/usr/bin/env bash
# Runs the agent's tests against several HAProxy versions. "installed" is the HAProxy on the PATH,
# which is 2.6 on Debian 12. hack/haproxy.sh provides the others.
#
#	hack/haproxy-matrix.sh 'installed 3.0 3.2 3.4' [GO-TEST-FLAG]...
set -euo pipefail
cd "$(dirname "$0")/.."

read -ra versions <<<"${1:?a list of versions}"
shift

status=0
for version in "${versions[@]}"; do
	binary=haproxy
	if [[ $version != installed ]]; then
		binary=$PWD/_output/haproxy/$version/haproxy
		hack/haproxy.sh "$version" "$binary"
	fi
	banner=$("$binary" -v)
	echo "haproxy-matrix: ${banner%%$'\n'*}"
	HOLDFAST_TEST_HAPROXY=$binary HOLDFAST_TEST_FULL=${HOLDFAST_TEST_FULL-1} CI=1 \
		CGO_ENABLED=0 go test -ldflags=-w -count=1 -vet=off -timeout 30m "$@" ./internal/agent/... || status=1
done
exit $status
