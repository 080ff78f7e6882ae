#!/usr/bin/env bash
# Runs make targets and prints the result and duration of each.
#
#	hack/test.sh 'FIRST-TARGET...' 'TARGET...'...
#
# The first targets run alone, in order, and a failure stops the run. Every other
# argument is a lane of targets that run in order. Lanes run in parallel, because
# cluster tests mostly wait. Set LANES=1 on a machine with little memory. A target's
# output is written to _output/test and printed when the target ends. Variables follow
# their target after commas, as in outages,QUICK=1.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# An interrupted test leaves its cluster running. This variable identifies the clusters of this run.
export HOLDFAST_TEST_RUN=$$
delete_clusters() {
	local file args
	while read -r file; do
		mapfile -d '' args 2>/dev/null <"${file%environ}cmdline" || continue
		[[ ${args[1]:-} == supervise ]] || continue
		{ HOLDFAST_DEVCLUSTER=${args[2]} bin/devcluster down && rmdir "${args[2]%/*}" 2>/dev/null; } || true
	done < <(grep -slzx "HOLDFAST_TEST_RUN=$$" /proc/[0-9]*/environ)
}
finish() {
	delete_clusters
	record all $SECONDS ""
	cat "$logs/results"
}

export logs=_output/test built=''
readonly first=$1
shift
rm -rf "$logs" && mkdir -p "$logs"

record() { printf 'test: %-24s %5d s  %s\n' "$@" >>"$logs/results"; }
trap finish EXIT
trap 'exit 130' INT

# run makes a target, without repeating the first targets that have already run.
run() {
	local target args
	IFS=, read -ra args <<<"$1"
	for target in $built; do args+=("--assume-old=$target"); done
	"${MAKE:-make}" --no-print-directory "${args[@]}"
}

lane() {
	local target began result
	for target; do
		echo "test: $target started; output in $logs/$target.log"
		began=$SECONDS result=ok
		run "$target" >"$logs/$target.log" 2>&1 || result=FAILED
		flock "$logs" cat "$logs/$target.log"
		record "$target" $((SECONDS - began)) $result
	done
}
export -f lane record run

for target in $first; do
	printf '\ntest: %s started (%d s so far)\n' "$target" $SECONDS
	began=$SECONDS result=ok
	run "$target" || result=FAILED
	record "$target" $((SECONDS - began)) $result
	[[ $result == ok ]] || exit 1
	built+=" $target"
done
# xargs is used because its children stop on Ctrl-C, unlike a script's background jobs.
printf '%s\n' "$@" | xargs -L 1 -P "${LANES:-0}" bash -c 'lane "$@"' lane
! grep -q FAILED "$logs/results"
