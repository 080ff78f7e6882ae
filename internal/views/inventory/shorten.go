package inventory

import (
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// These limits keep "kubectl describe" of a checkpoint or an intent at about 100 lines.
const (
	maxListedFiles        = 5
	maxListedCertificates = 3
)

// shortLists holds the lists of a served view. They are computed once for each verification.
type shortLists struct {
	files                      []views.ArtifactStatus
	omitted, omittedUnverified int32
	certificates               *views.Certificates
}

func newShortLists(complete *views.RetainedCheckpointStatus) *shortLists {
	all := complete.StoredFiles
	listed := listedFiles(all)
	return &shortLists{
		files:             listed,
		omitted:           int32(len(all) - len(listed)),
		omittedUnverified: int32(countUnverified(all) - len(listed)),
		certificates:      firstCertificates(complete.Certificates),
	}
}

// listedFiles returns the first files that are not verified, starting with the damaged ones.
func listedFiles(all []views.ArtifactStatus) (listed []views.ArtifactStatus) {
	for _, verdict := range []views.FileVerdict{views.FileDamaged, views.FileUnknown} {
		for i := range all {
			if all[i].Verdict == verdict && len(listed) < maxListedFiles {
				listed = append(listed, all[i])
			}
		}
	}
	return listed
}

// apply returns a shallow copy of a complete view with the short lists, or the view itself if they omit nothing.
func (s *shortLists) apply(complete *views.RetainedCheckpoint) *views.RetainedCheckpoint {
	short := *complete
	short.Status.StoredFiles = s.files
	short.Status.OmittedStoredFiles = s.omitted
	short.Status.OmittedUnverifiedFiles = s.omittedUnverified
	short.Status.Certificates = s.certificates
	if IsComplete(&short) {
		return complete
	}
	return &short
}

// Shorten returns the form of a complete view that the API serves.
func Shorten(complete *views.RetainedCheckpoint) *views.RetainedCheckpoint {
	return newShortLists(&complete.Status).apply(complete)
}

// IsComplete reports whether a view lists all its files and readable certificates.
func IsComplete(v *views.RetainedCheckpoint) bool {
	omitsCertificates := v.Status.Certificates != nil && v.Status.Certificates.OmittedCertificates > 0
	return v.Status.OmittedStoredFiles == 0 && !omitsCertificates
}

// CompleteView returns the last complete view of a stored checkpoint, or nil. The caller must not modify it.
func (n *Namespace) CompleteView(storedName string) *views.RetainedCheckpoint {
	if entry := n.checkpoints[storedName]; entry != nil {
		return entry.view
	}
	return nil
}
