package controller

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const shopBackend = "shop_web_80"

func (s *scenario) expectStreamed(want ...string) {
	s.t.Helper()
	if got, _ := s.pod.Servers(shopBackend); !slices.Equal(want, got) {
		s.t.Errorf("streamed servers = %q, want %q; Validated: %q", got, want, s.condition(v1alpha1.ConditionValidated))
	}
}

func TestServiceBackends_OnlyStrictModeRendersEndpoints(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.restart()
		renders := s.leader.metrics.Renders.WithLabelValues("accepted")
		before := testutil.ToFloat64(renders)
		s.setShopEndpoint("10.0.0.2")
		s.addPod()
		pass(10 * time.Second)
		s.expectStreamed("10.0.0.2:8080")
		if got := testutil.ToFloat64(renders) - before; got > 0 {
			t.Errorf("an endpoint change and a new proxy caused %v renders", got)
		}

		s.spec.Recovery.Strict = true
		s.apply()
		pass(10 * time.Second)
		s.setShopEndpoint("10.0.0.3")
		pass(10 * time.Second)
		s.expectStreamed()
		s.expectServed(" 10.0.0.3:8080\n")

		s.spec.Recovery.Strict = false
		s.apply()
		pass(30 * time.Second)
		s.expectStreamed("10.0.0.3:8080")
	})
}

func TestServiceBackends_StrictModeDropsTheMetricsPortOfANewProxy(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.spec.Recovery.Strict = true
		s.putYAML("EndpointSlice", "shop/web", `{metadata: {labels: {kubernetes.io/service-name: web}}, addressType: IPv4,
			ports: [{name: http, port: 8405}], endpoints: [{addresses: [10.244.0.2]}]}`)
		s.restart()
		s.expectServed("10.244.0.2:8405")
		s.addPod()
		pass(2 * time.Second)
		if s.pod.serves("10.244.0.2:8405") {
			t.Error("the metrics port of a proxy is a server")
		}
	})
}

func TestServiceBackends_GateRefusesAPortWithoutEndpoints(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		config := func(port string) string {
			return configHead + `{{ backend (dict "name" "` + shopBackend + `" "service" (dict "namespace" "shop" "name" "web" "port" ` + port + ")) }}\n"
		}
		s.putYAML("Service", "shop/web", `spec: {ports: [{name: http, port: 80}]}`)
		s.setShopEndpoint("10.0.0.1")
		s.setConfig(config("80"))
		s.restart()
		s.setConfig(config("81"))
		pass(30 * time.Second)
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", "1 of 1 backends with servers")
		s.expectStreamed("10.0.0.1:8080")

		s.setConfig(config(`"http"`))
		pass(30 * time.Second)
		s.expectServed("shop/web:http")
		s.expectStreamed("10.0.0.1:8080")

		// The refusal ends when the port gets endpoints, although no input of the template changes.
		s.setConfig(config("82"))
		pass(30 * time.Second)
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", "1 of 1 backends with servers")
		s.putYAML("Service", "shop/web", `spec: {ports: [{name: http, port: 82}]}`)
		pass(90 * time.Second)
		s.expectServed("shop/web:82")
	})
}

func TestServiceBackends_StrictModeCompletesANarrowWatch(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(_ *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.customizeLibrary()
		s.spec.Recovery.Strict = true
		s.spec.WatchedResources["own"] = v1alpha1.WatchedResource{APIVersion: "discovery.k8s.io/v1", Resources: "endpointslices", Namespaces: []string{"other"}}
		s.setShopEndpoint("10.0.0.3")
		s.restart()
		s.expectServed(" 10.0.0.3:8080\n")
	})
}

func TestSender_NeedsNoTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.restart()
		s.leader.end()
		label := fmt.Appendf(nil, `{"metadata":{"labels":{%q:%q}}}`, fleetstatus.ProxyLabel, fleetstatus.ProxyLabelValue)
		_, err := s.core.CoreV1().Pods(namespace).Patch(t.Context(), "p1", types.MergePatchType, label, metav1.PatchOptions{})
		s.must(err)
		s.failRequests(apierrors.NewServiceUnavailable("the CRDs are not served"), func(c fakeapi.Call) bool { return c.Group == v1alpha1.SchemeGroupVersion.Group })
		s.start("successor")
		s.setShopEndpoint("10.0.0.2")
		pass(2 * time.Second)
		s.expectStreamed("10.0.0.2:8080")
	})
}
