package source

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// expiryWarningPeriod is how far ahead a pinned fleet, whose renewals wait, is warned of an expiry.
const expiryWarningPeriod = 7 * 24 * time.Hour

// ExpiringCertificates describes the certificates that have expired or expire within a week, earliest first. all may be nil.
func ExpiringCertificates(all *views.Certificates, now time.Time) (lines []string) {
	if all == nil {
		return nil
	}

	for _, c := range all.ExpiringFirst {
		if c.NotAfter.After(now.Add(expiryWarningPeriod)) {
			return lines
		}

		verb := "expires"
		if now.After(c.NotAfter.Time) {
			verb = "expired"
		}

		name := cmp.Or(strings.Join(c.Names, ", "), c.Path)
		lines = append(lines, fmt.Sprintf("%s: %s at %s", name, verb, display.FormatTime(c.NotAfter.Time)))
	}

	if all.OmittedCertificates > 0 {
		lines = append(lines, fmt.Sprintf("possibly up to %d more", all.OmittedCertificates))
	}
	return lines
}
