package sender

import (
	"context"
	"fmt"
	"reflect"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/pager"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

const (
	// requestTimeout limits the request for one page, and the opening of a watch.
	requestTimeout = 15 * time.Second
	// minListInterval is the least time between two lists. Agents that ask within it share the next list.
	minListInterval = 250 * time.Millisecond
	// stableAfter is how long a watch must last to reset the backoff.
	stableAfter = 5 * time.Second
)

var listBackoff = backoff.Exponential{Initial: minListInterval, Max: 5 * time.Second}

// watcher caches the Services or the EndpointSlices of one namespace, or of all.
//
// It is not an informer, because an informer cannot be asked for a consistent list, and may read from a stale cache of
// kube-apiserver. Every watch here starts from a consistent list, so the cache also survives a restore of etcd.
type watcher struct {
	resource, namespace string
	list                pager.ListPageFunc
	watch               func(context.Context, metav1.ListOptions) (watch.Interface, error)
	notify              func(services ...cache.ObjectName)
	store               objectStore
	relistRequested     wakeup.Signal

	mu      sync.Mutex
	current watchState
}

type watchState struct {
	// started counts the lists that have begun, and listed is the number of the one that filled the cache.
	started, listed uint64
	// err is the result of the last attempt to list and to open the watch.
	err      error
	position stream.Position
}

func (s watchState) readable() bool { return s.listed > 0 && s.err == nil }

type resourceClient[List runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (List, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

func newWatcher[List runtime.Object](client resourceClient[List], resource, namespace string, notify func(...cache.ObjectName)) *watcher {
	return &watcher{
		resource: resource, namespace: namespace, watch: client.Watch, notify: notify, relistRequested: wakeup.New(),
		list: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			return client.List(ctx, options)
		},
	}
}

func (w *watcher) state() watchState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.current
}

func (w *watcher) update(change func(*watchState)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.current)
}

// relist asks for a list that begins after this call, and returns its number.
func (w *watcher) relist() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.relistRequested.Raise()
	return w.current.started + 1
}

// beginList counts a new list, which satisfies all earlier calls of relist.
func (w *watcher) beginList() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.current.started++
	wakeup.Drain(w.relistRequested)
}

// run lists and watches until ctx ends. The end of a watch is no failure unless the next list fails.
func (w *watcher) run(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		stable, err := w.listAndWatch(ctx)
		if stable || ctx.Err() != nil {
			failures = 0
			continue
		}
		if err != nil {
			if w.state().err == nil {
				klog.FromContext(ctx).Error(err, "Cannot read endpoints, will retry", "resource", w.resource, "namespace", w.namespace)
			}

			w.update(func(s *watchState) { s.err = err })
			w.notify()
		}

		failures++
		_ = backoff.Sleep(ctx, listBackoff.Delay(failures)) // The loop checks ctx.
	}
}

// listAndWatch returns when the watch ends or a new list is requested. stable means that no backoff is needed.
func (w *watcher) listAndWatch(ctx context.Context) (stable bool, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// 1. List without a resourceVersion, which is a consistent read.
	w.beginList()
	began := time.Now()
	list, _, err := pager.New(w.list).List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, fmt.Errorf("listing %s: %w", w.resource, err)
	}

	version := list.(metav1.ListInterface).GetResourceVersion()

	// 2. Open the watch. Cache the list only if that succeeds, because nothing else would keep it up to date.
	timeout := time.AfterFunc(requestTimeout, cancel)
	events, err := w.watch(ctx, metav1.ListOptions{ResourceVersion: version, AllowWatchBookmarks: true})
	timeout.Stop()
	if err != nil {
		return false, fmt.Errorf("watching %s: %w", w.resource, err)
	}

	defer events.Stop()
	w.replace(list, version)

	// 3. Follow the changes. Watch for at least as long as the list took, so that requests for lists cannot starve it.
	opened := time.Now()
	mayRelist := time.After(max(minListInterval, opened.Sub(began)))
	var relist <-chan struct{} // nil, and so never ready, until mayRelist fires
	for {
		select {
		case <-ctx.Done():
			return false, nil
		case <-mayRelist:
			relist = w.relistRequested
		case <-relist:
			return true, nil
		case event, open := <-events.ResultChan():
			if !open || event.Type == watch.Error {
				return time.Since(opened) >= stableAfter, nil
			}

			w.apply(event)
		}
	}
}

// replace fills the cache from a list, and reports the Services whose objects were added, changed or deleted.
func (w *watcher) replace(list runtime.Object, version string) {
	previous := w.store.all()
	position := stream.Position{Observed: parseVersion(version)}
	objects := map[cache.ObjectName]metav1.Object{}
	var changed []cache.ObjectName
	utilruntime.Must(meta.EachListItem(list, func(item runtime.Object) error {
		position.Changed = max(position.Changed, parseVersion(item.(metav1.Object).GetResourceVersion()))
		object := trim(item)
		name := cache.MetaObjectToName(object)
		objects[name] = object
		// Compare the content, because a restore of etcd can reuse a resourceVersion.
		if reflect.DeepEqual(previous[name], object) {
			delete(previous, name)
		} else {
			changed = append(changed, serviceOf(object))
		}
		return nil
	}))

	// Only deleted objects and the old versions of changed ones remain in previous.
	for _, object := range previous {
		changed = append(changed, serviceOf(object))
	}

	w.store.replace(objects)
	w.update(func(s *watchState) { *s = watchState{started: s.started, listed: s.started, position: position} })
	w.notify(changed...)
}

func (w *watcher) apply(event watch.Event) {
	version := parseVersion(event.Object.(metav1.Object).GetResourceVersion())
	if event.Type == watch.Bookmark {
		w.update(func(s *watchState) { s.position.Observed = version })
		return
	}

	object := trim(event.Object)
	changed := []cache.ObjectName{serviceOf(object)}
	name := cache.MetaObjectToName(object)
	if event.Type == watch.Deleted {
		object = nil
	}
	if previous := w.store.set(name, object); previous != nil {
		changed = append(changed, serviceOf(previous)) // a slice's label may now name another Service
	}

	w.update(func(s *watchState) { s.position = stream.Position{Observed: version, Changed: version} })
	w.notify(changed...)
}

// parseVersion returns 0 for a resourceVersion that is not a number. No sender then appears to be behind.
func parseVersion(text string) uint64 {
	version, _ := strconv.ParseUint(text, 10, 64)
	return version
}

func serviceOf(object any) cache.ObjectName {
	if slice, ok := object.(*discoveryv1.EndpointSlice); ok {
		return cache.NewObjectName(slice.Namespace, slice.Labels[discoveryv1.LabelServiceName])
	}
	return cache.MetaObjectToName(object.(*corev1.Service))
}

// trim returns a copy with only the fields that package addresses reads.
func trim(object runtime.Object) metav1.Object {
	if service, ok := object.(*corev1.Service); ok {
		spec := &service.Spec
		return &corev1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: service.Namespace, Name: service.Name},
			Spec:       corev1.ServiceSpec{Type: spec.Type, ClusterIP: spec.ClusterIP, Ports: spec.Ports, Selector: spec.Selector},
		}
	}

	slice := object.(*discoveryv1.EndpointSlice)
	trimmed := &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: slice.Namespace, Name: slice.Name, Labels: map[string]string{discoveryv1.LabelServiceName: serviceOf(slice).Name},
		},
		AddressType: slice.AddressType, Ports: slice.Ports, Endpoints: make([]discoveryv1.Endpoint, len(slice.Endpoints)),
	}
	for i, e := range slice.Endpoints {
		trimmed.Endpoints[i] = discoveryv1.Endpoint{Addresses: e.Addresses, Conditions: e.Conditions}
	}
	return trimmed
}
