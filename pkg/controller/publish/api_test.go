package publish

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const namespace = "ns"

// testServer is a fake API server with two templates and helpers for tests.
type testServer struct {
	*fakeapi.Server
	t     testing.TB
	admin *dynamic.DynamicClient
	// web is the template under test. other is an unrelated template.
	web, other checkpoint.TemplateRef
	cache      decodeCache
	// strict is the mode of all publishers of this server.
	strict atomic.Bool
}

// request is a simplified API call. A status update has the verb "status".
type request struct {
	Verb, Kind, Name string
	Failed           bool
	Client           string
	MetadataOnly     bool
}

func (r request) writes() bool { return r.Verb != "get" && r.Verb != "list" }

var resources = map[string]schema.GroupVersionResource{
	v1alpha1.KindTemplateConfig: v1alpha1.SchemeGroupVersion.WithResource("haproxytemplateconfigs"),
	v1alpha1.KindCfg:            v1alpha1.SchemeGroupVersion.WithResource("haproxycfgs"),
	v1alpha1.KindMapFile:        v1alpha1.SchemeGroupVersion.WithResource("haproxymapfiles"),
	v1alpha1.KindGeneralFile:    v1alpha1.SchemeGroupVersion.WithResource("haproxygeneralfiles"),
	v1alpha1.KindCRTListFile:    v1alpha1.SchemeGroupVersion.WithResource("haproxycrtlistfiles"),
	v1alpha1.KindSecret:         {Version: "v1", Resource: "secrets"},
}

func newAPI(t testing.TB) *testServer {
	t.Helper()
	a := &testServer{Server: fakeapi.New(fakeapi.Options{AutoGC: true}), t: t}
	a.strict.Store(strings.HasPrefix(t.Name(), "TestStrictMode/"))
	var err error
	a.admin, err = dynamic.NewForConfig(a.Config(fakeapi.Admin))
	must(t, err)
	a.web = a.makeTemplate("web")
	a.other = a.makeTemplate("other")
	return a
}

func newStrictAPI(t testing.TB) *testServer {
	a := newAPI(t)
	a.strict.Store(true)
	return a
}

func (a *testServer) makeTemplate(name string) checkpoint.TemplateRef {
	template := &v1alpha1.HAProxyTemplateConfig{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace},
		Spec: v1alpha1.HAProxyTemplateConfigSpec{
			PodSelector:   v1alpha1.PodSelector{MatchLabels: map[string]string{"app": name}},
			HAProxyConfig: v1alpha1.Template{Template: "global\n"},
		},
	}
	template.APIVersion = v1alpha1.SchemeGroupVersion.String()
	template.Kind = v1alpha1.KindTemplateConfig
	a.create(template)
	stored := read[v1alpha1.HAProxyTemplateConfig](a, objectKey{v1alpha1.KindTemplateConfig, name})
	return checkpoint.TemplateRef{Namespace: namespace, Name: name, UID: string(stored.UID)}
}

// clients returns the Clients of a controller with the given client name.
func (a *testServer) clients(name string) Clients {
	haptic, err := versioned.NewForConfig(a.Config(name))
	must(a.t, err)
	core, err := kubernetes.NewForConfig(a.Config(name))
	must(a.t, err)
	clients := NewClients(haptic, core, namespace)
	clients.Mode = func() fleetmode.Mode { return fleetmode.Mode(a.strict.Load()) }
	return clients
}

func requestOf(c fakeapi.Call) request {
	r := request{Verb: c.Verb, Name: c.Name, Client: c.Client, MetadataOnly: c.MetadataOnly}
	if c.Verb == "update" && c.Subresource == "status" {
		r.Verb = "status"
	}
	if c.Verb == "create" && c.Name == "" {
		var body struct{ Metadata struct{ Name string } }
		mustConvert(json.RawMessage(c.Object), &body)
		r.Name = body.Metadata.Name
	}
	for kind, resource := range resources {
		if resource.Resource == c.Resource {
			r.Kind = kind
		}
	}
	return r
}

// setHooks installs hooks. An error from before rejects the request. An error from after simulates
// a lost response to a successful request.
func (a *testServer) setHooks(before, after func(request) error) {
	var h fakeapi.Hooks
	if before != nil {
		h.Before = func(_ context.Context, c fakeapi.Call) error { return before(requestOf(c)) }
	}
	if after != nil {
		h.After = func(_ context.Context, c fakeapi.Call, code int) error {
			if code >= 400 {
				return nil
			}
			return after(requestOf(c))
		}
	}
	a.Hooks(h)
}

// takeRequests returns the requests that controllers have sent since the last call.
func (a *testServer) takeRequests() []request {
	var taken []request
	for _, answered := range a.Requests() {
		if answered.Client != fakeapi.Admin {
			r := requestOf(answered.Call)
			r.Failed = answered.Code >= 400
			taken = append(taken, r)
		}
	}
	a.ResetRequests()
	return taken
}

func (a *testServer) client(kind string) dynamic.ResourceInterface {
	return a.admin.Resource(resources[kind]).Namespace(namespace)
}

// stored returns the object as unstructured JSON, or nil if it does not exist. It bypasses the
// hooks.
func (a *testServer) stored(key objectKey) map[string]any {
	for _, o := range a.Objects(resources[key.kind].Resource) {
		if o["metadata"].(map[string]any)["name"] == key.name {
			return o
		}
	}
	return nil
}

func read[T any](a *testServer, key objectKey) *T {
	o := a.stored(key)
	if o == nil {
		return nil
	}
	typed := new(T)
	mustConvert(o, typed)
	return typed
}

func (a *testServer) create(object any) {
	a.t.Helper()
	o := &unstructured.Unstructured{}
	mustConvert(object, &o.Object)
	status := o.Object["status"]
	made, err := a.client(o.GetKind()).Create(context.Background(), o, metav1.CreateOptions{})
	must(a.t, err)
	if status != nil {
		made.Object["status"] = status
		_, err = a.client(o.GetKind()).UpdateStatus(context.Background(), made, metav1.UpdateOptions{})
		must(a.t, err)
	}
}

// edit modifies a typed object, including its status, as another client would.
func edit[T any](a *testServer, key objectKey, change func(*T)) {
	a.t.Helper()
	typed := read[T](a, key)
	change(typed)
	next := object{}
	mustConvert(typed, &next)
	a.replace(key, next)
}

type object = map[string]any

// editRaw is like edit for fields that the Go types do not have.
func editRaw(a *testServer, key objectKey, change func(object)) {
	a.t.Helper()
	next := object{}
	mustConvert(a.stored(key), &next)
	change(next)
	a.replace(key, next)
}

func (a *testServer) replace(key objectKey, next object) {
	a.t.Helper()
	status := next["status"]
	stored, err := a.client(key.kind).Update(context.Background(), &unstructured.Unstructured{Object: next}, metav1.UpdateOptions{FieldManager: "intruder"})
	must(a.t, err)
	if reflect.DeepEqual(status, stored.Object["status"]) {
		return
	}
	stored.Object["status"] = status
	_, err = a.client(key.kind).UpdateStatus(context.Background(), stored, metav1.UpdateOptions{})
	must(a.t, err)
}

func (a *testServer) remove(key objectKey) {
	a.t.Helper()
	must(a.t, a.client(key.kind).Delete(context.Background(), key.name, metav1.DeleteOptions{}))
}

// names returns the sorted names of the stored objects of a kind.
func (a *testServer) names(kind string) []string {
	var names []string
	for _, o := range a.Objects(resources[kind].Resource) {
		names = append(names, o["metadata"].(map[string]any)["name"].(string))
	}
	slices.Sort(names)
	return names
}

// children returns every stored file, regardless of labels, without sending a request.
func (a *testServer) children() []*checkpoint.StoredChild {
	var all []*checkpoint.StoredChild
	appendChildren(a, v1alpha1.KindMapFile, &all, convert.MapFile)
	appendChildren(a, v1alpha1.KindGeneralFile, &all, convert.GeneralFile)
	appendChildren(a, v1alpha1.KindCRTListFile, &all, convert.CRTListFile)
	appendChildren(a, v1alpha1.KindSecret, &all, convert.Secret)
	return all
}

// decodeCache caches decoded objects by resourceVersion. Tests that verify after every step would
// otherwise decode the same object thousands of times.
type decodeCache struct {
	mu      sync.Mutex
	entries map[objectKey]cacheEntry
}

type cacheEntry struct {
	version any
	value   any
}

func decodeCached[T, V any](a *testServer, kind string, o object, translate func(*T) V) V {
	meta := o["metadata"].(object)
	key := objectKey{kind, meta["name"].(string)}
	a.cache.mu.Lock()
	defer a.cache.mu.Unlock()
	if made, ok := a.cache.entries[key]; ok && made.version == meta["resourceVersion"] {
		return made.value.(V)
	}
	typed := new(T)
	mustConvert(o, typed)
	if a.cache.entries == nil {
		a.cache.entries = map[objectKey]cacheEntry{}
	}
	made := cacheEntry{version: meta["resourceVersion"], value: translate(typed)}
	a.cache.entries[key] = made
	return made.value.(V)
}

func appendChildren[T any](a *testServer, kind string, all *[]*checkpoint.StoredChild, translate func(*T) *checkpoint.StoredChild) {
	for _, o := range a.Objects(resources[kind].Resource) {
		*all = append(*all, decodeCached(a, kind, o, translate))
	}
}

func mustConvert(from, to any) {
	raw, err := json.Marshal(from)
	if err == nil {
		err = json.Unmarshal(raw, to)
	}
	if err != nil {
		panic(err)
	}
}
