#!/usr/bin/env bash
# Builds bin/devcluster and provides its control plane. hack/devcluster/README.md describes CONTROL_PLANE.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly version=1.34.3 programs=(kube-apiserver kube-controller-manager kubectl)
readonly bin=$PWD/bin packages=$PWD/bin/tools/kubernetes-$version

fail() {
	echo "build: $*" >&2
	exit 1
}

# The programs are statically linked, so they need no other packages.
download() {
	[[ ! -f $packages/complete ]] || return 0
	echo "build: downloading Kubernetes $version from conda-forge"
	rm -rf "$packages"
	micromamba create -qy -p "$packages" --no-deps --override-channels -c conda-forge kubernetes-{server,client}=$version &&
		touch "$packages/complete"
}

build() { hack/build/build.sh hack/devcluster . "$bin/devcluster" -ldflags "$(<hack/devcluster/ldflags)" "$@"; }

use_source() {
	echo "build: the development cluster, with Kubernetes from source"
	build
	rm -f "${programs[@]/#/$bin/}"
	ln -s devcluster "$bin/kubectl"
}

use_directory() {
	local dir program
	dir=$(realpath -m "$1")
	for program in "${programs[@]}"; do
		[[ -x $dir/$program ]] || fail "$dir has no $program; set CONTROL_PLANE to source, conda-forge, or a directory with ${programs[*]}"
	done
	echo "build: the development cluster, with the prebuilt $("$dir/kube-apiserver" --version) in $dir"
	build -tags prebuilt
	ln -sfr "${programs[@]/#/$dir/}" "$bin"
}

case ${CONTROL_PLANE:-} in
'')
	if ! command -v micromamba >/dev/null; then
		echo "build: micromamba is not installed, so Kubernetes cannot be downloaded"
		use_source
	elif download; then
		use_directory "$packages/bin"
	else
		echo "build: the download failed"
		use_source
	fi
	;;
conda-forge)
	download || fail "the download failed; set CONTROL_PLANE=source to compile Kubernetes"
	use_directory "$packages/bin"
	;;
source) use_source ;;
*) use_directory "$CONTROL_PLANE" ;;
esac
