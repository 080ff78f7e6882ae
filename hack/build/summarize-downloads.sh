#!/usr/bin/env bash
# Copies the output of a go command, but prints one line for all modules that it downloads.
set -euo pipefail

announced=
while IFS= read -r line; do
	if [[ $line != 'go: downloading '* ]]; then
		printf '%s\n' "$line"
	elif [[ -z $announced ]]; then
		echo "  downloading Go modules"
		announced=yes
	fi
done
