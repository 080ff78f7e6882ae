#!/usr/bin/env bash
# Runs three Kubernetes nodes with kind. It has the same commands as hack/e2e/nodes.sh, except that
# "run" reaches only kube-apiserver. The cluster has its own kubeconfig file.
set -euo pipefail

root=$(realpath "$(dirname "$0")/../..")
cluster=holdfast-e2e-$(cksum <<<"$root" | cut -d' ' -f1) # one for each clone
readonly root cluster
export KUBECONFIG=$root/_output/e2e/kubeconfig

check() {
	local name
	for name in kind kubectl; do command -v $name >/dev/null || echo "the command $name"; done
}
up() {
	local node gateway address
	mkdir -p "${KUBECONFIG%/*}"
	kind create cluster --name "$cluster" --image "kindest/node:v${K8S:-1.34.3}" --config - <<-END
		apiVersion: kind.x-k8s.io/v1alpha4
		kind: Cluster
		nodes: [{role: control-plane}, {role: worker}, {role: worker}]
		containerdConfigPatches: ["[plugins.'io.containerd.grpc.v1.cri'.registry]\nconfig_path = '/etc/containerd/certs.d'"]
	END
	if [[ -n ${1:-} ]]; then
		# Send requests for the registry's loopback address to the host.
		address=$(<"$1/address")
		for node in $(kind get nodes --name "$cluster"); do
			gateway=$(docker exec "$node" ip -4 route show default | cut -d' ' -f3)
			docker exec "$node" mkdir -p "/etc/containerd/certs.d/$address"
			docker exec -i "$node" tee "/etc/containerd/certs.d/$address/hosts.toml" <<<"[host.\"http://$gateway:${address#*:}\"]" >/dev/null
		done
	fi
	kubectl wait --for=condition=Ready --timeout=5m nodes --all
}
down() { kind delete cluster --name "$cluster"; }
run() { "$@"; }
on() { docker exec -i "$@"; }
lose() {
	docker exec "$1" ip link set eth0 down # first, so that peers do not see connections close
	docker kill "$1"
}
boot() { docker start "$1"; }
logs() { kind export logs --name "$cluster" "$1"; }

case ${1:-} in
on | lose | boot)
	if [[ ${2:-} != "$cluster"-* ]]; then
		echo "kind: this script did not create node ${2:-}" >&2
		exit 1
	fi
	;;
check | up | down | run | logs) ;;
*)
	echo "usage: hack/e2e/kind.sh check|up|down|run|on|lose|boot|logs" >&2
	exit 2
	;;
esac
"$@"
