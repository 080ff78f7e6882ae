package status

import (
	"context"
	"sync"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// addressWorkers is the number of concurrent writes, so that one slow write does not delay all
// other Ingresses.
const addressWorkers = 4

// EventRecorder emits events without blocking.
type EventRecorder interface {
	Event(object runtime.Object, eventtype, reason, message string)
}

// IngressConfig configures an IngressWriter.
type IngressConfig struct {
	// Template is the object on which events are emitted for problems that do not belong to an Ingress, such as a
	// missing default certificate.
	Template *v1alpha1.HAProxyTemplateConfig
	Events   EventRecorder
	// Cached returns an Ingress from the watch cache, or nil.
	Cached func(name cache.ObjectName) *networkingv1.Ingress
	// Version returns the resourceVersion of the result of Cached, or "". It is much cheaper.
	Version func(name cache.ObjectName) string
	// Get returns an Ingress from the API server, or nil.
	Get func(ctx context.Context, name cache.ObjectName) (*networkingv1.Ingress, error)
	// Patch applies a merge patch to the status of an Ingress.
	Patch func(ctx context.Context, name cache.ObjectName, patch []byte) error
	// CheckTerm returns an error if the term has ended.
	CheckTerm func(ctx context.Context) error
}

// IngressWriter writes the status.loadBalancer of Ingresses and emits events about their problems,
// for one term.
//
// Cluster IPs never replace another address. If the fleet is reinstalled, or its Service is recreated while the fleet is
// pinned or has no leader, Ingresses therefore keep the earlier cluster IP until someone clears their status.
type IngressWriter struct {
	// newest holds the report that Run has not received yet.
	newest    chan routes.StatusReport
	addresses *addressWriter
	problems  *problemReporter
}

// NewIngressWriter returns a writer. The caller must call Run, which shuts down the writer's workqueue when it ends.
func NewIngressWriter(config IngressConfig) *IngressWriter {
	return &IngressWriter{
		newest:    make(chan routes.StatusReport, 1),
		addresses: &addressWriter{config: config, patcher: patcher{check: config.CheckTerm}, queue: newQueue[cache.ObjectName]()},
		problems:  &problemReporter{template: config.Template, events: config.Events, lastEvent: map[string]time.Time{}},
	}
}

// Report replaces the pending report without blocking. Only one goroutine may call it.
func (w *IngressWriter) Report(r routes.StatusReport) {
	select {
	case <-w.newest:
	default:
	}
	w.newest <- r
}

// RestoreAddresses compares the addresses of one Ingress with the newest report, and corrects them. It does not block.
func (w *IngressWriter) RestoreAddresses(name cache.ObjectName) { w.addresses.queue.Add(name) }

// Run acts on the newest report until ctx ends.
func (w *IngressWriter) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { runWorkers(ctx, w.addresses.queue, addressWorkers, w.addresses.sync) })
	resync := time.NewTicker(resyncInterval)
	defer resync.Stop()
	var nextEvent <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case report := <-w.newest:
			w.addresses.update(report)
			w.problems.update(report)
		case <-resync.C:
			w.addresses.resync()
		case <-nextEvent:
		}

		nextEvent = w.problems.emitNextEvent()
	}
}
