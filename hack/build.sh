#!/usr/bin/env bash
# Builds all binaries into a directory and reports progress. With an empty build cache this
# compiles Kubernetes, which takes up to 20 minutes on two cores.
#
#	hack/build.sh DIRECTORY LINKER-FLAGS
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly bin=$1 ldflags=$2 jobs=${JOBS:-2}
# The compiler and linker are short-lived. Disabling garbage collection saves about 10% of the
# build time.
export GOGC=off GOMEMLIMIT=2GiB

# stale lists the packages that are not in the build cache.
stale() { (cd "$1" && go list -deps -f '{{if .Stale}}{{.ImportPath}}{{end}}' "$2"); }
build() { (cd "$1" && go build -v -p "$jobs" -ldflags "$3" -o "$4" "$2") 2>&1; }

# progress turns the package names that `go build -v` prints into progress lines and passes other
# output through.
progress() {
	local total=$1 n=0 next=20 line left
	while IFS= read -r line; do
		if [[ ! $line =~ ^[A-Za-z0-9._~/-]+$ ]]; then
			echo "$line"
		elif ((++n, SECONDS >= next)); then
			left=$((SECONDS * (total - n) / n / 60 + 1))
			printf '  compiled %d of %d packages, about %d min left\n' "$n" "$total" "$left"
			next=$((SECONDS + 20))
		fi
	done
}

# Listing packages downloads their modules, so list both modules in parallel.
total=$({ stale hack/devcluster . & stale . ./cmd/... && wait $!; } | sort -u | wc -l)
echo "build: $total packages to compile"
SECONDS=0
{
	build . ./cmd/... "$ldflags" "$bin/"
	build hack/devcluster . "$(cat hack/devcluster/ldflags)" "$bin/devcluster"
} | progress "$total"
ln -sf devcluster "$bin/kubectl"
