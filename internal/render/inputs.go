package render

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
	fieldselector "k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/jsonpath"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ErrNotSynced means that the initial list of a watched resource has not completed. It is usually
// transient.
var ErrNotSynced = errors.New("cache not synced yet")

// Discovery lists the resources of a group version. client-go's discovery client implements it.
type Discovery interface {
	ServerResourcesForGroupVersionWithContext(ctx context.Context, groupVersion string) (*metav1.APIResourceList, error)
}

// InputsConfig configures NewInputs.
type InputsConfig struct {
	Client    dynamic.Interface
	Discovery Discovery
	// Namespace is watched for resources whose namespaces field is empty.
	Namespace string
	// Changed is called whenever the next snapshot might differ, which can be often. It must not
	// block.
	Changed func()
}

// Inputs runs the informers for a template's watchedResources. It is safe for concurrent use.
type Inputs struct {
	config InputsConfig
	ctx    context.Context
	wg     sync.WaitGroup

	mu sync.Mutex
	// watches is sorted by name and replaced as a whole. A name occurs twice while two template
	// revisions define it differently.
	watches []*watch
	// accepted are the revisions that stand in for quarantined Ingresses.
	accepted []*unstructured.Unstructured
}

// NewInputs returns Inputs that watch nothing until Update is called. All watches stop when ctx is
// canceled.
func NewInputs(ctx context.Context, config InputsConfig) *Inputs {
	return &Inputs{config: config, ctx: ctx}
}

// Wait blocks until all watches have stopped. Cancel the context first.
func (i *Inputs) Wait() { i.wg.Wait() }

// Update runs exactly the watches that the given template revisions need. Watches that stay
// keep running without a relist. An invalid revision is skipped and reported as an *Error.
func (i *Inputs) Update(revisions ...map[string]v1alpha1.WatchedResource) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	var wanted []*watch
	var errs []error
	for _, resources := range revisions {
		if _, err := validateResources(resources); err != nil {
			errs = append(errs, err)
			continue
		}
		for name, resource := range resources {
			if findWatch(wanted, name, resource) != nil {
				continue
			}
			w := findWatch(i.watches, name, resource)
			if w == nil {
				w = i.start(name, resource)
			}
			wanted = append(wanted, w)
		}
	}
	for _, w := range i.watches {
		if !slices.Contains(wanted, w) {
			w.cancel()
		}
	}
	slices.SortStableFunc(wanted, func(a, b *watch) int { return strings.Compare(a.name, b.name) })
	i.watches = wanted
	return errors.Join(errs...)
}

// Relist discards all caches and starts the watches again. The next complete snapshot is
// therefore no older than this call, even if a watch had stalled.
func (i *Inputs) Relist() {
	i.mu.Lock()
	defer i.mu.Unlock()
	restarted := make([]*watch, len(i.watches))
	for at, w := range i.watches {
		w.cancel()
		restarted[at] = i.start(w.name, w.resource)
	}
	i.watches = restarted
}

func (i *Inputs) start(name string, resource v1alpha1.WatchedResource) *watch {
	ctx, cancel := context.WithCancel(i.ctx)
	w := &watch{name: name, resource: *resource.DeepCopy(), config: i.config, cancel: cancel, failures: map[string]watchFailure{}}
	if selectsReferences(resource) {
		w.references = newReferenceWatch(ctx, &i.wg, w)
	} else {
		i.wg.Go(func() { w.run(ctx) })
	}
	return w
}

// SetAccepted sets the revisions that stand in for quarantined objects. The Secrets that they name stay watched.
func (i *Inputs) SetAccepted(objects []*unstructured.Unstructured) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.accepted = slices.DeleteFunc(slices.Clone(objects), func(o *unstructured.Unstructured) bool { return o == nil || o.GetKind() != "Ingress" })
}

// Accepted returns the earlier revisions that are served in place of quarantined Ingresses.
func (i *Inputs) Accepted() []*unstructured.Unstructured {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.accepted
}

// Snapshot returns the cached objects of the given resources, which must have been passed to
// Update. If a resource has not synced or is unavailable, it returns an *Error that names it:
// partial input could render a valid configuration that lacks routes.
func (i *Inputs) Snapshot(ctx context.Context, resources map[string]v1alpha1.WatchedResource) (Snapshot, error) {
	out := Snapshot{}
	i.mu.Lock()
	watches := i.watches
	accepted := i.accepted
	i.mu.Unlock()
	var dependent []*watch
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		w := findWatch(watches, name, resources[name])
		if w == nil {
			return nil, inputUnavailable(name, resources[name], ErrNotSynced)
		}
		if w.references != nil {
			dependent = append(dependent, w)
			continue
		}
		objects, err := w.objects(ctx)
		if err != nil {
			return nil, inputUnavailable(name, w.resource, err)
		}
		out[name] = Kind{Objects: objects}
	}
	for _, w := range dependent {
		if err := w.references.addTo(out, accepted); err != nil {
			return nil, inputUnavailable(w.name, w.resource, err)
		}
	}
	return out, nil
}

func inputUnavailable(name string, resource v1alpha1.WatchedResource, err error) error {
	return &Error{Reason: ReasonInputUnavailable, Err: fmt.Errorf("watched resource %q (%s %s): %w", name, resource.APIVersion, resource.Resources, err)}
}

// Ingress returns the newest cached revision of an Ingress, or nil if no watch has it. Unlike a
// rendered revision, it has the current status.
func (i *Inputs) Ingress(name cache.ObjectName) *networkingv1.Ingress {
	for _, w := range i.sorted() {
		if w.resource.Resources != "ingresses" {
			continue
		}
		w.mu.Lock()
		informers := w.informers
		w.mu.Unlock()
		for _, informer := range informers {
			if object, found, _ := informer.GetStore().GetByKey(name.String()); found { // reading a cache cannot fail
				typed, err := toTyped(object.(*unstructured.Unstructured))
				if cached, ok := typed.(*networkingv1.Ingress); ok && err == nil {
					return cached
				}
			}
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

// validateResources validates watchedResources and returns their parsed indexBy expressions.
func validateResources(resources map[string]v1alpha1.WatchedResource) (map[string][]*jsonpath.JSONPath, error) {
	paths := make(map[string][]*jsonpath.JSONPath, len(resources))
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		r := resources[name]
		if _, err := labels.Parse(r.LabelSelector); err != nil {
			return nil, templateInvalid("", "watched resource %q: labelSelector: %w", name, err)
		}
		if _, err := fieldselector.ParseSelector(r.FieldSelector); err != nil {
			return nil, templateInvalid("", "watched resource %q: fieldSelector: %w", name, err)
		}
		if slices.Contains(r.Namespaces, "*") && len(r.Namespaces) > 1 {
			return nil, templateInvalid("", "watched resource %q: namespaces must not list other entries together with \"*\"", name)
		}
		if strings.Contains(r.Resources, "/") {
			return nil, templateInvalid("", "watched resource %q: subresource %q cannot be watched", name, r.Resources)
		}
		var err error
		paths[name], err = parseIndexPaths(name, r.IndexBy)
		if err != nil {
			return nil, err
		}
	}
	return paths, nil
}
