#!/usr/bin/env bash
# Fails if generated files, formatting or a go.mod are out of date.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

generated=(generated manifests/base/crd hack/generate/api-violations.txt pkg/apis docs/reference charts)
before=$(git status --porcelain -- "${generated[@]}"; git diff -- "${generated[@]}")
hack/generate/generate.sh
after=$(git status --porcelain -- "${generated[@]}"; git diff -- "${generated[@]}")
if [[ $before != "$after" ]]; then
	echo "verify: generated code is stale; run make generate and commit:" >&2
	git status --short -- "${generated[@]}" >&2
	exit 1
fi

echo "verify: formatting"
unformatted=$(git ls-files '*.go' | xargs gofmt -l)
if [[ -n $unformatted ]]; then
	printf 'verify: not gofmt-ed:\n%s\n' "$unformatted" >&2
	exit 1
fi

echo "verify: go.mod of every module"
for mod in . hack/neighbors/certmanager hack/devcluster hack/neighbors/flagger hack/tools hack/release test/integration/gateway test/integration/gitops; do
	(cd "$mod" && go mod tidy -diff) || {
		echo "verify: go.mod in $mod is not tidy; run go mod tidy there" >&2
		exit 1
	}
done
