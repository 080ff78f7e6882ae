package routefeed

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/apiserver/watchloop"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const withGateways = `{"Classes":["edge"],"GatewayAPI":{"class":"edge","gateways":["web/public"]}}` + "\n"

var (
	errNoCRD    = apierrors.NewNotFound(schema.GroupResource{}, "")
	errWithheld = apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("withheld"))
)

func resourceOf(kind string) schema.GroupVersionResource {
	row, _ := model.GatewayKind(kind)
	return row.GroupVersionResource()
}

// gatewayCluster serves the Gateway API. At first, it forbids all requests.
type gatewayCluster struct {
	*fake.FakeDynamicClient
	mu sync.Mutex
	// errs has the response to the requests for each resource.
	errs    map[string]error
	watches []watch.Interface
}

func newGatewayCluster() *gatewayCluster {
	c := &gatewayCluster{errs: map[string]error{}}
	lists := map[schema.GroupVersionResource]string{}
	for _, kind := range model.GatewayKinds {
		lists[kind.GroupVersionResource()] = kind.Name + "List"
		c.errs[kind.Resource] = errWithheld
	}

	c.FakeDynamicClient = fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists)
	c.PrependReactor("*", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		err := c.errs[a.GetResource().Resource]
		return err != nil, nil, err
	})
	c.PrependWatchReactor("*", func(a clienttesting.Action) (bool, watch.Interface, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if err := c.errs[a.GetResource().Resource]; err != nil {
			return true, nil, err
		}
		w, err := c.Tracker().Watch(a.GetResource(), "")
		c.watches = append(c.watches, w)
		return true, w, err
	})
	return c
}

// install ends the errors of a resource. No time passes.
func (c *gatewayCluster) install(resource string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.errs[resource] = nil
}

// respondWith calls interrupt, and waits for the retries.
func (c *gatewayCluster) respondWith(err error, resources ...string) {
	c.interrupt(err, resources...)
	time.Sleep(2 * watchBackoff.Max)
}

// interrupt sets the error of some resources or else of all, and ends the watches. No time passes.
func (c *gatewayCluster) interrupt(err error, resources ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for resource := range c.errs {
		if len(resources) == 0 || slices.Contains(resources, resource) {
			c.errs[resource] = err
		}
	}
	for _, w := range c.watches {
		w.Stop()
	}
}

// put creates or replaces an object, and returns the line that the outcomes would have for it.
func (w *world) put(kind, name, spec string) string {
	o := &unstructured.Unstructured{}
	w.must(yaml.Unmarshal(fmt.Appendf(nil, "{apiVersion: %s, kind: %s, metadata: {name: %s, uid: %[2]s-%[3]s}, spec: {%[4]s}}", resourceOf(kind).GroupVersion(), kind, name, spec), o))
	o.SetCreationTimestamp(metav1.Now())
	o.SetResourceVersion("1")
	if kind != "GatewayClass" {
		o.SetNamespace("web")
	}

	resource := resourceOf(kind)
	err := w.crds.Tracker().Create(resource, o, o.GetNamespace())
	if apierrors.IsAlreadyExists(err) {
		err = w.crds.Tracker().Update(resource, o, o.GetNamespace())
	}
	w.must(err)
	return fmt.Sprint("web ", model.Object{Kind: kind, Name: name}.RowName(), " ", o.GetUID(), " ", reduce(o).digest, " ", time.Now().Unix())
}

// expectRoutes checks the rows of the Gateway API's routes, each followed by the status of its Served condition.
func (w *world) expectRoutes(want ...string) {
	w.Helper()
	w.must(w.Check())
	items, _, err := w.cache.List("web", &internalversion.ListOptions{FieldSelector: fields.ParseSelectorOrDie("status.kind!=Ingress")})
	w.must(err)

	var got []string
	for _, v := range items {
		got = append(got, fmt.Sprint(row(&v), " ", v.Status.Conditions[0].Status))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.Errorf("rows (-want +got):\n%s", diff)
	}
}

func (w *world) expectUnwatched(name string, want ...string) {
	w.Helper()
	if diff := cmp.Diff(want, w.Unwatched(name)); diff != "" {
		w.Errorf("Unwatched(%q) (-want +got):\n%s", name, diff)
	}
}

func TestFeed_FollowsGatewayCRDsAndPermissions(t *testing.T) {
	run(t, "", func(w *world) {
		w.observe("edge", w.store("edge", "1"))
		w.crds.ClearActions()
		time.Sleep(time.Hour)
		w.expectRoutes()
		w.expectUnwatched("")
		if requests := w.crds.Actions(); len(requests) > 0 {
			w.Errorf("without gatewayAPI, the feed repeated %d refused requests", len(requests))
		}

		w.observe("edge", w.storeWithHeader(withGateways+w.put("HTTPRoute", "pay", ""), "2", w.apply("web/pay", "edge", "")))
		for _, step := range []struct {
			err       error
			want      string
			unwatched []string
		}{
			{nil, "httproute:pay edge Served None True", nil},
			{errNoCRD, "httproute:pay edge Removing None Progressing False", nil},
			{nil, "httproute:pay edge Served None True", nil},
			{errWithheld, "httproute:pay edge Served None Unknown", []string{"gatewayclasses", "gateways", "grpcroutes", "httproutes", "listenersets", "tlsroutes"}},
		} {
			w.crds.respondWith(step.err)
			w.expectRoutes(step.want)
			w.expectUnwatched("", step.unwatched...)
			w.expect("status.kind=Ingress", "pay edge Served Public")
			w.expectUnwatched("pay")
		}
	})
}

func TestFeed_RestartOfKubeAPIServerDeletesNoView(t *testing.T) {
	for name, tc := range map[string]struct {
		err      error
		duration time.Duration
	}{
		"one 404":              {errNoCRD, time.Millisecond},
		"404 for some seconds": {errNoCRD, 8 * time.Second},
		"403 for some seconds": {errWithheld, 8 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "", func(w *world) {
				w.put("Gateway", "public", "gatewayClassName: edge")
				w.put("HTTPRoute", "new", "parentRefs: [{name: public}]")
				w.observe("edge", w.storeWithHeader(withGateways+w.put("HTTPRoute", "pay", ""), "1"))
				w.crds.respondWith(nil)
				before := []string{"httproute:new edge Pending Unknown Progressing False", "httproute:pay edge Served None True"}
				w.expectRoutes(before...)

				watcher, err := w.cache.Watch(w.Context(), "web", &internalversion.ListOptions{}, w.Check)
				w.must(err)
				defer watcher.Stop()
				go func() {
					for event := range watcher.ResultChan() {
						if event.Type == watch.Deleted {
							w.Error("a view was deleted")
						}
					}
				}()

				w.crds.interrupt(tc.err)
				time.Sleep(tc.duration)
				w.expectRoutes("httproute:new edge Pending Unknown Progressing Unknown", "httproute:pay edge Served None Unknown")

				w.crds.respondWith(nil)
				w.expectRoutes(before...)
			})
		})
	}
}

func TestFeed_OnlyAMissingCRDCountsAsEmpty(t *testing.T) {
	run(t, "", func(w *world) {
		w.observe("edge", w.storeWithHeader(withGateways+w.put("HTTPRoute", "pay", ""), "1"))
		w.crds.respondWith(nil)
		for _, step := range []struct {
			err       error
			unwatched []string
		}{
			{errNoCRD, nil},
			{errWithheld, []string{"grpcroutes"}},
			{errNoCRD, nil},
			{apierrors.NewServiceUnavailable("starting"), []string{"grpcroutes"}},
		} {
			w.crds.respondWith(step.err, "grpcroutes")
			w.expectRoutes("httproute:pay edge Served None True")
			w.expectUnwatched("", step.unwatched...)
			w.expectUnwatched("grpcroute:pay", step.unwatched...)
			w.expectUnwatched("httproute:pay")
		}
	})
}

func TestFeed_NoticesNewCRDAtOnce(t *testing.T) {
	for name, tc := range map[string]struct {
		notice func(w *world, outcome string)
		want   string
	}{
		"a checkpoint has a route": {
			notice: func(w *world, outcome string) { w.observe("edge", w.storeWithHeader(withGateways+outcome, "2")) },
			want:   "grpcroute:pay edge Served None True",
		},
		"a client gets a view": {
			notice: func(w *world, _ string) { w.must(w.CatchUp(w.Context(), model.ParseRowName("web", "grpcroute:pay"))) },
			want:   "grpcroute:pay edge Pending Unknown Progressing False",
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "", func(w *world) {
				w.put("Gateway", "public", "gatewayClassName: edge")
				w.observe("edge", w.storeWithHeader(strings.TrimSpace(withGateways), "1"))
				w.crds.respondWith(nil)
				w.crds.respondWith(errNoCRD, "grpcroutes")

				w.crds.install("grpcroutes")
				tc.notice(w, w.put("GRPCRoute", "pay", "parentRefs: [{name: public}]"))
				w.expectRoutes(tc.want)
			})
		})
	}
}

func TestFeed_HangingListOfRoutesHidesNoIngress(t *testing.T) {
	run(t, "", func(w *world) {
		w.observe("edge", w.storeWithHeader(strings.TrimSpace(withGateways), "1", w.apply("web/pay", "edge", "")))
		w.sources[model.KindHTTPRoute].fail(watchloop.Failure{Err: errNotListed})
		if w.Check() == nil {
			w.Error("the views are served without waiting for the initial list")
		}

		w.started = w.started.Add(-gatewayListTimeout)
		w.expect("", "pay edge Served Public")
	})
}

// A hostile fleet can write any name into its checkpoint, and a client can request any name.
func TestFeed_IgnoresKindsWithoutViews(t *testing.T) {
	run(t, "", func(w *world) {
		for i, name := range []string{"gateway:pay", "referencegrant:pay", "ingress:pay", "laterroute:pay", "httproute:"} {
			w.observe("edge", w.storeWithHeader(withGateways+"web "+name+" uid digest 1", fmt.Sprint(i)))
			w.must(w.CatchUp(w.Context(), model.ParseRowName("web", name)))
			w.expect("")
		}
	})
}

func TestFeed_ExplainsUnservedRoutes(t *testing.T) {
	run(t, "", func(w *world) {
		w.put("GatewayClass", "edge", "controllerName: "+controllerName+"/edge")
		w.put("GatewayClass", "istio", "controllerName: istio.io/gateway-controller")
		for name, class := range map[string]string{"public": "edge", "unselected": "edge", "foreign": "istio"} {
			w.put("Gateway", name, "gatewayClassName: "+class)
			w.put("HTTPRoute", name, "parentRefs: [{name: "+name+"}]")
		}
		w.put("HTTPRoute", "typo", "parentRefs: [{name: absent}]")
		w.put("HTTPRoute", "mesh", "parentRefs: [{group: '', kind: Service, name: public}]")

		o := w.storeWithHeader(withGateways+w.put("HTTPRoute", "held", "")+"\n"+w.put("GRPCRoute", "held", ""), "1", w.apply("web/held", "edge", ""))
		o.Report.Held = []fleetstatus.HeldChange{{Input: "holdfast.httproutes web/held"}}
		w.observe("edge", o)
		w.crds.respondWith(nil)
		w.put("HTTPRoute", "held", "laterField: 1")

		const (
			sameName = "grpcroute:held edge Served None True"
			held     = "httproute:held edge Pending None ChangeHeld False"
			typo     = "httproute:typo Unavailable Unknown NotAttached False"
		)
		w.expectRoutes(sameName, held, "httproute:public edge Pending Unknown Progressing False", typo,
			"httproute:unselected Unknown Unknown FleetUnknown Unknown")

		w.put("Gateway", "public", "gatewayClassName: istio")
		w.put("Gateway", "unselected", "gatewayClassName: istio")
		w.expectRoutes(sameName, held, typo)
	})
}

func TestFeed_FindsFleetThroughListenerSet(t *testing.T) {
	run(t, "", func(w *world) {
		w.put("GatewayClass", "edge", "controllerName: "+controllerName+"/edge")
		w.put("GatewayClass", "istio", "controllerName: istio.io/gateway-controller")
		for name, class := range map[string]string{"public": "edge", "unselected": "edge", "foreign": "istio"} {
			w.put("Gateway", name, "gatewayClassName: "+class)
		}
		route := w.put("HTTPRoute", "pay", "parentRefs: [{kind: ListenerSet, name: team}]")
		w.observe("edge", w.storeWithHeader(strings.TrimSpace(withGateways), "1"))
		w.crds.respondWith(nil)

		const detached = "httproute:pay Unavailable Unknown NotAttached False"
		w.expectRoutes(detached)
		w.crds.respondWith(errNoCRD, "listenersets")
		w.expectRoutes(detached)
		w.expectUnwatched("")
		w.crds.respondWith(nil)

		w.put("ListenerSet", "team", "parentRef: {name: foreign}")
		w.expectRoutes()
		w.put("ListenerSet", "team", "parentRef: {name: unselected}")
		w.expectRoutes("httproute:pay Unknown Unknown FleetUnknown Unknown")
		w.put("ListenerSet", "team", "parentRef: {name: absent}")
		w.expectRoutes(detached)
		set := w.put("ListenerSet", "team", "parentRef: {name: public}")
		w.expectRoutes("httproute:pay edge Pending Unknown Progressing False")

		// The set itself gets no view.
		w.observe("edge", w.storeWithHeader(withGateways+route+"\n"+strings.Replace(set, "  ", " digest ", 1), "2"))
		w.expectRoutes("httproute:pay edge Served None True")
	})
}

// The API server adds the default of a newer CRD without a new generation. Only the controller removes it again.
func TestFeed_DefaultOfNewerCRDIsNoEdit(t *testing.T) {
	route := func(t testing.TB, metadata, rule string) *unstructured.Unstructured {
		o := &unstructured.Unstructured{}
		text := fmt.Appendf(nil, `{apiVersion: %s, kind: HTTPRoute, metadata: {namespace: web, name: pay, uid: pay, %s},
  spec: {parentRefs: [{name: public}], hostnames: [pay.example], rules: [{%s}]}}`, resourceOf("HTTPRoute").GroupVersion(), metadata, rule)
		if err := yaml.Unmarshal(text, o); err != nil {
			t.Fatal(err)
		}
		o.SetCreationTimestamp(metav1.Now())
		return o
	}

	for _, tc := range []struct {
		name, metadata, rule string
		wantPending          bool
	}{
		{name: "unknown field", metadata: "generation: 1", rule: "future: lax"},
		{name: "known field", metadata: "generation: 1", rule: "timeouts: {request: 10s}"},
		{name: "reverted edit", metadata: "generation: 3"},
		{name: "edit of the unknown field", metadata: "generation: 2", rule: "future: strict", wantPending: true},
		{name: "edit of an annotation", metadata: "generation: 1, annotations: {" + allowList + ": 10.0.0.0/8}", rule: "future: lax", wantPending: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			run(t, "", func(w *world) {
				decoded, err := gateway.Decode(route(w, "generation: 1", "").Object)
				w.must(err)

				var in routes.Input
				in.GatewayAPI.Routes = []*gateway.Route{decoded.(*gateway.Route)}
				decider := routes.Decider{}
				decider.Options.GatewayAPI = &v1alpha1.GatewayAPI{Class: "edge"}
				outcomes := routes.EncodeOutcomes(decider.Decide(&in), routes.StoredTemplate{GatewayAPI: decider.Options.GatewayAPI})
				w.observe("edge", w.storeWithHeader(strings.TrimSpace(string(outcomes)), "1"))

				w.must(w.crds.Tracker().Create(resourceOf("HTTPRoute"), route(w, tc.metadata, tc.rule), "web"))
				w.crds.respondWith(nil)

				status := w.cache.Get("web", "httproute:pay").Status
				if isPending := status.State == views.RoutePending; isPending != tc.wantPending || len(status.Fleets) != 1 {
					w.Errorf("state = %s in %d fleets, want Pending: %t", status.State, len(status.Fleets), tc.wantPending)
				}
			})
		})
	}
}

func TestFeed_HidesRoutesOfEarlierNamespace(t *testing.T) {
	run(t, "", func(w *world) {
		w.observe("edge", w.storeWithHeader(withGateways+w.put("HTTPRoute", "pay", ""), "1"))
		version := w.cache.Get("web", "httproute:pay").ResourceVersion

		time.Sleep(time.Minute)
		recreated := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "web", CreationTimestamp: metav1.Now()}}
		_, err := w.cluster.CoreV1().Namespaces().Update(w.Context(), recreated, metav1.UpdateOptions{})
		w.must(err)
		w.expectRoutes()
		if w.cache.Get("web"+deletedSuffix, "httproute:pay") == nil {
			w.Error("auditors no longer see the route")
		}

		watcher, err := w.cache.Watch(w.Context(), "web", &internalversion.ListOptions{ResourceVersion: version}, w.Check)
		w.must(err)
		defer watcher.Stop()
		if event := <-watcher.ResultChan(); event.Type != watch.Error {
			w.Errorf("a watch replayed %+v", event)
		}
	})
}

func TestFeed_HostsAreDeclaredOrServed(t *testing.T) {
	run(t, "", func(w *world) {
		expectHosts := func(name string, want ...string) {
			t.Helper()
			if diff := cmp.Diff(want, w.cache.Peek("web", name).Status.Hosts); diff != "" {
				t.Errorf("hosts of %s (-want +got):\n%s", name, diff)
			}
		}

		pay := w.apply("web/pay", "edge", "")
		w.observe("edge", w.storeWithHeader(withGateways+w.put("HTTPRoute", "detached", "hostnames: [b.example, '*.a.example']"), "1", pay))
		w.crds.respondWith(nil)
		expectHosts("httproute:detached", "*.a.example", "b.example")
		expectHosts("pay", "pay.example")

		// While an edit waits, the object has the hosts of both revisions.
		want := []string{"pay.example"}
		for i := range maxDeclaredHosts + 1 {
			pay.Spec.Rules = append(pay.Spec.Rules, networkingv1.IngressRule{}, networkingv1.IngressRule{Host: fmt.Sprintf("x%02d.example", i)})
			want = append(want, fmt.Sprintf("x%02d.example", i))
		}

		_, err := w.cluster.NetworkingV1().Ingresses("web").Update(w.Context(), pay, metav1.UpdateOptions{})
		w.must(err)
		expectHosts("pay", want[:1+maxDeclaredHosts]...)
	})
}
