#!/usr/bin/env bash
# Regenerates docs/reference from the code. hack/generate/generate.sh calls it after it has generated the
# CRDs, which are one of its inputs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly tools=$PWD/bin/tools pages=$PWD/docs/reference
(cd hack/tools && GOBIN=$tools go install -p "${JOBS:-2}" github.com/elastic/crd-ref-docs)
"$tools/crd-ref-docs" --log-level ERROR --config hack/generate/apidocs/config.yaml --renderer markdown \
	--templates-dir hack/generate/apidocs --source-path ./pkg/apis --output-path "$pages/api.md"

(cd hack/release && go run ./valuesdoc ../../charts/holdfast/values.yaml "$pages/chart-values.md")

# These tests fill in the marked parts of the pages. See test/framework/reference.
go test -p "${JOBS:-2}" -count=1 -vet=off -ldflags=-w -run '^TestReference_' ./cmd/... ./internal/routes/parse ./test/docs -update-reference
