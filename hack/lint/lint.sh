#!/usr/bin/env bash
# Runs the static checks. .golangci.yaml configures golangci-lint, including the import rules.
#
#	hack/lint/lint.sh MODULE-DIRECTORY...
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# golangci-lint is installed by version, not through hack/tools, because its authors do
# not support building it with other versions of its dependencies.
readonly golangci_version=v2.15.0
readonly root=$PWD tools=$PWD/bin/tools

if command -v shellcheck >/dev/null; then
	echo "lint: shellcheck"
	shellcheck hack/*/*.sh test/compatibility/freeze/freeze.sh .ci/run
else
	hack/test/skip.sh "the checks of the shell scripts" "shellcheck is not installed"
fi

echo "lint: building the linters (first time: a few minutes)"
mkdir -p "$tools"
GOBIN=$tools go install -p "${JOBS:-2}" "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$golangci_version"
(cd hack/tools && GOBIN=$tools go install -p "${JOBS:-2}" sigs.k8s.io/logtools/logcheck)

for module; do
	echo "lint: golangci-lint in $module"
	(cd "$module" && "$tools/golangci-lint" run --config "$root/.golangci.yaml" ./...)
done

[[ " $* " == *" . "* ]] || exit 0
echo "lint: contextual and structured logging"
"$tools/logcheck" -check-contextual -check-structured -config hack/lint/logcheck.conf ./cmd/... ./internal/... ./pkg/...
