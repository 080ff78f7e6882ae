#!/usr/bin/env bash
# Runs make targets and prints the result and duration of each.
#
#	hack/test/test.sh 'FIRST-TARGET...' 'TARGET...'...
#
# The first targets run alone, in order, and a failure stops the run. Every other
# argument is a lane of targets that run in order. Lanes run in parallel, because
# cluster tests mostly wait. Set LANES=1 on a machine with little memory. A target's
# output is written to _output/test and printed if the target fails. Variables follow
# their target after commas, as in outages,LEVEL=quick. The last lines name the failed Go tests.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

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
# A failed package prints thousands of log lines, so finish repeats each failed test with its first message.
finish() {
	local target
	delete_clusters
	echo "test: ended after $SECONDS s"
	while read -r target; do
		echo "test: FAILED: $target"
		grep -sE -A1 -m20 --no-group-separator '^ *--- FAIL: |^panic: ' "$logs/$target.log" | cut -c-300 || true
	done <"$logs/failed"
}

export logs=_output/test built=''
readonly first=$1
shift
mkdir -p "$logs"
: >"$logs/failed"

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
	set -o pipefail # xargs starts a new shell
	for target; do
		began=$SECONDS result=ok
		case ${target%%,*} in
		# These targets may ask for a password, or print their progress briefly.
		deps | build-all) run "$target" || result=FAILED ;;
		test-unit) run "$target" 2>&1 | tee "$logs/$target.log" || result=FAILED ;;
		*)
			run "$target" >"$logs/$target.log" 2>&1 || result=FAILED
			[[ $result == ok ]] || flock "$logs" cat "$logs/$target.log"
			;;
		esac
		printf 'test: %-24s %5d s  %s\n' "$target" $((SECONDS - began)) $result
		[[ $result == ok ]] || echo "$target" >>"$logs/failed"
	done
}
export -f lane run

echo "test: running $first $*; the logs are in $logs"
for target in $first; do
	lane "$target"
	[[ ! -s $logs/failed ]] || exit 1
	built+=" $target"
done
# xargs is used because its children stop on Ctrl-C, unlike a script's background jobs.
printf '%s\n' "$@" | xargs -L 1 -P "${LANES:-0}" bash -c 'lane "$@"' lane
[[ ! -s $logs/failed ]]
