package controller

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// runSmallFleet serves shop.example from the Ingress library, with a size limit that a few dozen
// routes reach. The library itself takes more than half of it.
func runSmallFleet(t *testing.T, test func(t *testing.T, s *scenario)) {
	t.Helper()
	runScenario(t, func(t *testing.T, s *scenario) {
		s.sizeLimit = 68 << 10
		s.useIngressLibrary("{}", "[{hosts: [shop.example], secretName: tls}]")
		s.spec.Controller.ConfigPublishing.CompressionThreshold = new(int64(1))
		s.setCertificate("shop/tls", true)
		test(t, s)
	})
}

// noise returns text that does not compress.
func noise(seed string, length int) (text string) {
	for len(text) < length {
		text += fmt.Sprintf("%x", sha256.Sum256([]byte(seed+text)))
	}
	return text[:length]
}

// setIngress routes the paths of the host NAME.NAMESPACE.example to the Service web.
func (s *scenario) setIngress(key string, paths ...string) {
	namespace, name, _ := strings.Cut(key, "/")
	var list []string
	for _, path := range paths {
		list = append(list, `{path: /`+path+`, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}`)
	}
	s.putYAML("Ingress", key, fmt.Sprintf(`spec: {ingressClassName: holdfast, rules: [{host: %s.%s.example, http: {paths: [%s]}}]}`, name, namespace, strings.Join(list, ",")))
}

// setEndpoints gives the Service web of a namespace count endpoints, whose addresses start with prefix.
func (s *scenario) setEndpoints(namespace, prefix string, count int) {
	var list []any
	for i := range count {
		n := noise(fmt.Sprint(prefix, i), 8)
		list = append(list, map[string]any{"addresses": []any{fmt.Sprintf("%s::1%s:1%s", prefix, n[:3], n[3:6])}})
	}
	s.put("EndpointSlice", namespace+"/web", map[string]any{
		"metadata": map[string]any{"labels": map[string]any{"kubernetes.io/service-name": "web"}}, "addressType": "IPv6",
		"ports": []any{map[string]any{"name": "http", "port": int64(8080)}}, "endpoints": list,
	})
}

// countServed returns how often text occurs in a file of the pod's current output.
func (s *scenario) countServed(file, text string) int {
	s.pod.mu.Lock()
	defer s.pod.mu.Unlock()
	return strings.Count(string(s.pod.outputs[len(s.pod.outputs)-1][file]), text)
}

func (s *scenario) countServers(prefix string) int {
	servers, _ := s.pod.Servers(shopBackend)
	return strings.Count(strings.Join(servers, " "), "["+prefix+":")
}

func (s *scenario) expectWarning(reason, part string) {
	s.t.Helper()
	if got := s.warnings(reason); !slices.ContainsFunc(got, func(message string) bool { return strings.Contains(message, part) }) {
		s.t.Errorf("%s events = %q, want one with %q", reason, got, part)
	}
}

// fill creates Ingresses of decreasing size in the namespace filler, until even the smallest do not fit.
func (s *scenario) fill() {
	for _, length := range []int{1499, 1000, 200, 20} {
		for i := range 12 {
			name := fmt.Sprintf("filler/f%d-%d", length, i)
			s.setIngress(name, noise(name, length))
		}
		pass(time.Second)
	}
}

func TestCapacity_FullFleetKeepsUpdatingAdmittedRoutes(t *testing.T) {
	runSmallFleet(t, func(t *testing.T, s *scenario) {
		s.restart()
		s.expectCondition(v1alpha1.ConditionCapacityAvailable, "True AsExpected", "route units: 1, certificates: 1")
		// Deleting this Ingress later makes room for the oldest refused one, whatever the size of the library.
		s.setIngress("other/large", noise("other", 1499), noise("large", 1499))
		pass(time.Second)
		s.fill()
		pass(status.UsageInterval)
		s.expectWarning(status.EventChangeHeld, "the fleet is full: new routes of namespace filler")
		admitted := s.countServed("maps/prefix.map", "filler.example")

		// Another namespace can still scale, renew its certificate and add a route.
		s.setEndpoints("shop", "fd01", 10)
		renewed := s.setCertificate("shop/tls", true)
		s.setIngress("shop/new", "")
		pass(status.UsageInterval)
		s.expectServed(renewed, "new.shop.example/ ")
		if got := s.countServers("fd01"); got != 10 {
			t.Errorf("the shop has %d servers, want 10", got)
		}
		s.expectCondition(v1alpha1.ConditionCapacityAvailable, "False AboveHighWaterMark", "largest consumer: namespace filler")
		if got := testutil.ToFloat64(s.leader.metrics.CapacityUsed); got < 0.9 || got > 0.96 {
			t.Errorf("capacity_used_ratio = %v, want 0.9 to 0.96", got)
		}

		// A new leader keeps all routes, even of objects whose earlier revision it does not know.
		s.restart(func() {
			s.setIngress("filler/f1499-0", noise("filler/f1499-0", 1499))
			s.setIngress("filler/late", "late")
			s.setEndpoints("shop", "fd02", 12)
		})
		s.expectServed(renewed, "new.shop.example/ ", "f1499-0.filler.example/")
		if servers, routes := s.countServers("fd02"), s.countServed("maps/prefix.map", "filler.example"); servers != 12 || routes != admitted {
			t.Errorf("after a restart, the shop has %d servers and the filler %d routes, want 12 and %d", servers, routes, admitted)
		}

		// Refused routes are admitted when there is room, whichever namespace makes it.
		s.remove("Ingress", "other/large")
		s.remove("Ingress", "shop/new")
		s.remove("Ingress", "shop/web")
		pass(10 * time.Second)
		if got := s.countServed("maps/prefix.map", "filler.example"); got <= admitted {
			t.Errorf("the filler has %d routes after a deletion, want more than %d", got, admitted)
		}
	})
}

func TestCapacity_NamespaceLimits(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		setLimits := func(limits string) {
			s.useIngressLibrary("limits: {namespaces: "+limits+"}", "[]")
		}
		setLimits(`{"*": {routes: 2, endpoints: 3}}`)
		s.setIngress("a/one", "x")
		s.restart()
		s.setIngress("a/one", "y", "z")
		pass(time.Second)
		s.setIngress("a/two", "x")
		s.setIngress("shop/two", "x")
		s.setEndpoints("shop", "fd01", 5)
		pass(10 * time.Second)
		s.expectHeld("ingresses a/two")
		s.expectWarning(status.EventChangeHeld, "namespace a would exceed its limit of 2 routes")
		s.expectWarning(string(model.ReasonEndpointsLimited), "namespace shop exceeds its limit of 3 endpoints")
		if got := s.countServers("fd01"); got != 3 {
			t.Errorf("the shop has %d servers, want 3", got)
		}

		// A lower limit removes no route, and an Ingress may still change without growing.
		setLimits(`{"*": {routes: 1}}`)
		s.restart()
		s.setIngress("a/one", "x", "z")
		pass(time.Second)
		s.expectServed("one.a.example/x/", "one.a.example/z/", "two.shop.example/x/", "shop.example/ ")

		setLimits(`{"*": {routes: 1}, a: {routes: 3}}`)
		s.apply()
		pass(10 * time.Second)
		s.expectHeld()
		s.expectServed("two.a.example/x/")
	})
}

func TestCapacity_FleetTooLargeForStrictModeKeepsItsRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	runSmallFleet(t, func(t *testing.T, s *scenario) {
		const applications = 450
		s.sizeLimit = 160 << 10
		authority := certificates.NewAuthority(t, "authority")
		encode := base64.StdEncoding.EncodeToString
		for i := range applications {
			secret := noise(fmt.Sprint(i), 60)
			certificate, key := authority.Issue(fmt.Sprintf("a%d.many", i), nil)
			s.put("Secret", "shop/"+secret, map[string]any{"type": "kubernetes.io/tls", "data": map[string]any{"tls.crt": encode(certificate), "tls.key": encode(key)}})
			s.putYAML("Ingress", fmt.Sprint("shop/a", i), fmt.Sprintf(`spec: {ingressClassName: holdfast, tls: [{secretName: "%s", hosts: [a%[2]d.many]}],
				rules: [{host: a%[2]d.many, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}`, secret, i))
		}
		s.restart()
		s.expectPrefixRows(".many/ ", applications)

		s.spec.Recovery.Strict = true
		for _, step := range []func(){s.apply, func() { s.restart() }} {
			step()
			pass(10 * time.Second)
			s.expectPrefixRows(".many/ ", applications)
			s.expectCondition(v1alpha1.ConditionValidated, "False TooLarge", "unset spec.recovery.strict")
		}

		s.spec.Recovery.Strict = false
		s.apply()
		s.setIngress("shop/new", "")
		pass(10 * time.Second)
		s.expectPrefixRows(".many/ ", applications)
		s.expectServed("new.shop.example/ ")
		s.expectHeld()
	})
}
