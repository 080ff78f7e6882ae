package recoveryonly

import (
	"context"
	"errors"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
)

const (
	// leaderlessDelay is how long no controller must have led before the recovery controller acts.
	leaderlessDelay = 10 * time.Second
	// recoveryPollInterval is how often the recovery controller reads the leader-election Lease and, while no controller
	// leads, the state of the agents. recoveryRequestTimeout limits each of its requests outside a term.
	recoveryPollInterval   = time.Second
	recoveryRequestTimeout = 5 * time.Second
)

// recoveryController is the work of a process that runs with --recovery-only. It never watches the template's resources
// and never renders, because either may be what crashes the controllers.
type recoveryController struct {
	replica *replica.Replica
	leases  election.LeaseClient
	clock   leaseClock

	// renewed is the Lease as a controller last renewed it. ledAt is the local time at which that version was first read,
	// or zero if all controllers have exited since.
	renewed coordinationv1.Lease
	ledAt   time.Time
	// standIn starts bootstrap pods and applies the pin in place of a leader. It is nil while a controller leads.
	standIn *standIn
}

// Run runs a standIn whenever no controller leads, until ctx ends. It returns an error if etcd was restored
// from a snapshot. The process must then exit, because its caches are wrong.
func Run(ctx context.Context, process *replica.Replica) error {
	leases := election.DetectRestore(process.Kubernetes.CoordinationV1().Leases(process.Namespace))
	r := &recoveryController{replica: process, leases: leases, ledAt: time.Now()}
	defer r.stopStandIn()
	process.Health.Started()
	for ctx.Err() == nil {
		err := r.sync(ctx)
		if errors.Is(err, fencing.ErrFenced) {
			return err
		}

		problem := ""
		if err != nil {
			problem = "reading the leader-election Lease: " + err.Error()
			klog.FromContext(ctx).V(2).Info("Could not determine whether a controller leads", "err", err)
		}

		process.Health.Set(health.ComponentElection, problem)
		wakeup.Sleep(ctx, recoveryPollInterval, process.Templates.Changed)
	}
	return nil
}

// sync starts or stops the standIn.
func (r *recoveryController) sync(ctx context.Context) error {
	template := r.replica.Templates.Current()
	if r.standIn != nil && (!replica.HasSameSettings(r.standIn.template, template) || !permitsStandIn(template)) {
		r.stopStandIn()
	}
	if template == nil {
		return nil
	}

	leaderless, err := r.isLeaderless(ctx, election.SettingsFor(template, r.replica.Identity))
	switch {
	case err != nil:
		return err
	case !leaderless:
		r.stopStandIn()
	case r.standIn == nil && permitsStandIn(template):
		r.standIn = startStandIn(ctx, r.replica, template, r.leases, &r.clock)
	}
	return nil
}

// permitsStandIn reports whether the recovery controller may lead. Without leader election, a claim would fence a
// controller that still runs.
func permitsStandIn(template *v1alpha1.HAProxyTemplateConfig) bool {
	return template.Spec.Mode().RecoversWithoutLeader() && ptr.Deref(template.Spec.Controller.LeaderElection.Enabled, true)
}

// isLeaderless reports whether no controller has renewed the leader-election Lease for leaderlessDelay. It skips
// that delay if the last leader has exited and no controller is running.
func (r *recoveryController) isLeaderless(ctx context.Context, settings election.Settings) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryRequestTimeout)
	defer cancel()
	holder := ""
	lease, err := r.leases.Get(ctx, settings.LeaseName, metav1.GetOptions{})
	if err == nil {
		r.clock.observe(lease)
		holder = ptr.Deref(lease.Spec.HolderIdentity, "")
	} else if !apierrors.IsNotFound(err) {
		return false, err
	}

	delay := leaderlessDelay
	if holder != "" && !fencing.IsRecoveryHolder(holder) {
		// A holder leads until its renew deadline, which the template may have raised.
		delay = max(delay, settings.RenewDeadline)
		if !lease.Spec.RenewTime.Equal(r.renewed.Spec.RenewTime) {
			r.renewed = *lease
			r.ledAt = time.Now()
		}
	}
	if r.replica.Exits.HasExpired(&r.renewed) && !r.replica.Exits.IsOtherControllerRunning() {
		r.ledAt = time.Time{} // until the next renewal, so that a container in a crash loop does not interrupt a recovery
	}
	return time.Since(r.ledAt) >= delay, nil
}

func (r *recoveryController) stopStandIn() {
	if r.standIn != nil {
		r.standIn.stop()
		r.standIn = nil
	}
}
