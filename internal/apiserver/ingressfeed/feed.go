// Package ingressfeed keeps the ServedIngress views up to date. It joins the checkpoint of each permitted fleet (fleet.go) with
// the Ingresses, IngressClasses and namespaces of the cluster (watch.go) into one view for each Ingress (view.go).
//
// An HTTPRoute or a GRPCRoute is treated as an Ingress whose key has a name such as httproute:shop. Its Gateways take the
// place of the class (gateways.go), and its view goes to the cache of its kind (caches.go).
package ingressfeed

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

type key = types.NamespacedName

// Grants maps the namespace of a fleet to the namespaces on which it may report. An empty name in the set means all namespaces.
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
	caches  caches
	// inbox has the newest *inventory.Observation of each fleet until it is applied.
	inbox  sync.Map
	wakeup wakeup.Signal
	// unlisted has the key of each fleet that serves Ingresses, but has no grant.
	unlisted sync.Map

	mu     sync.Mutex
	fleets map[key]*fleet
	// sources has the objects that get views, by kind.
	sources                                       map[string]*watchStore
	classes, gateways, gatewayClasses, namespaces *watchStore
	// viewKeys has the key of every view in the cache.
	viewKeys sets.Set[key]
	// oldestDeleted maps a namespace to the earliest creation time among its deleted views. If the namespace is newer than
	// that, the cache's history has views from a deleted namespace of the same name, and must be dropped.
	oldestDeleted map[string]time.Time
}

// New returns a Feed. Call Run to start it.
func New(client kubernetes.Interface, dynamicClient dynamic.Interface, grants Grants, all *viewfeed.Views) *Feed {
	f := &Feed{
		client: client, dynamic: dynamicClient, grants: grants, wakeup: wakeup.New(),
		fleets: map[key]*fleet{}, viewKeys: sets.Set[key]{}, oldestDeleted: map[string]time.Time{},
	}
	f.caches = caches{
		model.KindIngress:   all.Ingresses,
		model.KindHTTPRoute: routeCache[*views.ServedHTTPRoute]{all.HTTPRoutes},
		model.KindGRPCRoute: routeCache[*views.ServedGRPCRoute]{all.GRPCRoutes},
	}

	newStore := func(resource string, changed func(key)) *watchStore {
		return &watchStore{feed: f, resource: resource, err: errNotListed, changed: changed}
	}
	syncAll := func(key) { f.syncAll("") }
	f.sources = map[string]*watchStore{
		model.KindIngress:   newStore("ingresses", f.sync),
		model.KindHTTPRoute: newStore("httproutes", f.sync),
		model.KindGRPCRoute: newStore("grpcroutes", f.sync),
	}
	f.classes = newStore("ingressclasses", syncAll)
	f.gateways = newStore("gateways", syncAll)
	f.gatewayClasses = newStore("gatewayclasses", syncAll)
	f.namespaces = newStore("namespaces", func(k key) { f.syncAll(k.Name) })
	return f
}

// Observe receives the state of a fleet, or nil if its template does not exist. It does not block.
func (f *Feed) Observe(namespace, template string, o *inventory.Observation) {
	k := key{Namespace: namespace, Name: template}
	switch {
	case f.grants[namespace] != nil:
		f.inbox.Store(k, o)
		f.wakeup.Raise()
	case o != nil && slices.ContainsFunc(o.Checkpoints, describesIngresses):
		f.unlisted.Store(k, nil)
	default:
		f.unlisted.Delete(k)
	}
}

func describesIngresses(v *views.RetainedCheckpoint) bool {
	return slices.ContainsFunc(v.Status.StoredFiles, func(file views.ArtifactStatus) bool { return file.Path == plan.OutcomesPath })
}

// Unlisted returns the namespaces of the fleets that serve Ingresses, but may not report on any.
func (f *Feed) Unlisted() (namespaces []string) {
	for k := range f.unlisted.Range {
		namespaces = append(namespaces, k.(key).Namespace)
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
		select {
		case <-ctx.Done():
		case <-signal:
		case <-time.After(recheckInterval):
		}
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
// The views of their Ingresses may be missing.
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
