package recorder

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestInbox_IsBoundedByBytes(t *testing.T) {
	in := &inbox{}
	in.start(func() {})
	in.take()
	put := func(files []views.ArtifactStatus) {
		v := &views.RetainedCheckpoint{}
		v.Status.StoredFiles = files
		in.put(&inventory.Observation{Checkpoints: []*views.RetainedCheckpoint{v}})
	}
	largeFiles := func() []views.ArtifactStatus { return []views.ArtifactStatus{{Path: strings.Repeat("x", 1<<20)}} }

	for range 50 {
		put(largeFiles())
	}
	queued, _ := in.take()
	if len(queued) > 17 {
		t.Errorf("%d observations of 1 MiB are queued, want at most 17", len(queued))
	}
	if last := queued[len(queued)-1]; last.Observation != in.latest || last.skippedSince.IsZero() {
		t.Error("the queue does not end with the latest observation and a gap")
	}

	shared := largeFiles()
	for range 50 {
		put(shared)
	}
	if queued, _ = in.take(); len(queued) != 50 {
		t.Errorf("%d observations that share their files are queued, want all 50", len(queued))
	}
}
