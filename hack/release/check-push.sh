#!/usr/bin/env bash
# Fails unless the current user may push the images, and any further repositories, to REGISTRY.
# It does nothing if REGISTRY is empty.
#
#	hack/release/check-push.sh [REPOSITORY...]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

[[ -n ${REGISTRY:-} ]] || exit 0
commands=()
for command in cmd/*; do
	# These two are in the agent's image.
	[[ $command == cmd/holdfast-auth || $command == cmd/holdfast-logs ]] || commands+=("$command")
done
repositories=("${commands[@]#cmd/}" holdfast-haproxy "$@")
echo "registry: checking push access to $REGISTRY"
CGO_ENABLED=0 go -C hack/release build -ldflags=-w -o "$PWD/bin/tools/" ./checkpush
bin/tools/checkpush "${repositories[@]/#/$REGISTRY/}"
