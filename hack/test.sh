#!/usr/bin/env bash
# Makes targets, and ends with the result and the time of each. An argument is a lane:
# its targets are made one after another. The first lane builds what all need, and its
# failure ends the run. The others run side by side, since tests on a cluster mostly
# wait; LANES=1 is for a machine with little memory. A target's output is printed when
# it ends, and grows in _output/test until then.
#   hack/test.sh 'TARGET...' 'TARGET...'...
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Clusters outlive a test that is interrupted. Those of this run have its mark.
export HOLDFAST_TEST_RUN=$$
delete_clusters() {
	local file args
	for file in $(grep -slzx "HOLDFAST_TEST_RUN=$$" /proc/[0-9]*/environ); do
		mapfile -d '' args 2>/dev/null <"${file%environ}cmdline" || continue
		[[ ${args[1]:-} == supervise ]] || continue
		HOLDFAST_DEVCLUSTER=${args[2]} bin/devcluster down && rmdir "${args[2]%/*}" 2>/dev/null || true
	done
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
		echo "test: $target began; its output is in $logs/$target.log"
		began=$SECONDS result=ok
		# shellcheck disable=SC2046,SC2086 # one option for each word
		"${MAKE:-make}" --no-print-directory $(printf -- '--assume-old=%s ' $built) "$target" >"$logs/$target.log" 2>&1 || result=FAILED
		flock "$logs" cat "$logs/$target.log"
		record "$target" $((SECONDS - began)) $result
	done
}
export -f lane record

# shellcheck disable=SC2086 # one target for each word
"${MAKE:-make}" --no-print-directory $built
record build $SECONDS ok
# Unlike background jobs of a script, those of xargs end at an interrupt.
printf '%s\n' "$@" | xargs -L 1 -P "${LANES:-0}" bash -c 'lane "$@"' lane
record all $SECONDS ""
cat "$logs/results"
! grep -q FAILED "$logs/results"
