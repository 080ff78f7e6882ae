#!/usr/bin/env bash
# Copies the files that the chart shares with the manifests. The chart's templates are written
# by hand.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly chart=$PWD/charts/holdfast
rm -rf "$chart/files"
mkdir -p "$chart/files/crds"
cp manifests/base/crd/*_*.yaml "$chart/files/crds/"
cp manifests/components/monitoring/{dashboard.json,rules.yaml} "$chart/files/"
cp manifests/components/audit-log/policy.yaml "$chart/files/audit-policy.yaml"
echo 'This directory is copied from manifests/ by "make generate". Do not edit it.' >"$chart/files/README.md"
