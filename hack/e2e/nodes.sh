#!/usr/bin/env bash
# Runs three Kubernetes nodes from packaged binaries, for machines without Docker. The nodes have
# their own namespaces and cgroups and no route out, and no setting of the host is changed.
# n1 runs the control plane and DNS. NetworkPolicies are not enforced.
#
#	hack/e2e/nodes.sh check              print the missing prerequisites
#	hack/e2e/nodes.sh up [REGISTRY]      create the cluster; REGISTRY is a directory of hack/e2e/registry.sh
#	hack/e2e/nodes.sh down               delete the cluster
#	hack/e2e/nodes.sh run COMMAND...     run a command with access to the cluster, its pods and Services
#	hack/e2e/nodes.sh on NODE COMMAND... run a command on a node
#	hack/e2e/nodes.sh lose | boot NODE   cut a node's network and power, or start it again
#	hack/e2e/nodes.sh logs DIRECTORY     copy the logs of the nodes
#
# K8S selects the Kubernetes version of conda-forge. K8S=source compiles the newer one that hack/devcluster requires.
# Packages are cached in HOLDFAST_NODE_PACKAGES.
set -euo pipefail

self=$(realpath "$0")
readonly self net=172.30.0 nodes=(n1 n2 n3) controllers=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)
# Each clone has its own state directory. It is outside the clone, because the clone may be below
# /var, which each node hides by mounting its own disk there.
state=/tmp/holdfast-nodes-$(sha256sum <<<"$self" | cut -c-12)
readonly state packages=${HOLDFAST_NODE_PACKAGES:-$HOME/.cache/holdfast/nodes} version=${K8S:-1.34.3}
export PATH=$packages/$version/bin:$packages/deb/usr/bin:$packages/deb/usr/sbin:$PATH:/usr/sbin KUBECONFIG=$state/admin.conf

die() {
	echo "nodes: $*" >&2
	exit 1
}
await() {
	local deadline=$((SECONDS + 180))
	until "$@" &>/dev/null; do
		((SECONDS < deadline)) || die "timed out waiting for: $*"
		sleep 0.5
	done
}
# init prints the PID of a node's first process. It fails if the recorded PID has been reused.
init() {
	local parent
	parent=$(<"$state/$1.pid") && grep -qzx "HOLDFAST_NODE=$state/$1" "/proc/$parent/environ" && pgrep -P "$parent"
}
in_network() { nsenter -n -t "$(init "$1")" "${@:2}"; }

check() {
	local name
	((EUID == 0)) || echo "root"
	grep -qsx VERSION_CODENAME=bookworm /etc/os-release || echo "Debian 12"
	for name in "${controllers[@]}"; do
		grep -qsE "^[0-9]+:(name=)?$name:" /proc/self/cgroup && [[ -w /sys/fs/cgroup/$name ]] ||
			echo "a writable cgroup v1 hierarchy for $name alone"
	done
	for name in curl flock ip nsenter openssl pgrep setsid unshare; do
		command -v $name >/dev/null || echo "the command $name"
	done
	[[ -f $packages/$version/complete ]] || command -v micromamba >/dev/null || echo "the command micromamba"
	unshare -nmpuiCf --mount-proc true 2>/dev/null || echo "permission to create namespaces"
}

# download unpacks the packages without installing them, so that no service starts.
download() (
	mkdir -p "$packages" && cd "$packages"
	exec 8>lock && flock 8
	if [[ ! -f $version/complete ]]; then
		rm -rf "./$version"
		local wanted=(coredns)
		[[ $version == source ]] || wanted+=(kubernetes-{server,node,client}"=$version")
		micromamba create -qy -p "$PWD/$version" --override-channels -c conda-forge "${wanted[@]}"
		touch "$version/complete"
	fi
	if [[ $version == source ]]; then
		local module=${self%/*}/../devcluster
		go -C "$module" build -ldflags "$(<"$module/ldflags")" -o "$PWD/source/bin/" k8s.io/kubernetes/cmd/kube{ctl,let,-apiserver,-controller-manager,-proxy,-scheduler}
	fi
	[[ ! -f deb/usr/sbin/xtables-nft-multi ]] || return 0
	rm -rf apt && mkdir -p apt/lists/partial && cd apt
	local apt=(apt-get -qq -o APT::Sandbox::User=root) file
	"${apt[@]}" download containerd runc containernetworking-plugins busybox-static iptables nftables libnftables1 libnftnl11 libjansson4 libedit2
	# Debian 12 has etcd 3.4, on which kube-apiserver cannot stream lists.
	echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $("${self%/*}/../setup/debian-mirror.sh")/debian trixie main" >etcd.list
	apt+=(-o Dir::Etc::sourcelist="$PWD/etcd.list" -o Dir::Etc::sourceparts=/dev/null -o Dir::State::lists="$PWD/lists" -o Dir::Cache="$PWD" -o Acquire::Languages=none)
	"${apt[@]}" update
	"${apt[@]}" download etcd-server
	for file in *.deb; do dpkg -x "$file" deb; done
	rm -rf ../deb && mv deb .. && rm -rf ../apt
)

certificate() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -keyout "$1.key" -out "$1.crt" -subj "$2" "${@:3}" 2>/dev/null; }
signed_by() { certificate "$2" "$3" -CA "$1.crt" -CAkey "$1.key" -addext basicConstraints=CA:FALSE "${@:4}"; }
kubeconfig() {
	signed_by ca "$@"
	cat >"$1.conf" <<-END
		apiVersion: v1
		kind: Config
		current-context: holdfast-e2e
		contexts: [{name: holdfast-e2e, context: {cluster: nodes, user: $1}}]
		clusters: [{name: nodes, cluster: {server: 'https://$net.1:6443', certificate-authority: $state/ca.crt}}]
		users: [{name: $1, user: {client-certificate: $state/$1.crt, client-key: $state/$1.key}}]
	END
}
create_credentials() {
	local name
	for name in ca front-ca sa; do certificate $name /CN=$name; done
	signed_by front-ca front /CN=front
	signed_by ca api /CN=api -addext "subjectAltName=IP:$net.1,IP:10.96.0.1,DNS:kubernetes.default.svc"
	kubeconfig admin /O=system:masters/CN=admin
	for name in "${nodes[@]}"; do kubeconfig "$name" "/O=system:nodes/CN=system:node:$name"; done
}

create_pause_image() {
	tar -C "$packages/deb" -cf layer.tar bin/busybox
	printf '{"os":"linux","architecture":"%s","config":{"User":"65535","Entrypoint":["/bin/busybox","sleep","inf"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
		"$(dpkg --print-architecture)" "$(sha256sum <layer.tar | cut -c-64)" >config.json
	echo '[{"Config":"config.json","RepoTags":["localhost/pause:1"],"Layers":["layer.tar"]}]' >manifest.json
	tar --remove-files -cf pause.tar manifest.json config.json layer.tar
}

# The functions from here to node_main run inside a node.
daemon() { "$@" &>>"$state/log/$node-$1" & }
api_ready() { curl -f --max-time 5 --cacert ca.crt https://$net.1:6443/readyz; }

isolate_mounts() {
	local name setting
	mount -t tmpfs none /run
	mkdir -p "$node"/{lib,log,tmp} /run/cni
	ln -sfn /run "$node/run"
	mount --bind "$node" /var
	mount -t sysfs -o ro none /sys
	mount -t tmpfs none /sys/fs/cgroup
	for name in "${controllers[@]}"; do mount -m -t cgroup -o "${name/systemd/none,name=systemd}" none "/sys/fs/cgroup/$name"; done
	# Make /proc/sys read-only, except for the sysctls of this network namespace. The kubelet
	# requires certain values for some host-wide sysctls, so mount files with those values over them.
	mount --bind /proc/sys/net /proc/sys/net
	mount --rbind /proc/sys /proc/sys
	mount -o remount,bind,ro /proc/sys
	for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
		echo "${setting#*=}" >"/run/${setting##*/}"
		mount --bind "/run/${setting##*/}" "/proc/sys/${setting%=*}"
	done
	mount --make-rshared / # unshare has already stopped propagation to the host
}

configure_network() {
	local other
	await ip link set eth0 up
	ip link set lo up
	ip addr add "$net.${node#n}/24" dev eth0
	ip route add 10.96.0.0/16 dev eth0
	for other in "${nodes[@]}"; do [[ $other == "$node" ]] || ip route add "10.244.${other#n}.0/24" via "$net.${other#n}"; done
	cat >/run/cni/pods.conflist <<-END
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp",
		  "ipam": {"type": "host-local", "subnet": "10.244.${node#n}.0/24", "routes": [{"dst": "0.0.0.0/0"}]}},
		  {"type": "portmap", "capabilities": {"portMappings": true}}]}
	END
	# The portmap plugin implements hostPort by running iptables.
	mkdir /run/iptables
	cat >/run/iptables/iptables <<-END
		#!/bin/sh
		libraries=$packages/deb/usr/lib/$(uname -m)-linux-gnu
		LD_LIBRARY_PATH=\$libraries XTABLES_LIBDIR=\$libraries/xtables exec $packages/deb/usr/sbin/xtables-nft-multi iptables "\$@"
	END
	chmod +x /run/iptables/iptables
}

start_control_plane() {
	daemon etcd --data-dir etcd --unsafe-no-fsync
	daemon kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$net.1 --service-cluster-ip-range=10.96.0.0/16 \
		--tls-cert-file=api.crt --tls-private-key-file=api.key --client-ca-file=ca.crt --authorization-mode=Node,RBAC --enable-admission-plugins=NodeRestriction \
		--service-account-issuer=https://kubernetes.default.svc --service-account-key-file=sa.crt --service-account-signing-key-file=sa.key \
		--kubelet-client-certificate=admin.crt --kubelet-client-key=admin.key --kubelet-preferred-address-types=InternalIP \
		--requestheader-client-ca-file=front-ca.crt --requestheader-allowed-names=front --requestheader-username-headers=X-Remote-User \
		--requestheader-group-headers=X-Remote-Group --requestheader-extra-headers-prefix=X-Remote-Extra- \
		--proxy-client-cert-file=front.crt --proxy-client-key-file=front.key
	await api_ready
	daemon kube-controller-manager --kubeconfig=admin.conf --leader-elect=false --secure-port=0 --root-ca-file=ca.crt \
		--service-account-private-key-file=sa.key --use-service-account-credentials --flex-volume-plugin-dir=/run/flex
	daemon kube-scheduler --kubeconfig=admin.conf --leader-elect=false --secure-port=0
	printf '. {\nbind %s\nkubernetes cluster.local {\nkubeconfig admin.conf holdfast-e2e\n}\n}\n' $net.1 >Corefile
	daemon coredns
}

# node_main is the first process of a node.
node_main() {
	(($$ == 1)) || die "node_main must run in new namespaces"
	local node=$1 score gates=()
	score=$(</proc/self/oom_score_adj) # lowering it would require CAP_SYS_RESOURCE
	hostname "$node"
	isolate_mounts
	configure_network
	cat >/run/containerd.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		restrict_oom_score_adj = true
		cni = {bin_dir = "$packages/deb/usr/lib/cni", conf_dir = "/run/cni"}
	END
	cat >/run/kubelet.yaml <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		authentication: {x509: {clientCAFile: $state/ca.crt}}
		clusterDNS: [$net.1]
		clusterDomain: cluster.local
		resolvConf: ""
		failSwapOn: false
		makeIPTablesUtilChains: false
		volumePluginDir: /run/flex
		oomScoreAdj: $score
		maxOpenFiles: $(ulimit -Hn)
		imageGCHighThresholdPercent: 100
		evictionHard: {nodefs.available: 0%}
	END
	[[ $version != source ]] || echo 'failCgroupV1: false' >>/run/kubelet.yaml
	# A node cannot reach the host, so it serves the host's registry storage at the same loopback address.
	[[ ! -f registry.yml ]] || PATH=$state daemon docker-registry serve registry.yml
	PATH=/run/iptables:$PATH daemon containerd -c /run/containerd.toml
	if [[ $node == n1 ]]; then start_control_plane; else await api_ready; fi
	await ctr -n k8s.io images import pause.tar
	daemon kubelet --config=/run/kubelet.yaml --kubeconfig="$node.conf" --node-ip="$net.${node#n}"
	[[ $version != 1.30.* ]] || gates=(--feature-gates=NFTablesProxyMode=true)
	LD_LIBRARY_PATH=$packages/deb/usr/lib/$(uname -m)-linux-gnu daemon kube-proxy --kubeconfig=admin.conf --proxy-mode=nftables "${gates[@]}" \
		--cluster-cidr=10.244.0.0/16 --conntrack-max-per-core=0 --oom-score-adj="$score"
	wait
}

# spawn NAME COMMAND... starts a command in new namespaces and in children of the cluster's cgroups.
spawn() {
	(
		while read -r group; do mkdir -p "$group/$1" && echo $BASHPID >"$group/$1/cgroup.procs" || exit; done <cgroups
		exec env -i PATH="$PATH" HOLDFAST_NODE="$state/$1" HOLDFAST_NODE_PACKAGES="$packages" K8S="$(<version)" \
			setsid unshare -nmpuiCf --kill-child --mount-proc "${@:2}"
	) </dev/null &>>"log/$1" &
	echo $! >"$1.pid"
	await init "$1"
}

# remove_cgroups kills the processes in the cluster's cgroups, or in those of one node, and removes
# the cgroups. It fails until the processes are gone.
remove_cgroups() {
	local group
	while read -r group; do
		[[ $group == /sys/fs/cgroup/*/"${state##*/}" && -d $group/${1:-} ]] || continue
		find "$group/${1:-}" -name cgroup.procs -exec xargs -r -a {} kill -9 ';'
		find "$group/${1:-}" -depth -type d -delete || return
	done <"$state/cgroups"
}

boot() {
	cd "$state"
	spawn "$1" "$self" node_main "$1"
	in_network switch ip link add "$1" up master br0 type veth peer eth0 address "02:00:00:00:00:0${1#n}" netns "$(init "$1")"
}

lose() {
	in_network switch ip link del "$1" # first, so that peers do not see connections close
	kill -9 "$(init "$1")"
	await remove_cgroups "$1" # leftover cgroups would delay the next kubelet for minutes
}

up() {
	local missing name group
	missing=$(check)
	[[ -z $missing ]] || die "missing prerequisites:"$'\n'"$missing"
	download
	mkdir -m700 "$state" || die "run $0 down first"
	if [[ -n ${1:-} ]]; then
		cp "$1/config.yml" "$state/registry.yml"
		cp "$(command -v docker-registry)" "$state" # it may be in the clone
	fi
	cd "$state"
	mkdir log && touch cgroups && echo "$version" >version
	trap 'tail -n 5 log/* >&2; down' EXIT
	for name in "${controllers[@]}"; do
		group=/sys/fs/cgroup/$name$(sed -nE "s/^[0-9]+:(name=)?$name://p" /proc/self/cgroup)/${state##*/}
		echo "$group" >>cgroups
		mkdir "$group"
		# By default, the whole cluster would get the CPU share of a single thread.
		[[ $name != cpu ]] || echo $((${#nodes[@]} * 2048)) >"$group/cpu.shares"
		[[ $name != cpuset ]] || { cp "$group"/../cpuset.{cpus,mems} "$group" && echo 1 >"$group/cgroup.clone_children"; }
	done
	create_credentials
	create_pause_image
	spawn switch sleep inf
	in_network switch ip link add br0 up type bridge
	for name in "${nodes[@]}"; do boot "$name"; done
	await run kubectl get serviceaccount default
	await run kubectl wait --for=condition=Ready --timeout=1s "${nodes[@]/#/node/}"
	run kubectl label node n1 node-role.kubernetes.io/control-plane= >/dev/null
	run kubectl taint node n1 node-role.kubernetes.io/control-plane:NoSchedule >/dev/null
	trap - EXIT
}

down() {
	[[ -O $state && ! -L $state ]] || return 0
	trap '' INT TERM
	[[ ! -f $state/cgroups ]] || await remove_cgroups
	rm -rf --one-file-system "$state"
}

run() { in_network n1 env -u http_proxy -u https_proxy -u HTTP_PROXY -u HTTPS_PROXY KUBECACHEDIR="$state/kubectl" HOLDFAST_PODS_REACHABLE=1 "$@"; }
on() { nsenter -a -t "$(init "$1")" "${@:2}"; }
logs() { cp -r "$state/log/." "$1"; }

case ${1:-} in
on | lose | boot) [[ " ${nodes[*]} " == *" ${2:-} "* && -O $state ]] || die "this script did not create node ${2:-}" ;;
check | up | down | run | logs | node_main) ;;
*) die "usage: hack/e2e/nodes.sh check|up|down|run|on|lose|boot|logs" ;;
esac
"$@"
