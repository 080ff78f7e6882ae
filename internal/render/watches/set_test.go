package watches

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// fakeDiscovery is a Discovery whose resources can be changed during a test.
type fakeDiscovery struct {
	Discovery
	mu        sync.Mutex
	resources map[string][]metav1.APIResource
}

func (s *fakeDiscovery) ServerResourcesForGroupVersionWithContext(_ context.Context, groupVersion string) (*metav1.APIResourceList, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found, ok := s.resources[groupVersion]
	if !ok {
		return nil, apierrors.NewNotFound(schema.GroupResource{}, groupVersion)
	}
	return &metav1.APIResourceList{GroupVersion: groupVersion, APIResources: found}, nil
}

func (s *fakeDiscovery) set(groupVersion string, resources ...metav1.APIResource) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resources[groupVersion] = resources
}

var anyVerb = metav1.Verbs{"create", "delete", "get", "list", "watch"}

type inputsFixture struct {
	*Set
	discovery *fakeDiscovery
	client    *dynamicfake.FakeDynamicClient
	// resources is the revision that await reads.
	resources map[string]v1alpha1.WatchedResource
}

func newInputs(t *testing.T, objects ...runtime.Object) *inputsFixture {
	t.Helper()
	f := &inputsFixture{
		discovery: &fakeDiscovery{resources: map[string][]metav1.APIResource{}},
		client: dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{
			{Version: "v1", Resource: "configmaps"}:                            "ConfigMapList",
			{Group: "x.io", Version: "v1", Resource: "routes"}:                 "RouteList",
			{Version: "v1", Resource: "nodes"}:                                 "NodeList",
			{Version: "v1", Resource: "secrets"}:                               "SecretList",
			{Group: "networking.k8s.io", Version: "v1", Resource: "ingresses"}: "IngressList",
			{Group: "x.io", Version: "v1", Resource: "forbidden"}:              "ForbiddenList",
		}, objects...),
	}
	f.discovery.set("v1", metav1.APIResource{Name: "configmaps", Namespaced: true, Verbs: anyVerb},
		metav1.APIResource{Name: "nodes", Verbs: anyVerb})
	f.discovery.set("x.io/v1", metav1.APIResource{Name: "routes", Namespaced: true, Verbs: anyVerb})
	ctx, cancel := context.WithCancel(context.Background())
	f.Set = New(ctx, Config{Client: f.client, Discovery: f.discovery, Namespace: "edge", Changed: func() {}})
	t.Cleanup(func() {
		cancel()
		f.Wait()
	})
	return f
}

func (f *inputsFixture) update(resources map[string]v1alpha1.WatchedResource) error {
	f.resources = resources
	return f.Update(resources)
}

// await polls Snapshot until check returns true.
func (f *inputsFixture) await(t *testing.T, check func(render.Snapshot, error) bool) {
	t.Helper()
	polling.Pace{Delay: 5 * time.Millisecond}.Eventually(t, "waiting for a snapshot", 10*time.Second, func() error {
		s, err := f.Snapshot(t.Context(), f.resources, &render.ChangeFilter{})
		return polling.Expect(check(s, err), "last Snapshot() = %v, %v", s, err)
	})
}

func namesOf(s render.Snapshot, resource string) string {
	var names []string
	for _, o := range s[resource].Objects {
		names = append(names, o.GetNamespace()+"/"+o.GetName())
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func object(t *testing.T, text string) *unstructured.Unstructured {
	t.Helper()
	out := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(text), out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestSet_SnapshotsKeepTheirOrderWhileNothingChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var objects []runtime.Object
		for name := 'a'; name <= 'z'; name++ {
			objects = append(objects, object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: edge, name: map-"+string(name)+"}}"))
		}
		f := newInputs(t, objects...)
		if err := f.update(map[string]v1alpha1.WatchedResource{"maps": {APIVersion: "v1", Resources: "configmaps"}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		first, firstErr := f.Snapshot(t.Context(), f.resources, &render.ChangeFilter{})
		second, secondErr := f.Snapshot(t.Context(), f.resources, &render.ChangeFilter{})
		if err := errors.Join(firstErr, secondErr); err != nil {
			t.Fatal(err)
		}
		if len(first["maps"].Objects) != len(objects) || !slices.Equal(first["maps"].Objects, second["maps"].Objects) {
			t.Errorf("two snapshots of %q have different orders", namesOf(first, "maps"))
		}
	})
}

func TestSet_HidesStoredInputs(t *testing.T) {
	f := newInputs(t,
		object(t, "{apiVersion: v1, kind: Secret, metadata: {namespace: edge, name: users}}"),
		object(t, "{apiVersion: v1, kind: Secret, metadata: {namespace: edge, name: piece, labels: {"+v1alpha1.LabelInputsFor+": uid}}}"))
	f.discovery.set("v1", metav1.APIResource{Name: "secrets", Namespaced: true, Verbs: anyVerb})
	if err := f.update(map[string]v1alpha1.WatchedResource{"secrets": {APIVersion: "v1", Resources: "secrets"}}); err != nil {
		t.Fatal(err)
	}
	var got string
	f.await(t, func(s render.Snapshot, err error) bool {
		got = namesOf(s, "secrets")
		return err == nil
	})
	if got != "edge/users" {
		t.Errorf("the snapshot has %q, want only edge/users", got)
	}
}

func TestSet_WatchesDeclaredNamespaces(t *testing.T) {
	configMap := func(namespace, name string) runtime.Object {
		return object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: "+namespace+", name: "+name+", managedFields: [{manager: m}]}}")
	}
	f := newInputs(t, configMap("edge", "a"), configMap("web", "b"), configMap("other", "c"))
	resource := v1alpha1.WatchedResource{APIVersion: "v1", Resources: "configmaps"}
	for _, tc := range []struct {
		namespaces []string
		want       string
	}{
		{nil, "edge/a"},
		{[]string{"web", "edge", "web"}, "edge/a web/b"},
		{[]string{"*"}, "edge/a other/c web/b"},
	} {
		resource.Namespaces = tc.namespaces
		if err := f.update(map[string]v1alpha1.WatchedResource{"maps": resource}); err != nil {
			t.Fatal(err)
		}
		f.await(t, func(s render.Snapshot, err error) bool { return err == nil && namesOf(s, "maps") == tc.want })
	}
	s, err := f.Snapshot(t.Context(), f.resources, &render.ChangeFilter{})
	if err != nil {
		t.Fatal(err)
	}
	if got := s["maps"].Objects[0].GetManagedFields(); len(got) > 0 {
		t.Errorf("managedFields were not stripped: %v", got)
	}
}

func TestSet_WatchesSeveralRevisions(t *testing.T) {
	f := newInputs(t, object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: a, name: one}}"),
		object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: b, name: two}}"))
	revision := func(namespaces ...string) map[string]v1alpha1.WatchedResource {
		return map[string]v1alpha1.WatchedResource{"maps": {APIVersion: "v1", Resources: "configmaps", Namespaces: namespaces}}
	}
	if err := f.Update(revision("*", "invalid"), revision("a"), revision("b")); err == nil {
		t.Error("Update() did not report the invalid revision")
	}
	for namespace, want := range map[string]string{"a": "a/one", "b": "b/two"} {
		f.resources = revision(namespace)
		f.await(t, func(s render.Snapshot, err error) bool { return err == nil && namesOf(s, "maps") == want })
	}
	if err := f.Update(revision("b")); err != nil {
		t.Fatal(err)
	}
	if s, err := f.Snapshot(t.Context(), revision("b"), &render.ChangeFilter{}); err != nil || namesOf(s, "maps") != "b/two" {
		t.Errorf("Snapshot() of the remaining revision = %v, %v; want its cache to be kept", s, err)
	}
	if _, err := f.Snapshot(t.Context(), revision("a"), &render.ChangeFilter{}); !errors.Is(err, ErrNotSynced) {
		t.Errorf("Snapshot() of the removed revision: error = %v, want ErrNotSynced", err)
	}
}

func TestSet_ErrorNamesUnavailableResource(t *testing.T) {
	routes := v1alpha1.WatchedResource{APIVersion: "x.io/v1", Resources: "routes"}
	tests := []struct {
		name     string
		resource v1alpha1.WatchedResource
		prepare  func(*inputsFixture)
		want     string
	}{
		{"an absent group", v1alpha1.WatchedResource{APIVersion: "gone.io/v1", Resources: "things"}, nil, `watched resource "r" (gone.io/v1 things): API discovery: `},
		{"an absent resource", v1alpha1.WatchedResource{APIVersion: "v1", Resources: "ingresses"}, nil, `watched resource "r" (v1 ingresses): ingresses "v1" not found`},
		{"a forbidden resource", routes, func(f *inputsFixture) {
			refuse := func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, nil, apierrors.NewForbidden(schema.GroupResource{Group: "x.io", Resource: "routes"}, "", errors.New("no role"))
			}
			f.client.PrependReactor("list", "routes", refuse)
		}, `watched resource "r" (x.io/v1 routes): routes.x.io is forbidden: no role`},
		{"namespaces set for a cluster-scoped resource", v1alpha1.WatchedResource{APIVersion: "v1", Resources: "nodes", Namespaces: []string{"web"}}, nil,
			`watched resource "r" (v1 nodes): cache not synced yet: namespaces must not be set for a cluster-scoped resource`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			f := newInputs(t)
			if tc.prepare != nil {
				tc.prepare(f)
			}
			if err := f.update(map[string]v1alpha1.WatchedResource{"r": tc.resource}); err != nil {
				t.Fatal(err)
			}
			f.await(t, func(s render.Snapshot, err error) bool {
				if err == nil {
					t.Fatalf("Snapshot() = %v without an error", s)
				}
				var e *render.Error
				return errors.As(err, &e) && e.Reason == render.ReasonInputUnavailable && strings.HasPrefix(err.Error(), tc.want)
			})
		})
	}
}

func TestSet_CRDDeletionFailsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newInputs(t, object(t, "{apiVersion: x.io/v1, kind: Route, metadata: {namespace: edge, name: a}}"))
		if err := f.update(map[string]v1alpha1.WatchedResource{"r": {APIVersion: "x.io/v1", Resources: "routes"}}); err != nil {
			t.Fatal(err)
		}
		f.await(t, func(s render.Snapshot, err error) bool { return err == nil && namesOf(s, "r") == "edge/a" })
		synctest.Wait() // the fake client loses a deletion between the list and the watch

		// While a CRD is being deleted, discovery no longer lists the create verb.
		f.discovery.set("x.io/v1", metav1.APIResource{Name: "routes", Namespaced: true, Verbs: metav1.Verbs{"delete", "get", "list", "watch"}})
		gvr := schema.GroupVersionResource{Group: "x.io", Version: "v1", Resource: "routes"}
		if err := f.client.Resource(gvr).Namespace("edge").Delete(t.Context(), "a", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		f.await(t, func(s render.Snapshot, err error) bool {
			if err == nil && namesOf(s, "r") == "" {
				t.Fatal("Snapshot() succeeded without the objects of a CRD that is being deleted")
			}
			return err != nil && strings.HasSuffix(err.Error(), "the resource's CRD is being deleted")
		})
	})
}

func TestSet_DeletedObjectLeavesSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newInputs(t, object(t, "{apiVersion: x.io/v1, kind: Route, metadata: {namespace: edge, name: a}}"))
		if err := f.update(map[string]v1alpha1.WatchedResource{"r": {APIVersion: "x.io/v1", Resources: "routes"}}); err != nil {
			t.Fatal(err)
		}
		f.await(t, func(s render.Snapshot, err error) bool { return err == nil && namesOf(s, "r") == "edge/a" })

		synctest.Wait() // the fake client loses a deletion between the list and the watch
		gvr := schema.GroupVersionResource{Group: "x.io", Version: "v1", Resource: "routes"}
		if err := f.client.Resource(gvr).Namespace("edge").Delete(t.Context(), "a", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		f.await(t, func(s render.Snapshot, err error) bool { return err == nil && namesOf(s, "r") == "" })
	})
}

func TestSet_UpdateRejectsInvalidResources(t *testing.T) {
	tests := []struct {
		name     string
		resource v1alpha1.WatchedResource
		want     string
	}{
		{"a broken label selector", v1alpha1.WatchedResource{LabelSelector: "a in ("}, `watched resource "r": labelSelector: `},
		{"a broken field selector", v1alpha1.WatchedResource{FieldSelector: "a"}, `watched resource "r": fieldSelector: `},
		{"all namespaces and another", v1alpha1.WatchedResource{Namespaces: []string{"*", "a"}}, `watched resource "r": namespaces must not list other entries together with "*"`},
		{"a subresource", v1alpha1.WatchedResource{Resources: "pods/log"}, `watched resource "r": subresource "pods/log" cannot be watched`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			err := newInputs(t).Update(map[string]v1alpha1.WatchedResource{"r": tc.resource})
			if err == nil || !strings.HasPrefix(err.Error(), tc.want) {
				t.Errorf("Update() error = %v, want %s…", err, tc.want)
			}
			template := library(t)
			template.Spec.WatchedResources = map[string]v1alpha1.WatchedResource{"r": tc.resource}
			if _, compileErr := render.Compile(template); compileErr == nil || cmp.Diff(compileErr.Error(), err.Error()) != "" {
				t.Errorf("Compile() error = %v, want %v", compileErr, err)
			}
		})
	}
}
