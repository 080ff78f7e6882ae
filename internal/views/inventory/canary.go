package inventory

import (
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// canaryView converts a canary record. Anyone who may write the Lease controls the record, so its
// names are sanitized, and a start time that clients could not decode is replaced with fallback.
func canaryView(c fencing.CanaryRecord, fallback time.Time) views.Canary {
	c.PodName = sanitizeName(c.PodName, validation.DNS1123SubdomainMaxLength)
	c.Probe = sanitizeName(c.Probe, validation.DNS1123LabelMaxLength)
	c.Release = sanitizeName(c.Release, validation.DNS1123LabelMaxLength)
	c.Reason = fencing.CanaryReason(sanitizeName(string(c.Reason), validation.DNS1123LabelMaxLength))
	if year := c.Since.UTC().Year(); year < 1970 || year > 9999 {
		c.Since = fallback
	}

	state := views.CanaryRunning
	if c.IsRejected() {
		state = views.CanaryRejected
	}
	return views.Canary{
		State: state, Generation: c.Generation, Pod: c.PodName, Since: metav1.NewTime(c.Since.UTC().Truncate(time.Second)),
		Reason: string(c.Reason), Probe: c.Probe, Message: c.Describe(),
	}
}

// sanitizeName cuts a name to limit bytes, and replaces everything but visible ASCII characters
// with "?".
func sanitizeName(name string, limit int) string {
	return strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '?'
		}
		return r
	}, name[:min(len(name), limit)])
}
