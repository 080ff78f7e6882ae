package leader

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
)

// flushReserve is the part of the timeout of Term.Drain that is reserved for publishing receipts, so that one hung pod cannot prevent
// the receipts of the other pods from being published.
const flushReserve = 4 * time.Second

// handoverTime is how long a process keeps its last output for the next term. A follower does not need it.
const handoverTime = 10 * time.Second

// maxRehearsalDelay bounds how long rehearsals leave the CPU to a term's first deployment.
const maxRehearsalDelay = 20 * time.Second

// Rendering is the state that a process keeps for rendering, from one term to the next.
type Rendering struct {
	Library Library
	// Inputs is set before the first election.
	Inputs *InputSources
	// InputsChanged is raised when the next render might differ.
	InputsChanged wakeup.Signal
	// Reserved are the administrative ports of the fleet's pods, which are an input of rendering in strict mode.
	Reserved atomic.Pointer[addresses.Reserved]
	Served   ServedMemory
	// SizeLimit is the size limit of a checkpoint in bytes.
	SizeLimit int
	// MayBeLarge is passed to build.Builder.
	MayBeLarge bool
	// MinCheckpointInterval is passed to publish.Settings.
	MinCheckpointInterval time.Duration

	// handedOver is the output of a term that has just ended, if it has a checkpoint. A rollback starts from it.
	handedOver atomic.Pointer[fleet.Prepared]
}

// lifetimes has the two contexts of a term.
type lifetimes struct {
	// untilLost ends with the term. It is for work that a drain must complete, such as a write of the intent.
	untilLost context.Context
	// untilDrain ends earlier, when a drain starts.
	untilDrain context.Context
}

// driver chooses the outputs of a Term, and passes a status.State to its reporters.
type driver interface {
	// run works until a drain starts.
	run(life lifetimes)
}

// components are the parts of a Term that its loop uses too.
type components struct {
	intent        *intentWriter
	deltas        *deltaKeeper
	fleet         *fleet.Fleet
	recovery      *recovery.Recovery
	publisher     *publish.Publisher
	store         *inputstore.Store
	reporter      *status.Reporter
	fleetReporter *status.FleetReporter
	gatewayWriter *status.GatewayWriter
	// decided is raised when the driver has deployed an output, or has found that it cannot.
	decided wakeup.Signal
}

// Term owns the components that deploy, publish and report during one leadership term. Only its driver knows where
// outputs come from.
type Term struct {
	components
	driver    driver
	rendering *Rendering

	// driverCtx ends when a drain starts, ahead of the term. driverDone is closed when the driver has stopped.
	driverCtx  context.Context
	stopDriver context.CancelFunc
	driverDone chan struct{}
}

// NewTerm returns a term that renders, or that applies the template's pin. ctx is the term's context.
func NewTerm(
	ctx context.Context, r *replica.Replica, rendering *Rendering, template *v1alpha1.HAProxyTemplateConfig, term *election.Term,
) *Term {
	t := &Term{components: components{decided: wakeup.New()}, rendering: rendering, driverDone: make(chan struct{})}
	t.driverCtx, t.stopDriver = context.WithCancel(ctx)
	answers := status.NewAnswerCache(r.Sender)
	t.reporter = status.NewReporter(status.ReporterConfig{
		Template: template, Events: r.Events, Health: r.Health, Metrics: r.Metrics, Endpoints: answers.Lookup,
		Status: status.NewLeaderTemplateWriter(status.TemplateConfig{
			Client:   r.TemplateClient,
			Template: template,
			Cached:   r.Templates.Current,
		}, term.Check),
		Ingresses: status.NewIngressWriter(status.IngressConfig{
			Template:  template,
			Events:    r.Events,
			Cached:    rendering.Inputs.watches.Ingress,
			Version:   rendering.Inputs.watches.IngressVersion,
			Get:       r.GetIngress,
			Patch:     r.PatchIngressStatus,
			CheckTerm: term.Check,
		}),
	})
	t.gatewayWriter = status.NewGatewayWriter(rendering.Inputs.watches, r.Events, term.Check)

	observer := newObserver(t.reporter)
	clients := r.NewPublishClients(template)
	settings := publish.SettingsFor(template)
	settings.MinCheckpointInterval = rendering.MinCheckpointInterval
	t.publisher = publish.New(settings, clients, term, observer, r.PublishMetrics)
	observer.publisher = t.publisher

	t.store = inputstore.New(r.Kubernetes.CoreV1().Secrets(template.Namespace), template, term)
	t.fleet, t.recovery = r.NewFleet(template, term, observer, clients, t.publisher.Promoted)
	t.deltas = newDeltaKeeper(term, t.store, t.publisher)
	t.intent = &intentWriter{term: term, fleet: t.fleet, publisher: t.publisher, observer: observer, deltas: t.deltas}

	newest := cmp.Or(r.Templates.Current(), template)
	t.fleetReporter = status.NewFleetReporter(status.FleetConfig{
		Holder: r.Identity, PodName: r.PodName, Pods: r.Pods, Fleet: t.fleet, Recovery: t.recovery,
		Sender: r.Sender, Endpoints: answers.Lookup, EndpointChanges: r.Sender.Changes, Status: t.reporter.Status,
		Writer: status.ReportWriter{
			Leases:    r.Kubernetes.CoordinationV1().Leases(template.Namespace),
			Template:  template,
			CheckTerm: term.Check,
		},
	}, status.State{Generation: newest.Generation, Library: rendering.Library.statusOf(newest)})
	observer.fleetReporter = t.fleetReporter

	if template.Pin() == "" {
		t.driver = newLoop(t, r, rendering, template.UID)
	} else {
		t.driver = newPinnedDriver(t, r, rendering, template, term)
	}
	return t
}

// Reporter returns the term's reporter.
func (t *Term) Reporter() *status.Reporter { return t.reporter }

// PodsChanged makes the term discover the proxy pods again.
func (t *Term) PodsChanged() {
	t.fleet.Wake()
	t.fleetReporter.Wake()
}

// Run works until ctx ends and all goroutines have stopped.
func (t *Term) Run(ctx context.Context) {
	defer t.reporter.Reset()
	defer t.stopDriver()
	var wg sync.WaitGroup
	wg.Go(func() { t.publisher.Run(ctx) })
	wg.Go(func() { t.store.Run(t.driverCtx) })
	wg.Go(func() { t.recovery.Run(ctx) })
	wg.Go(func() {
		wakeup.Sleep(ctx, maxRehearsalDelay, t.decided)
		t.recovery.Rehearse(ctx)
	})
	wg.Go(func() { t.reporter.Status.Run(ctx) })
	wg.Go(func() { t.reporter.Ingresses.Run(ctx) })
	wg.Go(func() { t.gatewayWriter.Run(t.driverCtx) })
	wg.Go(func() { t.fleetReporter.Run(t.driverCtx) })
	wg.Go(func() {
		defer close(t.driverDone)
		t.driver.run(lifetimes{untilLost: ctx, untilDrain: t.driverCtx})
	})
	wg.Wait()
	t.handOver()
}

// handOver keeps the deployed output for handoverTime, if it is the newest checkpoint.
func (t *Term) handOver() {
	output := t.fleet.Deployed()
	if output == nil {
		return
	}
	if _, isNewest := t.publisher.PromotedAt(output.OutputID()); isNewest {
		handedOver := &t.rendering.handedOver
		handedOver.Store(output)
		time.AfterFunc(handoverTime, func() { handedOver.CompareAndSwap(output, nil) })
	}
}

// Drain stops the driver and recovery, waits for the last deployment as long as time allows,
// publishes the newest receipt, and drops the delta.
func (t *Term) Drain(ctx context.Context) {
	logger := klog.FromContext(ctx)
	waitCtx, cancel := context.WithTimeout(ctx, election.DrainTimeout-flushReserve)
	defer cancel()
	t.stopDriver()
	select {
	case <-t.driverDone:
	case <-waitCtx.Done():
	}

	if err := t.reporter.Status.Sync(waitCtx); err != nil {
		logger.Info("Could not write the template's status", "err", err)
	}
	if err := t.fleet.Drain(waitCtx); err != nil {
		logger.Info("Stopped waiting for pods, so some receipts are missing", "err", err)
	}
	if err := t.publisher.Flush(ctx); err != nil {
		logger.Error(err, "Could not publish the newest receipt")
		return
	}

	select {
	case <-t.driverDone:
		t.deltas.dropAndDelete(ctx)
	default: // the driver may still be writing the intent
	}

	logger.Info("Drained the term")
}
