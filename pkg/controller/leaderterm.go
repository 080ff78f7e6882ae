package controller

import (
	"cmp"
	"context"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/pkg/controller/store"
)

// flushReserve is the part of a drain that is reserved for publishing receipts, so that one hung pod cannot prevent
// the receipts of the other pods from being published.
const flushReserve = 4 * time.Second

// leaderTerm owns the components that exist only during one leadership term.
type leaderTerm struct {
	fleet     *fleet.Fleet
	recovery  *recovery.Recovery
	publisher *publish.Publisher
	store     *store.Store
	reporter  *reporter
	loop      *loop
	// fleetReporter writes the report Lease.
	fleetReporter *fleetReporter
	conflicts     *conflictMonitor

	// renderCtx ends when a drain starts, ahead of the term. loopDone is closed when
	// the loop has stopped.
	renderCtx     context.Context
	stopRendering context.CancelFunc
	loopDone      chan struct{}
}

func newLeaderTerm(ctx context.Context, c *Controller, template *v1alpha1.HAProxyTemplateConfig, term *election.Term) *leaderTerm {
	t := &leaderTerm{loopDone: make(chan struct{})}
	t.renderCtx, t.stopRendering = context.WithCancel(ctx)
	t.reporter = &reporter{
		endpoints: c.sender.Lookup,
		template:  template, events: c.events, health: c.health, metrics: c.metrics, lastEvent: map[string]string{},
		status: status.NewTemplateWriter(status.TemplateConfig{Client: c.templateClient, Template: template, Cached: c.templates.current, CheckTerm: term.Check}),
		ingresses: status.NewIngressWriter(status.IngressConfig{
			Template: template, Events: c.events, Cached: c.inputs.watches.Ingress, Patch: c.patchIngressStatus, CheckTerm: term.Check,
		}),
	}
	t.conflicts = &conflictMonitor{controller: c, reporter: t.reporter}

	started := time.Now()
	t.fleetReporter = &fleetReporter{
		holder: c.identity, podName: c.options.Identity, pods: c.pods, sender: c.sender, status: t.reporter.status, changed: wakeup.New(),
		endpoints: c.sender.Lookup, endpointChanges: c.sender.Changes, waitingSince: started, state: loopState{generation: cmp.Or(c.templates.current(), template).Generation},
		writer: status.ReportWriter{Leases: c.kubernetes.CoordinationV1().Leases(template.Namespace), Template: template, CheckTerm: term.Check},
	}

	observer := newObserver(t.reporter, t.fleetReporter)
	settings := publish.SettingsFor(template)
	clients := c.newPublishClients(template)
	t.publisher = publish.New(settings, clients, term, observer, c.publishMetrics)
	observer.publisher = t.publisher

	t.store = store.New(c.kubernetes.CoreV1().Secrets(template.Namespace), template, term)
	t.fleet, t.recovery = c.newFleet(template, term, observer, clients, t.publisher.Promoted)
	t.fleetReporter.fleet = t.fleet
	t.fleetReporter.recovery = t.recovery

	t.loop = &loop{
		templateClient: c.templateClient, checker: c.checker, store: t.store, fleet: t.fleet, recovery: t.recovery, publisher: t.publisher, reporter: t.reporter,
		certificates: &c.certificates, changed: c.inputsChanged, fleetReporter: t.fleetReporter, started: started, pods: c.pods, endpoints: c.sender.Lookup,
		revisions: &revisions{uid: template.UID, templates: c.templates, inputs: c.inputs, reserved: &c.reserved, byHash: map[string]*revision{}},
		builder:   build.Builder{Limit: c.sizeLimit, StoredSize: t.publisher.CheckSize},
		intent:    &intentWriter{term: term, fleet: t.fleet, publisher: t.publisher, observer: observer},
	}
	t.loop.intent.templateCause = t.loop.revisions.causeOf
	return t
}

func (c *Controller) newPublishClients(template *v1alpha1.HAProxyTemplateConfig) publish.Clients {
	clients := publish.NewClients(c.haptic, c.kubernetes, template.Namespace)
	clients.Strict = func() bool { return cmp.Or(c.templates.current(), template).Spec.Recovery.Strict }
	return clients
}

// newFleet returns the Fleet and the Recovery of a term. promoted may be nil if the term publishes no checkpoints.
func (c *Controller) newFleet(template *v1alpha1.HAProxyTemplateConfig, term recovery.Term, sink recovery.Sink, clients publish.Clients, promoted <-chan struct{}) (*fleet.Fleet, *recovery.Recovery) {
	settings := publish.SettingsFor(template)
	secrets := store.New(c.kubernetes.CoreV1().Secrets(template.Namespace), template, nil) // only writes need a term
	dataplane := template.Spec.Dataplane
	_, readOnly := term.(storedIntent)
	driftInterval := ptr.Deref(dataplane.DriftPreventionInterval, metav1.Duration{}).Duration
	f := fleet.New(fleet.Settings{
		Template:          settings.Template,
		MinReloadInterval: ptr.Deref(dataplane.MinDeploymentInterval, metav1.Duration{}).Duration,
		DriftInterval:     driftInterval,
		Timeout:           ptr.Deref(dataplane.DeploymentTimeout, metav1.Duration{}).Duration,
		ReadOnly:          readOnly,
	}, fleet.Dependencies{Agents: c.agents, Term: term, Sink: sink, Pods: c.pods.Pods})
	return f, recovery.New(f, recovery.Config{
		Template: settings.Template, DriftInterval: driftInterval, PublishInterval: settings.Interval,
		Term: term, Haptic: c.haptic, Core: c.kubernetes, Sink: sink, Pods: c.pods.Pods, Selector: c.pods.Selector,
		Check: c.checker.Check, Promoted: promoted, Keys: secrets.ReadKeys,
		Cache: &clients, Strict: clients.Strict,
	}, c.recoveryMetrics)
}

// run works until ctx ends and all goroutines have stopped.
func (t *leaderTerm) run(ctx context.Context) {
	defer t.reporter.reset()
	defer t.stopRendering()
	var wg sync.WaitGroup
	wg.Go(func() { t.publisher.Run(ctx) })
	wg.Go(func() { t.store.Run(t.renderCtx) })
	wg.Go(func() { t.recovery.Run(ctx) })
	wg.Go(func() { t.recovery.Rehearse(ctx) })
	wg.Go(func() { t.reporter.status.Run(ctx) })
	wg.Go(func() { t.reporter.ingresses.Run(ctx) })
	wg.Go(func() { t.fleetReporter.run(t.renderCtx) })
	wg.Go(func() { t.conflicts.run(ctx) })
	wg.Go(func() {
		defer close(t.loopDone)
		t.loop.run(ctx, t.renderCtx)
	})
	wg.Wait()
}

// drain stops rendering and recovery, waits for the last deployment as long as time allows,
// and publishes the newest receipt.
func (t *leaderTerm) drain(ctx context.Context) {
	logger := klog.FromContext(ctx)
	waitCtx, cancel := context.WithTimeout(ctx, election.DrainTimeout-flushReserve)
	defer cancel()
	t.stopRendering()
	select {
	case <-t.loopDone:
	case <-waitCtx.Done():
	}
	if err := t.reporter.status.Sync(waitCtx); err != nil {
		logger.Info("Could not write the template's status", "err", err)
	}
	if err := t.fleet.Drain(waitCtx); err != nil {
		logger.Info("Stopped waiting for pods, so some receipts are missing", "err", err)
	}
	if err := t.publisher.Flush(ctx); err != nil {
		logger.Error(err, "Could not publish the newest receipt")
		return
	}
	logger.Info("Drained the term")
}
