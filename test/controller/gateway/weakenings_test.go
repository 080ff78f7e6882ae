package gateway

import (
	"testing"
	"time"

	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
)

// putAdmin applies an Ingress for a host of its own.
func putAdmin(s *Tenants, annotations string) {
	spec := "ingressClassName: holdfast, rules: [" + Rule("wiki.example", "/admin", "web") + "]"
	s.PutYAML("Ingress", "wiki/admin", ManifestOf("Ingress", "wiki/admin", annotations, spec))
	Pass(time.Minute)
}

func TestWeakenings_DeletedProtectionOutlivesItsLeader(t *testing.T) {
	const officeOnly = "nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8"
	for name, between := range map[string]func(s *Tenants, checkpoint string){
		"restart": func(s *Tenants, _ string) { s.Restart() },
		"rollback and resume": func(s *Tenants, checkpoint string) {
			s.SetPin(checkpoint)
			Pass(time.Minute)
			s.Resume()
			Pass(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			RunGateways(t, func(_ *testing.T, s *Tenants) {
				s.AddApplication("wiki")
				s.Restart()
				Pass(time.Minute)
				checkpoint := s.FirstCheckpoint()
				reinstall := func(annotations string) {
					s.Remove("Ingress", "wiki/admin")
					s.AddRouteSites("news")
					Pass(time.Minute)
					between(s, checkpoint)
					putAdmin(s, annotations)
				}

				putAdmin(s, officeOnly)
				reinstall(officeOnly)
				s.ExpectWeakenings()

				reinstall("")
				s.ExpectWeakenings("wiki/admin: SourcesWidened (tenant)")
			})
		})
	}
}

func TestWeakenings_NameTheObjectThatWasEdited(t *testing.T) {
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.VerifyWeb("shop")
		s.Restart()

		s.PutCA("shop/ca", 1)
		s.ExpectWeakenings("shop/httproute:web: BackendVerificationChanged ()")
		if got := s.Intent().Weakenings[0].Causes; len(got) != 1 || got[0].Kind != "ConfigMap" || got[0].FieldManager != "tenant" {
			t.Errorf("causes = %+v, want the ConfigMap", got)
		}
	})
}

func TestWeakenings_NewLoginIsRecordedOnceForEachSite(t *testing.T) {
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.AddApplication("wiki")
		useLogin := func(service string) {
			annotations := "nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8, nginx.ingress.kubernetes.io/auth-url: 'http://" + service + "/'"
			for _, name := range []string{"a", "b"} {
				spec := "ingressClassName: holdfast, rules: [" + Rule(name+".example", "/", "web") + ", " + Rule("www."+name+".example", "/", "web") + "]"
				s.PutYAML("Ingress", "wiki/"+name, ManifestOf("Ingress", "wiki/"+name, annotations, spec))
			}
		}
		s.PutYAML("Service", "wiki/login", "spec: {ports: [{name: http, port: 80}]}")
		useLogin("web")
		s.Restart()

		useLogin("login")
		s.ExpectWeakenings("wiki/a: AuthenticationChanged (tenant)", "wiki/b: AuthenticationChanged (tenant)")
	})
}
