#!/usr/bin/env bash
# Logs in to the host of REGISTRY, and stores the credentials where docker login would. It prompts
# for them unless REGISTRY_USERNAME and REGISTRY_PASSWORD are set.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

: "${REGISTRY:?set it to the host of a registry}"
login=(bin/helm registry login "${REGISTRY%%/*}" --registry-config "${DOCKER_CONFIG:-$HOME/.docker}/config.json")
[[ $REGISTRY != localhost:* && $REGISTRY != 127.* ]] || login+=(--plain-http)
if [[ -n ${REGISTRY_PASSWORD:-} ]]; then
	"${login[@]}" --username "${REGISTRY_USERNAME:?}" --password-stdin <<<"$REGISTRY_PASSWORD"
else
	"${login[@]}"
fi
