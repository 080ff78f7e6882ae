package controller_test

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

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// See ingress-nginx #2204.
func TestIngress_DeletedDefaultCertificateFreezesNothing(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("tls: {defaultCertificate: {namespace: edge, name: default}}", "[]")
		certificate := s.SetCertificate("edge/default", true)
		s.Restart()
		s.ExpectServed(certificate, "10.0.0.1")
		s.Remove("Secret", "edge/default")
		Pass(time.Second)
		s.SetShopEndpoint("10.0.0.2")
		Pass(time.Second)
		s.ExpectServed("shop.example")
		s.ExpectStreamed("10.0.0.2:8080")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		if s.Pod.Serves(certificate) {
			t.Error("the deleted certificate is still served")
		}
	})
}

// The search for an invalid object renders without some existing Services. They must not be
// reported as missing.
func TestIngress_SearchReportsNoProblems(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		sites := s.Spec.WatchedResources["sites"]
		s.UseIngressLibrary("{}", "[]")
		s.CustomizeLibrary()
		s.Spec.WatchedResources["sites"] = sites
		s.Spec.HAProxyConfig.Template += "\n" + SiteTags
		s.PutYAML("Service", "edge/proxy", `spec: {}`)
		s.Remove("Service", "shop/web")
		s.PutYAML("Service", "shop/web", `spec: {ports: [{name: http, port: 80}]}`) // newer than its Ingress
		for i := range 20 {
			s.SetSite(fmt.Sprint("n", i, "/site"), []string{"fine", "faulty"}[i%2])
		}
		s.Haproxy.SetDelay(time.Second)
		s.Launch()
		Pass(3 * time.Minute)
		s.ExpectServed("shop.example", "10.0.0.1")
		reason := string(model.ReasonServiceNotFound)
		if events, count := s.Warnings(reason), testutil.ToFloat64(s.Leader.Metrics.Problems.WithLabelValues(reason)); len(events) > 0 || count != 0 {
			t.Errorf("events = %q, gauge = %v; want no problems", events, count)
		}
	})
}

func TestIngress_HeldAccessRuleClosesRoutesAcrossLeaders(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		const open, closed = "shop.example/ shop_web_80", "shop.example/ " + rows.ClosedBackend
		setAnnotations := func(annotations string) {
			s.PutYAML("Ingress", "shop/web", `{metadata: {annotations: {`+annotations+`}}, spec: {ingressClassName: holdfast, rules: [{host: shop.example, http: {paths: [
				{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`)
			Pass(10 * time.Second)
		}
		s.UseIngressLibrary("{}", "[]")
		s.CustomizeLibrary()
		s.Spec.HAProxyConfig.Template += `{{ range resources "ingresses" }}  log-tag '{{ dig "metadata" "annotations" "tag" "none" . }}'` + "\n{{ end }}"
		s.Restart()
		setAnnotations("tag: faulty")
		s.ExpectHeld("ingresses shop/web")
		s.ExpectServed(open)

		setAnnotations("tag: faulty, nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.0/24")
		for range 3 {
			s.ExpectHeld("ingresses shop/web")
			s.ExpectServed(closed)
			s.Restart()
		}
		if len(s.Warnings(string(model.ReasonAccessRuleRejected))) == 0 {
			t.Error("no event explains the closed route")
		}

		setAnnotations("tag: faulty")
		s.ExpectServed(open)
		s.Restart(func() { setAnnotations("tag: faulty, nginx.ingress.kubernetes.io/auth-type: basic") })
		s.ExpectServed(closed)

		setAnnotations("nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.0/24")
		s.ExpectHeld()
		s.ExpectServed(fmt.Sprintf("|allow|4:%08b%08b%08b pass", 192, 0, 2), "10.0.0.1")
	})
}

func TestIngress_ReferencedSecretsSurviveARestartAndLeaveWhenDeleted(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[{secretName: tls}]")
		s.CustomizeLibrary()
		// The fake ignores field selectors, so these would provide every Secret.
		delete(s.Spec.WatchedResources, "certificates")
		delete(s.Spec.WatchedResources, "fallback")
		s.Spec.Controller.ConfigPublishing.EarlierCheckpoints = new(int32(0))
		certificate := s.SetCertificate("shop/tls", true)
		s.PutYAML("Secret", "shop/ca", "data: {ca.crt: "+base64.StdEncoding.EncodeToString(certificates.NewAuthority(t, "clients").PEM)+"}")
		s.PutYAML("Ingress", "shop/clients", `{metadata: {annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: ca}},
			spec: {ingressClassName: holdfast, rules: [{host: shop.example}]}}`)
		s.Restart()
		s.ExpectServed(certificate, "ca-file ca/shop_ca_")
		checkpoints := len(s.Server.Objects("haproxycfgs"))
		s.Restart()
		if len(s.Server.Objects("haproxycfgs")) != checkpoints {
			t.Error("the new leader has deployed another output")
		}
		s.ExpectServed(certificate, "ca-file ca/shop_ca_")
		// The fleet has one certificate, so a pack exists only as long as its key is stored.
		isStored := func() bool { return strings.Contains(fmt.Sprint(s.Server.Objects("secrets")), "holdfast-pack-") }
		if !isStored() {
			t.Error("the key is not stored")
		}
		s.Remove("Secret", "shop/tls")
		Pass(90 * time.Second)
		if isStored() {
			t.Error("the deleted key is still stored")
		}
	})
}

func TestIngress_WarnsUsersOfSecretWhoseWatchFails(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		const passwords = "data: {auth: dXNlcjp7U0hBfVc2cGg1TW01UHo4R2dpVUxiUGd6RzM3bWo5Zz0K}"
		s.Objects = nil // the watches use the fake API server
		s.UseIngressLibrary("{}", "[]")
		s.PutYAML("Secret", "shop/users", passwords)
		s.SetAdminIngress("nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: users")
		var isBroken atomic.Bool
		fail := func(_ context.Context, c fakeapi.Call) error {
			if isBroken.Load() && c.Resource == "secrets" && c.Namespace == "shop" {
				return errors.New("unavailable")
			}
			return nil
		}
		s.Server.Hooks(fakeapi.Hooks{Before: fail, Event: func(ctx context.Context, c fakeapi.Call, _, _ string) error { return fail(ctx, c) }})
		s.Restart()

		isBroken.Store(true)
		s.PutYAML("Secret", "shop/users", "data: {auth: ''}")
		Pass(90 * time.Second)
		if got := s.Warnings("ReferenceStale"); len(got) != 1 || !strings.Contains(got[0], "shop/users cannot be watched") {
			t.Errorf("events = %q, want one about the Secret", got)
		}
		s.ExpectCondition(v1alpha1.ConditionReady, "True")

		isBroken.Store(false)
		Pass(3 * time.Minute)
		s.ExpectWarning("ProblemResolved", "ReferenceStale")
	})
}
