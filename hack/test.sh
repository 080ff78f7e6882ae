#!/usr/bin/env bash
# Runs make targets and prints the result and duration of each.
#
#	hack/test.sh 'FIRST-TARGET...' 'TARGET...'...
#
# The first targets run alone, in order, and a failure stops the run. Every other
# argument is a lane of targets that run in order. Lanes run in parallel, because
# cluster tests mostly wait. Set LANES=1 on a machine with little memory. A target's
# output is written to _output/test and printed when the target ends.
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
trap delete_clusters EXIT
trap 'exit 130' INT

export logs=_output/test built=$1
shift
rm -rf "$logs" && mkdir -p "$logs"

record() { printf 'test: %-18s %5d s  %s\n' "$@" >>"$logs/results"; }

lane() {
	local target began result
	for target; do
		echo "test: $target started; output in $logs/$target.log"
		began=$SECONDS result=ok
		# shellcheck disable=SC2046,SC2086 # one option for each word
		"${MAKE:-make}" --no-print-directory $(printf -- '--assume-old=%s ' $built) "$target" >"$logs/$target.log" 2>&1 || result=FAILED
		flock "$logs" cat "$logs/$target.log"
		record "$target" $((SECONDS - began)) $result
	done
}
export -f lane record

for target in $built; do
	began=$SECONDS
	"${MAKE:-make}" --no-print-directory "$target"
	record "$target" $((SECONDS - began)) ok
done
# xargs is used because its children stop on Ctrl-C, unlike a script's background jobs.
printf '%s\n' "$@" | xargs -L 1 -P "${LANES:-0}" bash -c 'lane "$@"' lane
record all $SECONDS ""
cat "$logs/results"
! grep -q FAILED "$logs/results"
