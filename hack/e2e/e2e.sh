#!/usr/bin/env bash
# Builds a release, and tests its chart and images under real kubelets.
#
#	hack/e2e/e2e.sh [--if-possible] TEST-FLAG...
#
# If CONTEXT names a kubeconfig context, the tests use that cluster and the images are pushed to
# REGISTRY. If pulling needs a login, PULL_CREDENTIALS is the absolute path of a Docker config.json.
# Otherwise the script creates a private registry and three nodes of version K8S, and deletes them
# when it ends.
# HELM3 is the path of a Helm 3 binary. By default, micromamba downloads 3.14, the oldest supported version.
# HAPROXY_IMAGE=haproxy:3.4 tests the official base image instead of a stand-in; see hack/release/images.sh.
# If UPGRADE_FROM names a commit or tag, the script tests only the upgrade from it. Otherwise, RUN and HOLDFAST_TEST_LEVEL select the scenarios.
# With --if-possible, it succeeds without testing if this machine cannot run nodes, except in CI.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

optional=''
[[ ${1:-} != --if-possible ]] || { optional=1 && shift; }
readonly scenarios=${RUN:-.} out=$PWD/_output/e2e old=v0.0.1-e2e version=v0.1.0-e2e next=v0.2.0-e2e
test_flags=("$@")
export CGO_ENABLED=0 HOLDFAST_BIN=$PWD/bin HAPROXY_IMAGE=${HAPROXY_IMAGE:-stand-in}

say() { printf 'e2e: %s (%d s so far)\n' "$*" $SECONDS; }
die() {
	printf 'e2e: %s\n' "$*" >&2
	exit 1
}

# find_helm3 sets HELM3. Without it and without micromamba, the scenario for Helm 3 is skipped.
find_helm3() {
	[[ -z ${HELM3:-} ]] && command -v micromamba >/dev/null || return 0
	local prefix=$HOME/.cache/holdfast/helm3.14
	HELM3=$prefix/bin/helm
	[[ -x $HELM3 ]] || micromamba create -qy -p "$prefix" --override-channels -c conda-forge kubernetes-helm=3.14
}

# build_old ARCHITECTURES REGISTRY builds the release of UPGRADE_FROM with that commit's own scripts.
# It calls them through make, because their paths differ between commits.
build_old() (
	checkout=$(mktemp -d)
	trap 'rm -rf "$checkout"' EXIT
	git clone -q --shared --no-checkout . "$checkout"
	git -C "$checkout" checkout -q --detach "$old_commit"
	mkdir "$checkout/bin"
	ln -s "$PWD/bin/helm" "$checkout/bin/"
	cp hack/release/haproxy-*.lock "$checkout/hack/release/" # the mirrors may no longer have that commit's packages
	make --no-print-directory -C "$checkout" --assume-old=helm --assume-old=check-push release VERSION=$old ARCHS="$1" REGISTRY="$2" UNRELEASED=1
	rm -rf "$out/old"
	mkdir -p "$out"
	mv "$checkout/_output/release" "$out/old"
)

# build ARCHITECTURES REGISTRY builds the release and the tests. The tests are compiled in advance,
# because they may run in a network that cannot download modules.
build() {
	say "building the release and the tests"
	ARCHS=$1 REGISTRY=$2 UNRELEASED=1 hack/release/release.sh $version "$out/release"
	if [[ -n ${UPGRADE_FROM:-} ]]; then
		say "building the release of $UPGRADE_FROM to upgrade from"
		build_old "$@"
		test_flags+=(-mode=e2e-upgrade -old-chart="$out/old/holdfast-${old#v}.tgz")
	elif [[ ${HOLDFAST_TEST_LEVEL:-} == nightly && (Helm3Lifecycle =~ $scenarios || Helm4Lifecycle =~ $scenarios) ]]; then
		say "building a second release to upgrade to"
		ARCHS=$1 REGISTRY=$2 UNRELEASED=1 hack/release/release.sh $next "$out/next"
		find_helm3
		test_flags+=(-next-chart="$out/next/holdfast-${next#v}.tgz" -helm3="${HELM3:-}")
	fi
	go test -c -tags=integration -vet=off -ldflags=-w -o "$out/outages.test" ./test/integration/outages
}

# run_tests CONTEXT [NODE-SCRIPT]
run_tests() {
	say "installing the chart and running the scenarios"
	(cd test/integration/outages && ${2:+"$2" run} "$out/outages.test" -test.v -test.timeout=90m -test.run="/($scenarios)" -mode=e2e \
		-wait=2m -chart="$out/release/holdfast-${version#v}.tgz" -context="$1" -nodes="${2:-}" -pull-credentials="${PULL_CREDENTIALS:-}" \
		"${test_flags[@]}")
	say "passed"
}

# start_registry starts a registry that requires a password, and logs in to it. Its directory is in
# /tmp, which the nodes of hack/e2e/nodes.sh share with the host.
start_registry() {
	local listen=127.0.0.1
	[[ $nodes != */kind.sh ]] || listen=0.0.0.0
	registry=$(mktemp -d /tmp/holdfast-registry-XXXXXX)
	LISTEN=$listen hack/e2e/registry.sh "$registry" &>"$out/registry.log" &
	registry_pid=$!
	until [[ -s $registry/address ]]; do
		kill -0 "$registry_pid" 2>/dev/null || die "the registry did not start: $(<"$out/registry.log")"
		sleep 0.1
	done
	PULL_CREDENTIALS=$registry/config.json
}

stop_registry() {
	kill "$registry_pid" 2>/dev/null || true
	rm -rf "$registry"
}

delete_nodes() {
	local status=$?
	trap '' INT TERM
	if ((status != 0)) && mkdir -p "$out/logs" && "$nodes" logs "$out/logs" &>/dev/null; then
		echo "e2e: the logs of the nodes are in $out/logs" >&2
	fi
	"$nodes" down
	stop_registry
}

if [[ -n ${UPGRADE_FROM:-} ]]; then
	old_commit=$(git rev-parse -q --verify "$UPGRADE_FROM^{commit}") ||
		die "UPGRADE_FROM=$UPGRADE_FROM is not in this clone; if the clone is shallow, run git fetch --unshallow --tags"
fi

if [[ -n ${CONTEXT:-} ]]; then
	[[ -n ${REGISTRY:-} ]] || die "set REGISTRY to a registry that the cluster of context $CONTEXT can pull from"
	archs=$(kubectl --context "$CONTEXT" get nodes -o jsonpath='{range .items[*]}{.status.nodeInfo.architecture}{"\n"}{end}' | sort -u | xargs)
	build "$archs" "$REGISTRY"
	run_tests "$CONTEXT"
	exit
fi

nodes=$PWD/hack/e2e/nodes.sh
if docker info &>/dev/null; then nodes=$PWD/hack/e2e/kind.sh; fi
missing=$("$nodes" check && { command -v docker-registry >/dev/null || echo "the command docker-registry, which make deps installs"; })
if [[ -n $missing ]]; then
	message="hack/e2e/${nodes##*/} cannot create nodes here. It needs:"$'\n'"  ${missing//$'\n'/$'\n'  }"
	[[ -n $optional ]] || die "$message"$'\n'"To use an existing cluster, set CONTEXT and REGISTRY."
	hack/test/skip.sh e2e "$message"
	exit
fi

# A second run in this clone would delete the nodes of the first.
mkdir -p "$out"
if [[ -e $out/pid ]] && ps -o args= -p "$(<"$out/pid")" | grep -q e2e.sh; then
	die "process $(<"$out/pid") is already running these tests"
fi
echo $$ >"$out/pid"
rm -rf "$out/logs"
"$nodes" down # a run that was killed leaves its nodes behind
trap stop_registry EXIT
start_registry
DOCKER_CONFIG=$registry build "$(go env GOHOSTARCH)" "$(<"$registry/address")/e2e"
trap delete_nodes EXIT
trap 'exit 130' INT TERM
say "creating three nodes with hack/e2e/${nodes##*/}"
"$nodes" up "$registry"
run_tests "$("$nodes" run kubectl config current-context)" "$nodes"
