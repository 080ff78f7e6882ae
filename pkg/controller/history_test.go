package controller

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
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The history survives a leader change and needs no writes of its own.
func TestIntent_KeepsDeploymentHistory(t *testing.T) {
	routed := func(n int) v1alpha1.HAProxyTemplateConfigSpec {
		spec := version(n)
		spec.HAProxyConfig.Template += `{{ backend (dict "name" "app") }}`
		spec.Maps["routes.map"] = v1alpha1.Template{Template: "* none\nshop.example app\nblog.example app\n"}
		return spec
	}
	install(t, func(t *testing.T, in *installation) {
		began := time.Now().UTC()
		at := func(minutes int) time.Time { return began.Add(time.Duration(minutes) * time.Minute) }
		in.addPod()
		in.set(routed(1))
		first := in.start("c1")
		pass(3 * time.Minute)
		zero := in.intent()
		comment := routed(1)
		comment.HAProxyConfig.Template = "# needs no check\n" + comment.HAProxyConfig.Template
		in.set(comment)
		pass(3 * time.Minute)
		one := in.intent()
		in.set(routed(2))
		pass(3 * time.Minute)
		two := in.intent()
		in.start("c2")
		first.end()
		pass(time.Minute)
		in.server.ResetRequests()
		pass(3 * time.Minute)
		for _, r := range in.server.Requests() {
			if r.Writes() && r.Resource == "leases" && r.Name == retainedName {
				t.Errorf("idle drift checks caused the request %s", text(r))
			}
		}
		if diff := cmp.Diff(two.History, in.intent().History); diff != "" {
			t.Errorf("history under the next leader (-before +now):\n%s", diff)
		}
		in.set(routed(3))
		pass(time.Minute)
		three := in.intent()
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
	runScenario(t, func(t *testing.T, s *scenario) {
		s.spec.HAProxyConfig.Template = configHead + siteBackends
		s.spec.Maps = map[string]v1alpha1.Template{"routes.map": {Template: `{{ range resources "sites" }}{{ .metadata.name }}.example {{ .data.v }}` + "\n{{ end }}"}}
		s.setSite("web/pay", "web_pay")
		s.setSite("web/other", "web_other")
		s.setEndpoint("10.0.0.1")
		s.restart()
		redirect := func(backend string) {
			s.setEndpoint("10.0.1.1")
			s.put("ConfigMap", "web/pay", map[string]any{"data": map[string]any{"v": backend}, "metadata": map[string]any{"managedFields": []any{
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
			if diff := cmp.Diff(want, s.intent().History[0].Change, ignore); diff != "" {
				t.Errorf("newest change (-want +got):\n%s", diff)
			}
		}
		redirect("web_other")
		pass(time.Minute)
		expect(2, "web_other")

		// Endpoint changes add no entry, not even across a change of leader.
		s.setEndpoint("10.0.0.2")
		pass(time.Second)
		s.restart(func() { s.setEndpoint("10.0.0.3") })
		expect(2, "web_other")

		s.restart(func() { redirect("web_pay") })
		expect(3, "web_pay")
	})
}

func TestDrift_IsReportedOnceEvenIfAlreadyRepaired(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.restart()
		s.pod.With(func() {
			s.pod.State.LastDrift = &api.Drift{Invariant: "maps", Detail: "hosts.map: row 1 differs", At: time.Now()}
		})
		pass(5 * time.Minute)
		if got := s.report().Drift; len(got) != 1 || got[0].Pod != s.pod.name || got[0].Repaired.IsZero() {
			t.Errorf("drift = %+v, want one repaired finding", got)
		}
		pass(time.Hour)
		s.restart()
		if got := s.report().Drift; len(got) > 0 {
			t.Errorf("drift an hour later = %+v, want none", got)
		}
		if got := s.warnings("DriftDetected"); len(got) != 1 {
			t.Errorf("events = %q, want one", got)
		}
	})
}

// A held edit changes only the problems that are stored with the output.
func TestHistory_HeldEditIsNoChangeOfEndpoints(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[]")
		s.setAdminIngress("")
		s.restart()
		pass(time.Minute)

		s.setAdminIngress("nginx.ingress.kubernetes.io/proxy-read-timeout: 6O")
		pass(time.Minute)
		s.expectHeld("ingresses shop/admin")

		ordinary, err := s.haptic.HapticV1alpha1().HAProxyCfgs(namespace).Get(t.Context(), checkpoint.OrdinaryName(tplName), metav1.GetOptions{})
		s.must(err)
		if got, want := ordinary.Status.RetainedConfigs[0].Change, "no route changed"; got != want {
			t.Errorf("the newest checkpoint has the change %q, want %q", got, want)
		}
	})
}

func TestHistory_NamesHeldEditThatClosesPath(t *testing.T) {
	effort.SkipIfShort(t)
	expectCause := func(s *tenants, want fencing.ChangeCause, column string) {
		s.t.Helper()
		pass(time.Minute)
		ignore := cmpopts.IgnoreFields(fencing.ChangeCause{}, "ResourceVersion", "FieldManager")
		if diff := cmp.Diff([]fencing.ChangeCause{want}, s.intent().History[0].Change.Causes, ignore); diff != "" {
			s.t.Errorf("causes (-want +got):\n%s", diff)
		}

		ordinary, err := s.haptic.HapticV1alpha1().HAProxyCfgs(namespace).Get(s.t.Context(), checkpoint.OrdinaryName(tplName), metav1.GetOptions{})
		s.must(err)
		if got := ordinary.Status.RetainedConfigs[0].Change; !strings.Contains(got, column) {
			s.t.Errorf("the newest checkpoint has the change %q, want %q", got, column)
		}
	}

	t.Run("edit", func(t *testing.T) {
		runTenants(t, func(_ *testing.T, s *tenants) {
			s.setAdminIngress("")
			s.restart()
			s.routeTo("blog", "typo") // it closes nothing, and looks new to the next leader
			s.restart()

			s.setAdminIngress("tag: faulty, " + adminAllowList)
			expectCause(s, fencing.ChangeCause{Kind: "Ingress", Namespace: "shop", Name: "admin"}, "shop/admin")
			s.setAdminIngress("")
			expectCause(s, fencing.ChangeCause{Kind: "Ingress", Namespace: "shop", Name: "admin"}, "shop/admin")
		})
	})
	t.Run("creation", func(t *testing.T) {
		runTenants(t, func(_ *testing.T, s *tenants) {
			s.restart()
			s.setAdminIngress("tag: faulty, " + adminAllowList)
			expectCause(s, fencing.ChangeCause{Kind: "Ingress", Namespace: "shop", Name: "admin"}, "shop/admin")
			s.remove("Ingress", "shop/admin")
			expectCause(s, fencing.ChangeCause{Kind: "Ingress", Namespace: "shop", Name: "admin", Deleted: true}, "shop/admin")
		})
	})
	t.Run("grant", func(t *testing.T) {
		runGateways(t, func(_ *testing.T, s *tenants) {
			s.customizeLibrary()
			s.spec.HAProxyConfig.Template += "\n" + strings.Replace(ingressTags, "ingresses", "holdfast.referencegrants", 1)
			s.routeShopToAPI()
			s.restart()
			s.grantToShop("other", "tag: faulty")
			expectCause(s, fencing.ChangeCause{Kind: "ReferenceGrant", Namespace: "api", Name: "shop"}, "api/shop")
		})
	})
}

// expectHosts lets a change take effect, and checks its hosts.
func (s *tenants) expectHosts(want ...string) {
	s.t.Helper()
	pass(time.Minute)
	c := s.intent().History[0].Change
	if diff := cmp.Diff(want, c.Hosts); diff != "" || len(c.BackendNames) > 0 {
		s.t.Errorf("the change has the backends %q, and these hosts (-want +got):\n%s", c.BackendNames, diff)
	}
}

func TestHistory_ListsHostsOfIngresses(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.enableTLS("shop")
		s.restart()

		s.putYAML("Service", "blog/web", `spec: {ports: [{name: http, port: 80, targetPort: 81}]}`)
		s.expectHosts("blog.example")
		s.expectCauses("Service blog/web")

		s.remove("Secret", "shop/tls")
		s.expectHosts("shop.example")

		s.remove("Ingress", "blog/web")
		s.expectHosts("blog.example")

		var hosts, rules []string
		for i := range fencing.MaxChangeNames + 1 {
			hosts = append(hosts, fmt.Sprintf("%c.example", 'a'+i))
			rules = append(rules, rule(hosts[i], "/secret-path", "web"))
		}

		s.putYAML("Ingress", "blog/many", "spec: {ingressClassName: holdfast, rules: ["+strings.Join(rules, ",")+"]}")
		s.expectHosts(hosts[:fencing.MaxChangeNames]...)
		if !s.intent().History[0].Change.HasMoreHosts {
			t.Error("the change does not say that it omits a host")
		}
	})
}

func TestHistory_NamesEditedServiceAmongManyCauses(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.restart()
		s.restart(func() {
			for i := range fencing.MaxChangeNames {
				s.addSites(fmt.Sprint("a", i))
			}
			s.putYAML("Service", "shop/web", `spec: {selector: {app: typo}, ports: [{name: http, port: 80}]}`)
		})

		c := s.intent().History[0].Change
		if first := c.Causes[0]; c.OmittedCauses == 0 || first.Kind != "Service" || first.Namespace != "shop" {
			t.Errorf("got the causes %v and %d more, want the Service of shop first", c.Causes, c.OmittedCauses)
		}
	})
}

func TestHistory_ListsHostsOfGatewaysAndListenerSets(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		putGateway := func(listener string) {
			s.putYAML("Gateway", "edge/public", "spec: {gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, listeners: ["+listener+"]}")
		}
		putSet := func(host string) {
			s.putYAML("ListenerSet", "shop/own", `spec: {parentRef: {namespace: edge, name: public},
				listeners: [{name: http, protocol: HTTP, port: 80, hostname: `+host+`}]}`)
		}
		putGateway(tenantListener)
		s.restart()

		// The set has no routes, so only its listener differs.
		putSet("new.example")
		s.expectHosts("new.example")
		s.expectCauses("ListenerSet shop/own")

		putSet("newer.example")
		s.expectHosts("new.example", "newer.example")

		s.remove("ListenerSet", "shop/own")
		s.expectHosts("newer.example")
		s.expectCauses("ListenerSet shop/own deleted")

		s.setRoute("shop", "missing", "")
		s.expectHosts("shop.example")

		putGateway("{name: http, protocol: HTTP, port: 80}")
		s.expectHosts("blog.example", "shop.example")
		s.expectCauses("Gateway edge/public")
	})
}

func TestHistory_NamesWriterOfTemplateOnlyForAnEditThatSetsFields(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		expectWriter := func(step string, isNamed bool) {
			t.Helper()
			pass(30 * time.Second)
			causes := s.intent().History[0].Change.Causes
			if len(causes) == 0 || causes[0].Kind != v1alpha1.KindTemplateConfig || (causes[0].FieldManager != "") != isNamed {
				t.Errorf("%s: causes = %+v, want the template, with a writer: %t", step, causes, isNamed)
			}
		}
		s.setEndpoint("10.0.0.1")
		s.restart()
		first := s.firstCheckpoint()
		s.spec.Maps = map[string]v1alpha1.Template{"a.map": {Template: "a a\n"}, "b.map": {Template: "b b\n"}}
		s.apply()
		expectWriter("edit", true)

		delete(s.spec.Maps, "b.map")
		s.apply()
		expectWriter("removal", false)

		s.setPin(first)
		pass(20 * time.Second)
		s.setPin("")
		expectWriter("resume", false)
	})
}

func TestChangeHeld_SaysWhetherTheEditClosesRoutes(t *testing.T) {
	for annotations, want := range map[string]string{
		"tag: faulty":                    "This object is held, and its last known good version stays in use: ",
		"tag: faulty, " + adminAllowList: "This object is held, and its requests get 403: ",
	} {
		runTenants(t, func(t *testing.T, s *tenants) {
			s.setAdminIngress("")
			s.restart()
			s.setAdminIngress(annotations)
			pass(time.Minute)
			if got := s.warnings("ChangeHeld"); len(got) != 1 || !strings.HasPrefix(got[0], want) {
				t.Errorf("events = %q, want one that starts with %q", got, want)
			}
		})
	}
}
