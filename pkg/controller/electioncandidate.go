package controller

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

// reasonNoLeader means that LeaderElected is False: a controller is running but cannot
// become the leader, for example because it cannot write a Lease.
const reasonNoLeader = string(fleetstatus.ReasonNoLeader)

// headStart is how long a standby leaves the election of a recreated template to the previous leader, which remembers the
// served certificates and the latest host owners. The checkpoints were deleted with the template. A replica that remembers
// no owners waits twice as long.
const headStart = 3 * time.Second

// pinHeadStart is how long a standby stays out of the election after the pin has changed. The previous leader rolls
// back in half the time, because it knows the output that the pods run, and has checked its certificates.
const pinHeadStart = time.Second

// electionCandidate takes part in leader election for as long as the template's UID, pin and settings
// stay the same. It keeps no state from one term to the next.
type electionCandidate struct {
	controller *Controller
	// template is the version that the candidate started with.
	template *v1alpha1.HAProxyTemplateConfig
	status   *status.TemplateWriter
	hasLed   atomic.Bool
	// continues is as in fencing.TermIdentity. drained is the epoch of the term that led when the candidate ended, or 0.
	continues, drained uint64

	mu sync.Mutex
	// startFailure says why no term can start. It is empty if nothing prevents one.
	startFailure string
}

// runElections runs one candidate after another until ctx ends. It waits while the template does not exist. The
// process reports itself as ready once runElections has started, unless a HAPTIC controller holds the template's
// Lease.
func (c *Controller) runElections(ctx context.Context) error {
	var previous *electionCandidate
	for ctx.Err() == nil {
		template := c.replica.Templates.Current()
		if template == nil {
			c.replica.Health.Started()
			c.replica.Health.Set(health.ComponentElection, "the template does not exist")
			klog.FromContext(ctx).Info("Waiting for the template to be created")
			select {
			case <-ctx.Done():
			case <-c.replica.Templates.Changed:
			}

			continue
		}
		if err := c.checkLeaseHolder(ctx, template); err != nil {
			return err
		}

		c.replica.Health.Started()
		if delay := c.electionDelay(previous, template); delay > 0 {
			if backoff.Sleep(ctx, delay) != nil {
				break
			}
		}

		writer := status.NewFollowerTemplateWriter(status.TemplateConfig{
			Client:   c.replica.TemplateClient,
			Template: template,
			Cached:   c.replica.Templates.Current,
		})
		cand := &electionCandidate{controller: c, template: template, status: writer}
		if previous != nil && replica.HasSameSettingsExceptPin(previous.template, template) {
			cand.continues = previous.drained
		}
		if err := cand.run(ctx); err != nil {
			return err
		}

		previous = cand
	}
	return nil
}

// electionDelay returns how long this replica leaves the next election to the previous leader. previous may be nil.
func (c *Controller) electionDelay(previous *electionCandidate, template *v1alpha1.HAProxyTemplateConfig) time.Duration {
	owners := &c.rendering.Served.Owners
	isRecreated := c.succeedsAnother(template)
	if previous != nil {
		isRecreated = previous.template.UID != template.UID
	}

	switch {
	case isRecreated && owners.IsEmpty():
		return 2 * headStart
	case isRecreated && owners.IsFollowed():
		return headStart
	case previous != nil && previous.template.Pin() != template.Pin() && !previous.hasLed.Load():
		return pinHeadStart
	}
	return 0
}

// succeedsAnother reports whether nobody has led a template yet, although a Ready proxy is older. That tells a process that
// has just started a recreated template from a first installation.
func (c *Controller) succeedsAnother(template *v1alpha1.HAProxyTemplateConfig) bool {
	pods, _ := c.replica.Pods.Pods()
	return len(template.Status.Conditions) == 0 && slices.ContainsFunc(pods, func(p fleet.Pod) bool {
		return !p.Status.NotReady && p.Created.Before(template.CreationTimestamp.Time)
	})
}

// run takes part in leader election until ctx ends or the template's settings change. It
// drains a running term before it returns.
func (cand *electionCandidate) run(ctx context.Context) error {
	c := cand.controller
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { cand.status.Run(ctx) })
	background.Go(func() {
		defer cancel()
		for replica.HasSameSettings(cand.template, c.replica.Templates.Current()) {
			select {
			case <-ctx.Done():
				return
			case <-c.replica.Templates.Changed:
			}
		}

		klog.FromContext(ctx).Info("Restarting leader election because the template was replaced or its pin or settings changed")
	})
	settings := election.SettingsFor(cand.template, c.replica.Identity)
	settings.Continues = cand.continues
	settings.HasExpired = c.replica.Exits.HasExpired
	settings.OnStartFailure = cand.reportStartFailure
	e := election.New(settings, c.replica.Kubernetes.CoordinationV1().Leases(c.options.Namespace), c.replica.TemplateClient, cand,
		c.replica.ElectionMetrics)
	cand.reportStartFailure(nil)
	return e.Run(ctx)
}

// reportStartFailure reports why no term can start, once per cause. A nil error clears it.
func (cand *electionCandidate) reportStartFailure(cause error) {
	cand.mu.Lock()
	defer cand.mu.Unlock()

	text := ""
	if cause != nil {
		text = "No term can begin: " + cause.Error()
	}

	cand.controller.replica.Health.Set(health.ComponentElection, text)
	if text == cand.startFailure {
		return
	}

	cand.startFailure = text
	if cause == nil {
		cand.status.Remove(v1alpha1.ConditionLeaderElected)
		return
	}

	condition := status.NewCondition(v1alpha1.ConditionLeaderElected, false, reasonNoLeader, textutil.Truncate(text, status.MaxMessageBytes))
	condition.ObservedGeneration = cand.template.Generation
	cand.status.Set(condition)
	cand.controller.replica.Events.Event(cand.template, corev1.EventTypeWarning, reasonNoLeader, text)
}

// Announce implements election.Leader.
func (cand *electionCandidate) Announce(ctx context.Context, term *election.Term) (floors []uint64) {
	return cand.controller.replica.Announce(ctx, cand.template, term)
}

// Lead runs one term. It returns when all of the term's goroutines have stopped.
func (cand *electionCandidate) Lead(ctx context.Context, term *election.Term) {
	c := cand.controller
	cand.hasLed.Store(true)
	t := leader.NewTerm(ctx, c.replica, c.rendering, cand.template, term)
	c.term.Store(t)
	defer c.term.Store(nil)
	cand.reportStartFailure(nil)
	conflicts := &conflictMonitor{controller: c, reporter: t.Reporter()}
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { conflicts.run(ctx) })
	t.Run(ctx)
}

// Drain drains the running term, if there is one.
func (cand *electionCandidate) Drain(ctx context.Context, term *election.Term) {
	cand.drained = term.Epoch()
	if t := cand.controller.term.Load(); t != nil {
		t.Drain(ctx)
	}
}
