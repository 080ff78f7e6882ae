package controller_test

import (
	"context"
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func TestServedHost_KeepsOwnerUntilReleased(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		isOwnedByShop := s.ContestShop()
		for _, d := range []Disruption{SameLeader, NewLeader, CrashedLeader, LostInputs, RecreatedTemplate, LostLeases} {
			d.Do(s)
			s.Within(0, "shop has its host after: "+d.Name, isOwnedByShop)
			Pass(2 * Throttle)
		}
		s.Remove("Ingress", "shop/web")
		isFree := func(f Files) bool {
			return !f.Routes("shop.example/", "shop") && !f.Routes("shop.example/", "blog")
		}
		s.Within(Promptly, "nobody has the released host", isFree)
		for _, d := range []Disruption{NewLeader, CrashedLeader, LostInputs, RecreatedTemplate, LostLeases} {
			Pass(2 * Throttle)
			d.Do(s)
			s.Within(0, "blog stays refused after: "+d.Name, isFree)
		}

		s.Remove("Ingress", "blog/web")
		s.AddHost("blog", "shop.example")
		s.Within(Promptly, "blog's new Ingress has the host", func(f Files) bool { return f.Routes("shop.example/", "blog") })
	})
}

func TestServedHost_KeepsOwnerThatOnlyDeltaStores(t *testing.T) {
	effort.SkipIfShort(t)
	for name, tc := range map[string]struct {
		losesDelta bool
		wantOwner  string
	}{
		"intact delta":  {wantOwner: "wiki"},
		"missing delta": {losesDelta: true, wantOwner: "blog"},
	} {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.Restart()
				Pass(time.Minute)
				s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "haproxycfgs" && c.Verb == "create" })
				s.AddSites("wiki")
				s.ExpectUp(Promptly, "wiki")
				s.AddHost("blog", "wiki.example")
				Pass(time.Second)

				s.CrashLeader()
				if tc.losesDelta {
					s.DeleteDelta()
				}
				s.Restart()
				s.AddSites("news")
				s.ExpectUp(time.Minute, "news")
				s.Within(0, tc.wantOwner+" has the host", func(f Files) bool { return f.Routes("wiki.example/", tc.wantOwner) })
			})
		})
	}
}

func TestServedHost_KeepsOwnerAfterRollbacks(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		first := s.FirstCheckpoint()
		s.AddSites("news")
		Pass(time.Minute)
		second := s.FirstCheckpoint()
		s.AddSites("wiki")
		Pass(time.Minute)
		s.AddHost("blog", "wiki.example")
		Pass(time.Minute)

		s.SetPin(second)
		Pass(10 * time.Second)
		s.SetPin(first)
		Pass(time.Minute)
		s.Within(0, "the host is rolled back", func(f Files) bool { return !f.Routes("wiki.example/", "wiki") })
		edit := ManifestOf("Ingress", "wiki/api", "", "ingressClassName: holdfast, rules: ["+Rule("wiki.example", "/api", "web")+"]")
		s.ExpectDryRun(s.DryRun(edit, ""), dryrun.Changes, "added   wiki.example/api/")
		s.ExpectDryRun(s.DryRunOn(s.PluginCluster("leases"), edit, ""), dryrun.NotChecked, "owners")
		var preview strings.Builder
		s.Must(dryrun.PrintPending(s.T.Context(), &preview, s.PluginCluster(""), Namespace, TemplateName))
		if want := "Ingress wiki/web:\n  * added   wiki.example/ -> Service web:80"; !strings.Contains(preview.String(), want) {
			s.T.Errorf("want %q in:\n%s", want, &preview)
		}

		s.Restart(func() { s.SetPin("") })
		s.Within(Promptly, "wiki has its host", func(f Files) bool { return f.Routes("wiki.example/", "wiki") })
	})
}

func TestServedHost_FailedReadOfCheckpointIsRetried(t *testing.T) {
	effort.SkipIfShort(t)
	for name, mistake := range map[string]string{"working template": "", "broken template": "{{ if }}"} {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.Always("shop has its host", s.ContestShop())
				working := s.Spec.HAProxyConfig.Template
				s.Spec.HAProxyConfig.Template += mistake
				s.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
					if c.Verb == "get" && c.Resource == "haproxycfgs" {
						return errors.New("unavailable")
					}
					return nil
				}})
				LostInputs.Do(s)
				s.Server.Hooks(fakeapi.Hooks{})
				Pass(2 * time.Minute)

				s.Spec.HAProxyConfig.Template = working
				RecreatedTemplate.Do(s)
				s.AddSites("wiki")
				s.ExpectUp(Promptly, "wiki")
			})
		})
	}
}

func TestServedHost_KeepsDefaultCertificate(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		issue := func(secret, name string) string {
			return s.Issue(secret, func(c *x509.Certificate) { c.DNSNames = []string{name} })
		}
		first := issue("edge/default", "*.example")
		s.Restart()
		issue("edge/default", "*.other.test")
		for _, d := range []Disruption{SameLeader, NewLeader, CrashedLeader, LostInputs, RecreatedTemplate, LostLeases} {
			d.Do(s)
			s.Within(0, "the certificate is kept after: "+d.Name, Presents("shop.example", first))
			s.ExpectOnlyHeld("edge/default")
			Pass(2 * Throttle)
		}

		second := issue("edge/second", "*.other.test")
		settings := &s.Spec.TemplatingSettings.ExtraContext.Raw
		*settings = []byte(strings.Replace(string(*settings), `"name":"default"`, `"name":"second"`, 1))
		s.Apply()
		s.Within(time.Minute, "another Secret replaces the certificate", func(f Files) bool {
			return f.CertificateOf("shop.example") == "" && Presents("default_certificate.invalid", second)(f)
		})
	})
}

func TestDefaultCertificate_MisspelledNameIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	const unknownHost = "default_certificate.invalid"
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		fallback := s.Issue("edge/holdfast-fallback-certificate", func(*x509.Certificate) {})
		s.SetSettings("{}")
		s.Restart()
		s.SetSettings("tls: {defaultCertificate: {name: default}}")
		s.Apply()
		Pass(time.Minute)
		s.Within(0, "the fallback certificate waits for the first Secret", Presents(unknownHost, fallback))
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
		first := s.Issue("edge/default", func(*x509.Certificate) {})
		s.Within(time.Minute, "the first Secret is served", Presents(unknownHost, first))

		s.SetSettings("tls: {defaultCertificate: {namespace: certs, name: second}}")
		s.Apply()
		for _, d := range []Disruption{SameLeader, NewLeader} {
			d.Do(s)
			Pass(time.Minute)
			s.Within(0, "the certificate is kept after: "+d.Name, Presents(unknownHost, first))
			s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes")
		}
		s.AddSites("wiki")
		s.ExpectUp(Promptly, "wiki")

		second := s.Issue("certs/second", func(*x509.Certificate) {})
		s.Within(2*time.Minute, "the edit is deployed once its Secret exists", Presents(unknownHost, second))

		s.Remove("Secret", "certs/second")
		s.SetSettings("tls: {defaultCertificate: {namespace: certs, name: second}, hsts: max-age=77}")
		s.Apply()
		s.Within(Promptly, "a deletion does not wait for an edit", func(f Files) bool { return !Presents(unknownHost, second)(f) })
		Pass(time.Minute)
		s.ExpectServed("max-age=77")
	})
}
