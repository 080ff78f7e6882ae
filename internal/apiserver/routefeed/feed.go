// Package routefeed keeps the ServedRoutes up to date. It joins the checkpoint of each
// permitted fleet (fleet.go) with the objects, classes and namespaces of the cluster (watch.go) into one view for each
// object (view.go). A fleet selects an Ingress by its class, and a route by its Gateways (gateways.go).
package routefeed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// recheckInterval is how often failed reads are retried, and the fleets' watches are checked.
	recheckInterval = 5 * time.Second
	// gatewayListTimeout is how long all views wait for the initial lists of the Gateway API. A list can hang, for example
	// on a conversion webhook, and that must not hide the Ingresses.
	gatewayListTimeout = 10 * time.Second
)

// AllowedNamespaces maps the namespace of a fleet to the namespaces on which it may report.
// The set can have metav1.NamespaceAll.
type AllowedNamespaces map[string]sets.Set[string]

// ParseAllowedNamespaces parses entries of the form FLEET_NAMESPACE or FLEET_NAMESPACE=NAMESPACE.
func ParseAllowedNamespaces(entries []string) (AllowedNamespaces, error) {
	allowed := AllowedNamespaces{}
	for _, entry := range entries {
		fleet, namespace, limited := strings.Cut(entry, "=")
		validFleet := len(validation.IsDNS1123Label(fleet)) == 0
		validNamespace := !limited || len(validation.IsDNS1123Label(namespace)) == 0
		if !validFleet || !validNamespace {
			return nil, fmt.Errorf("found %q, expected FLEET_NAMESPACE or FLEET_NAMESPACE=NAMESPACE", entry)
		}

		allowed[fleet] = allowed[fleet].Union(sets.New(namespace))
	}
	return allowed, nil
}

// Store gives access to the fleets' stored objects. It is implemented by viewfeed.Feed.
type Store interface {
	CheckFresh(namespace string) error
	Content(ctx context.Context, namespace, kind, object string, size int64) ([]byte, error)
}

// Feed is the only writer of the cache of ServedRoutes.
type Feed struct {
	// Limits bound the checkpoints that are evaluated. They may be changed before Run.
	Limits served.Limits

	client  kubernetes.Interface
	dynamic dynamic.Interface
	allowed AllowedNamespaces
	cache   *viewcache.Cache[views.ServedRoute, *views.ServedRoute]
	started time.Time
	// inbox has the newest *inventory.Observation of each fleet until it is applied.
	inbox  sync.Map
	wakeup wakeup.Signal
	// unlisted has the name of each fleet that uses the built-in template, but whose namespace is not a key of allowed.
	unlisted sync.Map

	mu     sync.Mutex
	fleets map[types.NamespacedName]*fleet
	// sources has the objects that get views, by kind.
	sources                                                     map[string]*watchStore
	classes, gateways, listenerSets, gatewayClasses, namespaces *watchStore
	// viewKeys has the key of every view in the cache, and waiting those of the views that are Pending or Removing.
	viewKeys, waiting sets.Set[viewKey]
	// oldestDeleted maps a namespace to the earliest creation time among its deleted views. If the namespace is newer than
	// that, the cache's history has views from a deleted namespace of the same name, and must be dropped.
	oldestDeleted map[string]time.Time
}

// New returns a Feed. Call Run to start it.
func New(client kubernetes.Interface, dynamicClient dynamic.Interface, allowed AllowedNamespaces, all *viewfeed.Views) *Feed {
	f := &Feed{
		Limits: served.Standard,
		client: client, dynamic: dynamicClient, allowed: allowed, cache: all.Routes, started: time.Now(), wakeup: wakeup.New(),
		fleets: map[types.NamespacedName]*fleet{}, viewKeys: sets.New[viewKey](), waiting: sets.New[viewKey](),
		oldestDeleted: map[string]time.Time{},
	}

	newStore := func(kind, resource string, changed func(model.Object)) *watchStore {
		_, ofGatewayAPI := model.GatewayKind(kind)
		return &watchStore{
			feed: f, kind: kind, resource: resource, ofGatewayAPI: ofGatewayAPI, changed: changed, installed: wakeup.New(), err: errNotListed,
		}
	}
	f.sources = map[string]*watchStore{model.KindIngress: newStore(model.KindIngress, "ingresses", f.sync)}
	for _, kind := range model.RouteKinds {
		f.sources[kind.Name] = newStore(kind.Name, kind.Resource, f.sync)
	}

	syncAll := func(model.Object) { f.syncAll() }
	f.classes = newStore("IngressClass", "ingressclasses", syncAll)
	f.gateways = newStore(model.KindGateway, "gateways", syncAll)
	f.listenerSets = newStore(model.KindListenerSet, "listenersets", f.syncChildren)
	f.gatewayClasses = newStore(model.KindClass, "gatewayclasses", syncAll)
	f.namespaces = newStore("Namespace", "namespaces", func(namespace model.Object) { f.syncNamespace(namespace.Name) })
	return f
}

// Observe receives the state of a fleet, or nil if its template does not exist. It does not block.
func (f *Feed) Observe(namespace, template string, o *inventory.Observation) {
	k := types.NamespacedName{Namespace: namespace, Name: template}
	switch {
	case f.allowed[namespace] != nil:
		f.inbox.Store(k, o)
		f.wakeup.Raise()
	case o != nil && slices.ContainsFunc(o.Checkpoints, hasOutcomes):
		f.unlisted.Store(k, nil)
	default:
		f.unlisted.Delete(k)
	}
}

func hasOutcomes(v *views.RetainedCheckpoint) bool {
	return len(inventory.PartsOf(v, plan.OutcomesPath)) > 0
}

// Unlisted returns the namespaces of the fleets that use the built-in template, but may report on no namespace.
func (f *Feed) Unlisted() (namespaces []string) {
	for k := range f.unlisted.Range {
		namespaces = append(namespaces, k.(types.NamespacedName).Namespace)
	}
	return namespaces
}

// Run updates the views until ctx is done, and then waits for its goroutines to exit.
func (f *Feed) Run(ctx context.Context, store Store) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { runWatch(ctx, f.sources[model.KindIngress], f.client.NetworkingV1().Ingresses("")) })
	running.Go(func() { runWatch(ctx, f.classes, f.client.NetworkingV1().IngressClasses()) })
	running.Go(func() { runWatch(ctx, f.namespaces, f.client.CoreV1().Namespaces()) })
	for _, w := range f.watchesFor(allKinds) {
		if w.ofGatewayAPI {
			running.Go(func() { runWatch(ctx, w, w.gatewayClient()) })
		}
	}

	// Each fleet namespace reads its checkpoints in its own goroutine. A slow read then delays neither other namespaces nor
	// applyObservations, which stops the views from reporting access that may be outdated.
	var readers []wakeup.Signal
	for namespace := range f.allowed {
		signal := wakeup.New()
		readers = append(readers, signal)
		running.Go(func() { repeat(ctx, signal, func() { f.readCheckpoints(ctx, store, namespace) }) })
	}

	repeat(ctx, f.wakeup, func() {
		f.applyObservations()
		for _, signal := range readers {
			signal.Raise()
		}
	})
}

// repeat calls do after each signal, and at least once per recheckInterval.
func repeat(ctx context.Context, signal wakeup.Signal, do func()) {
	for ctx.Err() == nil {
		do()
		wakeup.Sleep(ctx, recheckInterval, signal)
	}
}

// Check returns an error if the views must not be served. Otherwise they reflect all earlier calls of Observe.
func (f *Feed) Check() error {
	f.applyObservations()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.namespaces.err != nil {
		return fmt.Errorf("watching namespaces: %w", f.namespaces.err)
	}

	mayWaitForGatewayAPI := time.Since(f.started) < gatewayListTimeout
	for _, w := range f.watchesFor(allKinds) {
		mustWaitForList := !w.ofGatewayAPI || mayWaitForGatewayAPI
		if mustWaitForList && errors.Is(w.err, errNotListed) {
			return fmt.Errorf("watching %s: %w", w.resource, w.err)
		}
	}
	return nil
}

// Unwatched returns the sorted resources that the view with a name depends on, and whose watches fail. For an empty name,
// it covers all views. The Gateway API counts only while a fleet serves it, and a resource without a CRD never does.
func (f *Feed) Unwatched(name string) (resources []string) {
	kind := allKinds
	if name != "" {
		kind = model.ParseRowName("", name).Kind
	}

	servesGateways := f.servesGateways()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range f.watchesFor(kind) {
		isInUse := !w.ofGatewayAPI || servesGateways
		if isInUse && w.err != nil {
			resources = append(resources, w.resource)
		}
	}

	slices.Sort(resources)
	return resources
}

// allKinds selects the views of all kinds of objects.
const allKinds = ""

// watchesFor returns the watches that decide which objects of a kind have a view, and whether they are Pending.
func (f *Feed) watchesFor(kind string) []*watchStore {
	switch {
	case kind == allKinds:
		return slices.AppendSeq([]*watchStore{f.classes, f.gateways, f.listenerSets, f.gatewayClasses}, maps.Values(f.sources))
	case kind == model.KindIngress:
		return []*watchStore{f.sources[kind], f.classes}
	case f.sources[kind] != nil:
		return []*watchStore{f.sources[kind], f.gateways, f.listenerSets, f.gatewayClasses}
	}
	return nil
}

// Unread returns the namespaces of the fleets that have deployed an output, but of which no checkpoint has been read.
// The views of their objects may be missing.
func (f *Feed) Unread() (namespaces []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fl := range f.fleets {
		if fl.unread {
			namespaces = append(namespaces, fl.Namespace)
		}
	}
	return namespaces
}
