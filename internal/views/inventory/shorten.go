package inventory

import (
	"encoding/json"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxListedFileBytes bounds the JSON encoding of the files in a served view. That is about 50 files.
const maxListedFileBytes = 24 << 10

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
		omittedUnverified: int32(countUnverified(all) - countUnverified(listed)),
		certificates:      firstCertificates(complete.Certificates),
	}
}

// listedFiles returns all files if they fit into a served view. Otherwise it selects the damaged and then the viewable
// files that fit, and keeps their order.
func listedFiles(all []views.ArtifactStatus) (listed []views.ArtifactStatus) {
	var every, damaged, viewable []int
	for i := range all {
		every = append(every, i)
		if all[i].Verdict == views.FileDamaged {
			damaged = append(damaged, i)
		} else if checkpoint.IsContentViewable(string(all[i].Family)) {
			viewable = append(viewable, i)
		}
	}
	if len(fittingPrefix(all, every)) == len(all) {
		return all
	}
	selected := fittingPrefix(all, slices.Concat(damaged, viewable))
	slices.Sort(selected)
	for _, i := range selected {
		listed = append(listed, all[i])
	}
	return listed
}

// fittingPrefix returns the longest prefix of indexes whose files fit into maxListedFileBytes.
func fittingPrefix(all []views.ArtifactStatus, indexes []int) []int {
	size := 0
	for count, i := range indexes {
		encoded, _ := json.Marshal(&all[i]) // the type has no field that can fail
		size += len(encoded)
		if size > maxListedFileBytes {
			return indexes[:count]
		}
	}
	return indexes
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
	if r := n.checkpoints[storedName]; r != nil {
		return r.view
	}
	return nil
}
