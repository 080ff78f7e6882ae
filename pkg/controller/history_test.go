package controller_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The history survives a leader change and needs no writes of its own.
func TestIntent_KeepsDeploymentHistory(t *testing.T) {
	routed := func(n int) v1alpha1.HAProxyTemplateConfigSpec {
		spec := Version(n)
		spec.HAProxyConfig.Template += `{{ backend (dict "name" "app") }}`
		spec.Maps["routes.map"] = v1alpha1.Template{Template: "* none\nshop.example app\nblog.example app\n"}
		return spec
	}
	Install(t, func(t *testing.T, in *Installation) {
		began := time.Now().UTC()
		at := func(minutes int) time.Time { return began.Add(time.Duration(minutes) * time.Minute) }
		in.AddPod()
		in.Set(routed(1))
		first := in.Start("c1")
		Pass(3 * time.Minute)
		zero := in.Intent()
		comment := routed(1)
		comment.HAProxyConfig.Template = "# needs no check\n" + comment.HAProxyConfig.Template
		in.Set(comment)
		Pass(3 * time.Minute)
		one := in.Intent()
		in.Set(routed(2))
		Pass(3 * time.Minute)
		two := in.Intent()
		in.Start("c2")
		first.End()
		Pass(time.Minute)
		in.Server.ResetRequests()
		Pass(3 * time.Minute)
		for _, r := range in.Server.Requests() {
			if r.Writes() && r.Resource == "leases" && r.Name == RetainedName {
				t.Errorf("idle drift checks caused the request %s", DescribeRequest(r))
			}
		}
		if diff := cmp.Diff(two.History, in.Intent().History); diff != "" {
			t.Errorf("history under the next leader (-before +now):\n%s", diff)
		}
		in.Set(routed(3))
		Pass(time.Minute)
		three := in.Intent()
		want := fencing.History{
			{PlanID: three.PlanID, Checksum: three.Checksum, First: at(13), Last: at(13), Epoch: 2},
			{PlanID: two.PlanID, Checksum: two.Checksum, First: at(6), Last: at(6), Epoch: 1, Outcome: fencing.OutcomeRetained},
			{PlanID: one.PlanID, Checksum: one.Checksum, First: at(3), Last: at(3), Epoch: 1, Outcome: fencing.OutcomeRetained},
			{PlanID: zero.PlanID, Checksum: zero.Checksum, First: at(0), Last: at(0), Epoch: 1, Outcome: fencing.OutcomeRetained},
		}
		if diff := cmp.Diff(want, three.History, cmpopts.EquateApproxTime(5*time.Second), cmpopts.IgnoreFields(fencing.HistoryEntry{}, "Change")); diff != "" {
			t.Errorf("history (-want +got):\n%s", diff)
		}
	})
}

func TestHistory_RedirectedRouteGetsEntryWithItsCause(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Spec.HAProxyConfig.Template = ConfigHead + SiteBackends
		s.Spec.Maps = map[string]v1alpha1.Template{"routes.map": {Template: `{{ range resources "sites" }}{{ .metadata.name }}.example {{ .data.v }}` + "\n{{ end }}"}}
		s.SetSite("web/pay", "web_pay")
		s.SetSite("web/other", "web_other")
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		redirect := func(backend string) {
			s.SetEndpoint("10.0.1.1")
			s.Put("ConfigMap", "web/pay", map[string]any{"data": map[string]any{"v": backend}, "metadata": map[string]any{"managedFields": []any{
				map[string]any{"manager": "helm", "time": "2026-01-01T00:00:00Z"},
				map[string]any{"manager": "kubectl-patch", "time": "2026-01-02T00:00:00Z"},
				map[string]any{"manager": "holdfast", "time": "2026-01-03T00:00:00Z", "subresource": "status"},
			}}})
		}
		expect := func(number uint64, backend string) {
			t.Helper()
			want := &fencing.Change{
				Number: number, Routes: fencing.ChangeCounts{Changed: 1}, BackendNames: []string{backend},
				Causes: []fencing.ChangeCause{{Kind: "ConfigMap", Namespace: "web", Name: "pay", FieldManager: "kubectl-patch"}},
			}
			ignore := cmp.Options{cmpopts.IgnoreFields(fencing.Change{}, "Checksum"), cmpopts.IgnoreFields(fencing.ChangeCause{}, "ResourceVersion")}
			if diff := cmp.Diff(want, s.Intent().History[0].Change, ignore); diff != "" {
				t.Errorf("newest change (-want +got):\n%s", diff)
			}
		}
		redirect("web_other")
		Pass(time.Minute)
		expect(2, "web_other")

		// Endpoint changes add no entry, not even across a change of leader.
		s.SetEndpoint("10.0.0.2")
		Pass(time.Second)
		s.Restart(func() { s.SetEndpoint("10.0.0.3") })
		expect(2, "web_other")

		s.Restart(func() { redirect("web_pay") })
		expect(3, "web_pay")
	})
}

func TestDrift_IsReportedOnceEvenIfAlreadyRepaired(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.Restart()
		s.Pod.With(func() {
			s.Pod.State.LastDrift = &api.Drift{Invariant: "maps", Detail: "hosts.map: row 1 differs", At: time.Now()}
		})
		Pass(5 * time.Minute)
		if got := s.Report().Drift; len(got) != 1 || got[0].Pod != s.Pod.Name || got[0].Repaired.IsZero() {
			t.Errorf("drift = %+v, want one repaired finding", got)
		}
		Pass(time.Hour)
		s.Restart()
		if got := s.Report().Drift; len(got) > 0 {
			t.Errorf("drift an hour later = %+v, want none", got)
		}
		if got := s.Warnings("DriftDetected"); len(got) != 1 {
			t.Errorf("events = %q, want one", got)
		}
	})
}

// A held edit changes only the problems that are stored with the output.
func TestHistory_HeldEditIsNoChangeOfEndpoints(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.SetAdminIngress("")
		s.Restart()
		Pass(time.Minute)

		s.SetAdminIngress("nginx.ingress.kubernetes.io/proxy-read-timeout: 6O")
		Pass(time.Minute)
		s.ExpectHeld("ingresses shop/admin")

		ordinary, err := s.Haptic.HapticV1alpha1().HAProxyCfgs(Namespace).Get(t.Context(), checkpoint.OrdinaryName(TemplateName), metav1.GetOptions{})
		s.Must(err)
		if got, want := ordinary.Status.RetainedConfigs[0].Change, "no route changed"; got != want {
			t.Errorf("the newest checkpoint has the change %q, want %q", got, want)
		}
	})
}

func TestHistory_NamesHeldEditThatClosesPath(t *testing.T) {
	effort.SkipIfShort(t)
	expectCause := func(s *Tenants, want fencing.ChangeCause, column string) {
		s.T.Helper()
		Pass(time.Minute)
		ignore := cmpopts.IgnoreFields(fencing.ChangeCause{}, "ResourceVersion", "FieldManager")
		if diff := cmp.Diff([]fencing.ChangeCause{want}, s.Intent().History[0].Change.Causes, ignore); diff != "" {
			s.T.Errorf("causes (-want +got):\n%s", diff)
		}

		ordinary, err := s.Haptic.HapticV1alpha1().HAProxyCfgs(Namespace).Get(s.T.Context(), checkpoint.OrdinaryName(TemplateName), metav1.GetOptions{})
		s.Must(err)
		if got := ordinary.Status.RetainedConfigs[0].Change; !strings.Contains(got, column) {
			s.T.Errorf("the newest checkpoint has the change %q, want %q", got, column)
		}
	}

	t.Run("edit", func(t *testing.T) {
		RunTenants(t, func(_ *testing.T, s *Tenants) {
			s.SetAdminIngress("")
			s.Restart()
			s.RouteTo("blog", "typo") // it closes nothing, and looks new to the next leader
			s.Restart()

			s.SetAdminIngress("tag: faulty, " + adminAllowList)
			expectCause(s, fencing.ChangeCause{Kind: "Ingress", Namespace: "shop", Name: "admin"}, "shop/admin")
			s.SetAdminIngress("")
			expectCause(s, fencing.ChangeCause{Kind: "Ingress", Namespace: "shop", Name: "admin"}, "shop/admin")
		})
	})
	t.Run("creation", func(t *testing.T) {
		RunTenants(t, func(_ *testing.T, s *Tenants) {
			s.Restart()
			s.SetAdminIngress("tag: faulty, " + adminAllowList)
			expectCause(s, fencing.ChangeCause{Kind: "Ingress", Namespace: "shop", Name: "admin"}, "shop/admin")
			s.Remove("Ingress", "shop/admin")
			expectCause(s, fencing.ChangeCause{Kind: "Ingress", Namespace: "shop", Name: "admin", Deleted: true}, "shop/admin")
		})
	})
	t.Run("grant", func(t *testing.T) {
		RunGateways(t, func(_ *testing.T, s *Tenants) {
			s.CustomizeLibrary()
			s.Spec.HAProxyConfig.Template += "\n" + strings.Replace(IngressTags, "ingresses", "holdfast.referencegrants", 1)
			s.RouteShopToAPI()
			s.Restart()
			s.GrantToShop("other", "tag: faulty")
			expectCause(s, fencing.ChangeCause{Kind: "ReferenceGrant", Namespace: "api", Name: "shop"}, "api/shop")
		})
	})
}

func TestHistory_ListsHostsOfIngresses(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.EnableTLS("shop")
		s.Restart()

		s.PutYAML("Service", "blog/web", `spec: {ports: [{name: http, port: 80, targetPort: 81}]}`)
		s.ExpectHosts("blog.example")
		s.ExpectCauses("Service blog/web")

		s.Remove("Secret", "shop/tls")
		s.ExpectHosts("shop.example")

		s.Remove("Ingress", "blog/web")
		s.ExpectHosts("blog.example")

		var hosts, rules []string
		for i := range fencing.MaxChangeNames + 1 {
			hosts = append(hosts, fmt.Sprintf("%c.example", 'a'+i))
			rules = append(rules, Rule(hosts[i], "/secret-path", "web"))
		}

		s.PutYAML("Ingress", "blog/many", "spec: {ingressClassName: holdfast, rules: ["+strings.Join(rules, ",")+"]}")
		s.ExpectHosts(hosts[:fencing.MaxChangeNames]...)
		if !s.Intent().History[0].Change.HasMoreHosts {
			t.Error("the change does not say that it omits a host")
		}
	})
}

func TestHistory_NamesEditedServiceAmongManyCauses(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.Restart()
		s.Restart(func() {
			for i := range fencing.MaxChangeNames {
				s.AddSites(fmt.Sprint("a", i))
			}
			s.PutYAML("Service", "shop/web", `spec: {selector: {app: typo}, ports: [{name: http, port: 80}]}`)
		})

		c := s.Intent().History[0].Change
		if first := c.Causes[0]; c.OmittedCauses == 0 || first.Kind != "Service" || first.Namespace != "shop" {
			t.Errorf("got the causes %v and %d more, want the Service of shop first", c.Causes, c.OmittedCauses)
		}
	})
}

func TestHistory_ListsHostsOfGatewaysAndListenerSets(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		putGateway := func(listener string) {
			s.PutYAML("Gateway", "edge/public", "spec: {gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, listeners: ["+listener+"]}")
		}
		putSet := func(host string) {
			s.PutYAML("ListenerSet", "shop/own", `spec: {parentRef: {namespace: edge, name: public},
				listeners: [{name: http, protocol: HTTP, port: 80, hostname: `+host+`}]}`)
		}
		putGateway(TenantListener)
		s.Restart()

		// The set has no routes, so only its listener differs.
		putSet("new.example")
		s.ExpectHosts("new.example")
		s.ExpectCauses("ListenerSet shop/own")

		putSet("newer.example")
		s.ExpectHosts("new.example", "newer.example")

		s.Remove("ListenerSet", "shop/own")
		s.ExpectHosts("newer.example")
		s.ExpectCauses("ListenerSet shop/own deleted")

		s.SetRoute("shop", "missing", "")
		s.ExpectHosts("shop.example")

		putGateway("{name: http, protocol: HTTP, port: 80}")
		s.ExpectHosts("blog.example", "shop.example")
		s.ExpectCauses("Gateway edge/public")
	})
}

func TestHistory_NamesWriterOfTemplateOnlyForAnEditThatSetsFields(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		expectWriter := func(step string, isNamed bool) {
			t.Helper()
			Pass(30 * time.Second)
			causes := s.Intent().History[0].Change.Causes
			if len(causes) == 0 || causes[0].Kind != v1alpha1.KindTemplateConfig || (causes[0].FieldManager != "") != isNamed {
				t.Errorf("%s: causes = %+v, want the template, with a writer: %t", step, causes, isNamed)
			}
		}
		s.SetEndpoint("10.0.0.1")
		s.Restart()
		first := s.FirstCheckpoint()
		s.Spec.Maps = map[string]v1alpha1.Template{"a.map": {Template: "a a\n"}, "b.map": {Template: "b b\n"}}
		s.Apply()
		expectWriter("edit", true)

		delete(s.Spec.Maps, "b.map")
		s.Apply()
		expectWriter("removal", false)

		s.SetPin(first)
		Pass(20 * time.Second)
		s.SetPin("")
		expectWriter("resume", false)
	})
}

func TestChangeHeld_SaysWhetherTheEditClosesRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	for annotations, want := range map[string]string{
		"tag: faulty":                    "This object is held, and its last known good version stays in use: ",
		"tag: faulty, " + adminAllowList: "This object is held, and its requests get 403: ",
	} {
		RunTenants(t, func(t *testing.T, s *Tenants) {
			s.SetAdminIngress("")
			s.Restart()
			s.SetAdminIngress(annotations)
			Pass(time.Minute)
			if got := s.Warnings("ChangeHeld"); len(got) != 1 || !strings.HasPrefix(got[0], want) {
				t.Errorf("events = %q, want one that starts with %q", got, want)
			}
		})
	}
}
