// Package effort lets a test state the level of the runs that include it, and scale itself down for "go test -short".
package effort

import (
	"maps"
	"slices"
	"testing"
)

// SkipIfShort states the usual level of a slow unit test, which is PullRequest.
func SkipIfShort(t testing.TB) {
	t.Helper()
	Require(t, PullRequest)
}

// Choose returns short with -short, and otherwise full.
func Choose[T any](full, short T) T {
	if testing.Short() {
		return short
	}
	return full
}

// Cases returns all cases of a table test, or with -short the one whose name sorts first.
func Cases[T any](cases map[string]T) map[string]T {
	first := slices.Min(slices.Collect(maps.Keys(cases)))
	return Choose(cases, map[string]T{first: cases[first]})
}

// Sample returns all cases of a table test, or with -short the first and then every fifth.
func Sample[T any](cases []T) (sample []T) {
	for chunk := range slices.Chunk(cases, Choose(1, 5)) {
		sample = append(sample, chunk[0])
	}
	return sample
}
