#!/usr/bin/env bash
# Renders install-audit.yaml, install-full.yaml and install-ingress.yaml from the chart, for use
# with kubectl apply. The last one has the template with its IngressClass and RBAC. It is separate
# because the template needs the CRDs in install-full.yaml.
#
#	hack/release/install-files.sh CHART DIRECTORY
#
# If PULL_SECRET is set, all pods pull their images with the Secret of that name.
set -euo pipefail

readonly chart=$1 out=$2
helm=$(dirname "${BASH_SOURCE[0]}")/../../bin/helm

render() {
	"$helm" template holdfast "$chart" --namespace holdfast-system --no-hooks --set setupJob.enabled=false \
		${PULL_SECRET:+--set-string "global.imagePullSecrets[0].name=$PULL_SECRET"} "$@"
}

# install MODE renders one mode. It adds the release namespace, which Helm would create itself.
install() {
	{
		printf 'apiVersion: v1\nkind: Namespace\nmetadata:\n  name: holdfast-system\n'
		render --set "mode=$1,ingress.enabled=false"
	} >"$out/install-$1.yaml"
}
install audit
install full
render --show-only 'templates/ingress/*' >"$out/install-ingress.yaml"
