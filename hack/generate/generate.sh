#!/usr/bin/env bash
# Regenerates generated/, the zz_generated files, the CRDs, parts of the chart and
# docs/reference. The generators are pinned in hack/tools.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

module=github.com/holdfast-project/holdfast
tools=$PWD/bin/tools
stored=$module/pkg/apis/haptic/v1alpha1
views=$module/pkg/apis/retained/v1alpha1
header=hack/generate/boilerplate.go.txt

echo "generate: building the generators (first time: about a minute)"
mkdir -p "$tools"
(cd hack/tools && GOBIN=$tools go install -p "${JOBS:-2}" tool)

echo "generate: deep copies"
"$tools/deepcopy-gen" --go-header-file "$header" --output-file zz_generated.deepcopy.go "$stored" "$views"

echo "generate: CRDs"
rm -rf manifests/base/crd/*_*.yaml
"$tools/controller-gen" crd paths=./pkg/apis/haptic/... output:crd:dir=manifests/base/crd

echo "generate: Helm chart"
hack/generate/generate-chart.sh

echo "generate: OpenAPI"
# Without --readonly-pkg, a run as root overwrites files in the Go module cache.
upstream=(k8s.io/apimachinery/pkg/{apis/meta/v1,runtime,version})
"$tools/openapi-gen" --go-header-file "$header" \
	--output-dir generated/openapi --output-pkg "$module/generated/openapi" \
	--output-file zz_generated.openapi.go \
	--output-model-name-file zz_generated.model_name.go \
	--report-filename hack/generate/api-violations.txt \
	"${upstream[@]/#/--readonly-pkg=}" \
	"$views" "${upstream[@]}"

echo "generate: clientset"
rm -rf generated/clientset
"$tools/client-gen" --go-header-file "$header" --clientset-name versioned \
	--input-base "" --input "$stored" --input "$views" \
	--output-dir generated/clientset --output-pkg "$module/generated/clientset"

echo "generate: listers and informers of the views"
rm -rf generated/listers generated/informers
"$tools/lister-gen" --go-header-file "$header" \
	--output-dir generated/listers --output-pkg "$module/generated/listers" "$views"
"$tools/informer-gen" --go-header-file "$header" \
	--versioned-clientset-package "$module/generated/clientset/versioned" --listers-package "$module/generated/listers" \
	--output-dir generated/informers --output-pkg "$module/generated/informers" "$views"
gofmt -l -w generated >/dev/null

echo "generate: reference pages"
hack/generate/generate-reference.sh
