package controller

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// contestShop starts a controller, and then adds shop.example to the Ingress of blog, which wins by age.
func (s *tenants) contestShop() (isOwnedByShop func(files) bool) {
	certificate := s.enableTLS("shop")
	s.restart()
	s.addHost("blog", "shop.example")
	pass(time.Minute)
	return func(f files) bool {
		return f.routes("shop.example/", "shop") && presents("shop.example", certificate)(f)
	}
}

func TestServedHost_KeepsOwnerUntilReleased(t *testing.T) {
	runTenants(t, func(_ *testing.T, s *tenants) {
		isOwnedByShop := s.contestShop()
		for _, d := range effort.Sample([]disruption{sameLeader, newLeader, crashedLeader, lostInputs, recreatedTemplate, lostLeases}) {
			d.do(s)
			s.within(0, "shop has its host after: "+d.name, isOwnedByShop)
			pass(2 * throttle)
		}
		s.remove("Ingress", "shop/web")
		isFree := func(f files) bool { return !f.routes("shop.example/", "shop") && !f.routes("shop.example/", "blog") }
		s.within(promptly, "nobody has the released host", isFree)
		for _, d := range effort.Sample([]disruption{newLeader, crashedLeader, lostInputs, recreatedTemplate, lostLeases}) {
			pass(2 * throttle)
			d.do(s)
			s.within(0, "blog stays refused after: "+d.name, isFree)
		}

		s.remove("Ingress", "blog/web")
		s.addHost("blog", "shop.example")
		s.within(promptly, "blog's new Ingress has the host", func(f files) bool { return f.routes("shop.example/", "blog") })
	})
}

// addHost makes the Ingress web of a namespace serve the host NAMESPACE.example and another one.
func (s *tenants) addHost(namespace, host string) {
	s.putYAML("Ingress", namespace+"/web", fmt.Sprintf(`spec: {ingressClassName: holdfast, rules: [%s, %s]}`,
		rule(namespace+".example", "/", "web"), rule(host, "/", "web")))
}

func TestServedHost_KeepsOwnerThatOnlyDeltaStores(t *testing.T) {
	for name, tc := range map[string]struct {
		losesDelta bool
		wantOwner  string
	}{
		"intact delta":  {wantOwner: "wiki"},
		"missing delta": {losesDelta: true, wantOwner: "blog"},
	} {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(_ *testing.T, s *tenants) {
				s.restart()
				pass(time.Minute)
				s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "haproxycfgs" && c.Verb == "create" })
				s.addSites("wiki")
				s.expectUp(promptly, "wiki")
				s.addHost("blog", "wiki.example")
				pass(time.Second)

				s.crashLeader()
				if tc.losesDelta {
					s.deleteDelta()
				}
				s.restart()
				s.addSites("news")
				s.expectUp(time.Minute, "news")
				s.within(0, tc.wantOwner+" has the host", func(f files) bool { return f.routes("wiki.example/", tc.wantOwner) })
			})
		})
	}
}

func TestServedHost_KeepsOwnerAfterRollbacks(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.restart()
		first := s.firstCheckpoint()
		s.addSites("news")
		pass(time.Minute)
		second := s.firstCheckpoint()
		s.addSites("wiki")
		pass(time.Minute)
		s.addHost("blog", "wiki.example")
		pass(time.Minute)

		s.setPin(second)
		pass(10 * time.Second)
		s.setPin(first)
		pass(time.Minute)
		s.within(0, "the host is rolled back", func(f files) bool { return !f.routes("wiki.example/", "wiki") })
		edit := manifestOf("Ingress", "wiki/api", "", "ingressClassName: holdfast, rules: ["+rule("wiki.example", "/api", "web")+"]")
		s.expectDryRun(s.dryRun(edit, ""), dryrun.Changes, "added   wiki.example/api/")
		s.expectDryRun(s.dryRunOn(s.pluginCluster("leases"), edit, ""), dryrun.NotChecked, "owners")
		var preview strings.Builder
		s.must(dryrun.PrintPending(s.t.Context(), &preview, s.pluginCluster(""), namespace, tplName))
		if want := "Ingress wiki/web:\n  * added   wiki.example/ -> Service web:80"; !strings.Contains(preview.String(), want) {
			s.t.Errorf("want %q in:\n%s", want, &preview)
		}

		s.restart(func() { s.setPin("") })
		s.within(promptly, "wiki has its host", func(f files) bool { return f.routes("wiki.example/", "wiki") })
	})
}

func TestServedHost_FailedReadOfCheckpointIsRetried(t *testing.T) {
	effort.SkipIfShort(t)
	for name, mistake := range map[string]string{"working template": "", "broken template": "{{ if }}"} {
		t.Run(name, func(t *testing.T) {
			runTenants(t, func(_ *testing.T, s *tenants) {
				s.always("shop has its host", s.contestShop())
				working := s.spec.HAProxyConfig.Template
				s.spec.HAProxyConfig.Template += mistake
				s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
					if c.Verb == "get" && c.Resource == "haproxycfgs" {
						return errors.New("unavailable")
					}
					return nil
				}})
				lostInputs.do(s)
				s.server.Hooks(fakeapi.Hooks{})
				pass(2 * time.Minute)

				s.spec.HAProxyConfig.Template = working
				recreatedTemplate.do(s)
				s.addSites("wiki")
				s.expectUp(promptly, "wiki")
			})
		})
	}
}

func TestServedHost_KeepsDefaultCertificate(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		issue := func(secret, name string) string {
			return s.issue(secret, func(c *x509.Certificate) { c.DNSNames = []string{name} })
		}
		first := issue("edge/default", "*.example")
		s.restart()
		issue("edge/default", "*.other.test")
		for _, d := range []disruption{sameLeader, newLeader, crashedLeader, lostInputs, recreatedTemplate, lostLeases} {
			d.do(s)
			s.within(0, "the certificate is kept after: "+d.name, presents("shop.example", first))
			s.expectOnlyHeld("edge/default")
			pass(2 * throttle)
		}

		second := issue("edge/second", "*.other.test")
		settings := &s.spec.TemplatingSettings.ExtraContext.Raw
		*settings = []byte(strings.Replace(string(*settings), `"name":"default"`, `"name":"second"`, 1))
		s.apply()
		s.within(time.Minute, "another Secret replaces the certificate", func(f files) bool {
			return f.certificateOf("shop.example") == "" && presents("default_certificate.invalid", second)(f)
		})
	})
}

func TestDefaultCertificate_MisspelledNameIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	const unknownHost = "default_certificate.invalid"
	runTenants(t, func(_ *testing.T, s *tenants) {
		fallback := s.issue("edge/holdfast-fallback-certificate", func(*x509.Certificate) {})
		s.setSettings("{}")
		s.restart()
		s.setSettings("tls: {defaultCertificate: {name: default}}")
		s.apply()
		pass(time.Minute)
		s.within(0, "the fallback certificate waits for the first Secret", presents(unknownHost, fallback))
		s.expectCondition(v1alpha1.ConditionValidated, "True")
		first := s.issue("edge/default", func(*x509.Certificate) {})
		s.within(time.Minute, "the first Secret is served", presents(unknownHost, first))

		s.setSettings("tls: {defaultCertificate: {namespace: certs, name: second}}")
		s.apply()
		for _, d := range []disruption{sameLeader, newLeader} {
			d.do(s)
			pass(time.Minute)
			s.within(0, "the certificate is kept after: "+d.name, presents(unknownHost, first))
			s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes")
		}
		s.addSites("wiki")
		s.expectUp(promptly, "wiki")

		second := s.issue("certs/second", func(*x509.Certificate) {})
		s.within(2*time.Minute, "the edit is deployed once its Secret exists", presents(unknownHost, second))

		s.remove("Secret", "certs/second")
		s.setSettings("tls: {defaultCertificate: {namespace: certs, name: second}, hsts: max-age=77}")
		s.apply()
		s.within(promptly, "a deletion does not wait for an edit", func(f files) bool { return !presents(unknownHost, second)(f) })
		pass(time.Minute)
		s.expectServed("max-age=77")
	})
}
