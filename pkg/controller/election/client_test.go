package election

import (
	"errors"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRestoreDetector_SendsNothingAfterRestore(t *testing.T) {
	detector := newRestoreDetector(nil)
	for _, step := range []struct {
		version  string
		wantSent bool
		wantErr  error
	}{
		{version: "9", wantSent: true},
		{version: "5", wantSent: true, wantErr: errRestored},
		{version: "10", wantErr: errRestored},
	} {
		sent := false
		_, err := detector.call("leader", func() (*coordinationv1.Lease, error) {
			sent = true
			return &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{ResourceVersion: step.version}}, nil
		})
		if sent != step.wantSent || !errors.Is(err, step.wantErr) {
			t.Errorf("version %s: sent = %t, err = %v, want %t, %v", step.version, sent, err, step.wantSent, step.wantErr)
		}
	}
}
