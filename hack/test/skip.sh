#!/bin/sh
# Reports that a check is skipped. In CI it fails instead, so that CI never passes by skipping.
#
#	hack/test/skip.sh CHECK REASON
if [ -n "${CI:-}" ]; then
	echo "CI must not skip $1, but $2" >&2
	exit 1
fi
echo "SKIPPED: $1, because $2" >&2
