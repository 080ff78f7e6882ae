#!/usr/bin/env bash
# Runs the fuzz targets one after another, because go test fuzzes only one at a time.
#
#	hack/test/fuzz.sh DURATION-PER-TARGET [REGEXP]
#
# A failing input is saved in the package's testdata/fuzz. Commit it with the fix.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly duration=${1:?a duration per target, such as 10s} pattern=${2:-.}
log=$(mktemp)
trap 'rm -f "$log"' EXIT

# fuzz TARGET PACKAGE runs one target. Go 1.26 can report the end of the duration as a failure
# (https://go.dev/issue/75804). Only that failure is retried.
fuzz() {
	for _ in 1 2 3; do
		# By default, Go minimizes each input that adds coverage for up to a minute, which can use up the whole duration.
		if go test -vet=off -run '^$' -fuzz "^$1\$" -fuzztime "$duration" -fuzzminimizetime 100x "$2" </dev/null | tee "$log"; then
			return 0
		fi
		if grep -q 'Failing input written' "$log" || ! grep -qx '    context deadline exceeded' "$log"; then
			return 1
		fi
		echo "fuzz: $1 failed because of https://go.dev/issue/75804" >&2
	done
	return 1
}

count=0
while IFS=: read -r file declaration; do
	target=${declaration#func }
	[[ $target =~ $pattern ]] || continue
	echo "fuzz: $target in ${file%/*}"
	fuzz "$target" "./${file%/*}"
	count=$((count + 1))
done < <(git grep -oE '^func Fuzz\w+' -- '*_test.go')
if ((count == 0)); then
	echo "fuzz: no target matches $pattern" >&2
	exit 1
fi
echo "fuzz: $count targets passed"
