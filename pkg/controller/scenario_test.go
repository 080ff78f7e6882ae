package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	dynamicfake "k8s.io/client-go/dynamic/fake"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	configHead = "global\n  default-path config\n"
	// siteTags prints the value of each site. siteBackends gives each site and each
	// EndpointSlice a backend.
	siteTags     = "{{ range resources \"sites\" }}  log-tag '{{ .data.v }}'\n{{ end }}"
	siteBackends = `{{ range resources "sites" }}{{ backend (dict "name" (printf "%s_%s" .metadata.namespace .metadata.name)) }}` + "\n{{ end }}" +
		`{{ range resources "endpoints" }}{{ backend (dict "name" "app" "servers" (list (dict "name" "s" "address" .address "port" 80))) }}` + "\n{{ end }}"
	// typo passes validation only if there are no sites.
	typo = "{{ range resources \"sites\" }}  timeout sever 5s\n{{ end }}"
	// refetchTime is long enough for an HTTP resource to be fetched again, even with backoff.
	refetchTime = 80 * time.Second
)

// scenario is an installation with one proxy pod, watched objects, a web server and a
// scripted HAProxy. It fails the test if a plan is applied before it was the intent.
type scenario struct {
	*installation
	pod     *proxyPod
	haproxy *scriptedChecker
	web     *webServer
	// spec is the template that apply stores. By default it renders sites and endpoints.
	spec    v1alpha1.HAProxyTemplateConfigSpec
	leader  *process
	started int
}

func runScenario(t *testing.T, test func(t *testing.T, s *scenario)) {
	t.Helper()
	install(t, func(t *testing.T, in *installation) {
		s := &scenario{installation: in, haproxy: &scriptedChecker{}, web: &webServer{bodies: map[string]string{}}}
		in.checker = s.haproxy
		in.documents = s.web
		in.objects = newWatchedObjects()
		s.spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
		s.spec.HAProxyConfig.Template = configHead + siteTags + siteBackends
		s.spec.WatchedResources = map[string]v1alpha1.WatchedResource{
			"sites":     {APIVersion: "v1", Resources: "configmaps", Namespaces: []string{"*"}},
			"services":  {APIVersion: "v1", Resources: "services", Namespaces: []string{"*"}},
			"endpoints": {APIVersion: "discovery.k8s.io/v1", Resources: "endpointslices", Namespaces: []string{"*"}},
		}
		var recorded sync.Map
		in.server.Observe(func(c fakeapi.Change) {
			if c.GVR.Resource == "leases" && c.Name == retainedName {
				intent := convert.RetainedLease(decode[coordinationv1.Lease](t, c.New)).Intent.Value
				if recorded.Store(intent.PlanID, true); intent.Canary != nil {
					recorded.Store(intent.Canary.PlanID, true)
				}
			}
		})
		in.fleet.onApply = func(planID string) {
			if _, ok := recorded.Load(planID); !ok {
				t.Errorf("plan %s was applied without an intent", planID)
			}
		}
		s.pod = in.addPod()
		test(t, s)
	})
}

func (s *scenario) apply() { s.set(*s.spec.DeepCopy()) }

func (s *scenario) setConfig(text string) {
	s.spec.HAProxyConfig.Template = text
	s.apply()
}

// launch stores the template and starts a controller with empty caches.
func (s *scenario) launch() {
	s.apply()
	s.started++
	s.leader = s.start(fmt.Sprint("c", s.started))
}

// restart replaces the leader, if there is one, and gives its successor time to deploy.
// between runs while there is no controller.
func (s *scenario) restart(between ...func()) {
	if s.leader != nil {
		s.leader.end()
		synctest.Wait() // A fake watch that has not stopped yet panics after 100 events.
	}
	for _, do := range between {
		do()
	}
	s.launch()
	pass(30 * time.Second)
}

// crashLeader ends the leader without letting it store anything else or release the Lease.
func (s *scenario) crashLeader() {
	name := s.leader.name
	s.failRequests(errors.New("the process is dead"), func(c fakeapi.Call) bool { return c.Client == name })
	s.leader.end()
}

// setSite creates or updates the ConfigMap "namespace/name".
func (s *scenario) setSite(key, value string) {
	s.put("ConfigMap", key, map[string]any{"data": map[string]any{"v": value}})
}

func (s *scenario) setEndpoint(address string) {
	s.put("EndpointSlice", "app/app", map[string]any{"address": address})
}

// put creates or updates a watched object.
func (s *scenario) put(kind, key string, fields map[string]any) {
	s.t.Helper()
	gvr := watchedKinds[kind]
	namespace, name, _ := strings.Cut(key, "/")
	o := &unstructured.Unstructured{Object: fields}
	o.SetGroupVersionKind(gvr.GroupVersion().WithKind(kind))
	o.SetNamespace(namespace)
	o.SetName(name)
	if s.objects == nil {
		_, err := s.clientFor(kind, namespace).Apply(s.t.Context(), name, o, metav1.ApplyOptions{FieldManager: "tenant", Force: true})
		s.must(err)
		return
	}

	tracker := s.objects.client.Tracker()
	if client := s.senderClient(kind, namespace); client != nil {
		_, err := client.Update(s.t.Context(), o, metav1.UpdateOptions{})
		if apierrors.IsNotFound(err) {
			_, err = client.Create(s.t.Context(), o, metav1.CreateOptions{})
		}
		s.must(err)
	}
	o.SetResourceVersion(fmt.Sprint(s.objects.version.Add(1)))
	if stored, err := tracker.Get(gvr, namespace, name); err == nil {
		o.SetUID(stored.(metav1.Object).GetUID())
		o.SetCreationTimestamp(stored.(metav1.Object).GetCreationTimestamp())
		s.must(tracker.Update(gvr, o, namespace))
		return
	}
	o.SetUID(types.UID("uid-" + o.GetResourceVersion()))
	o.SetCreationTimestamp(metav1.Now())
	s.must(tracker.Create(gvr, o, namespace))
}

func (s *scenario) remove(kind, key string) {
	s.t.Helper()
	namespace, name, _ := strings.Cut(key, "/")
	if s.objects == nil {
		s.must(s.clientFor(kind, namespace).Delete(s.t.Context(), name, metav1.DeleteOptions{}))
		return
	}

	s.must(s.objects.client.Tracker().Delete(watchedKinds[kind], namespace, name))
	if client := s.senderClient(kind, namespace); client != nil {
		s.must(client.Delete(s.t.Context(), name, metav1.DeleteOptions{}))
	}
}

// senderClient returns a client for the copy of a watched object that senders read, or nil if they need none.
// The object of setEndpoint is read only by templates.
func (s *scenario) senderClient(kind, namespace string) dynamic.ResourceInterface {
	if namespace == "app" || kind != "Service" && kind != "EndpointSlice" {
		return nil
	}
	return s.clientFor(kind, namespace)
}

func (s *scenario) clientFor(kind, namespace string) dynamic.ResourceInterface {
	return dynamic.NewForConfigOrDie(s.server.Config(fakeapi.Admin)).Resource(watchedKinds[kind]).Namespace(namespace)
}

var logTag = regexp.MustCompile(`log-tag '(.*)'`)

// history returns the log tags of each output that the pod loaded, separated by spaces.
func (p *proxyPod) history() (outputs []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, files := range p.outputs {
		var tags []string
		for _, match := range logTag.FindAllSubmatch(files[plan.ConfigPath], -1) {
			tags = append(tags, string(match[1]))
		}
		outputs = append(outputs, strings.Join(tags, " "))
	}
	return outputs
}

// serves reports whether a file of the pod's current output contains text.
func (p *proxyPod) serves(text string) bool {
	for _, content := range p.current() {
		if bytes.Contains(content, []byte(text)) {
			return true
		}
	}
	return false
}

func (s *scenario) expectHistory(want ...string) {
	s.t.Helper()
	if diff := cmp.Diff(want, s.pod.history(), cmpopts.EquateEmpty()); diff != "" {
		s.t.Errorf("deployed outputs (-want +got):\n%s\nValidated: %q", diff, s.condition(v1alpha1.ConditionValidated))
	}
}

func (s *scenario) expectTags(want string) {
	s.t.Helper()
	if got := s.pod.history(); len(got) == 0 || got[len(got)-1] != want {
		s.t.Errorf("deployed outputs = %q, want %q last; Validated: %q", got, want, s.condition(v1alpha1.ConditionValidated))
	}
}

func (s *scenario) expectServed(texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		if !s.pod.serves(text) {
			s.t.Errorf("the pod's output lacks %q; Validated: %q", text, s.condition(v1alpha1.ConditionValidated))
		}
	}
}

// expectCondition checks that "STATUS REASON MESSAGE" starts with prefix and contains all parts.
func (s *scenario) expectCondition(conditionType, prefix string, parts ...string) {
	s.t.Helper()
	got := strings.Join(s.condition(conditionType), " ")
	ok := strings.HasPrefix(got, prefix)
	for _, part := range parts {
		ok = ok && strings.Contains(got, part)
	}
	if !ok {
		s.t.Errorf("condition %s = %q, want prefix %q and parts %q", conditionType, got, prefix, parts)
	}
}

// expectHeld checks the names in the InputsAccepted condition.
func (s *scenario) expectHeld(names ...string) {
	s.t.Helper()
	if len(names) == 0 {
		s.expectCondition(v1alpha1.ConditionInputsAccepted, "True")
		return
	}
	s.expectCondition(v1alpha1.ConditionInputsAccepted, "False ChangesHeld Held: "+strings.Join(names, "; ")+". ")
}

// scriptedChecker rejects configurations that contain "faulty" or "sever ", or both of the
// tags "left" and "right".
type scriptedChecker struct {
	// delay is the duration of a check, in nanoseconds.
	delay atomic.Int64
	// verdict, if set, is the result for configurations that would be valid.
	verdict atomic.Pointer[check.Validation]
	// checks counts the checks of rendered outputs.
	checks atomic.Int64
}

func (c *scriptedChecker) setDelay(d time.Duration) { c.delay.Store(int64(d)) }

func (c *scriptedChecker) Check(ctx context.Context, output *checkpoint.Output, priority check.Priority) (check.Validation, error) {
	select {
	case <-ctx.Done():
		return check.Validation{}, ctx.Err()
	case <-time.After(time.Duration(c.delay.Load())):
	}
	if priority == check.NewOutput || priority == check.Isolation {
		c.checks.Add(1)
	}
	config := string(output.Configuration)
	verdict := check.Validation{Outcome: check.Refused, Version: "3.0"}
	for i, line := range strings.Split(config, "\n") {
		if strings.Contains(line, "faulty") || strings.Contains(line, "sever ") {
			verdict.Message = "unknown keyword in " + strings.TrimSpace(line)
			verdict.File = plan.ConfigPath
			verdict.Line = i + 1
			return verdict, nil
		}
	}
	if strings.Contains(config, "'left'") && strings.Contains(config, "'right'") {
		verdict.Message = "conflict"
		return verdict, nil
	}
	if scripted := c.verdict.Load(); scripted != nil {
		return *scripted, nil
	}
	return check.Validation{Outcome: check.Valid, Version: "3.0"}, nil
}

// webServer responds to the requests for all HTTP resources, by path.
type webServer struct {
	mu     sync.Mutex
	bodies map[string]string
}

// serve sets the body of a path. An empty body makes the path unreachable.
func (w *webServer) serve(path, body string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.bodies[path] = body
}

func (w *webServer) RoundTrip(request *http.Request) (*http.Response, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	body := w.bodies[request.URL.Path]
	if body == "" {
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: io.NopCloser(strings.NewReader(body))}, nil
}

var watchedKinds = map[string]schema.GroupVersionResource{
	"ConfigMap":     {Version: "v1", Resource: "configmaps"},
	"Secret":        {Version: "v1", Resource: "secrets"},
	"Namespace":     {Version: "v1", Resource: "namespaces"},
	"Service":       {Version: "v1", Resource: "services"},
	"EndpointSlice": {Group: "discovery.k8s.io", Version: "v1", Resource: "endpointslices"},
	"Ingress":       {Group: "networking.k8s.io", Version: "v1", Resource: "ingresses"},
	"IngressClass":  {Group: "networking.k8s.io", Version: "v1", Resource: "ingressclasses"},

	"GatewayClass":     {Group: "gateway.networking.k8s.io", Version: "v1", Resource: "gatewayclasses"},
	"Gateway":          {Group: "gateway.networking.k8s.io", Version: "v1", Resource: "gateways"},
	"HTTPRoute":        {Group: "gateway.networking.k8s.io", Version: "v1", Resource: "httproutes"},
	"ListenerSet":      {Group: "gateway.networking.k8s.io", Version: "v1", Resource: "listenersets"},
	"GRPCRoute":        {Group: "gateway.networking.k8s.io", Version: "v1", Resource: "grpcroutes"},
	"TLSRoute":         {Group: "gateway.networking.k8s.io", Version: "v1", Resource: "tlsroutes"},
	"ReferenceGrant":   {Group: "gateway.networking.k8s.io", Version: "v1beta1", Resource: "referencegrants"},
	"BackendTLSPolicy": {Group: "gateway.networking.k8s.io", Version: "v1", Resource: "backendtlspolicies"},
	"SecurityPolicy":   {Group: "gateway.envoyproxy.io", Version: "v1alpha1", Resource: "securitypolicies"},

	"CustomResourceDefinition": {Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"},
}

// watchedObjects serves watchedKinds faster than fakeapi, without validation or field selectors.
type watchedObjects struct {
	client  *dynamicfake.FakeDynamicClient
	version atomic.Int64
	// discoverable, if set, delays the start of watches until it is closed.
	discoverable chan struct{}
}

func newWatchedObjects() *watchedObjects {
	lists := map[schema.GroupVersionResource]string{}
	for kind, gvr := range watchedKinds {
		lists[gvr] = kind + "List"
	}
	return &watchedObjects{client: dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists)}
}

// objectDiscovery adds watchedKinds to the API server's discovery.
type objectDiscovery struct {
	discovery.DiscoveryInterfaceWithContext
	objects *watchedObjects
}

func (d objectDiscovery) ServerResourcesForGroupVersionWithContext(ctx context.Context, groupVersion string) (*metav1.APIResourceList, error) {
	list := &metav1.APIResourceList{GroupVersion: groupVersion}
	for kind, gvr := range watchedKinds {
		if gvr.GroupVersion().String() == groupVersion {
			list.APIResources = append(list.APIResources, metav1.APIResource{
				Name: gvr.Resource, Kind: kind, Namespaced: kind != "IngressClass" && kind != "Namespace", Verbs: metav1.Verbs{"get", "list", "watch"},
			})
		}
	}
	if len(list.APIResources) == 0 {
		return d.DiscoveryInterfaceWithContext.ServerResourcesForGroupVersionWithContext(ctx, groupVersion)
	}
	if d.objects.discoverable != nil {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-d.objects.discoverable:
		}
	}
	return list, nil
}
