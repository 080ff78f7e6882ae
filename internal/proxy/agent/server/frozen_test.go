package server

import (
	"path/filepath"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/test/framework/frozen"
)

func TestSamples_KeepEveryField(t *testing.T) {
	frozen.CheckType[journal](t, "agent-journal")
}

func TestLoadJournal_ReadsEveryRelease(t *testing.T) {
	for _, release := range frozen.Releases(t) {
		j, err := loadJournal(filestore.Layout{Dir: filepath.Join(release, "agent")})
		if err != nil {
			t.Fatalf("%s: %v", filepath.Base(release), err)
		}
		if j.TemplateName != "edge" || j.Fence.Token.IsZero() || j.AppliedToken.IsZero() || len(j.Good) == 0 {
			t.Errorf("%s: the journal lacks the template, a token or the verified sets: %+v", filepath.Base(release), j)
		}
	}
}
