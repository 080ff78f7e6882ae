#!/usr/bin/env bash
# Records "make demo-outage" as the README's animation. The demo must be running.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

command -v termtosvg >/dev/null || {
	echo "record-demo: termtosvg is missing: install the Debian package of that name" >&2
	exit 1
}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# termtosvg ignores the command's exit code.
termtosvg record "$work/cast" --screen-geometry 120x32 \
	--command "sh -c 'echo \$ make demo-outage && make -s demo-outage && touch $work/succeeded'"
[[ -f $work/succeeded ]] || {
	echo "record-demo: make demo-outage failed, so the animation is unchanged" >&2
	exit 1
}
# Waits are shortened. Each line shows the real time.
termtosvg render "$work/cast" docs/images/demo-outage.svg --template gjm8 \
	--min-frame-duration 300 --max-frame-duration 2500 --loop-delay 8000
