package plan

import (
	"path"
	"strings"
	"testing"
)

// FuzzValidatePath checks that accepted paths are clean and stay inside the directory.
func FuzzValidatePath(f *testing.F) {
	for _, seed := range []string{"a", "a/b", "../a", "/a", "a/../b", "a\x00", "a//b", ".", "a/."} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, p string) {
		if ValidatePath(p) != nil {
			return
		}
		if path.Clean(p) != p || path.IsAbs(p) || p == ".." || strings.HasPrefix(p, "../") || strings.ContainsRune(p, 0) {
			t.Errorf("accepted %q", p)
		}
	})
}
