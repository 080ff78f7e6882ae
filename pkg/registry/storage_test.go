package registry

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/warning"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

type testStorage = Storage[anyView, *anyView]

// newTestStorage returns a storage with the views edge/a, edge/b and shop/c. The checks that coverage omits succeed.
func newTestStorage(t *testing.T, coverage Coverage) *testStorage {
	succeed := func(string) error { return nil }
	if coverage.CheckFresh == nil {
		coverage.CheckFresh = succeed
	}
	if coverage.CheckVerified == nil {
		coverage.CheckVerified = succeed
	}
	if coverage.OmitUnavailable == nil {
		coverage.OmitUnavailable = namespaces()
	}

	cache := viewcache.New[anyView, *anyView](viewcache.Options[anyView]{
		Versions:      viewcache.NewVersions(time.Now()),
		Fields:        func(*anyView) fields.Set { return fields.Set{} },
		OnSlowWatcher: func() {},
	})
	t.Cleanup(cache.Close)
	cache.Set(&anyView{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "a"}})
	cache.Set(&anyView{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "b"}})
	cache.Set(&anyView{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "c"}})

	resource := Resource[anyView]{
		GroupResource: schema.GroupResource{Group: "example.org", Resource: "things"},
		NewList: func(items []anyView, metadata metav1.ListMeta) runtime.Object {
			return &metav1.PartialObjectMetadataList{ListMeta: metadata, Items: items}
		},
		Columns: []metav1.TableColumnDefinition{{Name: "Name"}},
		Cells:   func(view *anyView, _ string) []any { return []any{view.Name} },
	}
	return NewStorage(resource, cache, coverage)
}

func namespaces(names ...string) func() []string {
	return func() []string { return append([]string(nil), names...) }
}

// verbs has a request of each kind. All three must agree on their errors and warnings.
var verbs = map[string]func(context.Context, *testStorage) error{
	"get": func(ctx context.Context, s *testStorage) error {
		_, err := s.Get(ctx, "a", nil)
		return err
	},
	"list": func(ctx context.Context, s *testStorage) error {
		_, err := s.List(ctx, &metainternalversion.ListOptions{})
		return err
	},
	"watch": func(ctx context.Context, s *testStorage) error {
		_, err := s.Watch(ctx, &metainternalversion.ListOptions{}) // it ends with the test's context
		return err
	},
}

type recordedWarnings []string

func (w *recordedWarnings) AddWarning(_, text string) { *w = append(*w, text) }

func TestStorage_Get(t *testing.T) {
	tests := []struct {
		name, namespace, version string
		want                     metav1.StatusReason
	}{
		{name: "existing view", namespace: "edge"},
		{name: "view of another namespace", namespace: "shop", want: metav1.StatusReasonNotFound},
		{name: "version of an earlier server", namespace: "edge", version: "1", want: metav1.StatusReasonExpired},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			ctx := request.WithNamespace(t.Context(), tc.namespace)
			got, err := newTestStorage(t, Coverage{}).Get(ctx, "a", &metav1.GetOptions{ResourceVersion: tc.version})
			if apierrors.ReasonForError(err) != tc.want || (got == nil) != (tc.want != "") {
				t.Errorf("Get() = %v, %v, want the reason %q", got, err, tc.want)
			}
		})
	}
}

func TestStorage_RefusesRequestsWhileViewsAreStale(t *testing.T) {
	s := newTestStorage(t, Coverage{CheckFresh: func(namespace string) error {
		if namespace == "shop" {
			return errors.New("the watch has failed")
		}
		return nil
	}})
	for verb, send := range verbs {
		t.Run(verb, func(t *testing.T) {
			err := send(request.WithNamespace(t.Context(), "shop"), s)
			retryAfter, _ := apierrors.SuggestsClientDelay(err)
			if !apierrors.IsServiceUnavailable(err) || retryAfter != 1 || !strings.Contains(err.Error(), "the watch has failed") {
				t.Errorf("got %v with a delay of %ds, want 503 with the cause and a delay of 1s", err, retryAfter)
			}

			if err := send(request.WithNamespace(t.Context(), "edge"), s); err != nil {
				t.Errorf("another namespace: %v", err)
			}
		})
	}
}

func TestStorage_EndsWatchWhenViewsBecomeStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isStale atomic.Bool
		s := newTestStorage(t, Coverage{CheckFresh: func(string) error {
			if isStale.Load() {
				return errors.New("the watch has failed")
			}
			return nil
		}})
		w, err := s.Watch(request.WithNamespace(t.Context(), "empty"), &metainternalversion.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}

		isStale.Store(true)
		staleSince := time.Now()
		event := <-w.ResultChan()
		if err := apierrors.FromObject(event.Object); event.Type != watch.Error || !apierrors.IsServiceUnavailable(err) {
			t.Fatalf("got the event %q with %v, want an error with 503", event.Type, event.Object)
		}
		if waited := time.Since(staleSince); waited > 5*time.Second {
			t.Errorf("the watch stayed open for %s", waited)
		}
		if event, isOpen := <-w.ResultChan(); isOpen {
			t.Errorf("got the event %s after the error", event.Type)
		}
	})
}

// A request for one namespace must not name the others, because the client may not be allowed to see them.
func TestStorage_WarnsAboutIncompleteResponses(t *testing.T) {
	const allNamespaces = ""
	servesTwo := Coverage{Namespaces: []string{"shop", "edge"}}
	omitsMany := Coverage{OmitUnavailable: namespaces("l", "k", "j", "i", "h", "g", "f", "e", "d", "c", "b", "a")}
	hasUnlisted := Coverage{UnlistedFleets: namespaces("partner", "ingress", "partner")}
	verifying := Coverage{CheckVerified: func(string) error { return errors.New("still verifying") }}

	tests := []struct {
		name      string
		coverage  Coverage
		namespace string
		want      string
	}{
		{name: "everything is served", namespace: allNamespaces},
		{name: "a served namespace", coverage: servesTwo, namespace: "edge"},
		{name: "only some are served", coverage: servesTwo, namespace: allNamespaces, want: views.CoverageWarning + ": edge, shop"},
		{
			name:      "a namespace that is not served",
			coverage:  servesTwo,
			namespace: "other",
			want: `namespace "other" ` + views.NotServedWarning +
				"; pass -n with the fleet's namespace or, if a fleet runs here, add it to --namespaces",
		},
		{
			name:      "unavailable namespaces are omitted",
			coverage:  omitsMany,
			namespace: allNamespaces,
			want: views.OmittedWarning +
				", so their objects are omitted: a, b, c, d, e, f, g, h, i, j and 2 more; request one of them to see the cause",
		},
		{name: "an available namespace", coverage: omitsMany, namespace: "edge"},
		{name: "all unlisted fleets", coverage: hasUnlisted, namespace: allNamespaces, want: views.UnlistedFleetsWarning + ": ingress, partner"},
		{name: "one unlisted fleet", coverage: hasUnlisted, namespace: "ingress", want: views.UnlistedFleetsWarning + ": ingress"},
		{name: "a namespace without a fleet", coverage: hasUnlisted, namespace: "tenant"},
		{name: "the initial verification", coverage: verifying, namespace: "edge", want: verifyingWarning},
	}
	for _, tc := range tests {
		for verb, send := range verbs {
			t.Run(tc.name+"/"+verb, func(t *testing.T) {
				var got recordedWarnings
				ctx := warning.WithWarningRecorder(request.WithNamespace(t.Context(), tc.namespace), &got)
				if err := send(ctx, newTestStorage(t, tc.coverage)); err != nil && !apierrors.IsNotFound(err) {
					t.Fatal(err)
				}

				if diff := cmp.Diff(tc.want, strings.Join(got, "\n")); diff != "" {
					t.Errorf("warnings (-want +got):\n%s", diff)
				}
			})
		}
	}
}

func TestStorage_ConvertsListToTable(t *testing.T) {
	type summary struct {
		Rows                     []any
		HasHeaders, HasMorePages bool
	}
	tests := []struct {
		name        string
		namespace   string
		limit       int64
		compareRows func(a, b *anyView) int
		noHeaders   bool
		want        summary
	}{
		{name: "all namespaces", want: summary{Rows: []any{"a", "b", "c"}, HasHeaders: true}},
		{name: "one namespace", namespace: "shop", want: summary{Rows: []any{"c"}, HasHeaders: true}},
		{name: "first page", limit: 2, want: summary{Rows: []any{"a", "b"}, HasHeaders: true, HasMorePages: true}},
		{name: "without headers", noHeaders: true, want: summary{Rows: []any{"a", "b", "c"}}},
		{
			name:        "the resource orders its rows",
			compareRows: func(a, b *anyView) int { return strings.Compare(b.Name, a.Name) },
			want:        summary{Rows: []any{"c", "b", "a"}, HasHeaders: true},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			s := newTestStorage(t, Coverage{})
			s.resource.CompareRows = tc.compareRows
			ctx := request.WithNamespace(t.Context(), tc.namespace)
			list, err := s.List(ctx, &metainternalversion.ListOptions{Limit: tc.limit})
			if err != nil {
				t.Fatal(err)
			}

			table, err := s.ConvertToTable(ctx, list, &metav1.TableOptions{NoHeaders: tc.noHeaders})
			if err != nil {
				t.Fatal(err)
			}

			got := summary{HasHeaders: len(table.ColumnDefinitions) > 0, HasMorePages: table.Continue != ""}
			for _, row := range table.Rows {
				got.Rows = append(got.Rows, row.Cells...)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("table (-want +got):\n%s", diff)
			}
			if want := list.(metav1.ListInterface).GetResourceVersion(); table.ResourceVersion != want {
				t.Errorf("resource version = %q, want the list's %q", table.ResourceVersion, want)
			}
		})
	}
}
