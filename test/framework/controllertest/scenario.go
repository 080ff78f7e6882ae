package controllertest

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
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

const (
	ConfigHead = "global\n  default-path config\n"
	// SiteTags prints the value of each site. SiteBackends gives each site and each
	// EndpointSlice a backend.
	SiteTags     = "{{ range resources \"sites\" }}  log-tag '{{ .data.v }}'\n{{ end }}"
	SiteBackends = `{{ range resources "sites" }}{{ backend (dict "name" (printf "%s_%s" .metadata.namespace .metadata.name)) }}` + "\n{{ end }}" +
		`{{ range resources "endpoints" }}{{ backend (dict "name" "app" "servers" (list (dict "name" "s" "address" .address "port" 80))) }}` + "\n{{ end }}"
	// Typo passes validation only if there are no sites.
	Typo = "{{ range resources \"sites\" }}  timeout sever 5s\n{{ end }}"
	// RefetchTime is long enough for an HTTP resource to be fetched again, even with backoff.
	RefetchTime = 80 * time.Second
)

// Scenario is an installation with one proxy pod, watched objects, a web server and a
// scripted HAProxy. It fails the test if a plan is applied before it was the intent.
type Scenario struct {
	*Installation
	Pod     *ProxyPod
	Haproxy *scriptedChecker
	Web     *WebServer
	// Spec is the template that Apply stores. By default it renders sites and endpoints.
	Spec    v1alpha1.HAProxyTemplateConfigSpec
	Leader  *Process
	started int
}

func RunScenario(t *testing.T, test func(t *testing.T, s *Scenario)) {
	t.Helper()
	Install(t, func(t *testing.T, in *Installation) {
		s := &Scenario{Installation: in, Haproxy: &scriptedChecker{}, Web: &WebServer{Bodies: map[string]string{}}}
		in.Checker = s.Haproxy
		in.Documents = s.Web
		in.Objects = newWatchedObjects()
		s.Spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
		s.Spec.HAProxyConfig.Template = ConfigHead + SiteTags + SiteBackends
		s.Spec.WatchedResources = map[string]v1alpha1.WatchedResource{
			"sites":     {APIVersion: "v1", Resources: "configmaps", Namespaces: []string{"*"}},
			"services":  {APIVersion: "v1", Resources: "services", Namespaces: []string{"*"}},
			"endpoints": {APIVersion: "discovery.k8s.io/v1", Resources: "endpointslices", Namespaces: []string{"*"}},
		}
		var recorded sync.Map
		in.Server.Observe(func(c fakeapi.Change) {
			if c.GVR.Resource == "leases" && c.Name == RetainedName {
				intent := convert.RetainedLease(Decode[coordinationv1.Lease](t, c.New)).Intent.Value
				if recorded.Store(intent.PlanID, true); intent.Canary != nil {
					recorded.Store(intent.Canary.PlanID, true)
				}
			}
		})
		in.Fleet.onApply = func(planID string) {
			if _, ok := recorded.Load(planID); !ok {
				t.Errorf("plan %s was applied without an intent", planID)
			}
		}
		s.Pod = in.AddPod()
		test(t, s)
	})
}

func (s *Scenario) Apply() { s.Set(*s.Spec.DeepCopy()) }

func (s *Scenario) SetConfig(text string) {
	s.Spec.HAProxyConfig.Template = text
	s.Apply()
}

// Launch stores the template and starts a controller with empty caches.
func (s *Scenario) Launch() {
	s.Apply()
	s.started++
	s.Leader = s.Start(fmt.Sprint("c", s.started))
}

// Restart replaces the leader, if there is one, and gives its successor time to deploy.
// between runs while there is no controller.
func (s *Scenario) Restart(between ...func()) {
	if s.Leader != nil {
		s.Leader.End()
		synctest.Wait() // A fake watch that has not stopped yet panics after 100 events.
	}
	for _, do := range between {
		do()
	}
	s.Launch()
	Pass(30 * time.Second)
}

// CrashLeader ends the leader without letting it store anything else or release the Lease.
func (s *Scenario) CrashLeader() {
	name := s.Leader.Name
	s.FailRequests(errors.New("the process is dead"), func(c fakeapi.Call) bool { return c.Client == name })
	s.Leader.End()
}

// SetSite creates or updates the ConfigMap "namespace/name".
func (s *Scenario) SetSite(key, value string) {
	s.Put("ConfigMap", key, map[string]any{"data": map[string]any{"v": value}})
}

func (s *Scenario) SetEndpoint(address string) {
	s.Put("EndpointSlice", "app/app", map[string]any{"address": address})
}

// Put creates or updates a watched object.
func (s *Scenario) Put(kind, key string, fields map[string]any) {
	s.T.Helper()
	gvr := WatchedKinds[kind]
	namespace, name, _ := strings.Cut(key, "/")
	o := &unstructured.Unstructured{Object: fields}
	o.SetGroupVersionKind(gvr.GroupVersion().WithKind(kind))
	o.SetNamespace(namespace)
	o.SetName(name)
	if s.Objects == nil {
		_, err := s.ClientFor(kind, namespace).Apply(s.T.Context(), name, o, metav1.ApplyOptions{FieldManager: "tenant", Force: true})
		s.Must(err)
		return
	}

	tracker := s.Objects.Client.Tracker()
	if client := s.senderClient(kind, namespace); client != nil {
		_, err := client.Update(s.T.Context(), o, metav1.UpdateOptions{})
		if apierrors.IsNotFound(err) {
			_, err = client.Create(s.T.Context(), o, metav1.CreateOptions{})
		}
		s.Must(err)
	}
	o.SetResourceVersion(fmt.Sprint(s.Objects.version.Add(1)))
	if stored, err := tracker.Get(gvr, namespace, name); err == nil {
		o.SetUID(stored.(metav1.Object).GetUID())
		o.SetCreationTimestamp(stored.(metav1.Object).GetCreationTimestamp())
		s.Must(tracker.Update(gvr, o, namespace))
		return
	}
	o.SetUID(types.UID("uid-" + o.GetResourceVersion()))
	o.SetCreationTimestamp(metav1.Now())
	s.Must(tracker.Create(gvr, o, namespace))
}

func (s *Scenario) Remove(kind, key string) {
	s.T.Helper()
	namespace, name, _ := strings.Cut(key, "/")
	if s.Objects == nil {
		s.Must(s.ClientFor(kind, namespace).Delete(s.T.Context(), name, metav1.DeleteOptions{}))
		return
	}

	s.Must(s.Objects.Client.Tracker().Delete(WatchedKinds[kind], namespace, name))
	if client := s.senderClient(kind, namespace); client != nil {
		s.Must(client.Delete(s.T.Context(), name, metav1.DeleteOptions{}))
	}
}

// senderClient returns a client for the copy of a watched object that senders read, or nil if they need none.
// The object of SetEndpoint is read only by templates.
func (s *Scenario) senderClient(kind, namespace string) dynamic.ResourceInterface {
	if namespace == "app" || kind != "Service" && kind != "EndpointSlice" {
		return nil
	}
	return s.ClientFor(kind, namespace)
}

func (s *Scenario) ClientFor(kind, namespace string) dynamic.ResourceInterface {
	return dynamic.NewForConfigOrDie(s.Server.Config(fakeapi.Admin)).Resource(WatchedKinds[kind]).Namespace(namespace)
}

var logTag = regexp.MustCompile(`log-tag '(.*)'`)

// History returns the log tags of each output that the pod loaded, separated by spaces.
func (p *ProxyPod) History() (outputs []string) {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	for _, files := range p.Outputs {
		var tags []string
		for _, match := range logTag.FindAllSubmatch(files[plan.ConfigPath], -1) {
			tags = append(tags, string(match[1]))
		}
		outputs = append(outputs, strings.Join(tags, " "))
	}
	return outputs
}

// Serves reports whether a file of the pod's current output contains text.
func (p *ProxyPod) Serves(text string) bool {
	for _, content := range p.Current() {
		if bytes.Contains(content, []byte(text)) {
			return true
		}
	}
	return false
}

func (s *Scenario) ExpectHistory(want ...string) {
	s.T.Helper()
	if diff := cmp.Diff(want, s.Pod.History(), cmpopts.EquateEmpty()); diff != "" {
		s.T.Errorf("deployed outputs (-want +got):\n%s\nValidated: %q", diff, s.Condition(v1alpha1.ConditionValidated))
	}
}

func (s *Scenario) ExpectTags(want string) {
	s.T.Helper()
	if got := s.Pod.History(); len(got) == 0 || got[len(got)-1] != want {
		s.T.Errorf("deployed outputs = %q, want %q last; Validated: %q", got, want, s.Condition(v1alpha1.ConditionValidated))
	}
}

func (s *Scenario) ExpectServed(texts ...string) {
	s.T.Helper()
	for _, text := range texts {
		if !s.Pod.Serves(text) {
			s.T.Errorf("the pod's output lacks %q; Validated: %q", text, s.Condition(v1alpha1.ConditionValidated))
		}
	}
}

// ExpectCondition checks that "STATUS REASON MESSAGE" starts with prefix and contains all parts.
func (s *Scenario) ExpectCondition(conditionType, prefix string, parts ...string) {
	s.T.Helper()
	got := strings.Join(s.Condition(conditionType), " ")
	ok := strings.HasPrefix(got, prefix)
	for _, part := range parts {
		ok = ok && strings.Contains(got, part)
	}
	if !ok {
		s.T.Errorf("condition %s = %q, want prefix %q and parts %q", conditionType, got, prefix, parts)
	}
}

// ExpectHeld checks the names in the InputsAccepted condition.
func (s *Scenario) ExpectHeld(names ...string) {
	s.T.Helper()
	if len(names) == 0 {
		s.ExpectCondition(v1alpha1.ConditionInputsAccepted, "True")
		return
	}
	s.ExpectCondition(v1alpha1.ConditionInputsAccepted, "False ChangesHeld Held: "+strings.Join(names, "; ")+". ")
}

// scriptedChecker rejects configurations that contain "faulty" or "sever ", or both of the
// tags "left" and "right".
type scriptedChecker struct {
	// delay is the duration of a check, in nanoseconds.
	delay atomic.Int64
	// Verdict, if set, is the result for configurations that would be valid.
	Verdict atomic.Pointer[check.Validation]
	// Checks counts the checks of rendered outputs.
	Checks atomic.Int64
}

func (c *scriptedChecker) SetDelay(d time.Duration) { c.delay.Store(int64(d)) }

func (c *scriptedChecker) Check(ctx context.Context, output *checkpoint.Output, priority check.Priority) (check.Validation, error) {
	select {
	case <-ctx.Done():
		return check.Validation{}, ctx.Err()
	case <-time.After(time.Duration(c.delay.Load())):
	}
	if priority == check.NewOutput || priority == check.Isolation {
		c.Checks.Add(1)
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
	if scripted := c.Verdict.Load(); scripted != nil {
		return *scripted, nil
	}
	return check.Validation{Outcome: check.Valid, Version: "3.0"}, nil
}

// WebServer responds to the requests for all HTTP resources, by path.
type WebServer struct {
	mu     sync.Mutex
	Bodies map[string]string
}

// Serve sets the body of a path. An empty body makes the path unreachable.
func (w *WebServer) Serve(path, body string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Bodies[path] = body
}

func (w *WebServer) RoundTrip(request *http.Request) (*http.Response, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	body := w.Bodies[request.URL.Path]
	if body == "" {
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: io.NopCloser(strings.NewReader(body))}, nil
}

var WatchedKinds = map[string]schema.GroupVersionResource{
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

// watchedObjects serves WatchedKinds faster than fakeapi, without validation or field selectors.
type watchedObjects struct {
	Client  *dynamicfake.FakeDynamicClient
	version atomic.Int64
	// Discoverable, if set, delays the start of watches until it is closed.
	Discoverable chan struct{}
}

func newWatchedObjects() *watchedObjects {
	lists := map[schema.GroupVersionResource]string{}
	for kind, gvr := range WatchedKinds {
		lists[gvr] = kind + "List"
	}
	return &watchedObjects{Client: dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists)}
}

// objectDiscovery adds WatchedKinds to the API server's discovery.
type objectDiscovery struct {
	discovery.DiscoveryInterfaceWithContext
	objects *watchedObjects
}

func (d objectDiscovery) ServerResourcesForGroupVersionWithContext(ctx context.Context, groupVersion string) (*metav1.APIResourceList, error) {
	list := &metav1.APIResourceList{GroupVersion: groupVersion}
	for kind, gvr := range WatchedKinds {
		if gvr.GroupVersion().String() == groupVersion {
			list.APIResources = append(list.APIResources, metav1.APIResource{
				Name: gvr.Resource, Kind: kind, Namespaced: kind != "IngressClass" && kind != "Namespace", Verbs: metav1.Verbs{"get", "list", "watch"},
			})
		}
	}
	if len(list.APIResources) == 0 {
		return d.DiscoveryInterfaceWithContext.ServerResourcesForGroupVersionWithContext(ctx, groupVersion)
	}
	if d.objects.Discoverable != nil {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-d.objects.Discoverable:
		}
	}
	return list, nil
}

// UseDocuments makes the template print the HTTP resources a and b, and sets their bodies.
func (s *Scenario) UseDocuments(critical bool, a, b string) {
	s.Spec.HAProxyConfig.Template = ConfigHead + `  log-tag '{{ http "a" }} {{ http "b" }}'` + "\n" + SiteTags + SiteBackends
	s.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{}
	for name, body := range map[string]string{"a": a, "b": b} {
		s.Web.Serve("/"+name, body)
		s.Spec.HTTPResources[name] = v1alpha1.HTTPResource{
			URL: "http://host/" + name + "?token=secret", Critical: critical, Interval: &metav1.Duration{Duration: 10 * time.Second},
		}
	}
}

// Publish changes the body of an HTTP resource and waits until it has been fetched.
func (s *Scenario) Publish(name, body string) {
	s.Web.Serve("/"+name, body)
	Pass(RefetchTime)
}

const RecoveryName = "recovery"

// StartLeader starts a controller, and leaves the template as it is.
func (s *Scenario) StartLeader() {
	s.started++
	s.Leader = s.Start(fmt.Sprint("c", s.started))
}

// ExpectNewPodStarts allows for the longest leaseDuration and retryPeriod.
func (s *Scenario) ExpectNewPodStarts() {
	s.T.Helper()
	pod := s.AddPod()
	polling.Pace{Delay: time.Second, Synctest: true}.Eventually(s.T, "starting a new pod", 12*time.Minute, func() error {
		if len(pod.Loaded()) == 0 {
			return fmt.Errorf("it loaded nothing; Ready: %q", s.Condition(v1alpha1.ConditionReady))
		}
		return nil
	})
}
