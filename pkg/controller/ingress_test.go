package controller

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// useIngressLibrary selects the Ingress library and creates the site shop.example.
// settings is spec.ingress, and tls that field of the site's Ingress. Both are YAML.
func (s *scenario) useIngressLibrary(settings, tls string) {
	s.t.Helper()
	s.spec = v1alpha1.HAProxyTemplateConfigSpec{PodSelector: s.spec.PodSelector}
	s.must(yaml.UnmarshalStrict([]byte(settings), &s.spec.Ingress))
	s.putYAML("Service", "shop/web", `spec: {ports: [{name: http, port: 80}]}`)
	s.putYAML("Ingress", "shop/web", `spec: {ingressClassName: holdfast, tls: `+tls+`, rules: [{host: shop.example, http: {paths: [
		{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}`)
	s.setShopEndpoint("10.0.0.1")
}

// customizeLibrary replaces s.spec by its expansion, as a custom template that a test can edit.
func (s *scenario) customizeLibrary() {
	s.t.Helper()
	expanded, err := library.Expand(&s.spec, namespace)
	s.must(err)
	s.spec = *expanded
	s.spec.Ingress = nil
}

func (s *scenario) putYAML(kind, key, text string) {
	s.t.Helper()
	var fields map[string]any
	s.must(yaml.Unmarshal([]byte(strings.ReplaceAll(text, "\t", " ")), &fields))
	s.put(kind, key, fields)
}

func (s *scenario) setShopEndpoint(address string) {
	s.putYAML("EndpointSlice", "shop/web", `{metadata: {labels: {kubernetes.io/service-name: web}}, addressType: IPv4,
		ports: [{name: http, port: 8080}], endpoints: [{addresses: [`+address+`]}]}`)
}

// setCertificate stores a new certificate for shop.example, with the wrong key unless valid is
// true. It returns a line that identifies the certificate.
func (s *scenario) setCertificate(key string, valid bool) string {
	authority := certificates.NewAuthority(s.t, "authority")
	certificate, privateKey := authority.Issue("shop.example", nil)
	if !valid {
		_, privateKey = authority.Issue("shop.example", nil)
	}
	encode := base64.StdEncoding.EncodeToString
	s.put("Secret", key, map[string]any{"type": "kubernetes.io/tls", "data": map[string]any{"tls.crt": encode(certificate), "tls.key": encode(privateKey)}})
	return strings.Join(strings.Split(string(certificate), "\n")[1:6], "\n")
}

// See ingress-nginx #2204.
func TestIngress_DeletedDefaultCertificateFreezesNothing(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("tls: {defaultCertificate: {namespace: edge, name: default}}", "[]")
		certificate := s.setCertificate("edge/default", true)
		s.restart()
		s.expectServed(certificate, "10.0.0.1")
		s.remove("Secret", "edge/default")
		pass(time.Second)
		s.setShopEndpoint("10.0.0.2")
		pass(time.Second)
		s.expectServed("shop.example")
		s.expectStreamed("10.0.0.2:8080")
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		if s.pod.serves(certificate) {
			t.Error("the deleted certificate is still served")
		}
	})
}

// The search for an invalid object renders without some existing Services. They must not be
// reported as missing.
func TestIngress_SearchReportsNoProblems(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		sites := s.spec.WatchedResources["sites"]
		s.useIngressLibrary("{}", "[]")
		s.customizeLibrary()
		s.spec.WatchedResources["sites"] = sites
		s.spec.HAProxyConfig.Template += "\n" + siteTags
		s.putYAML("Service", "edge/proxy", `spec: {}`)
		s.remove("Service", "shop/web")
		s.putYAML("Service", "shop/web", `spec: {ports: [{name: http, port: 80}]}`) // newer than its Ingress
		for i := range 20 {
			s.setSite(fmt.Sprint("n", i, "/site"), []string{"fine", "faulty"}[i%2])
		}
		s.haproxy.setDelay(time.Second)
		s.launch()
		pass(3 * time.Minute)
		s.expectServed("shop.example", "10.0.0.1")
		reason := string(model.ReasonServiceNotFound)
		if events, count := s.warnings(reason), testutil.ToFloat64(s.leader.metrics.Problems.WithLabelValues(reason)); len(events) > 0 || count != 0 {
			t.Errorf("events = %q, gauge = %v; want no problems", events, count)
		}
	})
}

func TestIngress_HeldAccessRuleClosesRoutesAcrossLeaders(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		const open, closed = "shop.example/ shop_web_80", "shop.example/ " + rows.ClosedBackend
		setAnnotations := func(annotations string) {
			s.putYAML("Ingress", "shop/web", `{metadata: {annotations: {`+annotations+`}}, spec: {ingressClassName: holdfast, rules: [{host: shop.example, http: {paths: [
				{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`)
			pass(10 * time.Second)
		}
		s.useIngressLibrary("{}", "[]")
		s.customizeLibrary()
		s.spec.HAProxyConfig.Template += `{{ range resources "ingresses" }}  log-tag '{{ dig "metadata" "annotations" "tag" "none" . }}'` + "\n{{ end }}"
		s.restart()
		setAnnotations("tag: faulty")
		s.expectHeld("ingresses shop/web")
		s.expectServed(open)

		setAnnotations("tag: faulty, nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.0/24")
		for range 3 {
			s.expectHeld("ingresses shop/web")
			s.expectServed(closed)
			s.restart()
		}
		if len(s.warnings(string(model.ReasonAccessRuleRejected))) == 0 {
			t.Error("no event explains the closed route")
		}

		setAnnotations("tag: faulty")
		s.expectServed(open)
		s.restart(func() { setAnnotations("tag: faulty, nginx.ingress.kubernetes.io/auth-type: basic") })
		s.expectServed(closed)

		setAnnotations("nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.0/24")
		s.expectHeld()
		s.expectServed(fmt.Sprintf("|allow|4:%08b%08b%08b pass", 192, 0, 2), "10.0.0.1")
	})
}

func TestIngress_ReferencedSecretsSurviveARestartAndLeaveWhenDeleted(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[{secretName: tls}]")
		s.customizeLibrary()
		// The fake ignores field selectors, so these would provide every Secret.
		delete(s.spec.WatchedResources, "certificates")
		delete(s.spec.WatchedResources, "fallback")
		s.spec.Controller.ConfigPublishing.EarlierCheckpoints = new(int32(0))
		certificate := s.setCertificate("shop/tls", true)
		s.putYAML("Secret", "shop/ca", "data: {ca.crt: "+base64.StdEncoding.EncodeToString(certificates.NewAuthority(t, "clients").PEM)+"}")
		s.putYAML("Ingress", "shop/clients", `{metadata: {annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: ca}},
			spec: {ingressClassName: holdfast, rules: [{host: shop.example}]}}`)
		s.restart()
		s.expectServed(certificate, "ca-file ca/shop_ca_")
		checkpoints := len(s.server.Objects("haproxycfgs"))
		s.restart()
		if len(s.server.Objects("haproxycfgs")) != checkpoints {
			t.Error("the new leader has deployed another output")
		}
		s.expectServed(certificate, "ca-file ca/shop_ca_")
		// The fleet has one certificate, so a pack exists only as long as its key is stored.
		isStored := func() bool { return strings.Contains(fmt.Sprint(s.server.Objects("secrets")), "holdfast-pack-") }
		if !isStored() {
			t.Error("the key is not stored")
		}
		s.remove("Secret", "shop/tls")
		pass(90 * time.Second)
		if isStored() {
			t.Error("the deleted key is still stored")
		}
	})
}

func TestIngress_WarnsUsersOfSecretWhoseWatchFails(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		const passwords = "data: {auth: dXNlcjp7U0hBfVc2cGg1TW01UHo4R2dpVUxiUGd6RzM3bWo5Zz0K}"
		s.objects = nil // the watches use the fake API server
		s.useIngressLibrary("{}", "[]")
		s.putYAML("Secret", "shop/users", passwords)
		s.setAdminIngress("nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: users")
		var isBroken atomic.Bool
		fail := func(_ context.Context, c fakeapi.Call) error {
			if isBroken.Load() && c.Resource == "secrets" && c.Namespace == "shop" {
				return errors.New("unavailable")
			}
			return nil
		}
		s.server.Hooks(fakeapi.Hooks{Before: fail, Event: func(ctx context.Context, c fakeapi.Call, _, _ string) error { return fail(ctx, c) }})
		s.restart()

		isBroken.Store(true)
		s.putYAML("Secret", "shop/users", "data: {auth: ''}")
		pass(90 * time.Second)
		if got := s.warnings("ReferenceStale"); len(got) != 1 || !strings.Contains(got[0], "shop/users cannot be watched") {
			t.Errorf("events = %q, want one about the Secret", got)
		}
		s.expectCondition(v1alpha1.ConditionReady, "True")

		isBroken.Store(false)
		pass(3 * time.Minute)
		s.expectWarning("ProblemResolved", "ReferenceStale")
	})
}
