package inventory

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// largeView returns a view with 3,000 certificates in one state, followed by an intact and a damaged map.
func largeView(state checkpoint.State) *views.RetainedCheckpoint {
	s := views.RetainedCheckpointStatus{Certificates: &views.Certificates{Count: 3000}}
	checksum := checkpoint.FileChecksum(nil)
	for i := range s.Certificates.Count {
		path := fmt.Sprintf("ssl/team-catalog-123_checkout-identity-web-%d.pem", i)
		s.StoredFiles = append(s.StoredFiles, views.ArtifactStatus{
			Family: "Certificate", Name: path, Path: path, Checksum: checksum, Verdict: views.FileVerdict(state), Object: &views.ObjectReference{Name: path + checksum},
		})
		s.Certificates.ExpiringFirst = append(s.Certificates.ExpiringFirst, views.Certificate{
			Path: path, Checksum: checksum, Fingerprint: checksum, Names: slices.Repeat([]string{strings.Repeat("x", 253)}, maxCertificateNames),
		})
	}
	s.StoredFiles = append(s.StoredFiles, views.ArtifactStatus{Family: "Map", Verdict: "Verified"}, views.ArtifactStatus{Family: "Map", Verdict: "Damaged"})
	return &views.RetainedCheckpoint{Status: s}
}

func TestShorten_BoundsTheSizeAndKeepsTheCounts(t *testing.T) {
	const maxBytes = 8000
	for _, state := range []checkpoint.State{checkpoint.Verified, checkpoint.Unknown, checkpoint.Damaged} {
		t.Run(string(state), func(t *testing.T) {
			complete := largeView(state)
			short := Shorten(complete)
			if encoded, err := json.Marshal(short); err != nil || len(encoded) > maxBytes {
				t.Errorf("the view has %d bytes, want at most %d: %v", len(encoded), maxBytes, err)
			}
			if CountFiles(short) != 3002 || CountUnverified(short) != CountUnverified(complete) || short.Status.Certificates.OmittedCertificates != 2997 {
				t.Errorf("%d files, %d unverified, %d omitted certificates", CountFiles(short), CountUnverified(short), short.Status.Certificates.OmittedCertificates)
			}
			if IsComplete(short) || !IsComplete(complete) {
				t.Error("only the copy must be cut")
			}
			files := complete.Status.StoredFiles
			want := map[checkpoint.State][]views.ArtifactStatus{
				checkpoint.Verified: files[3001:],
				checkpoint.Unknown:  slices.Concat(files[3001:], files[:4]),
				checkpoint.Damaged:  files[:5],
			}[state]
			if !slices.Equal(want, short.Status.StoredFiles) {
				t.Errorf("the view lists %v", short.Status.StoredFiles)
			}
		})
	}
}
