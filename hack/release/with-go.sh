#!/usr/bin/env bash
# Runs a command with the given Go, unless the local Go is at least as new. The go command looks for that version
# on PATH, and otherwise downloads it from the module proxy. This script must work with macOS's bash 3.2.
#
#	hack/release/with-go.sh go1.26.12 COMMAND...
#
# A toolchain line in go.mod would also apply to the demo and the tests, and GOTOOLCHAIN=local would disable it.
set -euo pipefail

readonly minimum=${1:?a version of Go, such as go1.26.12}
shift

read -r current _ <<<"$(go env GOVERSION)"
oldest=$(printf '%s\n' "$minimum" "$current" | sort -t. -k2,2n -k3,3n | head -n 1)
if [[ $oldest != "$minimum" ]]; then
	export GOTOOLCHAIN=$minimum
	go version || {
		echo "release: could not get $minimum, which has security fixes that $current lacks." >&2
		echo "release: install it or a later Go. To build without those fixes, set RELEASE_GO=$current." >&2
		exit 1
	}
fi
exec "$@"
