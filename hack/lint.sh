#!/usr/bin/env bash
# Static checks over the product module. Generated code is not judged.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

words='[Ff]olders?|[Nn]obody|[Ss]omebody|[Aa]nybody|[Ee]verybody|[Ww]hoever|[Tt]old|[Aa]new|[Ss]ightings?|[Rr]enounce|of the past|by guess|ways? back|took back'
echo "lint: words of our own where Kubernetes, HAProxy or Go have one"
if git grep -nwE "$words" -- ':!hack/lint.sh' ':!test/sim/leases.go'; then
	echo "lint: name the actor, or say directory, again, reported, stale, rollback" >&2
	exit 1
fi

tools=$PWD/_output/tools
echo "lint: building the checkers (first time: about a minute)"
mkdir -p "$tools"
(cd hack/tools && GOBIN=$tools go install -p 2 tool)

packages=$(go list ./... | grep -v /generated/)
echo "lint: go vet"
# shellcheck disable=SC2086
go vet $packages
echo "lint: staticcheck"
# shellcheck disable=SC2086
"$tools/staticcheck" $packages
echo "lint: contextual and structured logging"
# shellcheck disable=SC2086
"$tools/logcheck" -check-contextual -check-structured $packages
