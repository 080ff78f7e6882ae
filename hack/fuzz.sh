#!/usr/bin/env bash
# Runs the fuzz targets one after another, because go test fuzzes only one at a time.
#
#	hack/fuzz.sh DURATION-PER-TARGET [REGEXP]
#
# A failing input is saved in the package's testdata/fuzz. Commit it with the fix.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly duration=${1:?a duration per target, such as 10s} pattern=${2:-.}
count=0
while IFS=: read -r file declaration; do
	target=${declaration#func }
	[[ $target =~ $pattern ]] || continue
	echo "fuzz: $target in ${file%/*}"
	go test -vet=off -run '^$' -fuzz "^$target\$" -fuzztime "$duration" "./${file%/*}" </dev/null
	count=$((count + 1))
done < <(git grep -oE '^func Fuzz\w+' -- '*_test.go')
if ((count == 0)); then
	echo "fuzz: no target matches $pattern" >&2
	exit 1
fi
echo "fuzz: $count targets passed"
