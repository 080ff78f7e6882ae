package retainedcheckpoint

import (
	"context"
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestConfig_ServesAFileOnlyWithAllItsChunks(t *testing.T) {
	const path = "maps/hosts.map"
	view := &views.RetainedCheckpoint{}
	for i, text := range []string{"first", "second"} {
		view.Status.StoredFiles = append(view.Status.StoredFiles, views.ArtifactStatus{
			Family: views.FamilyMap, Path: fmt.Sprintf("%s.holdfast-chunk-%03d", path, i), Verdict: views.FileVerified,
			Checksum: checkpoint.FileChecksum([]byte(text)), Object: &views.ObjectReference{Name: text},
		})
	}

	storage := NewConfigStorage(nil, func(_ context.Context, _, _, object string, _ int64) ([]byte, error) { return []byte(object), nil })
	streamer, err := storage.file(view, path, inventory.PartsOf(view, path))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := streamer.(*contentStreamer).load(t.Context()); err != nil || string(got) != "firstsecond" {
		t.Errorf("load() = %q, %v, want both chunks", got, err)
	}

	view.Status.StoredFiles[1].Verdict = views.FileDamaged
	if _, err := storage.file(view, path, inventory.PartsOf(view, path)); !apierrors.IsConflict(err) {
		t.Errorf("with a damaged chunk, file() = %v, want a conflict", err)
	}
}
