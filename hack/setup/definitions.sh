#!/usr/bin/env bash
# Copies the third-party CRDs that the manifests use (cert-manager, Prometheus operator, Gateway API)
# out of their Go modules.
#
#	hack/setup/definitions.sh DIRECTORY
set -euo pipefail

target=$1

# get MODULE SUM FILE... downloads a module, verifies its checksum and copies the files.
get() {
	local module=$1 sum=$2 marker found dir got file
	shift 2
	marker=$target/.${module//\//_}-$#
	[[ -e $marker ]] && return
	# Download outside the repository, so that go.mod does not change.
	# The command fails for a module that needs a newer Go, but only after it has extracted the files.
	found=$(cd / && GO111MODULE=on GOTOOLCHAIN=local GOFLAGS=-modcacherw go mod download -json "$module") || true
	dir=$(go env GOMODCACHE)/$module
	got=$(sed -n 's/.*"Sum": "\(.*\)".*/\1/p' <<<"$found")
	if [[ $got != "$sum" ]]; then
		echo "definitions: cannot download $module with the checksum $sum: $found" >&2
		exit 1
	fi
	mkdir -p "$target"
	for file in "$@"; do
		install -m 0644 "$dir/$file" "$target/"
	done
	touch "$marker"
}

get github.com/cert-manager/cert-manager@v1.21.2 h1:UWgoYM+KLNtRlqmoWOKjKBOBUPVHeepQ6/ac3ERJW68= \
	deploy/crds/cert-manager.io_{certificates,issuers}.yaml
get github.com/prometheus-operator/prometheus-operator@v0.93.0 h1:AohlYJT+En8TmNpAcEUJ3GsaJTAqfEBwHmGTVpRm/Io= \
	example/prometheus-operator-crd/monitoring.coreos.com_{podmonitors,prometheusrules}.yaml

# These have their own directory, because most tests must pass in a cluster without them.
target+=/gateway-api
get sigs.k8s.io/gateway-api@v1.6.3 h1:lKpJa5bGlraC/QeACvCpsHLdmO6y0iKfzVl6gzaFEYc= \
	config/crd/standard/gateway.networking.k8s.io_{backendtlspolicies,gatewayclasses,gateways,listenersets,referencegrants,{grpc,http,tcp,tls,udp}routes}.yaml
target+=-v1.7
get sigs.k8s.io/gateway-api@v1.7.1 h1:x+WlsLk2TOmma3KpSeZqqkGXgxLsgD4CWiEiRFdIXS0= \
	config/crd/standard/gateway.networking.k8s.io_{backendtlspolicies,gatewayclasses,gateways,referencegrants,{grpc,http}routes}.yaml
