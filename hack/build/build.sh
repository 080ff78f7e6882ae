#!/usr/bin/env bash
# Runs "go build" and reports progress, because it takes minutes with an empty build cache.
#
#	hack/build/build.sh MODULE-DIRECTORY PACKAGES OUTPUT BUILD-FLAG...
set -euo pipefail
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
cd "$1"

readonly packages=$2 output=$3
shift 3
# The compiler and linker are short-lived. Disabling garbage collection saves about 10% of the
# build time.
export GOGC=off GOMEMLIMIT=2GiB

# progress turns the package names that `go build -v` prints into progress lines and passes other
# output through.
progress() {
	local total=$1 n=0 next=$((SECONDS + 20)) line
	while IFS= read -r line; do
		if [[ ! $line =~ ^[A-Za-z0-9._~/-]+$ ]]; then
			echo "$line"
		elif ((++n, SECONDS >= next)); then
			printf '  compiled %d of %d packages\n' "$n" "$total"
			next=$((SECONDS + 20))
		fi
	done
}

stale=$(go list "$@" -deps -f '{{if .Stale}}{{.ImportPath}}{{end}}' "$packages" 2> >("$here/summarize-downloads.sh" >&2) | wc -l)
go build "$@" -v -p "${JOBS:-2}" -o "$output" "$packages" 2>&1 | progress $((stale))
