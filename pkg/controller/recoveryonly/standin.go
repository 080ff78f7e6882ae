package recoveryonly

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
)

const (
	// recoveryTermTimeout limits one term of the recovery controller, in addition to one lease duration for acquiring the
	// Lease. It covers the longest haproxy -c and the pods' reloads.
	recoveryTermTimeout = time.Minute
	// maxRecoveryBackoff limits the factor by which the delay between two terms grows while pods keep waiting.
	maxRecoveryBackoff = 8
)

// standIn is the recovery controller's work while no controller leads. It starts bootstrap pods in short terms, and
// reports whether it could start another one.
type standIn struct {
	discardSink
	replica  *replica.Replica
	template *v1alpha1.HAProxyTemplateConfig
	leases   election.LeaseClient
	clock    *leaseClock
	intent   readOnlyTerm
	// fleet and recovery run outside of any term, so they only read pods and checkpoints, for example for rehearsals.
	fleet    *fleet.Fleet
	recovery *recovery.Recovery
	pin      pinWatch
	// clients is shared with the terms, so that a rehearsal and a recovery verify a checkpoint only once.
	clients publish.Clients

	// rehearsal is the latest result, or nil. reportChanged is raised when it is set, and when the status of the pin changes.
	rehearsal     atomic.Pointer[fencing.Rehearsal]
	reportChanged wakeup.Signal

	cancel  context.CancelFunc
	workers sync.WaitGroup
}

// startStandIn starts a standIn. The caller must stop it.
func startStandIn(
	ctx context.Context, process *replica.Replica, template *v1alpha1.HAProxyTemplateConfig, leases election.LeaseClient, clock *leaseClock,
) *standIn {
	klog.FromContext(ctx).Info("No controller leads, so new pods will be started from the checkpoint")
	s := &standIn{
		replica: process, template: template, leases: leases, clock: clock,
		intent: readOnlyTerm{leases: leases, template: template}, reportChanged: wakeup.New(),
	}
	s.clients = process.NewPublishClients(template)
	s.fleet, s.recovery = process.NewFleet(template, s.intent, s, s.clients, nil)
	s.pin.standIn = s
	ctx, s.cancel = context.WithCancel(ctx)
	if template.Pin() != "" {
		s.workers.Go(func() { s.pin.run(ctx) })
	}

	s.workers.Go(func() { s.leadTerms(ctx) })
	s.workers.Go(func() { s.rehearse(ctx) })
	s.workers.Go(func() { s.report(ctx) })
	return s
}

// stop returns when the Lease has been released and the report withdrawn.
func (s *standIn) stop() {
	s.cancel()
	s.workers.Wait()
}

// leadTerms leads a term whenever bootstrap pods wait or the fleet differs from its pin, until ctx ends. After each term
// it leaves the Lease free for long enough that a controller can acquire it.
func (s *standIn) leadTerms(ctx context.Context) {
	settings := election.SettingsFor(s.template, s.replica.Identity)
	settings.HasExpired = func(lease *coordinationv1.Lease) bool {
		return s.clock.hasExpired(lease) || s.replica.Exits.HasExpired(lease)
	}
	minDelay := max(leaderlessDelay, 3*settings.RetryPeriod) // with jitter, a candidate waits for up to 2.2 retry periods
	delay := minDelay

	// The pin has its own backoff, so that an unusable one does not delay new pods.
	pinRetry := pinSchedule{backoff: backoff.Exponential{Initial: minDelay, Max: maxRecoveryBackoff * minDelay}}
	for ctx.Err() == nil {
		waiting := s.waitingPods(ctx, nil)
		startsPods := len(waiting) > 0 && s.hasIntent(ctx)
		pinDiffers := s.pin.needsTerm()
		if !pinDiffers {
			pinRetry.attempts = 0
		}

		appliesPin := pinDiffers && pinRetry.isDue()
		if !startsPods && !appliesPin {
			delay = minDelay
			wakeup.Sleep(ctx, recoveryPollInterval, nil)
			continue
		}

		klog.FromContext(ctx).Info("Joining the leader election", "waitingPods", len(waiting), "appliesPin", appliesPin)
		if err := s.leadOneTerm(ctx, settings, waiting); err != nil {
			klog.FromContext(ctx).Error(err, "Could not lead a term")
		}
		if appliesPin {
			pinRetry.recordAttempt()
		}
		if s.template.Pin() != "" {
			s.fleet.PodsChanged.Raise() // the last rehearsal may be about the replaced intent
		}

		// Back off exponentially between terms, until no pod waits for a configuration.
		if len(s.waitingPods(ctx, nil)) == 0 {
			delay = minDelay
		}

		wakeup.Sleep(ctx, delay, nil)
		delay = min(2*delay, maxRecoveryBackoff*minDelay)
	}
}

// pinSchedule paces the terms that try to apply the pin.
type pinSchedule struct {
	backoff  backoff.Exponential
	attempts int
	due      time.Time
}

func (p *pinSchedule) isDue() bool { return !time.Now().Before(p.due) }

func (p *pinSchedule) recordAttempt() {
	p.attempts++
	p.due = time.Now().Add(p.backoff.Delay(p.attempts))
}

// hasIntent reports whether an output of this template is recorded. The rehearsal reports a failure to read it.
func (s *standIn) hasIntent(ctx context.Context) bool {
	intent, err := s.intent.Intent(ctx)
	return err == nil && intent.HasPlan()
}

// leadOneTerm takes part in the ordinary leader election. It releases the Lease and returns when no pod waits any
// longer, when the pods have loaded or rejected the pinned checkpoint or keep failing, when the recovery is refused,
// or at the timeout.
func (s *standIn) leadOneTerm(ctx context.Context, settings election.Settings, waiting []string) error {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithTimeout(ctx, settings.LeaseDuration+recoveryTermTimeout)
	defer cancel()
	term := &recoveryTerm{
		replica:     s.replica,
		template:    s.template,
		clients:     s.clients,
		pin:         &s.pin,
		active:      ctx,
		end:         cancel,
		applierDone: make(chan struct{}),
	}
	background.Go(func() {
		wait.UntilWithContext(ctx, func(ctx context.Context) {
			waiting = s.waitingPods(ctx, waiting)
			if len(waiting) == 0 && !term.isApplyingPin() {
				cancel()
			}
		}, recoveryPollInterval)
	})
	return election.New(settings, s.leases, s.replica.TemplateClient, term, s.replica.ElectionMetrics).Run(ctx)
}

// waitingPods returns the UIDs of the bootstrap pods. A pod in before keeps waiting while its agent does not respond,
// as is the case while it loads the checkpoint.
func (s *standIn) waitingPods(ctx context.Context, before []string) (waiting []string) {
	pods, states := s.readPods(ctx)
	for i, pod := range pods {
		isBootstrap := states[i] != nil && states[i].IsBootstrap()
		mayBeLoading := states[i] == nil && slices.Contains(before, pod.UID)
		if isBootstrap || mayBeLoading {
			waiting = append(waiting, pod.UID)
		}
	}
	return waiting
}

// readPods returns the pods that are not terminating, and the state of each. A state is nil if the agent does not respond.
func (s *standIn) readPods(ctx context.Context) ([]fleet.Pod, []*api.State) {
	ctx, cancel := context.WithTimeout(ctx, recoveryRequestTimeout)
	defer cancel()
	pods, _ := s.replica.Pods.Pods()
	pods = slices.DeleteFunc(pods, func(pod fleet.Pod) bool { return pod.Terminating })
	states := make([]*api.State, len(pods))
	var requests sync.WaitGroup
	for i, pod := range pods {
		requests.Go(func() {
			target := client.Target{
				PodName:      pod.Name,
				PodUID:       pod.UID,
				Address:      pod.Address,
				TemplateName: s.template.Name,
				TemplateUID:  string(s.template.UID),
			}
			state, err := s.replica.Agents.State(ctx, target, client.StateOptions{WithoutPlan: true})
			if err == nil {
				states[i] = state
			}
		})
	}

	requests.Wait()
	return pods, states
}

// rehearse runs dry runs of recovery until ctx ends. This process may be the only one that still streams endpoints,
// so a problem of its endpoint sender counts as an obstacle to recovery.
func (s *standIn) rehearse(ctx context.Context) {
	checkSender := func() { s.recovery.SetEndpointsProblem(s.replica.Sender.Problem()) }
	checkSender()
	s.workers.Go(func() { wait.Until(checkSender, recoveryPollInterval, ctx.Done()) })
	s.recovery.Observe(ctx)
}

// OnRehearsal implements recovery.Sink.
func (s *standIn) OnRehearsal(result fencing.Rehearsal) {
	s.rehearsal.Store(result.WithSinceFrom(s.rehearsal.Load()))
	s.reportChanged.Raise()
}

// report keeps the latest rehearsal and the pin's status in the recovery Lease until ctx ends, and then withdraws it.
func (s *standIn) report(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-s.reportChanged:
	}

	for ctx.Err() == nil {
		if err := s.writeReport(ctx, s.rehearsal.Load(), s.pin.status()); err != nil {
			klog.FromContext(ctx).Info("Could not write the report, will retry", "err", err)
		}

		wakeup.Sleep(ctx, fleetstatus.Interval, s.reportChanged)
	}

	if err := s.writeReport(context.WithoutCancel(ctx), nil, fleetstatus.Pin{}); err != nil {
		klog.FromContext(ctx).Info("Could not withdraw the report, leaving it to expire", "err", err)
	}
}

// writeReport stores a rehearsal and the status of the pin. Zero values remove them.
func (s *standIn) writeReport(ctx context.Context, rehearsal *fencing.Rehearsal, pin fleetstatus.Pin) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryRequestTimeout)
	defer cancel()
	unknown := fleetstatus.Unknown(fleetstatus.ReasonNoLeader, "")
	report := &fleetstatus.LeaderReport{
		TemplateUID: string(s.template.UID), Holder: s.replica.Identity,
		Rendering: unknown, Serving: unknown, InUse: unknown, Rehearsal: rehearsal, Pin: pin,
	}
	name := checkpoint.RecoveryLeaseName(s.template.Name)
	lease, err := s.leases.Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) && rehearsal == nil && pin.Value == "":
		return nil
	case apierrors.IsNotFound(err):
		lease = &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: s.template.Namespace, Name: name}}
		_, err = s.leases.Create(ctx, fleetstatus.WithReport(lease, s.template, report, time.Now()), metav1.CreateOptions{})
	case err == nil:
		_, err = s.leases.Update(ctx, fleetstatus.WithReport(lease, s.template, report, time.Now()), metav1.UpdateOptions{})
	}
	return err
}

// readOnlyTerm is the recovery.Term of a process that does not lead. It has no epoch, and only reads the intent.
type readOnlyTerm struct {
	leases   election.LeaseClient
	template *v1alpha1.HAProxyTemplateConfig
}

var errNotLeading = errors.New("this process does not lead")

// Intent returns the template's intent, or the zero value if there is none.
func (s readOnlyTerm) Intent(ctx context.Context) (fencing.Intent, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryRequestTimeout)
	defer cancel()
	lease, err := s.leases.Get(ctx, checkpoint.RetainedStateLeaseName(s.template.Name), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return fencing.Intent{}, nil
	}
	if err != nil {
		return fencing.Intent{}, err
	}

	stored := convert.RetainedLease(lease).Intent
	if stored.Err != nil || stored.Value.UID != string(s.template.UID) {
		return fencing.Intent{}, stored.Err
	}
	return stored.Value, nil
}

func (readOnlyTerm) Epoch() uint64 { return 0 }

func (readOnlyTerm) Claim() string { return "" }

func (readOnlyTerm) Reclaim(context.Context, uint64) error { return errNotLeading }

func (readOnlyTerm) SetActiveRecovery(context.Context, *fencing.ActiveRecovery) error {
	return errNotLeading
}
