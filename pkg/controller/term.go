package controller

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// flushReserve is what a drain keeps to publish what pods acknowledged: one pod
// that hangs must not cost the receipts of all others.
const flushReserve = 4 * time.Second

// work is everything that one term made.
type work struct {
	*session
	fleet     *fleet.Fleet
	publisher *publish.Publisher
	reporter  *reporter
	owners    *owners
	loop      *loop
	// statuses are what was published last of each pod, and failures the last events
	// about those that do not run their output, by UID. The fleet's lock guards both.
	statuses map[string]v1alpha1.PodDeploymentStatus
	failures map[string]string
	// rejected is the checksum of the last output that a pod rejected.
	rejected atomic.Pointer[string]
	// stopRendering ends the loop ahead of the term, and rendered is closed when it
	// has ended.
	stopRendering context.CancelFunc
	rendered      chan struct{}
}

// Announce reports the term's epoch to every discovered agent and returns the epochs
// of other terms for which agents refuse it.
func (s *session) Announce(ctx context.Context, term *election.Term) (floors []uint64) {
	pods, _ := s.pods.Pods()
	return fleet.Announce(ctx, s.Agents, term, string(s.template.UID), pods)
}

// Lead works until the term ends, and returns when everything it made has ended.
func (s *session) Lead(ctx context.Context, term *election.Term) {
	w := s.begin(term)
	renders, stop := context.WithCancel(ctx)
	w.stopRendering = stop
	s.work.Store(w)
	s.refused(nil)
	var wg sync.WaitGroup
	wg.Go(func() { w.publisher.Run(ctx) })
	wg.Go(func() { w.fleet.Run(ctx) })
	wg.Go(func() { w.fleet.Rehearse(ctx) })
	wg.Go(func() { w.reporter.status.Run(ctx) })
	wg.Go(func() { w.owners.Run(ctx) })
	wg.Go(func() {
		defer close(w.rendered)
		w.loop.run(ctx, renders)
	})
	wg.Wait()
	stop()
	s.accepted.keep(w.loop.inputs.accepted)
	s.work.Store(nil)
	// This process knows nothing of the newest inputs any more.
	s.metrics.idle()
	s.health.set(componentRender, "")
	s.health.set(componentDeploy, "")
	s.health.set(componentRetention, "")
}

// begin makes the pieces of a term.
func (s *session) begin(term *election.Term) *work {
	settings := publish.SettingsFor(s.template)
	w := &work{
		session: s, statuses: map[string]v1alpha1.PodDeploymentStatus{}, failures: map[string]string{}, rendered: make(chan struct{}),
	}
	w.publisher = publish.New(settings, publish.NewClients(s.haptic, s.kubernetes, s.options.Namespace), term, w, s.publishMetrics)
	w.reporter = &reporter{
		events: s.events, status: newStatusWriter(s.templates, s.template, s.current, term.Check), last: map[string]string{},
	}
	w.owners = &owners{template: s.template, events: s.events, check: term.Check, patch: s.patchIngress, newest: make(chan ingress.Report, 1), warned: map[string]time.Time{}}
	dataplane, none := s.template.Spec.Dataplane, metav1.Duration{}
	w.fleet = fleet.New(fleet.Settings{
		Template:          settings.Template,
		MinReloadInterval: ptr.Deref(dataplane.MinDeploymentInterval, none).Duration,
		DriftInterval:     ptr.Deref(dataplane.DriftPreventionInterval, none).Duration,
		Timeout:           ptr.Deref(dataplane.DeploymentTimeout, none).Duration,
		PublishInterval:   settings.Interval,
	}, fleet.Parts{
		Agents: s.Agents, Term: term, Haptic: s.haptic, Core: s.kubernetes, Sink: w, Pods: s.pods.Pods, Selector: s.pods.Selector,
		Check: s.Gate.Check, Promoted: w.publisher.Promoted,
	}, s.fleetMetrics)
	w.loop = &loop{
		template: s.current, objects: s.inputs, documents: s.documents, gate: s.Gate, changed: s.changed,
		checkSize: w.publisher.CheckSize,
		term:      term, fleet: w.fleet, report: w.report, outcomes: w.outcomes,
		recorded: func(err error) { w.health.set(componentDeploy, textOf(err)) },
		retain:   func(o *fleet.Prepared) { w.publisher.Accepted(o.Output, o.Sequence) },
		inputs:   newIsolation(s.accepted.revisions(), heldBefore(s.current())),
	}
	return w
}

// Drain brings the term to rest: nothing new, neither from a render nor from a
// checkpoint, the last deployed output to its end as far as time allows, and in any
// case its newest receipt into the store.
func (s *session) Drain(ctx context.Context, _ *election.Term) {
	w := s.work.Load()
	if w == nil {
		return
	}
	logger := klog.FromContext(ctx)
	settling, cancel := context.WithTimeout(ctx, election.DrainLimit-flushReserve)
	defer cancel()
	w.stopRendering()
	select {
	case <-w.rendered:
	case <-settling.Done():
	}
	// The next leader reads there what is held back.
	if err := w.reporter.status.write(settling); err != nil {
		logger.Info("Could not write the template's status", "err", err)
	}
	if err := w.fleet.Drain(settling); err != nil {
		logger.Info("Stopped waiting for pods, so some receipts are missing", "err", err)
	}
	if err := w.publisher.Flush(ctx); err != nil {
		logger.Error(err, "Could not publish the newest receipt")
		return
	}
	logger.Info("Drained the term")
}

// report makes a turn's end known everywhere an operator may look.
func (w *work) report(ctx context.Context, o outcome) {
	w.metrics.rendered(o)
	if o.failed {
		w.publisher.Block()
		if !o.served {
			w.fleet.Blocked(o.reason, o.message)
		}
		w.health.set(componentRender, o.reason+": "+o.message)
		klog.FromContext(ctx).Error(errors.New(o.message), "Rendered no valid output, the proxies keep what they have", "reason", o.reason)
	} else {
		w.publisher.Unblock()
		w.health.set(componentRender, "")
	}
	if o.owners != nil {
		w.owners.report(*o.owners)
	}
	w.reporter.report(o)
}

// outcomes are what became of outputs, by checksum, as far as this term knows.
func (w *work) outcomes() map[string]fencing.Outcome {
	found := w.publisher.Outcomes()
	if checksum := w.rejected.Load(); checksum != nil {
		found[*checksum] = max(found[*checksum], fencing.OutcomeRefused)
	}
	return found
}

// textOf is an error's text, empty without one.
func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Served takes what became of one pod. Every drift round says of a fleet at rest what
// the one before said, and that must cost neither a write nor an event.
func (w *work) Served(r fleet.Report) {
	w.metrics.deployed(r)
	status := record.PodStatus(r.Entry)
	status.ConsecutiveErrors = r.Failures
	if !reflect.DeepEqual(w.statuses[r.Pod.UID], status) {
		w.statuses[r.Pod.UID] = status
		w.publisher.PodStatus(status)
	}
	if r.Receipt {
		w.publisher.Deployed(r.Output.Output, r.Output.Sequence, r.Entry)
		delete(w.failures, r.Pod.UID)
	}
	if r.Rejected {
		w.rejected.Store(new(r.Output.Checksum()))
	}
	// One failed attempt is no news: pods start, move and end.
	if (r.Rejected || r.Failures >= 3) && w.failures[r.Pod.UID] != r.Entry.LastError {
		w.failures[r.Pod.UID] = r.Entry.LastError
		w.Event(eventPodFailed, "Pod "+r.Pod.Name+" does not run plan "+r.Output.Plan.ID+": "+r.Entry.LastError)
	}
	w.metrics.Failing.Set(float64(len(w.failures)))
}

// Event stores a warning beside the template.
func (w *work) Event(reason, note string) {
	w.events.Event(w.template, corev1.EventTypeWarning, reason, note)
}

// Damaged stores what was done to a checkpoint.
func (w *work) Damaged(note string) { w.Event(eventDamaged, note) }

// Repaired stores that a damaged checkpoint is sound again.
func (w *work) Repaired(note string) {
	w.events.Event(w.template, corev1.EventTypeNormal, eventRepaired, note)
}

// Retained takes why what pods acknowledged cannot be retained.
func (w *work) Retained(err error) {
	problem := textOf(err)
	w.health.set(componentRetention, problem)
	w.reporter.retained(w.template, problem)
}

// Health takes what the recovery of pods has to say.
func (w *work) Health(text string) { w.health.set(componentRecovery, text) }

// Living takes the fleet as it is now.
func (w *work) Living(pods []fleet.Pod) {
	names, uids := make(map[string]string, len(pods)), sets.New[string]()
	for _, pod := range pods {
		names[pod.Name] = pod.UID
		uids.Insert(pod.UID)
	}
	w.publisher.Pods(names)
	maps.DeleteFunc(w.statuses, func(uid string, _ v1alpha1.PodDeploymentStatus) bool { return !uids.Has(uid) })
	maps.DeleteFunc(w.failures, func(uid, _ string) bool { return !uids.Has(uid) })
	w.metrics.Pods.Set(float64(len(pods)))
	w.metrics.Failing.Set(float64(len(w.failures)))
}
