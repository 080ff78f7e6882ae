package controller_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestServiceBackends_OnlyStrictModeRendersEndpoints(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.Restart()
		renders := s.Leader.Metrics.Renders.WithLabelValues("accepted")
		before := testutil.ToFloat64(renders)
		s.SetShopEndpoint("10.0.0.2")
		s.AddPod()
		Pass(10 * time.Second)
		s.ExpectStreamed("10.0.0.2:8080")
		if got := testutil.ToFloat64(renders) - before; got > 0 {
			t.Errorf("an endpoint change and a new proxy caused %v renders", got)
		}

		s.Spec.Recovery.Strict = true
		s.Apply()
		Pass(10 * time.Second)
		s.SetShopEndpoint("10.0.0.3")
		Pass(10 * time.Second)
		s.ExpectStreamed()
		s.ExpectServed(" 10.0.0.3:8080\n")

		s.Spec.Recovery.Strict = false
		s.Apply()
		Pass(30 * time.Second)
		s.ExpectStreamed("10.0.0.3:8080")
	})
}

func TestServiceBackends_StrictModeDropsTheMetricsPortOfANewProxy(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.Spec.Recovery.Strict = true
		s.PutYAML("EndpointSlice", "shop/web", `{metadata: {labels: {kubernetes.io/service-name: web}}, addressType: IPv4,
			ports: [{name: http, port: 8405}], endpoints: [{addresses: [10.244.0.2]}]}`)
		s.Restart()
		s.ExpectServed("10.244.0.2:8405")
		s.AddPod()
		Pass(2 * time.Second)
		if s.Pod.Serves("10.244.0.2:8405") {
			t.Error("the metrics port of a proxy is a server")
		}
	})
}

func TestServiceBackends_GateRefusesAPortWithoutEndpoints(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		config := func(port string) string {
			return ConfigHead + `{{ backend (dict "name" "` + ShopBackend + `" "service" (dict "namespace" "shop" "name" "web" "port" ` + port + ")) }}\n"
		}
		s.PutYAML("Service", "shop/web", `spec: {ports: [{name: http, port: 80}]}`)
		s.SetShopEndpoint("10.0.0.1")
		s.SetConfig(config("80"))
		s.Restart()
		s.SetConfig(config("81"))
		Pass(30 * time.Second)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", "1 of 1 backends with servers")
		s.ExpectStreamed("10.0.0.1:8080")

		s.SetConfig(config(`"http"`))
		Pass(30 * time.Second)
		s.ExpectServed("shop/web:http")
		s.ExpectStreamed("10.0.0.1:8080")

		// The refusal ends when the port gets endpoints, although no input of the template changes.
		s.SetConfig(config("82"))
		Pass(30 * time.Second)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", "1 of 1 backends with servers")
		s.PutYAML("Service", "shop/web", `spec: {ports: [{name: http, port: 82}]}`)
		Pass(90 * time.Second)
		s.ExpectServed("shop/web:82")
	})
}

func TestServiceBackends_StrictModeCompletesANarrowWatch(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.CustomizeLibrary()
		s.Spec.Recovery.Strict = true
		s.Spec.WatchedResources["own"] = v1alpha1.WatchedResource{APIVersion: "discovery.k8s.io/v1", Resources: "endpointslices", Namespaces: []string{"other"}}
		s.SetShopEndpoint("10.0.0.3")
		s.Restart()
		s.ExpectServed(" 10.0.0.3:8080\n")
	})
}

func TestSender_NeedsNoTemplate(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.Restart()
		s.Leader.End()
		label := fmt.Appendf(nil, `{"metadata":{"labels":{%q:%q}}}`, fleetstatus.ProxyLabel, fleetstatus.ProxyLabelValue)
		_, err := s.Core.CoreV1().Pods(Namespace).Patch(t.Context(), "p1", types.MergePatchType, label, metav1.PatchOptions{})
		s.Must(err)
		s.FailRequests(apierrors.NewServiceUnavailable("the CRDs are not served"), func(c fakeapi.Call) bool { return c.Group == v1alpha1.SchemeGroupVersion.Group })
		s.Start("successor")
		s.SetShopEndpoint("10.0.0.2")
		Pass(2 * time.Second)
		s.ExpectStreamed("10.0.0.2:8080")
	})
}
