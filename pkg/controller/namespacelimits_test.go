package controller

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

const challengePath = "/.well-known/acme-challenge/"

// limitRoutes serves shop.example with TLS, and limits the routes of each namespace.
func (s *scenario) limitRoutes(routes int) {
	s.useIngressLibrary(fmt.Sprintf("{}\n        namespaceLimits: {'*': {routes: %d}}", routes), "[{hosts: [shop.example], secretName: tls}]")
	s.spec.Rollout = v1alpha1.Rollout{}
}

// setRules stores an Ingress with one rule for each HOST/PATH. tls is YAML.
func (s *scenario) setRules(key, tls string, routes ...string) {
	var rules []string
	for _, route := range routes {
		host, path, _ := strings.Cut(route, "/")
		rules = append(rules, fmt.Sprintf(`{host: %q, http: {paths: [{path: /%s, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}`, host, path))
	}
	s.putYAML("Ingress", key, fmt.Sprintf(`spec: {ingressClassName: holdfast, tls: %s, rules: [%s]}`, tls, strings.Join(rules, ",")))
}

func (s *scenario) expectPrefixRows(text string, want int) {
	s.t.Helper()
	if got := s.countServed("maps/prefix.map", text); got != want {
		s.t.Errorf("the prefix map has %q %d times, want %d", text, got, want)
	}
}

func TestNamespaceLimits_DefaultRefusesLongTLSList(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.spec.Rollout = v1alpha1.Rollout{}
		s.setRules("dev/small", "[]", "*.dev.example/")
		s.restart()
		list := "[{hosts: [" + strings.Repeat("a.dev.example,", 1000) + "]}]"
		s.setRules("dev/large", list, "*.dev.example/")
		s.setRules("dormant/large", list, "*.dev.example/other")
		pass(10 * time.Second)
		s.expectWarning(eventChangeHeld, "limit of 1000 routes; this Ingress counts as 1001")
		s.expectHeld("ingresses dev/large", "ingresses dormant/large")

		// Neither adds a route, but a new leader must not conclude that they are being served.
		s.restart()
		pass(10 * time.Second)
		s.expectHeld("ingresses dev/large", "ingresses dormant/large")
	})
}

func TestNamespaceLimits_LargeCertificateCounts(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		setLarge := func(key string) {
			certificate, privateKey := certificates.NewAuthority(t, "authority").Issue("shop.example", nil)
			encode := base64.StdEncoding.EncodeToString
			chain := []byte(strings.Repeat(string(certificate), 60))
			s.put("Secret", key, map[string]any{"type": "kubernetes.io/tls", "data": map[string]any{"tls.crt": encode(chain), "tls.key": encode(privateKey)}})
		}
		s.limitRoutes(1)
		small := s.setCertificate("shop/tls", true)
		s.restart()
		setLarge("shop/tls")
		setLarge("shop/unused")
		pass(10 * time.Second)
		s.expectHeld("certificates shop/tls")
		s.expectServed(small)

		renewed := s.setCertificate("shop/tls", true)
		s.setRules("shop/web", "[{hosts: [shop.example], secretName: unused}]", "shop.example/")
		pass(10 * time.Second)
		s.expectHeld("ingresses shop/web")
		s.expectServed(renewed)
	})
}

func TestNamespaceLimits_AdmitFewChallenges(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.limitRoutes(1)
		s.restart()
		s.setRules("shop/web", "[]", "shop.example/", "shop.example"+challengePath+"in-place")
		s.setRules("shop/solver", "[]", "shop.example"+challengePath+"token")
		s.setRules("shop/new-host", "[]", "new.example"+challengePath+"token")
		s.setRules("shop/mixed", "[]", "shop.example"+challengePath+"mixed", "shop.example/mixed")
		s.setRules("shop/tls", "[{hosts: [other.example]}]", "shop.example"+challengePath+"tls")
		pass(10 * time.Second)
		s.expectHeld("ingresses shop/mixed", "ingresses shop/new-host", "ingresses shop/tls")
		s.expectPrefixRows(challengePath, 2)

		s.setRules("shop/solver", "[]", "shop.example/ordinary")
		pass(10 * time.Second)
		s.expectPrefixRows("/ordinary", 0)
		s.remove("Ingress", "shop/solver")

		for i := range 20 {
			s.setRules(fmt.Sprint("shop/solver", i), "[]", fmt.Sprint("shop.example", challengePath, i))
		}
		pass(10 * time.Second)
		s.expectPrefixRows(challengePath, 16)
	})
}

func TestCapacity_FullFleetAdmitsChallenges(t *testing.T) {
	runSmallFleet(t, func(t *testing.T, s *scenario) {
		s.setIngress("filler/site", "")
		s.restart()
		s.fill()
		s.setIngress("filler/new", noise("new", 20))
		for i := range 10 {
			s.setRules(fmt.Sprint("filler/solver", i), "[]", "site.filler.example"+challengePath+noise(fmt.Sprint(i), 128))
		}
		pass(10 * time.Second)
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		s.expectCondition(v1alpha1.ConditionInputsAccepted, "False", "ingresses filler/new")
		s.expectPrefixRows(challengePath, 10)
	})
}

func TestQuarantine_RemovalsTakeEffect(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		tooLong := "dev.example/" + strings.Repeat("x", 2000)
		s.limitRoutes(4)
		s.setRules("dev/old", "[]", "pay.example/", "dev.example/a", "dev.example/b", "dev.example/c")
		s.setRules("shop/pay", "[]", "pay.example/")
		s.restart()
		s.expectPrefixRows("pay.example/ dev_", 1)

		s.setRules("dev/old", "[]", tooLong, "dev.example/a", "dev.example/b", "dev.example/c")
		pass(time.Second)
		s.expectPrefixRows("pay.example/ shop_", 1)
		s.setRules("dev/old", "[]", tooLong, "dev.example/a", "dev.example/b")
		pass(5 * time.Second)
		s.expectPrefixRows("dev.example/", 2)

		s.restart(func() { s.setRules("dev/old", "[]", tooLong, "dev.example/a") })
		s.expectPrefixRows("pay.example/ shop_", 1)
		s.expectPrefixRows("dev.example/", 1)
		s.expectCondition(v1alpha1.ConditionValidated, "True")

		// Undoing the edit would bring the routes back, so they still count.
		s.setRules("dev/new", "[]", "dev.example/new")
		pass(10 * time.Second)
		s.expectHeld("ingresses dev/new", "ingresses dev/old")
	})
}

func TestQuarantine_RemovalThatActivatesTooLargeIngressFreezesNothing(t *testing.T) {
	runSmallFleet(t, func(t *testing.T, s *scenario) {
		large := func(host string) (routes []string) {
			for i := range 20 {
				routes = append(routes, host+"/"+noise(fmt.Sprint(i), 3000))
			}
			return routes
		}
		s.setRules("a/holder", "[]", "held.example/", "a.example/")
		s.setRules("b/dormant", "[]", append(large("held.example"), "b.example/")...)
		s.restart()
		s.expectHeld()
		s.setRules("a/holder", "[]", append(large("a.example"), "a.example/")...)
		pass(10 * time.Second)
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		s.expectPrefixRows("held.example/", 0)
		s.expectServed("a.example/ ", "b.example/ ")
	})
}

// Each shape makes one kind of text as expensive as possible. A tenth of the default limit keeps the test fast.
func TestNamespaceLimits_BoundTheSizeOfTheOutput(t *testing.T) {
	const routes = 100
	random := rand.New(rand.NewPCG(1, 1))
	text := func(alphabet string, length int) string {
		out := make([]byte, length)
		for at := range out {
			out[at] = alphabet[random.IntN(len(alphabet))]
		}
		return string(out)
	}
	const lower = "abcdefghijklmnopqrstuvwxyz0123456789"
	const mixed = lower + "ABCDEFGHIJKLMNOPQRSTUVWXYZ-_~"
	label := func() string { return "a" + text(lower, 60) }
	domain := label() + "." + label() + "." + label()
	route := func(i *networkingv1.Ingress, host, path, service string) {
		backend := networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: service, Port: networkingv1.ServiceBackendPort{Number: 80}}}
		rule := networkingv1.IngressRule{Host: host}
		rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{{Path: path, Backend: backend}}}
		i.Spec.Rules = append(i.Spec.Rules, rule)
	}
	const nginx = "nginx.ingress.kubernetes.io/"
	for name, grow := range map[string]func(i *networkingv1.Ingress){
		"paths":              func(i *networkingv1.Ingress) { route(i, domain, "/"+text(mixed, 250), "web") },
		"hosts and Services": func(i *networkingv1.Ingress) { route(i, label(), "/", label()) },
		"TLS hosts": func(i *networkingv1.Ingress) {
			i.Spec.TLS = append(i.Spec.TLS, networkingv1.IngressTLS{Hosts: []string{label() + ".x"}})
		},
		"protected paths beside an expression": func(i *networkingv1.Ingress) {
			i.Annotations[nginx+"denylist-source-range"] = "10.0.0.1"
			route(i, "*.x", "/"+text(mixed, 240)+"@@@@", "web")
		},
		"protected rewrites": func(i *networkingv1.Ingress) {
			i.Annotations[nginx+"denylist-source-range"] = "10.0.0.1"
			i.Annotations[nginx+"rewrite-target"] = "/$1" + text(mixed, 500)
			route(i, domain, "/("+text(mixed, 50)+strings.Repeat("(ab|cd)", 4)+")", "web")
		},
		"expressions": func(i *networkingv1.Ingress) {
			i.Annotations[nginx+"use-regex"] = "true"
			route(i, text(lower, 3), "/"+text(mixed, 235)+"/[^/]+/x", "web")
		},
		"source lists": func(i *networkingv1.Ingress) {
			i.Annotations[nginx+"denylist-source-range"] += fmt.Sprintf("%x:%x::%x,", random.IntN(1<<16), random.IntN(1<<16), random.IntN(1<<16))
		},
	} {
		i := &networkingv1.Ingress{}
		i.Namespace = label()
		i.Name = label()
		i.Annotations = map[string]string{"kubernetes.io/ingress.class": "holdfast"}
		route(i, "*.x", "/", "web")
		for parse.CountRoutes(i) < routes {
			grow(i)
		}
		runScenario(t, func(t *testing.T, s *scenario) {
			s.limitRoutes(0)
			s.spec.Controller.ConfigPublishing.CompressionThreshold = new(int64(1))
			s.putYAML("Ingress", i.Namespace+"/expression", `{metadata: {annotations: {`+nginx+`use-regex: "true"}}, spec: {ingressClassName: holdfast,
				rules: [{host: "*.x", http: {paths: [{path: /x.*, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`)
			s.restart()
			before := testutil.ToFloat64(s.leader.metrics.CapacityUsed)
			fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(i)
			s.must(err)
			s.put("Ingress", i.Namespace+"/"+i.Name, fields)
			pass(2 * usageInterval)
			s.expectHeld()
			share := (testutil.ToFloat64(s.leader.metrics.CapacityUsed) - before) * 1000 / routes
			t.Logf("%s: 1,000 routes take %.0f%% of the fleet", name, 100*share)
			if share <= 0 || share > 0.5 {
				t.Errorf("%s: want up to 50%%", name)
			}
		})
	}
}
