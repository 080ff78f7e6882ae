// Package routefeed keeps the views of Ingresses, HTTPRoutes and GRPCRoutes up to date. It joins the checkpoint of each
// permitted fleet (fleet.go) with the objects, classes and namespaces of the cluster (watch.go) into one view for each
// object (view.go). A fleet selects an Ingress by its class, and a route by its Gateways (gateways.go).
package routefeed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// recheckInterval is how often failed reads are retried, and the fleets' watches are checked.
const recheckInterval = 5 * time.Second

// Grants maps the namespace of a fleet to the namespaces on which it may report. The set can have metav1.NamespaceAll.
type Grants map[string]sets.Set[string]

// ParseGrants parses entries of the form FLEET_NAMESPACE or FLEET_NAMESPACE=NAMESPACE.
func ParseGrants(entries []string) (Grants, error) {
	grants := Grants{}
	for _, entry := range entries {
		fleet, namespace, limited := strings.Cut(entry, "=")
		validFleet := len(validation.IsDNS1123Label(fleet)) == 0
		validNamespace := !limited || len(validation.IsDNS1123Label(namespace)) == 0
		if !validFleet || !validNamespace {
			return nil, fmt.Errorf("found %q, expected FLEET_NAMESPACE or FLEET_NAMESPACE=NAMESPACE", entry)
		}

		grants[fleet] = grants[fleet].Union(sets.New(namespace))
	}
	return grants, nil
}

// Store gives access to the fleets' stored objects. It is implemented by viewfeed.Feed.
type Store interface {
	CheckFresh(namespace string) error
	Content(ctx context.Context, namespace, kind, object string, size int64) ([]byte, error)
}

// Feed is the only writer of the caches of ServedIngresses, ServedHTTPRoutes and ServedGRPCRoutes.
type Feed struct {
	client  kubernetes.Interface
	dynamic dynamic.Interface
	grants  Grants
	// caches has the views by the kind of their object.
	caches map[string]viewCache
	// inbox has the newest *inventory.Observation of each fleet until it is applied.
	inbox  sync.Map
	wakeup wakeup.Signal
	// withoutGrant has the name of each fleet that uses the Ingress library, but has no grant.
	withoutGrant sync.Map

	mu     sync.Mutex
	fleets map[types.NamespacedName]*fleet
	// sources has the objects that get views, by kind.
	sources                                       map[string]*watchStore
	classes, gateways, gatewayClasses, namespaces *watchStore
	// viewKeys has the key of every view in the caches.
	viewKeys sets.Set[viewKey]
	// oldestDeleted maps a namespace to the earliest creation time among its deleted views. If the namespace is newer than
	// that, the cache's history has views from a deleted namespace of the same name, and must be dropped.
	oldestDeleted map[string]time.Time
}

// New returns a Feed. Call Run to start it.
func New(client kubernetes.Interface, dynamicClient dynamic.Interface, grants Grants, all *viewfeed.Views) *Feed {
	f := &Feed{
		client: client, dynamic: dynamicClient, grants: grants, wakeup: wakeup.New(),
		fleets: map[types.NamespacedName]*fleet{}, viewKeys: sets.New[viewKey](), oldestDeleted: map[string]time.Time{},
	}
	f.caches = map[string]viewCache{
		model.KindIngress:   all.Ingresses,
		model.KindHTTPRoute: httpRouteCache{all.HTTPRoutes},
		model.KindGRPCRoute: grpcRouteCache{all.GRPCRoutes},
	}

	newStore := func(kind, resource string, changed func(model.Object)) *watchStore {
		return &watchStore{feed: f, kind: kind, resource: resource, err: errNotListed, changed: changed}
	}
	syncAll := func(model.Object) { f.syncAll() }
	f.sources = map[string]*watchStore{
		model.KindIngress:   newStore(model.KindIngress, "ingresses", f.sync),
		model.KindHTTPRoute: newStore(model.KindHTTPRoute, "httproutes", f.sync),
		model.KindGRPCRoute: newStore(model.KindGRPCRoute, "grpcroutes", f.sync),
	}
	f.classes = newStore("IngressClass", "ingressclasses", syncAll)
	f.gateways = newStore(model.KindGateway, "gateways", syncAll)
	f.gatewayClasses = newStore(model.KindClass, "gatewayclasses", syncAll)
	f.namespaces = newStore("Namespace", "namespaces", func(namespace model.Object) { f.syncNamespace(namespace.Name) })
	return f
}

// Observe receives the state of a fleet, or nil if its template does not exist. It does not block.
func (f *Feed) Observe(namespace, template string, o *inventory.Observation) {
	k := types.NamespacedName{Namespace: namespace, Name: template}
	switch {
	case f.grants[namespace] != nil:
		f.inbox.Store(k, o)
		f.wakeup.Raise()
	case o != nil && slices.ContainsFunc(o.Checkpoints, hasOutcomes):
		f.withoutGrant.Store(k, nil)
	default:
		f.withoutGrant.Delete(k)
	}
}

func hasOutcomes(v *views.RetainedCheckpoint) bool {
	return slices.ContainsFunc(v.Status.StoredFiles, func(file views.ArtifactStatus) bool { return file.Path == plan.OutcomesPath })
}

// Unlisted returns the namespaces of the fleets that use the Ingress library, but have no grant.
func (f *Feed) Unlisted() (namespaces []string) {
	for k := range f.withoutGrant.Range {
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
	for _, w := range []*watchStore{f.sources[model.KindHTTPRoute], f.sources[model.KindGRPCRoute], f.gateways, f.gatewayClasses} {
		w.ofGatewayAPI = true
		running.Go(func() { runWatch(ctx, w, w.gatewayClient()) })
	}

	// Each fleet namespace reads its checkpoints in its own goroutine. A slow read then delays neither other namespaces nor
	// applyObservations, which stops the views from reporting access that may be outdated.
	var readers []wakeup.Signal
	for namespace := range f.grants {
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

// Check returns an error if the views for a kind of object must not be served. Otherwise they reflect all earlier calls of Observe.
func (f *Feed) Check(kind string) error {
	f.applyObservations()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.namespaces.err != nil {
		return fmt.Errorf("watching namespaces: %w", f.namespaces.err)
	}

	needed := []*watchStore{f.sources[kind], f.classes}
	if kind != model.KindIngress {
		needed = []*watchStore{f.sources[kind], f.gateways, f.gatewayClasses}
	}

	for _, w := range needed {
		if errors.Is(w.err, errNotListed) {
			return fmt.Errorf("watching %s: %w", w.resource, w.err)
		}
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
