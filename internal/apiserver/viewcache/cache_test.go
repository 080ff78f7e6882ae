package viewcache

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

// testView is a minimal view. Tests store a value in its labels and annotations to select by.
type testView = metav1.PartialObjectMetadata

type testCache = Cache[testView, *testView]

var start2026 = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func newTestCache(opts Options[testView]) *testCache {
	if opts.Versions == nil {
		opts.Versions = NewVersions(start2026)
	}
	if opts.OnSlowWatcher == nil {
		opts.OnSlowWatcher = func() {}
	}
	opts.Fields = func(obj *testView) fields.Set { return fields.Set{"value": obj.Annotations["value"]} }
	return New[testView](opts)
}

func newTestView(namespace, name, value string) *testView {
	return &testView{ObjectMeta: metav1.ObjectMeta{
		Namespace: namespace, Name: name,
		Labels: map[string]string{"value": value}, Annotations: map[string]string{"value": value},
	}}
}

// event holds the fields of a watch event that tests compare.
type event struct {
	Type             watch.EventType
	Name             string
	Value            string
	InitialEventsEnd bool
	Code             int32
}

// objectOf returns the object that a client would decode from an event.
func objectOf(e watch.Event) runtime.Object {
	if shared, ok := e.Object.(runtime.CacheableObject); ok {
		return shared.GetObject()
	}
	return e.Object
}

func eventOf(e watch.Event) event {
	switch obj := objectOf(e).(type) {
	case *metav1.Status:
		return event{Type: e.Type, Code: obj.Code}
	case *testView:
		return event{Type: e.Type, Name: obj.Name, Value: obj.Labels["value"], InitialEventsEnd: obj.Annotations[metav1.InitialEventsAnnotationKey] == "true"}
	}
	panic(fmt.Sprintf("a %T in a watch", e.Object))
}

// drain returns all pending events of a watch, and whether the watch is still open.
func drain(w watch.Interface) (events []event, open bool) {
	for {
		synctest.Wait()
		select {
		case e, ok := <-w.ResultChan():
			if !ok {
				return events, false
			}
			events = append(events, eventOf(e))
		default:
			return events, true
		}
	}
}

func selector(t *testing.T, text string) labels.Selector {
	t.Helper()
	parsed, err := labels.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

func TestList_IsSortedAndNeverNil(t *testing.T) {
	c := newTestCache(Options[testView]{})
	items, list, err := c.List("", nil)
	if err != nil || items == nil || len(items) != 0 {
		t.Fatalf("List of an empty cache = %#v, %v, want an empty, non-nil list", items, err)
	}
	if version := list.ResourceVersion; version == "" || version == "0" {
		t.Fatalf("List of an empty cache has version %q", version)
	}
	for _, obj := range []*testView{newTestView("b", "a", "1"), newTestView("a", "b", "2"), newTestView("a", "a", "3")} {
		c.Set(obj)
	}
	items, _, err = c.List("", &metainternalversion.ListOptions{Limit: 1, ResourceVersion: "0"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, item := range items {
		got = append(got, item.Namespace+"/"+item.Name)
	}
	if diff := cmp.Diff([]string{"a/a", "a/b", "b/a"}, got); diff != "" {
		t.Errorf("List order (-want +got):\n%s", diff)
	}
}

func TestList_AppliesSelectors(t *testing.T) {
	c := newTestCache(Options[testView]{})
	for _, obj := range []*testView{newTestView("a", "x", "1"), newTestView("a", "y", "2"), newTestView("b", "x", "1")} {
		c.Set(obj)
	}
	tests := []struct {
		name      string
		namespace string
		fields    string
		labels    string
		want      []string
		code      int32
	}{
		{name: "everything", want: []string{"a/x", "a/y", "b/x"}},
		{name: "one namespace", namespace: "a", want: []string{"a/x", "a/y"}},
		{name: "a name in one namespace", namespace: "a", fields: "metadata.name=x", want: []string{"a/x"}},
		{name: "a name in all namespaces", fields: "metadata.name=x", want: []string{"a/x", "b/x"}},
		{name: "a name that does not exist", namespace: "a", fields: "metadata.name=z"},
		{name: "all but one namespace", fields: "metadata.namespace!=a", want: []string{"b/x"}},
		{name: "a custom field", fields: "value=2", want: []string{"a/y"}},
		{name: "a name and a field that exclude each other", namespace: "a", fields: "metadata.name=x,value=2"},
		{name: "a label", labels: "value in (1)", want: []string{"a/x", "b/x"}},
		{name: "an unknown field is rejected", fields: "spec.nodeName=x", code: 400},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			fieldSelector, err := fields.ParseSelector(tc.fields)
			if err != nil {
				t.Fatal(err)
			}
			opts := &metainternalversion.ListOptions{FieldSelector: fieldSelector, LabelSelector: selector(t, tc.labels)}
			items, _, err := c.List(tc.namespace, opts)
			var got []string
			for _, item := range items {
				got = append(got, item.Namespace+"/"+item.Name)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("List (-want +got):\n%s", diff)
			}
			if code := codeOf(err); code != tc.code {
				t.Errorf("List code = %d (%v), want %d", code, err, tc.code)
			}
			if _, err := c.Watch(t.Context(), tc.namespace, opts, nil); codeOf(err) != tc.code {
				t.Errorf("Watch error = %v, want code %d", err, tc.code)
			}
		})
	}
	c.Close()
}

func codeOf(err error) int32 {
	if status, ok := err.(apierrors.APIStatus); ok {
		return status.Status().Code
	}
	return 0
}

func TestList_RejectsShardSelector(t *testing.T) {
	opts := &metainternalversion.ListOptions{ShardSelector: "x"}
	if _, _, err := newTestCache(Options[testView]{}).List("", opts); codeOf(err) != 400 {
		t.Errorf("List with an unsupported shard selector = %v, want 400", err)
	}
}

func TestCache_ValidatesResourceVersions(t *testing.T) {
	before := newTestCache(Options[testView]{Versions: NewVersions(start2026)})
	before.Set(newTestView("a", "x", "1"))
	_, old := mustList(t, before)

	c := newTestCache(Options[testView]{Versions: NewVersions(start2026.Add(time.Millisecond)), HistoryLimit: 4})
	_, first := mustList(t, c)
	for i := range 20 {
		c.Set(newTestView("a", "x", fmt.Sprint(i)))
	}
	_, last := mustList(t, c)
	future := NewVersions(start2026.Add(time.Hour))

	tests := []struct {
		name      string
		version   string
		match     metav1.ResourceVersionMatch
		initial   *bool
		list      int32
		watch     int32
		streaming bool
	}{
		{name: "current version", version: last},
		{name: "a discarded version is accepted for a list but not for a watch", version: first, watch: 410},
		{name: "exact match on a discarded version", version: first, match: metav1.ResourceVersionMatchExact, list: 410, watch: 410},
		{name: "exact match on the current version", version: last, match: metav1.ResourceVersionMatchExact},
		{name: "version of an earlier process", version: old, list: 410, watch: 410},
		{name: "future version", version: formatVersion(future.base), list: 504, watch: 410},
		{name: "streaming list from a future version", version: formatVersion(future.base), initial: new(true), list: 504, watch: 504},
		{name: "streaming list from a discarded version", version: first, initial: new(true)},
		{name: "streaming list from a version of an earlier process", version: old, initial: new(true), list: 410, watch: 410},
		{name: "beyond 64 bits", version: "99999999999999999999999", list: 504, watch: 410},
		{name: "not a number", version: "abc", list: 400, watch: 400},
		{name: "a leading zero", version: "0" + last, list: 400, watch: 400},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			opts := &metainternalversion.ListOptions{ResourceVersion: tc.version, ResourceVersionMatch: tc.match}
			if _, _, err := c.List("", opts); codeOf(err) != tc.list {
				t.Errorf("List error = %v, want code %d", err, tc.list)
			}
			opts = &metainternalversion.ListOptions{ResourceVersion: tc.version, SendInitialEvents: tc.initial, AllowWatchBookmarks: true}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			w, err := c.Watch(ctx, "", opts, nil)
			if err != nil {
				if codeOf(err) != tc.watch {
					t.Errorf("Watch error = %v, want code %d", err, tc.watch)
				}
				return
			}
			if tc.watch == 0 {
				w.Stop()
				return
			}
			got := eventOf(<-w.ResultChan())
			if diff := cmp.Diff(event{Type: watch.Error, Code: tc.watch}, got); diff != "" {
				t.Errorf("first event (-want +got):\n%s", diff)
			}
			if _, open := <-w.ResultChan(); open {
				t.Error("the watch is still open after an error event")
			}
		})
	}
	c.Close()
}

func TestVersions_IncreaseAcrossRestarts(t *testing.T) {
	v := NewVersions(start2026)
	for range 3_000 {
		v.next()
	}
	// The first process issued three thousand versions in four milliseconds.
	if later := NewVersions(start2026.Add(4 * time.Millisecond)); later.base <= v.last.Load() {
		t.Errorf("a later process starts at %d, the earlier one ended at %d", later.base, v.last.Load())
	}
	if got := formatVersion(v.base); got != "1767225600000000" {
		t.Errorf("first version = %s", got)
	}
}

// Regression test for kubernetes-sigs/headlamp #6548.
func TestVersions_AreExactAsFloats(t *testing.T) {
	for _, start := range []time.Time{start2026, time.Date(2255, 1, 1, 0, 0, 0, 0, time.UTC)} {
		v := NewVersions(start)
		first := v.next()
		second := v.next()
		if second >= 1<<53 || float64(first) >= float64(second) {
			t.Errorf("in %d, JavaScript cannot compare the versions %d and %d", start.Year(), first, second)
		}
	}
}

func TestCache_NoOpWritesKeepVersion(t *testing.T) {
	c := newTestCache(Options[testView]{})
	c.Set(newTestView("a", "x", "1"))
	_, version := mustList(t, c)
	c.Set(newTestView("a", "x", "1"))
	c.Delete("a", "y")
	if _, after := mustList(t, c); after != version {
		t.Errorf("version went from %s to %s without a change", version, after)
	}
}

func TestGet_ReturnsCopy(t *testing.T) {
	c := newTestCache(Options[testView]{})
	c.Set(newTestView("a", "x", "1"))
	got := c.Get("a", "x")
	got.Kind = "Changed"
	got.ResourceVersion = "1"
	again := c.Get("a", "x")
	if again.Kind != "" || again.ResourceVersion == "1" {
		t.Errorf("modifying a returned object changed the cache: %v", again)
	}
}
