#!/usr/bin/env bash
# Prints the linker flags that give a binary its version and commit. A controller with other values is a new release,
# which gets a canary. Uncommitted edits of tracked Go files are appended to the commit as a hash.
#
#	hack/build/version-flags.sh v0.1.0
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly version=${1:?a version, such as v0.1.0} package=k8s.io/component-base/version
sources=('*.go' go.mod ':!*_test.go' ':!test' ':!hack')

commit=$(git rev-parse -q --verify HEAD 2>/dev/null | cut -c1-12) || commit=''
if [[ -n $commit ]] && ! git diff --quiet HEAD -- "${sources[@]}"; then
	commit+=.$(git diff --no-ext-diff HEAD -- "${sources[@]}" | git hash-object --stdin | cut -c1-8)
fi
echo "-X $package.gitVersion=$version -X $package.gitCommit=$commit"
