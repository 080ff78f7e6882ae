package election

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// otherHolder tracks another process that holds the Lease. renewTime comes from that process's
// clock, so it is only used to detect renewals. since is when this holder was first seen, and renewed is when
// renewTime was last seen to change. Both use the local clock.
type otherHolder struct {
	holder         string
	transitions    int32
	renewTime      *metav1.MicroTime
	since, renewed time.Time
	// resumed is the last time that the holder wrote the Lease after letting it expire.
	resumed time.Time
}

// observe notes a read of the Lease. It starts over if the Lease has changed hands.
func (h *otherHolder) observe(current fencing.ElectionLease, renewTime *metav1.MicroTime, now time.Time, leaseDuration time.Duration) {
	if current.Holder != h.holder || current.Transitions != h.transitions {
		*h = otherHolder{holder: current.Holder, transitions: current.Transitions, renewTime: renewTime, since: now, renewed: now}
	}
	if !renewTime.Equal(h.renewTime) {
		if now.Sub(h.renewed) > leaseDuration {
			h.resumed = now
		}
		h.renewTime = renewTime
		h.renewed = now
	}
}

// checkOtherHolder decides whether another holder of the Lease is a problem to report. It returns:
//
//   - false, nil if there is no other holder, or it is too early to tell. Each holder gets two lease durations, which
//     is longer than a crashed process or a failed term start would keep the Lease.
//   - true, nil for a healthy leader of this template.
//   - true and an error for a holder that keeps the template from having a leader.
func (c *candidate) checkOtherHolder() (settled bool, problem error) {
	lease := c.lease
	current := convert.ElectionLease(c.lease)
	now := time.Now()
	settings := c.settings
	if !current.Exists || current.Holder == "" || current.Holder == settings.Identity {
		c.other = otherHolder{}
		return false, nil
	}

	c.other.observe(current, lease.Spec.RenewTime, now, settings.LeaseDuration)
	declaredDuration := time.Duration(ptr.Deref(lease.Spec.LeaseDurationSeconds, 0)) * time.Second
	sinceRenewal := now.Sub(c.other.renewed)
	grace := 2 * settings.LeaseDuration
	if now.Sub(c.other.since) <= grace {
		return false, nil
	}
	if sinceRenewal > grace && sinceRenewal < declaredDuration {
		return true, fmt.Errorf("lease %s/%s is held by %q, which has stopped renewing it, but its lease duration of %s has not expired",
			settings.Namespace, settings.LeaseName, current.Holder, declaredDuration)
	}
	if sinceRenewal >= settings.LeaseDuration {
		return false, nil // the Lease may be about to expire
	}

	// The holder is renewing the Lease.
	if !current.EpochPresent || !IsIdentity(current.Holder) {
		// Check the identity as well as the epoch: HAPTIC also writes epochs, and Holdfast's epoch
		// remains on a Lease that another product took over.
		return true, fmt.Errorf("lease %s/%s is held and renewed by %q, which is not a Holdfast controller", settings.Namespace,
			settings.LeaseName, current.Holder)
	}
	if current.Template.UID != "" && current.Template.UID != settings.Template.UID {
		return true, fmt.Errorf("lease %s/%s: %w and is held by %q; stop that controller",
			settings.Namespace, settings.LeaseName, &fencing.ForeignError{
				Lease:    "leader-election lease",
				Template: current.Template,
			}, current.Holder)
	}

	// A process that keeps acquiring the Lease but cannot renew it is not a healthy leader.
	renewsSteadily := now.Sub(c.other.resumed) > grace
	return renewsSteadily, nil
}
