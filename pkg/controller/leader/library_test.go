package leader

import (
	"testing"

	"k8s.io/apimachinery/pkg/version"
)

func TestReleaseOf_IncludesKnownCommit(t *testing.T) {
	for commit, want := range map[string]string{"1f2e3d4c": "v0.1.0+1f2e3d4c", "": "v0.1.0", "$Format:%H$": "v0.1.0"} {
		if got := ReleaseOf(version.Info{GitVersion: "v0.1.0", GitCommit: commit}); got != want {
			t.Errorf("commit %q: got %q, want %q", commit, got, want)
		}
	}
}
