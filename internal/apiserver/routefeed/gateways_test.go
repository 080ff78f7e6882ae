package routefeed

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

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

	gatewayResources = map[string]string{"GatewayClass": "gatewayclasses", "Gateway": "gateways", "HTTPRoute": "httproutes", "GRPCRoute": "grpcroutes"}
)

// gatewayCluster serves the Gateway API. At first, it forbids all requests.
type gatewayCluster struct {
	*fake.FakeDynamicClient
	mu      sync.Mutex
	err     error
	watches []watch.Interface
}

func newGatewayCluster() *gatewayCluster {
	lists := map[schema.GroupVersionResource]string{}
	for kind, resource := range gatewayResources {
		lists[gatewayAPI.WithResource(resource)] = kind + "List"
	}

	c := &gatewayCluster{FakeDynamicClient: fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists), err: errWithheld}
	c.PrependReactor("*", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.err != nil, nil, c.err
	})
	c.PrependWatchReactor("*", func(a clienttesting.Action) (bool, watch.Interface, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.err != nil {
			return true, nil, c.err
		}
		w, err := c.Tracker().Watch(a.GetResource(), "")
		c.watches = append(c.watches, w)
		return true, w, err
	})
	return c
}

// respondWith sets the error of all requests, ends the watches, and waits for the retries.
func (c *gatewayCluster) respondWith(err error) {
	c.mu.Lock()
	c.err = err
	for _, w := range c.watches {
		w.Stop()
	}
	c.mu.Unlock()
	time.Sleep(2 * watchBackoff.Max)
}

// put creates or replaces an object, and returns the line that the outcomes would have for it.
func (w *world) put(kind, name, spec string) string {
	o := &unstructured.Unstructured{}
	w.must(yaml.Unmarshal(fmt.Appendf(nil, "{apiVersion: %s, kind: %s, metadata: {name: %s, uid: %[2]s-%[3]s}, spec: {%[4]s}}", gatewayAPI, kind, name, spec), o))
	o.SetCreationTimestamp(metav1.Now())
	if kind != "GatewayClass" {
		o.SetNamespace("web")
	}

	resource := gatewayAPI.WithResource(gatewayResources[kind])
	err := w.crds.Tracker().Create(resource, o, o.GetNamespace())
	if apierrors.IsAlreadyExists(err) {
		err = w.crds.Tracker().Update(resource, o, o.GetNamespace())
	}
	w.must(err)
	return fmt.Sprint("web ", model.Object{Kind: kind, Name: name}.RowName(), " ", o.GetUID(), " ", reduce(o).digest, " ", time.Now().Unix())
}

// expectRoutes checks the rows of the ServedHTTPRoutes, each followed by the status of its Served condition.
func (w *world) expectRoutes(want ...string) {
	w.Helper()
	w.must(w.Check(model.KindHTTPRoute))
	items, _, err := w.all.HTTPRoutes.List("web", &internalversion.ListOptions{})
	w.must(err)

	var got []string
	for _, v := range items {
		got = append(got, fmt.Sprint(row(new(views.ServedIngress(v))), " ", v.Status.Conditions[0].Status))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.Errorf("rows (-want +got):\n%s", diff)
	}
}

func TestFeed_FollowsGatewayCRDsAndPermissions(t *testing.T) {
	run(t, "", func(w *world) {
		w.observe("edge", w.store("edge", "1"))
		w.crds.ClearActions()
		time.Sleep(time.Hour)
		w.expectRoutes()
		if requests := w.crds.Actions(); len(requests) > 0 {
			w.Errorf("without gatewayAPI, the feed repeated %d refused requests", len(requests))
		}

		w.observe("edge", w.storeWithHeader(withGateways+w.put("HTTPRoute", "pay", ""), "2", w.apply("web/pay", "edge", "")))
		for _, step := range []struct {
			err  error
			want string
		}{
			{nil, "pay edge Served None True"},
			{errNoCRD, "pay edge Removing None Progressing False"},
			{nil, "pay edge Served None True"},
			{errWithheld, "pay edge Served None Unknown"},
		} {
			w.crds.respondWith(step.err)
			w.expectRoutes(step.want)
			w.expect("", "pay edge Served Public")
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

		const held, typo = "held edge Pending None ChangeHeld False", "typo Closed Unknown NotAttached False"
		w.expectRoutes(held, "public edge Pending Unknown Progressing False", typo, "unselected Unknown Unknown FleetUnknown Unknown")
		if v := w.all.GRPCRoutes.Get("web", "held"); v == nil || v.Status.State != views.IngressServed {
			w.Errorf("the GRPCRoute of the same name: got %+v, want Served", v)
		}

		w.put("Gateway", "public", "gatewayClassName: istio")
		w.put("Gateway", "unselected", "gatewayClassName: istio")
		w.expectRoutes(held, typo)
	})
}

// The API server adds the default of a newer CRD without a new generation. Only the controller removes it again.
func TestFeed_DefaultOfNewerCRDIsNoEdit(t *testing.T) {
	route := func(t testing.TB, metadata, rule string) *unstructured.Unstructured {
		o := &unstructured.Unstructured{}
		text := fmt.Appendf(nil, `{apiVersion: %s, kind: HTTPRoute, metadata: {namespace: web, name: pay, uid: pay, %s},
  spec: {parentRefs: [{name: public}], hostnames: [pay.example], rules: [{%s}]}}`, gatewayAPI, metadata, rule)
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

				w.must(w.crds.Tracker().Create(gatewayAPI.WithResource("httproutes"), route(w, tc.metadata, tc.rule), "web"))
				w.crds.respondWith(nil)

				status := w.all.HTTPRoutes.Get("web", "pay").Status
				if isPending := status.State == views.IngressPending; isPending != tc.wantPending || len(status.Fleets) != 1 {
					w.Errorf("state = %s in %d fleets, want Pending: %t", status.State, len(status.Fleets), tc.wantPending)
				}
			})
		})
	}
}

func TestFeed_HidesRoutesOfEarlierNamespace(t *testing.T) {
	run(t, "", func(w *world) {
		w.observe("edge", w.storeWithHeader(withGateways+w.put("HTTPRoute", "pay", ""), "1"))
		version := w.all.HTTPRoutes.Get("web", "pay").ResourceVersion

		time.Sleep(time.Minute)
		recreated := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "web", CreationTimestamp: metav1.Now()}}
		_, err := w.cluster.CoreV1().Namespaces().Update(w.Context(), recreated, metav1.UpdateOptions{})
		w.must(err)
		w.expectRoutes()
		if w.all.HTTPRoutes.Get("web"+deletedSuffix, "pay") == nil {
			w.Error("auditors no longer see the route")
		}

		watcher, err := w.all.HTTPRoutes.Watch(w.Context(), "web", &internalversion.ListOptions{ResourceVersion: version}, w.check)
		w.must(err)
		defer watcher.Stop()
		if event := <-watcher.ResultChan(); event.Type != watch.Error {
			w.Errorf("a watch replayed %+v", event)
		}
	})
}
