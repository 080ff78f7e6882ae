package routefeed

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/apiserver/watchloop"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
)

const (
	// controllerName is spec.controller of the shipped IngressClasses.
	controllerName = "github.com/holdfast-project/holdfast"
	// catchUpTimeout limits each of the two steps of CatchUp.
	catchUpTimeout = 2 * time.Second
	// maxDeclaredHosts bounds the memory for an object, which may belong to another controller.
	maxDeclaredHosts = 64
)

var (
	errNotListed = errors.New("waiting for the initial list")
	watchBackoff = backoff.Exponential{Initial: time.Second, Max: time.Minute}
)

// watchedObject holds the fields of a watched object that the views need.
type watchedObject struct {
	metav1.ObjectMeta
	// class is that of an Ingress, and digest that of an Ingress or a route.
	class  parse.Class
	digest string
	// generationDigest is that of a route's parse.Declaration.
	generationDigest string
	// hosts are those that an Ingress or a route declares.
	hosts []string
	// link is set for a Gateway or a route.
	link gateway.Link
	// isDefault and isForeign describe a class. A foreign class belongs to another controller.
	isDefault, isForeign bool
}

// reduce converts a watched object. It returns a *watchedObject unchanged.
func reduce(obj any) *watchedObject {
	m := obj.(metav1.Object)
	o := &watchedObject{ObjectMeta: metav1.ObjectMeta{
		Namespace:         m.GetNamespace(),
		Name:              m.GetName(),
		UID:               m.GetUID(),
		ResourceVersion:   m.GetResourceVersion(),
		CreationTimestamp: m.GetCreationTimestamp(),
	}}
	switch obj := obj.(type) {
	case *watchedObject:
		return obj
	case *networkingv1.Ingress:
		o.Labels = inventory.ViewLabels(obj.Labels)
		o.digest = parse.Digest(obj)
		for _, rule := range obj.Spec.Rules {
			o.addHost(rule.Host)
		}

		o.class = parse.ClassOf(obj)
	case *networkingv1.IngressClass:
		o.isDefault = parse.IsDefaultClass(obj)
		o.isForeign = obj.Spec.Controller != controllerName
	case *unstructured.Unstructured:
		o.readGatewayAPI(obj)
	}
	return o
}

// addHost adds a declared host. A rule or a route without one gets its hosts from the fleet.
func (o *watchedObject) addHost(host string) {
	isName := host != "" && host != model.AnyHost
	if isName && len(o.hosts) < maxDeclaredHosts && !slices.Contains(o.hosts, host) {
		o.hosts = append(o.hosts, host)
	}
}

// watchStore is the store of one reflector. Feed.mu guards it.
type watchStore struct {
	feed           *Feed
	kind, resource string
	ofGatewayAPI   bool
	// changed updates the views that depend on an object.
	changed func(model.Object)
	// installed ends the wait for a missing CRD.
	installed wakeup.Signal
	// isAbsent means that the CRD is missing, or does not serve the version that Holdfast reads. objects is then empty.
	isAbsent bool
	// objects is nil before the first list, and while the feed is forbidden to read them.
	objects map[model.Object]*watchedObject
	// err is nil while objects is current.
	err error
}

var _ cache.TransformingStore = (*watchStore)(nil)

func (w *watchStore) keyOf(namespace, name string) model.Object {
	return model.Object{Kind: w.kind, Namespace: namespace, Name: name}
}

// get returns an object, or nil.
func (w *watchStore) get(namespace, name string) *watchedObject {
	return w.objects[w.keyOf(namespace, name)]
}

func (w *watchStore) isReadable() bool { return w.objects != nil }

type listWatcher[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

// runWatch fills w until ctx is done. It logs only the first of consecutive failures, because they never end
// if the administrator has chosen not to grant the permission.
func runWatch[L runtime.Object](ctx context.Context, w *watchStore, client listWatcher[L]) {
	list := func(ctx context.Context, opts metav1.ListOptions) (runtime.Object, error) {
		return client.List(ctx, opts)
	}
	loop := watchloop.Loop{Kind: w.resource, List: list, Watch: client.Watch, Client: w.feed.client, Store: w}
	var isLogged bool
	for failure := range loop.Failures(ctx) {
		delay := watchBackoff.Delay(failure.Count)
		if failure.Cause == watchloop.Absent {
			delay = max(delay, watchloop.AbsentRetry)
		}

		isRefused := w.ofGatewayAPI && failure.Cause != watchloop.Other && !failure.MayBeTransient
		if isRefused && failure.Cause == watchloop.Absent {
			w.markAbsent()
		} else {
			if isFirst := w.fail(failure); isFirst {
				isLogged = false
			}

			isUnneeded := isRefused && !w.feed.servesGateways()
			if !isLogged && !isUnneeded {
				klog.FromContext(ctx).Info("Watch for ServedRoutes failed, will retry", "resource", w.resource, "err", failure.Err)
				isLogged = true
			}
		}

		w.awaitRetry(ctx, delay, isRefused)
	}
}

// awaitRetry waits for a delay. After a refusal, it also waits until a fleet may serve Gateways, because an installation
// without the Gateway API must not fill the audit log with refused requests.
func (w *watchStore) awaitRetry(ctx context.Context, delay time.Duration, isRefused bool) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.installed:
			return
		case <-time.After(delay):
		}

		if !isRefused || w.feed.mayServeGateways() {
			return
		}

		delay = watchBackoff.Initial
	}
}

// markAbsent records that the CRD is not installed, so that no object exists.
func (w *watchStore) markAbsent() {
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	if w.isAbsent {
		return
	}

	w.objects = map[model.Object]*watchedObject{}
	w.err = nil
	w.isAbsent = true
	w.feed.syncAll()
}

// retryIfAbsent is called when an object of the kind turns up. Its CRD may be new, and until the next regular attempt, the
// object would seem to be deleted. The caller must hold Feed.mu.
func (w *watchStore) retryIfAbsent() {
	if w.isAbsent {
		w.installed.Raise()
	}
}

// fail marks the objects as outdated. It returns true for the first of consecutive failures.
func (w *watchStore) fail(failure watchloop.Failure) bool {
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	first := w.err == nil || errors.Is(w.err, errNotListed)
	w.err = failure.Err
	w.isAbsent = false
	if failure.Cause == watchloop.Forbidden && !failure.MayBeTransient {
		w.objects = nil
	}
	w.feed.syncAll()
	return first
}

// Transformer discards content before the reflector buffers the objects.
func (w *watchStore) Transformer() cache.TransformFunc {
	return func(obj any) (any, error) { return reduce(obj), nil }
}

// Add implements cache.ReflectorStore.
func (w *watchStore) Add(obj any) error { return w.Update(obj) }

// Update implements cache.ReflectorStore.
func (w *watchStore) Update(obj any) error {
	o := reduce(obj)
	k := w.keyOf(o.Namespace, o.Name)
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	if before := w.objects[k]; before != nil {
		before.ResourceVersion = o.ResourceVersion
		if reflect.DeepEqual(before, o) {
			return nil // for example, a Gateway's status changes with each new route
		}
	}

	w.objects[k] = o
	w.changed(k)
	return nil
}

// Delete implements cache.ReflectorStore.
func (w *watchStore) Delete(obj any) error {
	o := reduce(obj)
	k := w.keyOf(o.Namespace, o.Name)
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	delete(w.objects, k)
	w.changed(k)
	return nil
}

// Replace implements cache.ReflectorStore.
func (w *watchStore) Replace(list []any, _ string) error {
	objects := make(map[model.Object]*watchedObject, len(list))
	for _, obj := range list {
		o := reduce(obj)
		objects[w.keyOf(o.Namespace, o.Name)] = o
	}

	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	w.objects = objects
	w.err = nil
	w.isAbsent = false
	w.feed.syncAll()
	return nil
}

// Resync implements cache.ReflectorStore.
func (w *watchStore) Resync() error { return nil }

// CatchUp waits until the watch has delivered the current revision of an object, so that a client that has just edited
// it never gets the verdict of an earlier one. It does not wait if the object cannot be read.
func (f *Feed) CatchUp(ctx context.Context, o model.Object) error {
	source := f.sources[o.Kind]
	if source == nil {
		return nil // the kind has no views
	}

	readCtx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	current, err := f.fetch(readCtx, o)
	if err != nil {
		return nil
	}

	f.mu.Lock()
	source.retryIfAbsent()
	f.mu.Unlock()

	return wait.PollUntilContextTimeout(ctx, 10*time.Millisecond, catchUpTimeout, true, func(context.Context) (bool, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		seen := ptr.Deref(source.objects[o], watchedObject{})
		order, err := resourceversion.CompareResourceVersion(seen.ResourceVersion, current.GetResourceVersion())
		caughtUp := err == nil && order >= 0
		return caughtUp || source.err != nil, nil
	})
}

func (f *Feed) fetch(ctx context.Context, o model.Object) (metav1.Object, error) {
	if o.Kind == model.KindIngress {
		return f.client.NetworkingV1().Ingresses(o.Namespace).Get(ctx, o.Name, metav1.GetOptions{})
	}
	return f.sources[o.Kind].gatewayClient().Namespace(o.Namespace).Get(ctx, o.Name, metav1.GetOptions{})
}
