#!/usr/bin/env bash
# Runs a benchmark in a temporary development cluster, which is always deleted afterwards. Further arguments go to test/bench.
#
#	hack/bench/bench.sh peers -window 30s    # compares Holdfast with Traefik
#	hack/bench/bench.sh peers -kind=Ingress  # or HTTPRoute: measures one side of the comparison of these kinds
#	hack/bench/bench.sh scale -fleets 3      # measures many proxies and many fleets
#	hack/bench/bench.sh ordinary -rows etcd  # measures a busy fleet of ordinary applications
#	hack/bench/bench.sh commands             # times kubectl and the plugin against such a fleet
#	hack/bench/bench.sh platform             # measures 10,000 of them on four fleets
#	hack/bench/bench.sh soak -soak 1h        # looks for leaks in such a fleet
#
# With FROM=built-checkout, the ordinary benchmark measures the binaries and manifests of that checkout.
# With CAPACITY=large, it installs a large fleet, and fills it with 8,000 applications.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if [[ ! ${1:-} =~ ^(peers|scale|ordinary|commands|platform|soak)$ ]]; then
	echo "usage: $0 peers|scale|ordinary|commands|platform|soak [FLAG...]" >&2
	exit 2
fi

# Traefik and the control plane would inherit these settings, which change their memory and CPU use.
unset GOGC GOMEMLIMIT

checkout=$PWD
[[ $1 != ordinary ]] || checkout=$(realpath "${FROM:-.}")
readonly bin=${HOLDFAST_BIN:-$checkout/bin}
readonly cluster=$bin/devcluster

say() { printf 'bench: %s\n' "$*"; }

for b in devcluster holdfast-apiserver; do
	[[ -x $bin/$b ]] || {
		printf 'bench: %s is missing: run make build-all\n' "$bin/$b" >&2
		exit 1
	}
done

peer=
if [[ $1 == peers && $* != *-traefik=false* ]]; then
	command -v traefik >/dev/null || {
		say "traefik is not on PATH; install it, for example from conda-forge" >&2
		exit 1
	}
	peer=", Traefik $(traefik version | sed -n 's/^Version: *//p')"
fi

# Keep the path short: the cluster creates Unix sockets below it.
work=$(mktemp -d /tmp/hfbench.XXXXXX)
readonly work
export HOLDFAST_DEVCLUSTER=$work/c
running=
cleanup() {
	trap '' INT TERM
	[[ -z $running ]] || kill "$running" 2>/dev/null || true
	say "deleting the cluster"
	"$cluster" down >/dev/null || true
	rm -rf "$work"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# quietly runs a command and prints its output only if it fails.
quietly() {
	"$@" >"$work/up.log" || {
		cat "$work/up.log" >&2
		exit 1
	}
}

# start BIN-DIRECTORY MANIFESTS starts a cluster, and applies the CRDs and the manifests.
start() {
	quietly "$cluster" up --bin "$1"
	quietly "$cluster" kubectl apply --server-side -k "$checkout/manifests/base/crd"
	if [[ $2 == */gateway-manifests || $2 == */commands-manifests ]]; then
		hack/setup/definitions.sh "$bin/definitions"
		quietly "$cluster" kubectl apply --server-side -f "$bin/definitions/gateway-api"
	fi
	quietly "$cluster" kubectl wait --for=condition=Established --timeout=60s crd --all
	quietly "$cluster" kubectl apply --server-side -k "$2"
}

say "building the benchmarks"
CGO_ENABLED=0 go build -ldflags=-w -o "$work/bench" ./test/bench
say "starting a cluster"
if [[ $1 == ordinary ]]; then
	set -- -plugin "$bin/kubectl-retained" -only "$@"
	# The overlay refers to the manifests by a relative path.
	mkdir -p "$work/test/bench"
	cp -r "$checkout/manifests" "$work"
	cp -r test/bench/ordinary-manifests "$work/test/bench"
	if [[ ${CAPACITY:-} == large ]]; then
		# A test of the chart checks that this component equals the value capacity=large.
		echo 'components: [../../../manifests/components/large-fleet]' >>"$work/test/bench/ordinary-manifests/kustomization.yaml"
		set -- -large 8000 "$@"
	fi
	start "$bin" "$work/test/bench/ordinary-manifests"
elif [[ $1 == commands ]]; then
	set -- -plugin "$bin/kubectl-retained" -kubectl "$bin/kubectl" -only "$@"
	PATH=$bin:$PATH # diff -f runs haproxy
	start "$bin" test/bench/commands-manifests
elif [[ $1 == platform ]]; then
	set -- -plugin "$bin/kubectl-retained" -only "$@"
	PATH=$bin:$PATH
	quietly "$cluster" up --bin "$bin"
elif [[ $1 == soak ]]; then
	set -- -plugin "$bin/kubectl-retained" -etcdctl "$bin/etcdctl" -environment "$(nproc) cores" -results "$PWD/_output/bench" -only "$@"
	start "$bin" test/bench/ordinary-manifests
else
	# Report the version that the pods use.
	PATH=$bin:$PATH
	sha=without
	! grep -qwE 'sha_ni|sha2' /proc/cpuinfo || sha=with
	environment="HAProxy $(haproxy -v | sed -nE '1s/.*version ([0-9.]+).*/\1/p')$peer, $(nproc) cores $sha SHA instructions"
	say "$environment"
	set -- -only "$1" -plugin "$bin/kubectl-retained" -environment "$environment" -results "$PWD/_output/bench" -manifests "$work/manifests.yaml" "${@:2}"
	manifests=test/bench/peers-manifests
	[[ $* != *-kind?HTTPRoute* ]] || manifests=test/bench/gateway-manifests
	start "$bin" "$manifests"
	"$cluster" kubectl kustomize "$manifests" >"$work/manifests.yaml"
fi
# Run inside the cluster's network namespace, so that no port forwarding distorts the results. Run
# in the background, because bash delays traps until a foreground command exits.
"$cluster" exec -- "$work/bench" "$@" &
running=$!
wait "$running"
