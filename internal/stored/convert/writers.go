package convert

import (
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxWritersBytes is the limit of Kubernetes for the name of one field manager.
const maxWritersBytes = 128

// LastWriters returns the field manager that last wrote an object, apart from its subresources. Times are stored in
// whole seconds, so it lists all managers of the last second, separated by commas. A write that only removes fields
// may leave no entry.
func LastWriters(entries []metav1.ManagedFieldsEntry) string {
	var newest time.Time
	var managers []string
	for _, e := range entries {
		if e.Subresource != "" || e.Time == nil {
			continue
		}

		switch {
		case e.Time.After(newest):
			newest = e.Time.Time
			managers = []string{e.Manager}
		case e.Time.Time.Equal(newest) && !slices.Contains(managers, e.Manager):
			managers = append(managers, e.Manager)
		}
	}

	text := strings.Join(managers, ",")
	return strings.ToValidUTF8(text[:min(len(text), maxWritersBytes)], "")
}
