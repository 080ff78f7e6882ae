package sliceutil

import (
	"slices"
	"testing"
)

func TestDiff(t *testing.T) {
	for _, tc := range []struct{ before, after, removed, added string }{
		{"", "", "", ""},
		{"abc", "cab", "", ""},
		{"abc", "axc", "b", "x"},
		{"abcd", "dxab", "c", "x"},
		{"aab", "bab", "a", "b"},
		{"ab", "", "ab", ""},
		{"a", "aa", "", "a"},
	} {
		removed, added := Diff([]byte(tc.before), []byte(tc.after))
		if string(removed) != tc.removed || string(added) != tc.added {
			t.Errorf("Diff(%q, %q) = %q, %q, want %q, %q", tc.before, tc.after, removed, added, tc.removed, tc.added)
		}
	}
}

func TestSymmetricDifference(t *testing.T) {
	for _, tc := range []struct{ a, b, want string }{
		{"", "", ""},
		{"abc", "cab", ""},
		{"abc", "axc", "bx"},
		{"aba", "ab", ""},
		{"axxb", "ab", "x"},
	} {
		got := SymmetricDifference([]byte(tc.a), []byte(tc.b))
		slices.Sort(got)
		if string(got) != tc.want {
			t.Errorf("SymmetricDifference(%q, %q) = %q, want %q", tc.a, tc.b, got, tc.want)
		}
	}
}
