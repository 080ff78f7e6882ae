#!/usr/bin/env bash
# Runs the binaries in bin/ in a new development cluster, and saves what they store to
# test/compatibility/testdata/VERSION. CONTRIBUTING.md says when to run it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

readonly version=${1:?usage: test/compatibility/freeze/freeze.sh VERSION}
readonly inputs=test/compatibility/freeze target=test/compatibility/testdata/$version
readonly namespaces=(web blog shop apps team)
if [[ -e $target ]]; then
	echo "freeze: $target exists, and must never change" >&2
	exit 1
fi

work=$(mktemp -d)
readonly work out=$work/out
export HOLDFAST_DEVCLUSTER=$work/cluster
trap 'bin/devcluster down && rm -rf "$work"' EXIT

say() { printf 'freeze: %s\n' "$*"; }
kube() { bin/kubectl "$@"; }
plugin() { bin/kubectl-retained -n edge "$@"; }
apply() { kube apply --server-side --force-conflicts "$@" >/dev/null; }
patch_template() { kube -n edge patch htplcfg edge --type=merge -p "$1"; }

# await repeats a command until it succeeds.
await() {
	local deadline=$((SECONDS + 180))
	until "$@" >"$work/await.log" 2>&1; do
		if ((SECONDS > deadline)); then
			cat "$work/await.log" >&2
			plugin status >&2 || true
			echo "freeze: timed out: $*" >&2
			exit 1
		fi
		sleep 1
	done
}

# prints reports whether the output of a command contains a text.
prints() { [[ $("${@:2}" 2>&1) == *"$1"* ]]; }
intent() { kube -n edge get lease edge-retained-state -o jsonpath='{.metadata.annotations.haproxy-haptic\.org/deployment-intent}'; }

# is_settled reports whether the proxy runs the intended output, and a checkpoint has replaced its delta.
is_settled() { ! prints '"delta":' intent && kube -n edge wait --for=condition=Ready --timeout=1s deploymentintents --all; }

lacks_host() { prints shop.example plugin routes -o json && ! prints "$1" plugin routes -o json; }

# settle waits until a checkpoint has a text, and the change log has had time to record it.
settle() {
	await prints "$1" plugin "${@:2}"
	await is_settled
	sleep 10
	await is_settled
}

# certificate creates the Secret tls in a namespace, for one host.
certificate() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 36525 -subj "/CN=$2" \
		-addext "subjectAltName=DNS:$2" -keyout "$work/tls.key" -out "$work/tls.crt" 2>/dev/null
	kube -n "$1" create secret tls tls --key "$work/tls.key" --cert "$work/tls.crt"
}

# service creates a Service with one endpoint. A strict fleet stores its address, which the tests replace with their own.
service() {
	apply -n "$1" -f - <<-YAML
		apiVersion: v1
		kind: Service
		metadata: {name: $2}
		spec: {ports: [{name: main, port: $3}]}
		---
		apiVersion: discovery.k8s.io/v1
		kind: EndpointSlice
		metadata: {name: $2, labels: {kubernetes.io/service-name: $2}}
		addressType: IPv4
		ports: [{name: main, port: 8080}]
		endpoints: [{addresses: [10.244.0.250]}]
	YAML
}

# save writes the fleet's objects and those of its tenants. It omits the short-lived certificates of mutual TLS.
save() {
	say "saving the fleet $1"
	local omitted=metadata.name!=holdfast-fleet-ca,metadata.name!=holdfast-controller-identity,metadata.name!=holdfast-agent-identity
	omitted+=,metadata.name!=holdfast-fallback-certificate,metadata.name!=kube-root-ca.crt
	local kinds=ingresses,services,endpointslices,secrets,configmaps
	kinds+=,gateways,listenersets,httproutes,grpcroutes,tlsroutes,referencegrants,backendtlspolicies
	local selected=metadata.namespace!=edge,metadata.namespace!=default,metadata.namespace!=web,metadata.namespace!=kube-system
	selected+=,metadata.namespace!=holdfast-system,metadata.namespace!=holdfast-log
	mkdir -p "$out/fleets"
	{
		kube -n edge get htplcfg,leases,hpcfg,hpmap,hpgf,hpcl,secrets --field-selector "$omitted" -o yaml
		echo ---
		kube get -A "$kinds" --field-selector "$omitted,$selected" -o yaml
		echo ---
		kube get namespaces,ingressclasses,gatewayclasses -o yaml
	} | gzip -9n >"$out/fleets/$1.yaml.gz"
}

say "installing"
bin/devcluster up --bin "$PWD/bin"
eval "$(bin/devcluster env)"
apply -k manifests/base/crd
apply -f "$(go list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)"/config/crd/standard
kube wait --for=condition=Established --timeout=60s crd --all >/dev/null
for namespace in "${namespaces[@]}"; do kube create namespace "$namespace"; done
certificate shop shop.example
certificate team news.example
certificate apps ledger.example
kube -n apps create configmap ca --from-file=ca.crt="$work/tls.crt"
service blog web 80
service shop web 80
service shop next 80
service apps web 80
service apps ledger 443
service apps vault 443
apply -f $inputs/ingress.yaml
apply -k $inputs
settle shop.example routes

# The Ingress of blog would win shop.example if the fleet forgot its owner. The second edit is held, and the third weakens access.
kube -n blog patch ingress web --type=json \
	-p '[{"op": "copy", "from": "/spec/rules/0", "path": "/spec/rules/-"}, {"op": "replace", "path": "/spec/rules/1/host", "value": "shop.example"}]'
kube -n shop patch ingress held --type=json -p '[{"op": "replace", "path": "/spec/rules/0/http/paths/0/backend/service/name", "value": "missing"}]'
kube -n shop annotate ingress opened nginx.ingress.kubernetes.io/allowlist-source-range-
settle WouldBreakPath status
save ingress

apply -f $inputs/no-checkpoints.yaml
kube -n edge get hpcfg edge-haproxycfg -o yaml >"$work/probe.yaml"
await prints no-checkpoints kube create --dry-run=server -f "$work/probe.yaml"
apply -f $inputs/delta.yaml
await prints '"delta":' intent
sleep 10
save delta
kube delete -f $inputs/no-checkpoints.yaml
kube -n edge rollout restart deployment/holdfast-controller # a leader does not soon retry a denied write
settle delta.example routes

apply -f $inputs/gateway.yaml
patch_template '{"spec": {"ingress": {"gatewayAPI": {"class": "holdfast", "gateways": ["apps/public"], "passthrough": true}}}}'
settle news.example routes
save gateway

# The rollback undoes the deletion of an Ingress.
checkpoint=$(kube -n edge get retainedcheckpoints --field-selector status.state=Recoverable -o jsonpath='{.items[0].metadata.name}')
kube delete -f $inputs/delta.yaml
settle delta.example diff "$checkpoint"
plugin rollback "$checkpoint" --reason=frozen --yes --reopen
await is_settled
sleep 10
save pinned

say "saving the export and the journal"
plugin export "$checkpoint" --with-secrets --with-log -o "$work/export.tar"
gzip -9n <"$work/export.tar" >"$out/export.tar.gz"
plugin public-key >"$out/public-key.pem"
mkdir "$out/agent"
kube -n edge exec deployment/proxy -c haproxy -- cat /var/lib/holdfast/journal.json >"$out/agent/journal.json"

plugin resume --yes

# The owner of a host leaves. Only the stored refusal then keeps the host from the Ingress that asked for it earlier.
kube -n shop create ingress left --class=holdfast --rule='left.example/*=web:80' --rule='owner.example/*=web:80'
settle owner.example routes -o json
kube -n blog create ingress refused --class=holdfast --rule='left.example/*=web:80' --rule='stranger.example/*=web:80'
settle stranger.example routes -o json
kube -n shop delete ingress left
await lacks_host owner.example
settle stranger.example routes -o json
save refused
kube -n blog delete ingress refused

kube -n shop patch ingress held --type=json -p '[{"op": "replace", "path": "/spec/rules/0/http/paths/0/backend/service/name", "value": "web"}]'
patch_template '{"spec": {"recovery": {"strict": true}}}'
settle 10.244.0.250 config
save strict

say "saving the change log and the samples"
kube -n holdfast-log get secrets,podtemplates -o yaml >"$out/log.yaml"
mkdir -p "$(dirname "$target")"
mv "$out" "$target"
git grep -l --untracked 'frozen\.Check' -- '*_test.go' | xargs dirname | sort -u | sed 's|^|./|' |
	HOLDFAST_FREEZE=$version xargs go test -count=1 -run Samples
