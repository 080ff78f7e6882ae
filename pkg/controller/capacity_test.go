package controller_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// runSmallFleet serves shop.example from the built-in template, with a size limit that a few dozen
// routes reach. The built-in template itself takes more than half of it.
func runSmallFleet(t *testing.T, test func(t *testing.T, s *Scenario)) {
	t.Helper()
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SizeLimit = 71 << 10
		s.UseIngressLibrary("{}", "[{hosts: [shop.example], secretName: tls}]")
		s.Spec.Controller.ConfigPublishing.CompressionThreshold = new(int64(1))
		s.SetCertificate("shop/tls", true)
		test(t, s)
	})
}

// setEndpoints gives the Service web of a namespace count endpoints, whose addresses start with prefix.
func setEndpoints(s *Scenario, namespace, prefix string, count int) {
	var list []any
	for i := range count {
		n := Noise(fmt.Sprint(prefix, i), 8)
		list = append(list, map[string]any{"addresses": []any{fmt.Sprintf("%s::1%s:1%s", prefix, n[:3], n[3:6])}})
	}
	s.Put("EndpointSlice", namespace+"/web", map[string]any{
		"metadata": map[string]any{"labels": map[string]any{"kubernetes.io/service-name": "web"}}, "addressType": "IPv6",
		"ports": []any{map[string]any{"name": "http", "port": int64(8080)}}, "endpoints": list,
	})
}

func countServers(s *Scenario, prefix string) int {
	servers, _ := s.Pod.Servers(ShopBackend)
	return strings.Count(strings.Join(servers, " "), "["+prefix+":")
}

func TestCapacity_FullFleetKeepsUpdatingAdmittedRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	runSmallFleet(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		s.ExpectCondition(v1alpha1.ConditionCapacityAvailable, "True AsExpected", "route units: 1, certificates: 1")
		// Deleting this Ingress later makes room for the oldest refused one, whatever the size of the built-in template.
		s.SetIngress("other/large", Noise("other", 1499), Noise("large", 1499))
		Pass(time.Second)
		s.Fill()
		Pass(status.UsageInterval)
		s.ExpectWarning(status.EventChangeHeld, "the fleet is full: new routes of namespace filler")
		admitted := s.CountServed("maps/prefix.map", "filler.example")

		// Another namespace can still scale, renew its certificate and add a route.
		setEndpoints(s, "shop", "fd01", 10)
		renewed := s.SetCertificate("shop/tls", true)
		s.SetIngress("shop/new", "")
		Pass(status.UsageInterval)
		s.ExpectServed(renewed, "new.shop.example/ ")
		if got := countServers(s, "fd01"); got != 10 {
			t.Errorf("the shop has %d servers, want 10", got)
		}
		s.ExpectCondition(v1alpha1.ConditionCapacityAvailable, "False AboveHighWaterMark", "largest consumer: namespace filler")
		if got := testutil.ToFloat64(s.Leader.Metrics.CapacityUsed); got < 0.9 || got > 0.96 {
			t.Errorf("capacity_used_ratio = %v, want 0.9 to 0.96", got)
		}

		// A new leader keeps all routes, even of objects whose earlier revision it does not know.
		s.Restart(func() {
			s.SetIngress("filler/f1499-0", Noise("filler/f1499-0", 1499))
			s.SetIngress("filler/late", "late")
			setEndpoints(s, "shop", "fd02", 12)
		})
		s.ExpectServed(renewed, "new.shop.example/ ", "f1499-0.filler.example/")
		if servers, routes := countServers(s, "fd02"), s.CountServed("maps/prefix.map", "filler.example"); servers != 12 || routes != admitted {
			t.Errorf("after a restart, the shop has %d servers and the filler %d routes, want 12 and %d", servers, routes, admitted)
		}

		// Refused routes are admitted when there is room, whichever namespace makes it.
		s.Remove("Ingress", "other/large")
		s.Remove("Ingress", "shop/new")
		s.Remove("Ingress", "shop/web")
		Pass(10 * time.Second)
		if got := s.CountServed("maps/prefix.map", "filler.example"); got <= admitted {
			t.Errorf("the filler has %d routes after a deletion, want more than %d", got, admitted)
		}
	})
}

func TestCapacity_NamespaceLimits(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		setLimits := func(limits string) {
			s.UseIngressLibrary("limits: {namespaces: "+limits+"}", "[]")
		}
		setLimits(`{"*": {routes: 2, endpoints: 3}}`)
		s.SetIngress("a/one", "x")
		s.Restart()
		s.SetIngress("a/one", "y", "z")
		Pass(time.Second)
		s.SetIngress("a/two", "x")
		s.SetIngress("shop/two", "x")
		setEndpoints(s, "shop", "fd01", 5)
		Pass(10 * time.Second)
		s.ExpectHeld("ingresses a/two")
		s.ExpectWarning(status.EventChangeHeld, "namespace a would exceed its limit of 2 routes")
		s.ExpectWarning(string(model.ReasonEndpointsLimited), "namespace shop exceeds its limit of 3 endpoints")
		if got := countServers(s, "fd01"); got != 3 {
			t.Errorf("the shop has %d servers, want 3", got)
		}

		// A lower limit removes no route, and an Ingress may still change without growing.
		setLimits(`{"*": {routes: 1}}`)
		s.Restart()
		s.SetIngress("a/one", "x", "z")
		Pass(time.Second)
		s.ExpectServed("one.a.example/x/", "one.a.example/z/", "two.shop.example/x/", "shop.example/ ")

		setLimits(`{"*": {routes: 1}, a: {routes: 3}}`)
		s.Apply()
		Pass(10 * time.Second)
		s.ExpectHeld()
		s.ExpectServed("two.a.example/x/")
	})
}

func TestCapacity_FleetTooLargeForStrictModeKeepsItsRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	runSmallFleet(t, func(t *testing.T, s *Scenario) {
		const applications = 450
		s.SizeLimit = 164 << 10
		authority := certificates.NewAuthority(t, "authority")
		encode := base64.StdEncoding.EncodeToString
		for i := range applications {
			secret := Noise(fmt.Sprint(i), 60)
			certificate, key := authority.Issue(fmt.Sprintf("a%d.many", i), nil)
			s.Put("Secret", "shop/"+secret, map[string]any{"type": "kubernetes.io/tls", "data": map[string]any{"tls.crt": encode(certificate), "tls.key": encode(key)}})
			s.PutYAML("Ingress", fmt.Sprint("shop/a", i), fmt.Sprintf(`spec: {ingressClassName: holdfast, tls: [{secretName: "%s", hosts: [a%[2]d.many]}],
				rules: [{host: a%[2]d.many, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}`, secret, i))
		}
		s.Restart()
		s.ExpectPrefixRows(".many/ ", applications)

		s.Spec.Recovery.Strict = true
		for _, step := range []func(){s.Apply, func() { s.Restart() }} {
			step()
			Pass(10 * time.Second)
			s.ExpectPrefixRows(".many/ ", applications)
			s.ExpectCondition(v1alpha1.ConditionValidated, "False TooLarge", "unset spec.recovery.strict")
		}

		s.Spec.Recovery.Strict = false
		s.Apply()
		s.SetIngress("shop/new", "")
		Pass(10 * time.Second)
		s.ExpectPrefixRows(".many/ ", applications)
		s.ExpectServed("new.shop.example/ ")
		s.ExpectHeld()
	})
}

func TestCapacity_RaisingAndLoweringLosesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	runSmallFleet(t, func(t *testing.T, s *Scenario) {
		setCapacity := func(capacity v1alpha1.FleetCapacity) {
			s.UseIngressLibrary(fmt.Sprintf("limits: {capacity: %s}", capacity), "[{hosts: [shop.example], secretName: tls}]")
			s.Spec.Controller.ConfigPublishing.CompressionThreshold = new(int64(1))
			s.Apply()
			Pass(time.Minute)
		}
		countRoutes := func() int { return s.CountServed("maps/prefix.map", "filler.example") }
		s.Restart()
		s.Fill()
		standard := countRoutes()

		// The template alone admits nothing more, because the pods may lack the memory.
		setCapacity(v1alpha1.CapacityLarge)
		s.ExpectCondition(v1alpha1.ConditionCapacityAvailable, "False AboveHighWaterMark", "without --large-fleet")
		if got := countRoutes(); got != standard {
			t.Errorf("the filler has %d routes without the flag, want %d", got, standard)
		}

		s.LargeFleet = true
		s.Restart()
		large := countRoutes()
		if large <= standard {
			t.Fatalf("the filler has %d routes in a large fleet, want more than %d", large, standard)
		}

		// A fleet that does not fit stays large, and keeps renewing certificates, under a new leader too.
		setCapacity(v1alpha1.CapacityStandard)
		for _, step := range []func(){func() {}, func() { s.Restart() }} {
			step()
			renewed := s.SetCertificate("shop/tls", true)
			Pass(10 * time.Second)
			s.ExpectServed(renewed)
			s.ExpectCondition(v1alpha1.ConditionValidated, "False TooLarge", "of the standard capacity")
			if got := countRoutes(); got != large {
				t.Errorf("the filler has %d routes, want %d", got, large)
			}
		}

		for _, length := range []int{1499, 1000, 200, 20} {
			for i := range 12 {
				s.Remove("Ingress", fmt.Sprintf("filler/f%d-%d", length, i))
			}
		}

		Pass(10 * time.Minute)
		s.ExpectCondition(v1alpha1.ConditionValidated, "True Accepted", "")
	})
}
