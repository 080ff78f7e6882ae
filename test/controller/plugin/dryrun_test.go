package plugin

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/standin"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// targetsByRoute reads the routes from a pod's files.
func targetsByRoute(f Files) map[string]string {
	all := rows.Maps{}
	for name, content := range f {
		all[name] = plan.Map{Entries: plan.MapEntries(content)}
	}
	routes := map[string]string{}
	for _, route := range all.Describe().Routes {
		routes[route.Object.QualifiedName()+" "+route.Name] = route.Target
	}
	return routes
}

// routeChange captures the verb, the name and the target in the text for an added, removed or changed route.
var routeChange = regexp.MustCompile(`^(added|removed|) *(\S+\.example.*?)(?:: .*)? -> (.*)$`)

// randomManifest returns an Ingress or a Service. Few names make conflicts likely.
func randomManifest(random *rand.Rand) (kind, key, text string) {
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	key = pick("shop/", "blog/") + pick("web", "api")
	if random.IntN(4) == 0 {
		return "Service", key, ManifestOf("Service", key, "", "ports: [{name: http, port: "+pick("80", "80", "81")+"}]")
	}
	const prefix = "nginx.ingress.kubernetes.io/"
	annotations := pick("", "", prefix+"whitelist-source-range: 10.0.0.0/8", prefix+"whitelist-source-range: x", prefix+`use-regex: "true"`,
		prefix+"auth-type: basic, "+prefix+"auth-secret: users")
	var rules []string
	for range 2 {
		rules = append(rules, Rule(pick("shop.example", "blog.example", "new.example", "*.shop.example"), pick("/", "/a", "/a/b"), pick("web", "web", "api")))
	}
	spec := fmt.Sprintf("ingressClassName: %s, tls: [%s], rules: [%s]", pick("holdfast", "holdfast", "holdfast", "other"),
		pick("", "{hosts: [shop.example], secretName: tls}"), strings.Join(rules, ","))
	return "Ingress", key, ManifestOf("Ingress", key, annotations, spec)
}

func TestDryRun_PredictsServedRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		for _, site := range []string{"shop", "blog"} {
			s.EnableTLS(site)
			// The content is user:$apr1$stand.in$AAAAAAAAAAAAAAAAAAAAA.
			s.PutYAML("Secret", site+"/users", "data: {auth: dXNlcjokYXByMSRzdGFuZC5pbiRBQUFBQUFBQUFBQUFBQUFBQUFBQUEu}")
		}
		s.Restart()
		random := rand.New(rand.NewPCG(1, 2))
		applied := map[string]string{}
		seen := sets.New[string]()
		for step := range 40 {
			kind, key, text := randomManifest(random)
			base := applied[kind+key]
			if base != "" && random.IntN(4) == 0 {
				text = ""
			}
			report := s.DryRun(text, base)
			want := targetsByRoute(s.Pod.Current())
			for object, changes := range report.Objects {
				name := object.QualifiedName()
				for _, change := range changes {
					if found := routeChange.FindStringSubmatch(change.Text); found != nil {
						seen.Insert(found[1])
						want[name+" "+found[2]] = found[3]
						if found[1] == "removed" {
							delete(want, name+" "+found[2])
						}
					}
				}
			}

			applied[kind+key] = text
			if text == "" {
				s.Remove(kind, key)
			} else {
				s.PutYAML(kind, key, text)
			}
			Pass(15 * time.Second)
			if diff := cmp.Diff(want, targetsByRoute(s.Pod.Current())); diff != "" || len(report.NotChecked) > 0 {
				t.Fatalf("step %d: routes (-predicted +served):\n%s\nbase: %s\nfile: %s\nreport: %+v", step, diff, base, text, report)
			}
			if step%5 == 0 {
				s.ExpectDryRun(s.DryRun(text, base), dryrun.NoChange, "")
			}
		}
		if len(seen) != 3 {
			t.Errorf("routes were only %v", sets.List(seen))
		}
	})
}

func TestDryRun_HostKeepsServedOwner(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.ContestShop()
		edit := ManifestOf("Ingress", "shop/api", "", "ingressClassName: holdfast, rules: ["+Rule("shop.example", "/api", "web")+"]")
		s.ExpectDryRun(s.DryRun(edit, ""), dryrun.Changes, "added   shop.example/api/")
		s.ExpectDryRun(s.DryRunOn(s.PluginCluster("haproxycfgs"), edit, ""), dryrun.NotChecked, "owners")
		s.ExpectDryRun(s.DryRunOn(s.PluginCluster("services"), edit, ""), dryrun.NotChecked, "listing services")
	})
}

func TestDryRun_ComparesDependenciesWithCluster(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		const spec = "type: NodePort, selector: {app: web}, ports: [{name: http, port: 80"
		s.PutYAML("Service", "shop/web", "spec: {"+spec+`, targetPort: 80, protocol: TCP, nodePort: 30080}], clusterIP: 192.0.2.9, clusterIPs: [192.0.2.9],
			ipFamilies: [IPv4], ipFamilyPolicy: SingleStack, sessionAffinity: None, internalTrafficPolicy: Cluster, externalTrafficPolicy: Cluster}`)
		s.EnableTLS("shop")
		s.Restart()

		service := func(rest string) string { return ManifestOf("Service", "shop/web", "", spec+rest) }
		s.ExpectDryRun(s.DryRun(service("}], publishNotReadyAddresses: false"), ""), dryrun.NoChange, "")
		s.ExpectDryRun(s.DryRun(service(", targetPort: 81}]"), ""), dryrun.Changes, "Ingress shop/web:\n  * Service shop/web: changed spec.ports\n")

		secret := ManifestOf("Secret", "shop/tls", "", "")
		s.ExpectDryRun(s.DryRun(secret, ""), dryrun.Changes, "Ingress shop/web:\n  * Secret shop/tls: is new or may have changed")
		s.ExpectDryRun(s.DryRun(secret, secret), dryrun.NoChange, "")
		s.ExpectDryRun(s.DryRun(ManifestOf("Secret", "blog/tls", "", ""), ""), dryrun.NoChange, "")
	})
}

func TestDryRun_FailsIfServedIngressGetsNoExistingClass(t *testing.T) {
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		withClass := func(key, class string) string {
			return ManifestOf("Ingress", key, "", "ingressClassName: "+class+", rules: ["+Rule("shop.example", "/", "web")+"]")
		}
		const otherClass = "---\n{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: other}, spec: {controller: example.com/other}}"
		const failure = "Ingress shop/web would not be served, because no IngressClass matches it"

		s.ExpectDryRun(s.DryRun(withClass("shop/web", "holdfsat"), ""), dryrun.WouldFail, failure)
		s.ExpectDryRun(s.DryRunOn(s.PluginCluster("ingressclasses"), withClass("shop/web", "holdfsat"), ""), dryrun.NotChecked, failure)
		s.ExpectDryRun(s.DryRun(withClass("shop/web", "other")+otherClass, ""), dryrun.Changes, "removed shop.example/")
		s.ExpectDryRun(s.DryRun(withClass("shop/new", "gce"), ""), dryrun.NoChange, "not meant for this fleet")
	})
}

func TestDryRun_AgreesWithGate(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		working := s.TemplateManifest()
		s.ExpectDryRun(s.DryRun(working, ""), dryrun.NoChange, "")
		s.ExpectDryRun(s.DryRun("", working), dryrun.WouldFail, "would be deleted")

		settings := &s.Spec.TemplatingSettings.ExtraContext.Raw
		*settings = bytes.Replace(*settings, []byte(`"class":"holdfast"`), []byte(`"class":"typo"`), 1)
		const refusal = "the new configuration would remove 2 of 2 routes, 2 of 2 backends with servers"
		s.ExpectDryRun(s.DryRun(s.TemplateManifest(), ""), dryrun.WouldFail, refusal)
		s.Apply()
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", refusal)
		s.ExpectDryRun(s.DryRun(s.TemplateManifest(), ""), dryrun.NotChecked, "WouldRemoveRoutes")
	})
}

func TestDryRun_HostileTemplateReadsNothingNew(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.EnableTLS("shop")
		s.SetSite("vault/hunter2", "hunter2")
		s.Issue("vault/hunter2", nil)
		s.Restart()
		s.Spec.Recovery.Strict = true
		s.Spec.Maps["loot.map"] = v1alpha1.Template{Template: "{{ range resources `loot` }}{{ .metadata.name }} shop_web_80\n{{ end }}"}
		for _, resource := range []string{"secrets", "Secrets", "configmaps", "pods"} {
			s.Spec.WatchedResources["loot"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: resource, Namespaces: []string{"*"}}
			s.ExpectDryRun(s.DryRun(s.TemplateManifest(), ""), dryrun.NotChecked, "the installed template does not watch")
		}
	})
}

func TestDryRun_PrintsPendingRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.EnableTLS("shop")
		s.Restart()
		pause := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: "current"}}}`, v1alpha1.AnnotationPin)
		_, err := s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Patch(t.Context(), TemplateName, types.MergePatchType, pause, metav1.PatchOptions{})
		s.Must(err)
		Pass(time.Minute)
		s.Remove("Ingress", "blog/web")
		s.AddSites("wiki")
		Pass(time.Minute)
		var text strings.Builder
		s.Must(dryrun.PrintPending(t.Context(), &text, s.PluginCluster(""), Namespace, TemplateName))
		const want = ":\n  * removed blog.example/ -> Service web:80\nIngress wiki/web:\n  * added   wiki.example/ -> Service web:80\n"
		if !strings.Contains(text.String(), want) {
			t.Errorf("want %q in:\n%s", want, &text)
		}
		if err := dryrun.PrintPending(t.Context(), &text, s.PluginCluster("ingresses"), Namespace, TemplateName); err == nil {
			t.Error("unreadable Ingresses were reported as removed")
		}
	})
}

func TestDryRun_PredictsGateOnResume(t *testing.T) {
	effort.SkipIfShort(t)
	for _, rollsBack := range []bool{false, true} {
		t.Run(fmt.Sprint("rollback=", rollsBack), func(t *testing.T) {
			RunTenants(t, func(t *testing.T, s *Tenants) {
				s.AddSites("wiki", "news", "bank")
				s.Restart()
				Pass(time.Minute)
				pin := v1alpha1.PinCurrent
				if rollsBack {
					pin = s.FirstCheckpoint()
					s.AddSites("bad")
					Pass(time.Minute)
				}
				s.SetPin(pin)
				Pass(time.Minute)
				for _, site := range []string{"wiki", "news", "bank"} {
					s.Remove("Ingress", site+"/web")
				}
				var text strings.Builder
				s.Must(dryrun.PrintPending(t.Context(), &text, s.PluginCluster(""), Namespace, TemplateName))
				if strings.Contains(text.String(), "the removal check will refuse") != rollsBack {
					t.Errorf("wrong prediction:\n%s", &text)
				}
				s.SetPin("")
				Pass(2 * time.Minute)
				if rollsBack {
					s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", "the new configuration would remove 2 of 5 routes")
				} else {
					s.ExpectPrefixRows("wiki.example/ ", 0)
				}
			})
		})
	}
}

func TestDryRun_PrintsPendingSettingsAndAccess(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		const prefix = "nginx.ingress.kubernetes.io/"
		const password = prefix + "auth-type: basic, " + prefix + "auth-secret: users"
		const allowList = prefix + "whitelist-source-range: 10.0.0.0/8"
		manifest := func(site, annotations string) string {
			return ManifestOf("Ingress", site+"/web", annotations, "ingressClassName: holdfast, rules: ["+Rule(site+".example", "/", "web")+"]")
		}
		annotate := func(site, annotations string) { s.PutYAML("Ingress", site+"/web", manifest(site, annotations)) }
		expect := func(unwanted string, wanted ...string) {
			t.Helper()
			var text strings.Builder
			s.Must(dryrun.PrintPending(t.Context(), &text, s.PluginCluster(""), Namespace, TemplateName))
			isMissing := func(want string) bool { return !strings.Contains(text.String(), want) }
			if slices.ContainsFunc(wanted, isMissing) || !isMissing(unwanted) {
				t.Errorf("want %q without %q in:\n%s", wanted, unwanted, &text)
			}
		}
		s.AddSites("wiki", "bank")
		s.EnableTLS("bank")
		ca, err := standin.Secret([]routes.Dependency{{Hosts: []string{"ca.example"}}}, time.Now())
		s.Must(err)
		encode := base64.StdEncoding.EncodeToString
		s.PutYAML("Secret", "edge/holdfast-fallback-certificate", "{type: Opaque, data: {tls.crt: "+encode(ca.Data["tls.crt"])+", tls.key: "+encode(ca.Data["tls.key"])+"}}")
		s.PutYAML("Secret", "bank/ca", "data: {ca.crt: "+encode(ca.Data["ca.crt"])+"}")
		s.PutYAML("Ingress", "bank/web", strings.Replace(manifest("bank", prefix+"auth-tls-secret: bank/ca"), "rules:", "tls: [{hosts: [bank.example], secretName: tls}], rules:", 1))
		s.PutYAML("Secret", "blog/users", "data: {auth: "+encode([]byte("alice:$apr1$real.one$BBBBBBBBBBBBBBBBBBBBB."))+"}")
		annotate("blog", password)
		annotate("wiki", password) // its Secret is missing
		s.Restart()
		s.SetPin(v1alpha1.PinCurrent)
		Pass(time.Minute)
		s.ExpectPrefixRows(",client-cert,", 1)
		expect("lose protection", "Affected Ingresses: 1, namespaces: 1. The comparison", "default certificate", "closed -> Service web:80", "uncertain")
		s.ExpectDryRun(s.DryRun(manifest("wiki", password+", "+allowList), ""), dryrun.Changes, "uncertain: it stays closed")

		annotate("shop", allowList)
		annotate("blog", "")
		settings := &s.Spec.TemplatingSettings.ExtraContext.Raw
		*settings = bytes.Replace(*settings, []byte(`"TLSv1.2",`), nil, 1)
		s.Spec.HAProxyConfig.Template += "\nuserlist admins\n  user a insecure-password hunter2\n"
		s.Apply()
		Pass(time.Minute)
		expect("hunter2", "added   ssl-default-bind-options ssl-min-ver TLSv1.3", "userlist admins",
			"Ingress shop/web:\n  * allowlist-source-range: (none) -> 10.0.0.0/8", "protection (1):\n  * Ingress blog/web: Authenticated (BasicAuth) -> Public")
	})
}
