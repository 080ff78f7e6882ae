#!/usr/bin/env bash
# Renews the pictures that show the demo, which must be running:
#
#	hack/demo/record-demo.sh outage   records the first act of "make demo-outage" as the README's animation
#	hack/demo/record-demo.sh report   changes a few routes, and takes a screenshot of "kubectl retained report"
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly columns=112 rows=30
# Together with the pause at its end, the animation stays below 30 seconds.
readonly play_seconds=23 pause_ms=6000

die() {
	printf 'record-demo: %s\n' "$*" >&2
	exit 1
}
require() { command -v "$1" >/dev/null || die "$1 is missing: install the Debian package of that name"; }

# retime copies a recording in the asciicast format, and gives it the length play_seconds. It shortens long waits,
# and lengthens short ones so that each line can be read. It fails if the terminal would break a line.
retime() {
	python3 - "$1" "$play_seconds" "$columns" <<-'PYTHON'
		import json, re, sys

		header, *events = [json.loads(line) for line in open(sys.argv[1])]
		seconds, columns = map(int, sys.argv[2:])

		text = re.sub(r"\x1b\[[0-9;]*m", "", "".join(event[2] for event in events))
		for line in text.splitlines():
		    if len(line) > columns:
		        sys.exit("record-demo: this line is too long: " + line)

		# Output that arrives within 50 ms is shown at once.
		gaps = [0] + [later[0] - earlier[0] for earlier, later in zip(events, events[1:])]
		gaps = [0 if gap < 0.05 else min(max(gap, 1), 2) for gap in gaps]

		print(json.dumps(header))
		for i, (_, kind, data) in enumerate(events):
		    print(json.dumps([seconds * sum(gaps[: i + 1]) / sum(gaps), kind, data]))
	PYTHON
}

record_outage() {
	require termtosvg
	# termtosvg ignores the command's exit code. It also stops at the end of its input, which a named pipe never reaches.
	mkfifo "$work/input"
	env -u NO_COLOR TERM=xterm termtosvg record "$work/cast" --screen-geometry "${columns}x$rows" \
		--command "sh -c 'echo \$ make demo-outage && ACTS=1 hack/demo/demo-outage.sh && touch $work/succeeded'" <>"$work/input"
	[[ -f $work/succeeded ]] || die "the outage failed, so the animation is unchanged"

	retime "$work/cast" >"$work/retimed"
	termtosvg render "$work/retimed" docs/images/demo-outage.svg --template gjm8 --loop-delay "$pause_ms"
}

# set_allow_list annotates the Ingress blog, and waits until it has the given access.
set_allow_list() {
	kubectl -n web annotate ingress blog "nginx.ingress.kubernetes.io/whitelist-source-range$1"
	until kubectl -n web get servedroute blog | grep -qw "$2"; do sleep 1; done
	sleep 20 # for the checkpoint and the change log
}

screenshot_report() {
	require chromium
	eval "$(hack/demo/demo.sh env)"

	# Give the report a rollback and a loss of protection to show.
	ACTS=3 hack/demo/demo-outage.sh
	set_allow_list '=192.0.2.0/24' Restricted
	set_allow_list - Public
	kubectl retained report -n edge -o "$work/report.html"

	local as_root=()
	((EUID != 0)) || as_root=(--no-sandbox) # Chromium refuses to start as root otherwise
	chromium --headless "${as_root[@]}" --disable-gpu --disable-quic --no-first-run --disable-background-networking \
		--disable-component-update --disable-sync --hide-scrollbars --user-data-dir="$work/chromium" \
		--window-size=1140,1025 --screenshot="$PWD/docs/images/report.png" "file://$work/report.html"
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

case ${1:-} in
outage) record_outage ;;
report) screenshot_report ;;
*) die "usage: hack/demo/record-demo.sh outage|report" ;;
esac
