package viewfeed

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// object is any Kubernetes object.
type object interface {
	runtime.Object
	metav1.Object
}

// fakeCluster is an in-memory Client. It supports resource versions, streaming lists, label
// selectors, injected errors and broken watches.
type fakeCluster struct {
	mu       sync.Mutex
	version  int64
	now      time.Time
	objects  map[string]map[types.NamespacedName]object
	watchers map[*clusterWatch]bool
	// kindErrors fails list and watch requests for a kind. watchErrors fails only watches.
	kindErrors, watchErrors map[string]error
	// namespaceErrors fails list and watch requests in a namespace.
	namespaceErrors map[string]error
	// streamError, if set, is the only event of every new watch.
	streamError *metav1.Status
	// hold blocks Get until it is closed. If holdIn is set, it does so only in that namespace.
	hold   chan struct{}
	holdIn string
	// beforePage is called without the lock before each list that reads file content. An error
	// fails the request. pages counts those lists, and items the objects in them.
	beforePage   func() error
	pages, items int
	gets         int
	// hangPages blocks each list that reads file content until it is canceled.
	hangPages bool
	// lists counts requests by kind.
	lists map[string]int
	// intercept is called without the lock before each request. An error fails the request. It must
	// be set before the feed starts.
	intercept func(ctx context.Context, kind, namespace string) error
}

type clusterWatch struct {
	kind, namespace string
	selector        labels.Selector
	*watch.RaceFreeFakeWatcher
}

func newCluster() *fakeCluster {
	return &fakeCluster{
		intercept: func(context.Context, string, string) error { return nil },
		now:       time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), version: 100,
		objects: map[string]map[types.NamespacedName]object{}, watchers: map[*clusterWatch]bool{}, kindErrors: map[string]error{}, watchErrors: map[string]error{}, namespaceErrors: map[string]error{}, lists: map[string]int{},
	}
}

func kindOf(obj runtime.Object) string {
	if template, ok := obj.(*unstructured.Unstructured); ok {
		return template.GetKind()
	}
	kind := fmt.Sprintf("%T", obj)
	return kind[slices.Index([]byte(kind), '.')+1:]
}

func keyOf(obj metav1.Object) types.NamespacedName {
	return types.NamespacedName{Namespace: obj.GetNamespace(), Name: obj.GetName()}
}

// put creates or updates an object.
func (c *fakeCluster) put(obj object) {
	c.mu.Lock()
	defer c.mu.Unlock()
	obj = obj.DeepCopyObject().(object)
	kind := kindOf(obj)
	key := keyOf(obj)
	if c.objects[kind] == nil {
		c.objects[kind] = map[types.NamespacedName]object{}
	}
	before := c.objects[kind][key]
	c.version++
	c.now = c.now.Add(time.Second)
	obj.SetResourceVersion(strconv.FormatInt(c.version, 10))
	obj.SetManagedFields([]metav1.ManagedFieldsEntry{{Manager: "test", Time: &metav1.Time{Time: c.now}}})
	if before != nil {
		obj.SetCreationTimestamp(before.GetCreationTimestamp())
	} else {
		obj.SetCreationTimestamp(metav1.Time{Time: c.now})
	}
	c.objects[kind][key] = obj
	c.send(kind, before, obj)
}

func (c *fakeCluster) putAll(objects []object) {
	for _, obj := range objects {
		c.put(obj)
	}
}

// remove deletes an object.
func (c *fakeCluster) remove(obj object) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kind := kindOf(obj)
	key := keyOf(obj)
	before := c.objects[kind][key]
	delete(c.objects[kind], key)
	c.version++
	c.send(kind, before, nil)
}

func (c *fakeCluster) send(kind string, before, after object) {
	for w := range c.watchers {
		if w.kind != kind {
			continue
		}
		had := w.selects(before)
		has := w.selects(after)
		switch {
		case has && had:
			w.Modify(after.DeepCopyObject())
		case has:
			w.Add(after.DeepCopyObject())
		case had:
			w.Delete(before.DeepCopyObject())
		}
	}
}

func (w *clusterWatch) selects(obj object) bool {
	return obj != nil && (w.namespace == "" || w.namespace == obj.GetNamespace()) && w.selector.Matches(labels.Set(obj.GetLabels()))
}

// breakWatches ends all watches with 410 Expired, so that reflectors list again.
func (c *fakeCluster) breakWatches() {
	c.mu.Lock()
	defer c.mu.Unlock()
	gone := apierrors.NewResourceExpired("compacted").Status()
	for w := range c.watchers {
		w.Error(&gone)
		w.Stop()
	}
	clear(c.watchers)
}

func (c *fakeCluster) setError(kind string, err error) {
	c.mu.Lock()
	c.kindErrors[kind] = err
	c.mu.Unlock()
	c.breakWatches()
}

func (c *fakeCluster) selected(kind, namespace string, opts metav1.ListOptions) ([]runtime.Object, labels.Selector, error) {
	if err := cmp.Or(c.kindErrors[kind], c.namespaceErrors[namespace]); err != nil {
		return nil, nil, err
	}
	selector, err := labels.Parse(opts.LabelSelector)
	if err != nil {
		return nil, nil, err
	}
	w := &clusterWatch{namespace: namespace, selector: selector}
	var found []runtime.Object
	for _, obj := range c.objects[kind] {
		if w.selects(obj) {
			found = append(found, obj.DeepCopyObject())
		}
	}
	return found, selector, nil
}

// List returns a page of the matching objects. The continue token is the key of the last object.
func (c *fakeCluster) List(ctx context.Context, kind, namespace string, opts metav1.ListOptions) (runtime.Object, error) {
	if err := c.intercept(ctx, kind, namespace); err != nil {
		return nil, err
	}
	readsContent := opts.Limit > 1 && opts.ResourceVersion == ""
	c.mu.Lock()
	before := c.beforePage
	hang := c.hangPages
	c.mu.Unlock()
	if readsContent && hang {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if readsContent && before != nil {
		if err := before(); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lists[kind]++
	found, _, err := c.selected(kind, namespace, opts)
	if err != nil {
		return nil, err
	}
	key := func(obj runtime.Object) string { return keyOf(obj.(object)).String() }
	found = slices.DeleteFunc(found, func(obj runtime.Object) bool { return key(obj) <= opts.Continue })
	slices.SortFunc(found, func(a, b runtime.Object) int { return cmp.Compare(key(a), key(b)) })
	list := &metav1.List{ListMeta: metav1.ListMeta{ResourceVersion: strconv.FormatInt(c.version, 10)}}
	if opts.Limit > 0 && int64(len(found)) > opts.Limit {
		found = found[:opts.Limit]
		list.Continue = key(found[len(found)-1])
	}
	if readsContent {
		c.pages++
		c.items += len(found)
	}
	return list, meta.SetList(list, found)
}

// Watch supports streaming lists. Other watches start at the current state.
func (c *fakeCluster) Watch(ctx context.Context, kind, namespace string, opts metav1.ListOptions) (watch.Interface, error) {
	if err := c.intercept(ctx, kind, namespace); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	found, selector, err := c.selected(kind, namespace, opts)
	if err == nil {
		err = c.watchErrors[kind]
	}
	if err != nil {
		return nil, err
	}
	w := &clusterWatch{kind: kind, namespace: namespace, selector: selector, RaceFreeFakeWatcher: watch.NewRaceFreeFake()}
	if c.streamError != nil {
		w.Error(c.streamError)
		return w, nil
	}
	if opts.SendInitialEvents != nil && *opts.SendInitialEvents {
		for _, obj := range found {
			w.Add(obj)
		}
		mark := emptyOf(kind)
		mark.SetResourceVersion(strconv.FormatInt(c.version, 10))
		mark.SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
		w.Action(watch.Bookmark, mark)
	}
	c.watchers[w] = true
	return w, nil
}

func emptyOf(kind string) object {
	for _, k := range inventory.Resources {
		if k.Kind == kind {
			return k.Example.DeepCopyObject().(object)
		}
	}
	panic("no kind " + kind)
}

// Get blocks while c.hold is set and not closed.
func (c *fakeCluster) Get(ctx context.Context, kind, namespace, name string) (runtime.Object, error) {
	if err := c.intercept(ctx, kind, namespace); err != nil {
		return nil, err
	}
	c.mu.Lock()
	hold := c.hold
	c.mu.Unlock()
	if hold != nil && (c.holdIn == "" || c.holdIn == namespace) {
		select {
		case <-hold:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gets++
	obj := c.objects[kind][types.NamespacedName{Namespace: namespace, Name: name}]
	if obj == nil {
		return nil, apierrors.NewNotFound(schema.GroupResource{Group: v1alpha1.GroupName, Resource: kind}, name)
	}
	return obj.DeepCopyObject(), nil
}
