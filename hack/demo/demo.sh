#!/usr/bin/env bash
# Runs the demo: a control plane, the controllers, the API server and a proxy fleet on this
# machine. It ends by showing a checkpoint with kubectl.
#
# If CONTEXT names a kubeconfig context, the demo is installed in that cluster instead, and its
# images are pushed to REGISTRY.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly bin=$PWD/bin
readonly cluster=$bin/devcluster
readonly fleet=edge system=holdfast-system web=web
readonly hosts=(shop.example blog.example) route_host=news.example
readonly api=v1alpha1.retained.haproxy-haptic.org
readonly context=${CONTEXT:-} mark=app.kubernetes.io/part-of=holdfast-demo
if [[ -n $context ]]; then
	readonly kubectl=(kubectl --context "$context")
else
	readonly kubectl=("$cluster" kubectl)
fi
images='' # sed script that replaces the image names in the manifests

say() { printf 'demo: %s\n' "$*"; }
die() {
	printf 'demo: %s\n' "$*" >&2
	exit 1
}
kube() { "${kubectl[@]}" "$@"; }
# apply applies a kustomize directory.
apply() { kube kustomize "$1" | sed -E "$images" | kube apply --server-side --force-conflicts "${@:2}" -f - >/dev/null; }

require() {
	[[ -x $bin/haproxy ]] || command -v haproxy >/dev/null || die "bin/haproxy is missing: run make build-all"
	for b in devcluster holdfast-apiserver holdfast-controller holdfast-agent holdfast-auth holdfast-logs holdfast-issuer; do
		[[ -x $bin/$b ]] || die "bin/$b is missing: run make build-all"
	done
}

# claim labels the target cluster as holding the demo, which demo-down checks. It fails if the
# cluster already has objects that the demo would overwrite and later delete.
claim() {
	claimed && return
	local taken
	taken=$(kube get --ignore-not-found -o name -k manifests/overlays/full && kube get --ignore-not-found -o name namespace "$web")
	[[ -z $taken ]] || die "the cluster of context $context has objects that the demo would replace:"$'\n'"$taken"
	kube create -f - >/dev/null <<<"{apiVersion: v1, kind: Namespace, metadata: {name: $web, labels: {${mark/=/: }}}}"
}
claimed() { [[ -n $(kube get namespace -l "$mark" -o name) ]]; }

# push builds and pushes images for the architectures of the cluster's nodes, and sets $images.
push() {
	local image name
	ARCHS=$(kube get nodes -o jsonpath='{range .items[*]}{.status.nodeInfo.architecture}{"\n"}{end}' | sort -u | xargs) \
		UNRELEASED=1 hack/release/images.sh "$VERSION" _output/demo
	while IFS= read -r image; do
		name=${image##*/} name=${name%%:*}
		images+="s#image: (holdfast-)?${name#holdfast-}(:.*)?\$#image: $image#;"
	done <_output/demo/digests.txt
}

# certificate creates the TLS certificate for the demo hosts, unless it exists.
certificate() {
	if kube -n "$web" get secret web-tls >/dev/null 2>&1; then
		say "the TLS certificate for the demo hosts already exists"
		return
	fi
	say "creating a TLS certificate for the demo hosts"
	local dir sans
	dir=$(mktemp -d)
	# shellcheck disable=SC2064
	trap "rm -rf '$dir'" RETURN
	chmod 700 "$dir"
	sans=$(printf 'DNS:%s,' "${hosts[@]}")
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj "/CN=${hosts[0]}" \
		-addext "subjectAltName=${sans%,}" -keyout "$dir/hosts.key" -out "$dir/hosts.crt" 2>/dev/null
	kube -n "$web" create secret generic web-tls --type=kubernetes.io/tls --from-file=tls.crt="$dir/hosts.crt" --from-file=tls.key="$dir/hosts.key" \
		--from-file=ca.crt="$dir/hosts.crt" --dry-run=client -o yaml | kube apply -f - >/dev/null
}

# apply_gateway_crds takes the Gateway API's CRDs from the Go module that Holdfast is built with.
apply_gateway_crds() {
	local module
	module=$(go list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)
	kube apply --server-side --force-conflicts \
		--filename="$module"/config/crd/standard/gateway.networking.k8s.io_{gatewayclasses,gateways,listenersets,httproutes,grpcroutes,referencegrants,backendtlspolicies}.yaml >/dev/null
	kube apply --server-side --force-conflicts --filename="$module"/config/crd/standard/gateway.networking.k8s.io_tlsroutes.yaml >/dev/null ||
		say "continuing without TLSRoutes, whose CRD Kubernetes 1.30 rejects"
}

install() {
	say "applying CRDs"
	apply manifests/base/crd
	[[ -n $context ]] || apply_gateway_crds
	kube wait --for=condition=Established --timeout=30s crd --all >/dev/null
	# Apply the template's inputs first, so that the first configuration is complete.
	say "applying two web applications with their Ingresses"
	apply manifests/overlays/demo/web
	certificate
	rollout "$web" shop
	rollout "$web" blog
	if [[ -n $context ]]; then
		say "installing Holdfast in full mode"
		apply manifests/overlays/full
		apply manifests/examples -n "$fleet"
		return
	fi
	say "applying the server for the IP block list"
	apply manifests/overlays/demo/blocklist
	rollout "$web" blocklist
	say "applying the certificate issuers, API server, controllers and proxies"
	apply manifests/overlays/demo
}

# rollout waits for a Deployment. If it does not become ready, it prints pods, events and logs.
rollout() {
	local namespace=$1 deployment=$2
	if kube -n "$namespace" rollout status "deployment/$deployment" --timeout=180s >/dev/null; then
		return
	fi
	{
		kube -n "$namespace" get pods -o wide
		kube -n "$namespace" get events --field-selector type=Warning --sort-by=.lastTimestamp | tail -5
		kube -n "$namespace" logs "deployment/$deployment" --all-containers --tail=5
	} >&2 || true
	die "$deployment did not become ready; for details run: ${kubectl[*]} -n $namespace describe pods"
}

wait_ready() {
	say "waiting for certificates, the API server, the controllers and the proxies"
	rollout "$system" holdfast-issuer
	rollout "$fleet" holdfast-fleet-issuer
	rollout "$system" holdfast-apiserver
	rollout "$fleet" holdfast-controller
	rollout "$fleet" holdfast-recovery
	rollout "$fleet" proxy
	kube wait --for=create --timeout=60s "apiservice/$api" >/dev/null || die "the issuer did not create the APIService"
	kube wait --for=condition=Available --timeout=60s "apiservice/$api" >/dev/null || die "the APIService did not become available"
	say "waiting for a recoverable checkpoint"
	local deadline=$((SECONDS + 60))
	until [[ -n $(kube -n "$fleet" get retainedcheckpoints --field-selector status.state=Recoverable -o name) ]]; do
		((SECONDS < deadline)) || die "no recoverable checkpoint after a minute: ${kubectl[*]} -n $fleet get rckpt"
		sleep 0.5
	done
	kube -n "$fleet" wait --for=condition=Ready --timeout=60s deploymentintents --all >/dev/null ||
		die "the fleet is not Ready after a minute: ${kubectl[*]} -n $fleet get deploymentintents"
}

# routes_of_newest prints the name of the HAProxyMapFile that holds the newest checkpoint's
# routes.
routes_of_newest() {
	local newest
	newest=$(kube -n "$fleet" get retainedcheckpoints -o jsonpath='{.items[?(@.status.position=="Newest")].metadata.name}')
	kube get --raw "/apis/retained.haproxy-haptic.org/v1alpha1/namespaces/$fleet/retainedcheckpoints/$newest/files" |
		sed -n 's|.*"name":"maps/prefix.map"[^{]*{"kind":"HAProxyMapFile","name":"\([^"]*\)".*|\1|p'
}

show() {
	local cmd pod_ip host
	for cmd in "get servedroutes -A" "get retainedcheckpoints -A" "get deploymentintents -A"; do
		printf '\n$ kubectl %s\n' "$cmd"
		# shellcheck disable=SC2086
		kube $cmd
	done
	if [[ -n $context ]]; then
		cat <<-TEXT

			Send a request through a proxy:
			  ${kubectl[*]} -n $fleet port-forward service/proxy 8443:443 &
			  curl --insecure --connect-to ::127.0.0.1:8443 https://${hosts[0]}:8443/

			Delete the demo: make demo-down CONTEXT=$context
		TEXT
		return
	fi
	pod_ip=$(kube -n "$fleet" get pods -l app.kubernetes.io/name=holdfast-proxy -o jsonpath='{.items[0].status.podIP}')
	for host in "${hosts[@]}"; do
		printf '\n$ curl https://%s:8443/   (through the proxy at %s)\n' "$host" "$pod_ip"
		kube -n "$web" get secret web-tls -o jsonpath='{.data.ca\.crt}' | base64 -d |
			"$cluster" exec -- curl -sS --fail --max-time 5 --cacert /dev/stdin --resolve "$host:8443:$pod_ip" "https://$host:8443/"
	done
	printf '\n$ curl http://%s:8080/   (an HTTPRoute)\n' "$route_host"
	"$cluster" exec -- curl -sS --fail --max-time 5 --resolve "$route_host:8080:$pod_ip" "http://$route_host:8080/"
	cat <<TEXT

Look around:
  eval "\$(make -s demo-env)"           # this demo's kubectl and KUBECONFIG
  kubectl describe rckpt -n $fleet
  kubectl retained verify -n $fleet        # verify the checkpoints without the API server
  kubectl explain retainedcheckpoints.status --api-version=retained.haproxy-haptic.org/v1alpha1

Three things to try:
  1. Scale the proxies, and see the new pod become Ready:
       kubectl -n $fleet scale deployment/proxy --replicas=3
  2. Tamper with a stored map, and watch the verdict change (kubectl get rckpt -A -w in a second terminal):
       kubectl -n $fleet patch hpmap $(routes_of_newest) --type=merge -p '{"spec":{"entries":"tampered"}}'
  3. Delete the leader, and see the other controller take over without a reload:
       kubectl -n $fleet delete pod \$(kubectl -n $fleet get lease edge-leader -o jsonpath='{.spec.holderIdentity}' | cut -d_ -f1)

See it survive an outage: make demo-outage
Stop and delete everything: make demo-down
TEXT
}

up() {
	if [[ -n $context ]]; then
		[[ -n ${REGISTRY:-} ]] || die "set REGISTRY to a registry that the cluster can pull from: make demo CONTEXT=$context REGISTRY=registry.example/you"
		claim
		push
	else
		require
		"$cluster" up --bin "$bin"
	fi
	install
	wait_ready
	show
}

down() {
	if [[ -z $context ]]; then
		if [[ -x $cluster ]]; then "$cluster" down; else say "the demo is not running"; fi
		return
	fi
	if ! claimed; then
		say "there is no demo in the cluster of context $context"
		return
	fi
	# Delete in the order of docs/tasks/uninstall.md. The namespace with the demo's label goes last.
	kube delete --ignore-not-found apiservice "$api"
	kube delete --ignore-not-found namespace "$fleet"
	kube delete --ignore-not-found -k manifests/overlays/full
	kube delete --ignore-not-found -f manifests/examples/ingress-class.yaml -f manifests/examples/ingress-rights.yaml
	kube delete namespace "$web"
}

case ${1:-} in
up) up ;;
env)
	[[ -x $cluster ]] || die "bin/devcluster is missing: run make demo"
	"$cluster" env
	# bin/ holds kubectl and the plugin, which kubectl finds through PATH.
	# shellcheck disable=SC2016 # the caller's shell expands $PATH
	printf 'export PATH="%s":"$PATH"\n' "$bin"
	;;
down) down ;;
*) die "usage: hack/demo/demo.sh up|env|down" ;;
esac
