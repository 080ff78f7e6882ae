package fencing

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

func TestIntent_ChangeTo(t *testing.T) {
	const rollback = ""
	for name, tc := range map[string]struct {
		recorded []string
		want     ReleaseChange
	}{
		"installation":          {nil, SameRelease},
		"failover":              {[]string{"v1", "v2", "v2"}, SameRelease},
		"upgrade":               {[]string{"v1"}, NewRelease},
		"return":                {[]string{"v2", "v3", "v3", "v4"}, FormerRelease},
		"upgrade after return":  {[]string{"v1", "v2", "v3", "v1"}, NewRelease},
		"forgotten release":     {[]string{"v2", "v3", "v4", "v5", "v6", "v7", "v8"}, NewRelease},
		"resume":                {[]string{"v1", "v2", rollback, rollback}, SameRelease},
		"upgrade and resume":    {[]string{"v1", rollback}, NewRelease},
		"return after rollback": {[]string{"v2", "v3", rollback}, FormerRelease},
	} {
		t.Run(name, func(t *testing.T) {
			var i Intent
			for _, release := range tc.recorded {
				i.Record(IntentUpdate{Inputs: InputRefs{Release: release, FormerTemplates: []string{"hash"}}})
			}
			if got := i.ChangeTo("v2"); got != tc.want {
				t.Errorf("ChangeTo(v2) = %d, want %d", got, tc.want)
			}
		})
	}
}
