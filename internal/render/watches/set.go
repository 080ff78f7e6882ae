// Package watches caches the objects of a template's watchedResources, and takes the snapshots that package render
// reads. A snapshot is never incomplete: if a resource has not synced, taking one fails with an error that names it.
package watches

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ErrNotSynced means that the initial list of a watched resource has not completed. It is usually
// transient.
var ErrNotSynced = errors.New("cache not synced yet")

// Discovery lists the resources of a group version. client-go's discovery client implements it.
type Discovery interface {
	ServerResourcesForGroupVersionWithContext(ctx context.Context, groupVersion string) (*metav1.APIResourceList, error)
	// RESTClient is used only to find the versions of policies.
	RESTClient() rest.Interface
}

// Config configures New.
type Config struct {
	Client    dynamic.Interface
	Discovery Discovery
	// Metadata reads the CRDs of the Gateway API.
	Metadata metadata.Interface
	// Namespace is watched for resources whose namespaces field is empty.
	Namespace string
	// Changed is called whenever the next snapshot might differ, which can be often. It must not
	// block.
	Changed func()
	// AddressCleared, if set, is called when an Ingress loses all addresses in its status. It must not block. Another
	// ingress controller may clear them when it shuts down, which also removes DNS records.
	AddressCleared func(cache.ObjectName)
	// Standby keeps only the names of numerous objects, such as Ingresses, until the first call of Relist. A follower needs
	// no more, because it lists all objects again when it becomes the leader.
	Standby bool
}

// Set runs the informers for a template's watchedResources. It is safe for concurrent use.
type Set struct {
	config Config
	ctx    context.Context
	wg     sync.WaitGroup

	mu sync.Mutex
	// watches is sorted by name and replaced as a whole. A name occurs twice while two template
	// revisions define it differently.
	watches []*watch
	// accepted are the revisions that stand in for held Ingresses, routes, Gateways and grants.
	accepted []*unstructured.Unstructured
}

// New returns a Set that watches nothing until Update is called. All watches stop when ctx is
// canceled.
func New(ctx context.Context, config Config) *Set {
	return &Set{config: config, ctx: ctx}
}

// Wait blocks until all watches have stopped. Cancel the context first.
func (s *Set) Wait() { s.wg.Wait() }

// Update runs exactly the watches that the given template revisions need. Watches that stay
// keep running without a relist. An invalid revision is skipped and reported as a *render.Error.
func (s *Set) Update(revisions ...map[string]v1alpha1.WatchedResource) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var wanted []*watch
	var errs []error
	for _, resources := range revisions {
		if err := render.ValidateResources(resources); err != nil {
			errs = append(errs, err)
			continue
		}

		for name, resource := range resources {
			if findWatch(wanted, name, resource) != nil {
				continue
			}

			w := findWatch(s.watches, name, resource)
			if w == nil {
				w = s.start(name, resource, false)
			}

			wanted = append(wanted, w)
		}
	}

	for _, w := range s.watches {
		if !slices.Contains(wanted, w) {
			w.cancel()
		}
	}

	slices.SortStableFunc(wanted, func(a, b *watch) int { return strings.Compare(a.name, b.name) })
	s.watches = wanted
	return errors.Join(errs...)
}

// Relist discards all caches and starts the watches again. The next complete snapshot is
// therefore no older than this call, even if a watch had stalled.
func (s *Set) Relist() {
	s.mu.Lock()
	s.config.Standby = false
	s.mu.Unlock()
	s.replace(s.restart)
}

// StopReferences stops watching the Secrets that Ingresses name, until the next snapshot. Otherwise only a snapshot
// stops such a watch, so a former leader would keep all of them.
func (s *Set) StopReferences() {
	s.replace(func(w *watch) *watch {
		if w.references == nil {
			return w
		}
		return s.restart(w)
	})
}

// replace replaces each watch with its successor, which may be the watch itself.
func (s *Set) replace(successorOf func(*watch) *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	successors := make([]*watch, len(s.watches))
	for at, w := range s.watches {
		successors[at] = successorOf(w)
	}
	s.watches = successors
}

// restart returns a new watch, whose cache is empty.
func (s *Set) restart(w *watch) *watch {
	w.cancel()
	return s.start(w.name, w.resource, false)
}

// restartIfCRDIsGone returns a watch for the next installation of the CRD. Until that is listed, an optional kind is empty.
func (s *Set) restartIfCRDIsGone(w *watch) *watch {
	if w.crd == nil || !w.crd.gone.Load() {
		return w
	}

	w.cancel()
	return s.start(w.name, w.resource, w.optional)
}

// start starts a watch. If isAbsent is true, the resource counts as empty until its first list.
func (s *Set) start(name string, resource v1alpha1.WatchedResource, isAbsent bool) *watch {
	ctx, cancel := context.WithCancel(s.ctx)
	w := &watch{name: name, resource: *resource.DeepCopy(), config: s.config, cancel: cancel, failures: map[string]watchFailure{}}
	w.standby = s.config.Standby && render.TraitsOfResource(resource.Resources).Numerous
	kind, _ := model.WatchedKind(name)
	w.optional = kind.Optional || w.readsPolicies()
	w.absent.Store(isAbsent)
	if w.servesGatewayAPI() {
		w.crd = &crdGuard{name: resource.Resources + "." + gatewayv1.GroupName, config: s.config}
	}
	if referencedKind(resource) != "" {
		w.references = newReferenceWatch(ctx, &s.wg, w)
	} else {
		s.wg.Go(func() { w.run(ctx) })
	}
	return w
}

// SetAccepted sets the revisions that stand in for held objects. The Secrets that they name stay watched.
func (s *Set) SetAccepted(objects []*unstructured.Unstructured) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted = slices.DeleteFunc(slices.Clone(objects), func(o *unstructured.Unstructured) bool { return o == nil || !isReferrer(o) })
}

// Accepted returns the earlier revisions that are served in place of held Ingresses, routes, Gateways and grants.
func (s *Set) Accepted() []*unstructured.Unstructured {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted
}

// Snapshot returns the cached objects of the given resources, which must have been passed to
// Update. If a resource has not synced or is unavailable, it returns a *render.Error that names it:
// partial input could render a valid configuration that lacks routes. An optional resource that is not served is empty,
// and so is the entry of its CRD, from which the queue can tell that no user has deleted its objects.
//
// The snapshot has only the objects that filter includes, after its scope has been extended by the snapshot's objects.
func (s *Set) Snapshot(
	ctx context.Context, resources map[string]v1alpha1.WatchedResource, filter *render.ChangeFilter,
) (render.Snapshot, error) {
	s.replace(s.restartIfCRDIsGone)

	out := render.Snapshot{}
	s.mu.Lock()
	watches := s.watches
	accepted := s.accepted
	s.mu.Unlock()

	// A dependent watch has only the objects that others name, so it is read after the other resources.
	var dependent []*watch
	var byRole [model.RoleOther + 1][]*watch
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		switch w := findWatch(watches, name, resources[name]); {
		case w == nil:
			return nil, inputUnavailable(name, resources[name], ErrNotSynced)
		case w.references != nil:
			dependent = append(dependent, w)
		default:
			role := render.TraitsOfResource(w.resource.Resources).Role
			byRole[role] = append(byRole[role], w)
		}
	}

	// In this order, no Ingress or route appears without its grants, policies, Services and Secrets.
	var parents []render.Group
	parentNamespaces := gatewayNamespaces(byRole[model.RoleGateways])
	for role, ofRole := range byRole {
		for _, w := range ofRole {
			objects, err := w.objects(ctx, filter)
			isAbsent := errors.Is(err, errAbsent)
			if err != nil && !isAbsent {
				return nil, inputUnavailable(w.name, w.resource, err)
			}

			out[w.name] = render.Kind{Objects: objects}
			if model.Role(role) == model.RoleGateways {
				parents = append(parents, w.groups()...)
				filter.SetParents(parents, parentNamespaces)
			}

			switch {
			case w.crd == nil:
			case isAbsent:
				out[w.name+render.CRDSuffix] = render.Kind{}
			default:
				out[w.name+render.CRDSuffix] = render.Kind{Objects: []*unstructured.Unstructured{w.crd.identity}}
			}
		}

		filter.Extend(model.Role(role), out, accepted)
	}

	dropFallbacks(out)
	for _, w := range dependent {
		if err := w.references.addTo(out, accepted, filter); err != nil {
			return nil, inputUnavailable(w.name, w.resource, err)
		}
	}
	return out, nil
}

// dropFallbacks empties the fallback watch of each kind that is served in its own version. One snapshot decides for both
// watches, so a policy is never missing while its CRD is upgraded.
func dropFallbacks(s render.Snapshot) {
	for _, kind := range model.InputKinds {
		_, hasFallback := s[gateway.FallbackWatchOf(kind)]
		isServed := len(s[kind.WatchName()+render.CRDSuffix].Objects) > 0
		if hasFallback && isServed {
			s[gateway.FallbackWatchOf(kind)] = render.Kind{}
		}
	}
}

// gatewayNamespaces returns the namespaces of those watches that belong to the Gateway API.
func gatewayNamespaces(watches []*watch) (all []string) {
	for _, w := range watches {
		if render.IsGatewayAPI(w.resource.APIVersion) {
			namespaces, _ := w.namespaces(true) // it fails only for cluster-scoped resources
			all = append(all, namespaces...)
		}
	}
	return all
}

func inputUnavailable(name string, resource v1alpha1.WatchedResource, err error) error {
	return &render.Error{
		Reason: render.ReasonInputUnavailable,
		Err:    fmt.Errorf("watched resource %q (%s %s): %w", name, resource.APIVersion, resource.Resources, err),
	}
}

// Ingress returns the newest cached revision of an Ingress, or nil if no watch has it. Unlike a
// rendered revision, it has the current status, and may have any class.
func (s *Set) Ingress(name cache.ObjectName) *networkingv1.Ingress {
	o := s.Cached(networkingv1.SchemeGroupVersion.WithResource("ingresses"), name)
	if o == nil {
		return nil
	}

	typed, err := render.ToTyped(o)
	if cached, ok := typed.(*networkingv1.Ingress); ok && err == nil {
		return cached
	}
	return nil
}

// IngressVersion returns the resourceVersion of the result of Ingress, or "". It does not convert the object.
func (s *Set) IngressVersion(name cache.ObjectName) string {
	if o := s.Cached(networkingv1.SchemeGroupVersion.WithResource("ingresses"), name); o != nil {
		return o.GetResourceVersion()
	}
	return ""
}

// Excluded returns the cached object with a key if filter does not include it, and otherwise nil.
func (s *Set) Excluded(key render.ObjectKey, filter *render.ChangeFilter) *unstructured.Unstructured {
	for _, w := range s.currentWatches() {
		if w.name != key.Resource {
			continue
		}
		if o := w.get(cache.NewObjectName(key.Namespace, key.Name)); o != nil && !filter.Includes(render.GroupOf(o)) {
			return o
		}
	}
	return nil
}

func findWatch(watches []*watch, name string, resource v1alpha1.WatchedResource) *watch {
	for _, w := range watches {
		if w.name == name && sameWatch(w.resource, resource) {
			return w
		}
	}
	return nil
}

// sameWatch reports whether a and b make the same requests to the API server.
func sameWatch(a, b v1alpha1.WatchedResource) bool {
	a.IndexBy = nil
	b.IndexBy = nil
	return reflect.DeepEqual(a, b)
}
