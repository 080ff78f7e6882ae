package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	ownController = "github.com/holdfast-project/holdfast/holdfast"
	servedRoute   = "main: Accepted@1 ResolvedRefs@1 Programmed@1"
	servedGateway = "Accepted@1 Programmed@1 192.0.2.1"
)

// statusScenario serves the HTTPRoute shop/a on the Gateway shop/main, and records the writes of statuses.
type statusScenario struct {
	*Scenario
	// conflicts is the number of failed writes that expectWrites expects.
	conflicts int

	mu     sync.Mutex
	writes []string
}

func runStatusScenario(t *testing.T, test func(t *testing.T, s *statusScenario)) {
	t.Helper()
	RunScenario(t, func(t *testing.T, base *Scenario) {
		s := &statusScenario{Scenario: base}
		s.Objects = nil
		s.Must(s.Server.InstallGatewayAPI())
		s.Server.Observe(s.recordWrite)
		s.UseIngressLibrary(`{gatewayAPI: {gateways: [shop/main]}, publish: {addresses: [192.0.2.1]}, limits: {namespaces: {'*': {routes: 30}}}}`, "[]")
		s.editSpec("GatewayClass", "/holdfast", "controllerName: "+ownController)
		s.editGateway("holdfast")
		s.editRoute("a", "main", "a.example", "web")
		s.Restart()
		s.expectWrites("a "+servedRoute, "holdfast Accepted@1 features", "main "+servedGateway)
		test(t, s)
	})
}

func (s *statusScenario) recordWrite(c fakeapi.Change) {
	if c.GVR.Group != gatewayv1.GroupName || c.Client == fakeapi.Admin {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	words := s.summarize(c.New["status"].(map[string]any))
	s.writes = append(s.writes, strings.Join(append([]string{c.Name}, words...), " "))
}

// summarize prints a condition as TYPE@GENERATION, followed by its reason unless it is true.
func (s *statusScenario) summarize(status map[string]any) (words []string) {
	add := func(conditions []metav1.Condition) {
		for _, c := range conditions {
			word := fmt.Sprint(c.Type, "@", c.ObservedGeneration)
			if c.Status != metav1.ConditionTrue {
				word += "=" + c.Reason
			}
			words = append(words, word)
		}
	}
	for _, parent := range Decode[gatewayv1.RouteStatus](s.T, status).Parents {
		words = append(words, string(parent.ParentRef.Name)+":")
		add(parent.Conditions)
	}
	gateway := Decode[gatewayv1.GatewayStatus](s.T, status)
	add(gateway.Conditions)
	for _, address := range gateway.Addresses {
		words = append(words, address.Value)
	}
	if status["supportedFeatures"] != nil {
		words = append(words, "features")
	}
	return words
}

// expectWrites waits for ten seconds, and checks the sorted writes since its last call.
func (s *statusScenario) expectWrites(want ...string) {
	s.T.Helper()
	Pass(10 * time.Second)
	sent := slices.DeleteFunc(s.Server.Requests(), func(r fakeapi.Request) bool {
		return r.Group != gatewayv1.GroupName || r.Client == fakeapi.Admin || !r.Writes()
	})
	s.Server.ResetRequests()
	if len(sent) != len(want)+s.conflicts {
		s.T.Errorf("%d writes were sent, want %d", len(sent), len(want)+s.conflicts)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	slices.Sort(s.writes)
	if diff := cmp.Diff(want, s.writes); diff != "" {
		s.T.Errorf("status writes (-want +got):\n%s", diff)
	}
	s.writes = nil
}

func (s *statusScenario) storedRoute(name string) *unstructured.Unstructured {
	o, err := s.ClientFor("HTTPRoute", "shop").Get(s.T.Context(), name, metav1.GetOptions{})
	s.Must(err)
	return o
}

func (s *statusScenario) editSpec(kind, key, spec string) { s.PutYAML(kind, key, "spec: {"+spec+"}") }

func (s *statusScenario) editStatus(kind, name, status string) {
	patch, err := yaml.YAMLToJSON([]byte("status: {" + status + "}"))
	s.Must(err)
	_, err = s.ClientFor(kind, "shop").Patch(s.T.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	s.Must(err)
}

func (s *statusScenario) editGateway(class string) {
	s.editSpec("Gateway", "shop/main", "gatewayClassName: "+class+", listeners: [{name: http, port: 80, protocol: HTTP}]")
}

func (s *statusScenario) editRoute(name, parent, hosts, service string) {
	s.editSpec("HTTPRoute", "shop/"+name, fmt.Sprintf("parentRefs: [{name: %s}], hostnames: [%s], rules: [{backendRefs: [{name: %s, port: 80}]}]", parent, hosts, service))
}

// applyDespiteGate deploys an edit of the template that removes routes.
func (s *statusScenario) applyDespiteGate() {
	s.Apply()
	Pass(10 * time.Second)
	s.OverrideRefusal()
}

func (s *statusScenario) expectRouteEvent(name, reason string) {
	s.T.Helper()
	uid := s.storedRoute(name).GetUID()
	for _, stored := range s.Server.Objects("events") {
		e := Decode[corev1.Event](s.T, stored)
		if o := e.InvolvedObject; e.Reason == reason && o.UID == uid && o.Kind == "HTTPRoute" && o.APIVersion == gatewayv1.GroupVersion.String() {
			return
		}
	}
	s.T.Errorf("the route %s has no event %s", name, reason)
}

func TestGatewayStatus_WritesOnlyChanges(t *testing.T) {
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		s.editSpec("GRPCRoute", "shop/b", "parentRefs: [{name: main}], hostnames: [b.example], rules: [{backendRefs: [{name: web, port: 80}]}]")
		s.expectWrites("b "+servedRoute, "main "+servedGateway)

		Pass(time.Minute)
		s.Restart()
		s.expectWrites()

		s.editGateway("holdfast, infrastructure: {}") // the output stays the same
		s.expectWrites("main Accepted@2 Programmed@2 192.0.2.1")
	})
}

func TestGatewayStatus_WaitsForAllProxies(t *testing.T) {
	effort.SkipIfShort(t)
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		s.AddPod()
		s.expectWrites()
		s.Pod.SetDelay(15 * time.Second)
		s.editRoute("b", "main", "b.example", "web")
		s.expectWrites()

		// A newer output does not postpone the status of b. The route a is not written for an outdated generation.
		s.editRoute("a", "main", "new.example", "web")
		s.expectWrites("b "+servedRoute, "main "+servedGateway)
		Pass(10 * time.Second)
		s.expectWrites("a main: Accepted@2 ResolvedRefs@2 Programmed@2")
	})
}

func TestGatewayStatus_HeldChanges(t *testing.T) {
	effort.SkipIfShort(t)
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		tooLarge := "parentRefs: [{name: main}], hostnames: [a.example], rules: [{backendRefs: [{name: web, port: 80}]},"
		for i := range 40 {
			tooLarge += fmt.Sprintf("{matches: [{path: {value: /%d}}], backendRefs: [{name: web, port: 80}]},", i)
		}
		s.editSpec("HTTPRoute", "shop/a", tooLarge+"]")
		s.expectWrites("a main: Accepted@1 ResolvedRefs@1 Programmed@2=ChangeHeld PartiallyInvalid@2")
		s.editSpec("HTTPRoute", "shop/b", tooLarge+"]")
		s.expectWrites("b main: Accepted@1=ChangeHeld Programmed@1=ChangeHeld")
		s.expectRouteEvent("b", "ChangeHeld")

		s.Restart()
		s.expectWrites()

		s.editRoute("a", "main", "a.example", "web")
		s.expectWrites("a main: Accepted@3 ResolvedRefs@3 Programmed@3")
	})
}

func TestGatewayStatus_HostOfAnIngress(t *testing.T) {
	effort.SkipIfShort(t)
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		s.editRoute("b", "main", "shop.example", "web")
		s.expectWrites("b main: Accepted@1 ResolvedRefs@1 Programmed@1=HostTaken", "main "+servedGateway)
		s.expectRouteEvent("b", "HostTaken")
		if got := testutil.ToFloat64(s.Leader.Metrics.Problems.WithLabelValues("HostTaken")); got != 1 {
			t.Errorf("the metric counts %v problems, want 1", got)
		}

		s.Remove("Ingress", "shop/web")
		s.expectWrites("b " + servedRoute)
		s.expectRouteEvent("b", "HostServed")
	})
}

// See pomerium/ingress-controller #1244.
func TestGatewayStatus_PreservesForeignEntries(t *testing.T) {
	effort.SkipIfShort(t)
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		const rest = `status: "True", lastTransitionTime: "1999-01-01T00:00:00Z"}`
		s.editStatus("HTTPRoute", "a", `parents: [`+
			`{parentRef: {name: main}, controllerName: example.org/other, future: field, conditions: [{type: Accepted, `+rest+`]},`+
			`{parentRef: {name: main}, controllerName: `+ownController+`, conditions: [{type: Policy, `+rest+`, {type: Accepted, `+rest+`]},`+
			`{parentRef: {name: other-fleet}, controllerName: `+ownController+`, conditions: [{type: Accepted, `+rest+`]}]`)
		Pass(3 * time.Minute)
		s.expectWrites("a main: Accepted@0 main: Policy@0 Accepted@1 ResolvedRefs@1 Programmed@1 other-fleet: Accepted@0")

		text, _ := json.Marshal(s.storedRoute("a"))
		if strings.Count(string(text), "1999-") != 4 || !strings.Contains(string(text), "future") {
			t.Errorf("the route has lost a timestamp or an unknown field: %s", text)
		}
	})
}

func TestGatewayStatus_KeepsConcurrentWrite(t *testing.T) {
	effort.SkipIfShort(t)
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		var once sync.Once
		s.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Resource == "httproutes" && c.Writes() {
				once.Do(func() { s.editStatus("HTTPRoute", "b", "parents: [{parentRef: {name: foreign}}]") })
			}
			return nil
		}})
		s.conflicts = 1
		s.editRoute("b", "main", "b.example", "web")
		s.expectWrites("b foreign: "+servedRoute, "main "+servedGateway)
	})
}

// See external-dns #4023.
func TestGatewayStatus_SurvivesOutages(t *testing.T) {
	effort.SkipIfShort(t)
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		earlier := s.FirstCheckpoint()
		s.editRoute("b", "main", "b.example", "missing")
		s.expectWrites("b main: Accepted@1 ResolvedRefs@1=BackendNotFound Programmed@1=ServiceNotFound", "main "+servedGateway)
		s.CrashLeader()
		s.Restart()
		s.expectWrites()

		s.SetPin(earlier)
		s.expectWrites()
		s.editRoute("b", "main", "b.example", "web")
		Pass(time.Minute)
		s.expectWrites()
		s.SetPin("")
		Pass(time.Minute)
		s.expectWrites("b main: Accepted@2 ResolvedRefs@2 Programmed@2")

		s.Spec.Ingress.Publish.Addresses = nil
		s.Apply()
		Pass(time.Minute)
		s.expectWrites("main Accepted@1 Programmed@1=AddressNotAssigned 192.0.2.1")

		// In strict mode, an invalid template blocks the leader, and its successor only recovers.
		s.Spec.Recovery.Strict = true
		s.Restart()
		s.Spec.Ingress.RequestRules = "timeout sever 5s"
		s.Apply()
		s.expectWrites()
		if testutil.ToFloat64(s.Leader.Metrics.Blocked) != 1 {
			t.Fatal("the leader is not blocked")
		}
		s.editSpec("GatewayClass", "/holdfast", "description: new, controllerName: "+ownController)
		s.editRoute("a", "foreign", "a.example", "web")
		Pass(time.Minute)
		s.Restart()
		s.expectWrites()
	})
}

func TestGatewayStatus_ReleasesObjects(t *testing.T) {
	effort.SkipIfShort(t)
	leave := func(s *statusScenario) { s.editRoute("a", "foreign", "a.example", "web") }
	remove := func(s *statusScenario) { s.Remove("Gateway", "shop/main") }
	for name, tc := range map[string]struct {
		change func(*statusScenario)
		want   []string
	}{
		"the route leaves":                        {leave, []string{"a", "main " + servedGateway}},
		"the route leaves without a leader":       {func(s *statusScenario) { s.Restart(func() { leave(s) }) }, []string{"a", "main " + servedGateway}},
		"the Gateway is deleted":                  {remove, []string{"a"}},
		"the Gateway is deleted without a leader": {func(s *statusScenario) { s.Restart(func() { remove(s) }) }, []string{"a"}},
		"the Gateway leaves":                      {func(s *statusScenario) { s.editGateway("other") }, []string{"a", "main Accepted@0=Pending Programmed@0=Pending"}},
		"an edit of gateways drops the Gateway": {func(s *statusScenario) {
			s.Spec.Ingress.GatewayAPI.Gateways = []string{"shop/other"}
			s.applyDespiteGate()
		}, []string{"a", "main Accepted@0=Pending Programmed@0=Pending"}},
		"an edit of class drops the Gateway": {func(s *statusScenario) {
			s.Spec.Ingress.GatewayAPI.Class = "other"
			s.applyDespiteGate()
		}, []string{"a", "main Accepted@0=Pending Programmed@0=Pending"}},
		"another controller is faster": {func(s *statusScenario) {
			s.Pod.SetDelay(time.Second)
			s.editGateway("other")
			s.editStatus("Gateway", "main", "conditions: [{type: Accepted, observedGeneration: 2}]")
		}, []string{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			runStatusScenario(t, func(t *testing.T, s *statusScenario) {
				tc.change(s)
				s.expectWrites(tc.want...)
				Pass(time.Minute)
				s.expectWrites()
			})
		})
	}
}

func TestGatewayStatus_Classes(t *testing.T) {
	effort.SkipIfShort(t)
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		s.editSpec("GatewayClass", "/foreign", "controllerName: example.org/other")
		s.editSpec("GatewayClass", "/second", "controllerName: "+ownController)
		s.editSpec("GatewayClass", "/holdfast", "parametersRef: {kind: ConfigMap, name: x}, controllerName: "+ownController)
		s.expectWrites("holdfast Accepted@2=InvalidParameters", "second Accepted@1=Unsupported")

		s.Remove("GatewayClass", "/holdfast")
		s.expectWrites()
	})
}

func TestGatewayStatus_UnselectedGatewayGetsEvent(t *testing.T) {
	effort.SkipIfShort(t)
	runStatusScenario(t, func(t *testing.T, s *statusScenario) {
		warned := func() (names []string) {
			for _, stored := range s.Server.Objects("events") {
				if event := Decode[corev1.Event](t, stored); event.Reason == "GatewayNotSelected" {
					names = append(names, event.InvolvedObject.Name)
				}
			}
			return names
		}
		s.editSpec("Gateway", "shop/forgotten", "gatewayClassName: holdfast")
		s.editSpec("Gateway", "shop/foreign", "gatewayClassName: other")
		s.editSpec("Gateway", "shop/second", "gatewayClassName: holdfast")
		Pass(55 * time.Second)
		s.editStatus("Gateway", "second", "conditions: [{type: Accepted, status: 'True', observedGeneration: 1}]")
		if got := warned(); len(got) > 0 {
			t.Errorf("%v got events within a minute", got)
		}

		Pass(5 * time.Minute)
		if diff := cmp.Diff([]string{"forgotten"}, warned()); diff != "" {
			t.Errorf("events (-want +got):\n%s", diff)
		}
		s.expectWrites()
	})
}

// addSet attaches the route shop/a to a ListenerSet instead of its Gateway.
func (s *statusScenario) addSet(namespace, gateway string) {
	s.editSpec("ListenerSet", namespace+"/set", "parentRef: {namespace: shop, name: "+gateway+"}, listeners: [{name: http, port: 80, protocol: HTTP, hostname: a.example}]")
	s.editSpec("HTTPRoute", "shop/a", "parentRefs: [{kind: ListenerSet, namespace: "+namespace+", name: set}], rules: [{backendRefs: [{name: web, port: 80}]}]")
}

// ignoreWrites forgets the writes of the next ten seconds, and the earlier ones.
func (s *statusScenario) ignoreWrites() {
	Pass(10 * time.Second)
	s.Server.ResetRequests()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes = nil
}

// Another fleet of the same class has written the entry.
func TestGatewayStatus_KeepsEntryOfAnotherFleet(t *testing.T) {
	effort.SkipIfShort(t)
	for name, tc := range map[string]struct {
		parent string
		attach func(*statusScenario)
	}{
		"set of another Gateway": {
			parent: "{kind: ListenerSet, namespace: shop, name: set}",
			attach: func(s *statusScenario) { s.addSet("shop", "second") },
		},
		"set in an unwatched namespace": {
			parent: "{kind: ListenerSet, namespace: blog, name: set}",
			attach: func(s *statusScenario) {
				s.Spec.Ingress.Watch.Namespaces = []v1alpha1.NamespaceName{"shop"}
				s.addSet("blog", "second")
			},
		},
		"Gateway in an unwatched namespace": {
			parent: "{namespace: blog, name: second}",
			attach: func(s *statusScenario) {
				s.Spec.Ingress.Watch.Namespaces = []v1alpha1.NamespaceName{"shop"}
				s.Spec.Ingress.GatewayAPI.Gateways = nil
				s.editSpec("HTTPRoute", "shop/a", "parentRefs: [{namespace: blog, name: second}]")
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			runStatusScenario(t, func(_ *testing.T, s *statusScenario) {
				s.editSpec("Gateway", "shop/second", "gatewayClassName: holdfast")
				s.Restart(func() { tc.attach(s) })
				Pass(time.Minute)
				s.ignoreWrites()

				s.editStatus("HTTPRoute", "a", "parents: [{parentRef: "+tc.parent+", controllerName: "+ownController+"}]")
				Pass(2 * time.Minute)
				s.expectWrites()
			})
		})
	}
}

func TestGatewayStatus_ReleasesSet(t *testing.T) {
	effort.SkipIfShort(t)
	const released = "set Accepted@0=Pending Programmed@0=Pending"
	for name, tc := range map[string]struct {
		change func(*statusScenario)
		want   []string
	}{
		"the set is deleted": {func(s *statusScenario) { s.Remove("ListenerSet", "shop/set") }, []string{"a", "main Accepted@2 Programmed@2 192.0.2.1"}},
		"the set moves to another class": {func(s *statusScenario) {
			s.editSpec("Gateway", "shop/foreign", "gatewayClassName: other")
			s.addSet("shop", "foreign")
		}, []string{"a", "main Accepted@2 Programmed@2 192.0.2.1", released}},
		"the Gateway leaves": {func(s *statusScenario) { s.editGateway("other") }, []string{"a", "main Accepted@0=Pending Programmed@0=Pending", released}},
		"another controller takes the recreated Gateway": {func(s *statusScenario) {
			s.Remove("Gateway", "shop/main")
			s.expectWrites("a set: Accepted@2 ResolvedRefs@2 Programmed@2=NotAttached", "set Accepted@1=ParentNotAccepted Programmed@1=ParentNotAccepted")
			Pass(5 * time.Second) // the periodic resync must not come before the next render
			s.Pod.SetDelay(time.Second)
			s.editGateway("other")
			s.editStatus("ListenerSet", "set", "conditions: [{type: Accepted, status: 'True', observedGeneration: 1}]")
		}, []string{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			runStatusScenario(t, func(_ *testing.T, s *statusScenario) {
				s.editSpec("Gateway", "shop/main", "gatewayClassName: holdfast, allowedListeners: {namespaces: {from: Same}}, listeners: [{name: http, port: 80, protocol: HTTP}]")
				s.addSet("shop", "main")
				s.ignoreWrites()

				tc.change(s)
				s.expectWrites(tc.want...)
				Pass(time.Minute)
				s.expectWrites()
			})
		})
	}
}
