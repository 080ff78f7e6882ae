package controller

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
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
	"github.com/holdfast-project/holdfast/internal/cli/manifests/standin"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// pluginTransport adds the watched objects to the API server. It fails the test if a dry run exceeds its permissions.
type pluginTransport struct {
	*scenario
	next      http.RoundTripper
	forbidden string
}

var dryRunPaths = regexp.MustCompile(`/(v1|ingresses|ingressclasses|services|namespaces|leases|haproxy[a-z]+(/[^/]+)?)$`)

func (p pluginTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet || !dryRunPaths.MatchString(r.URL.Path) || strings.Contains(r.URL.Path, "/secrets") {
		p.t.Errorf("unexpected request: %s %s", r.Method, r.URL)
	}
	response := httptest.NewRecorder()
	respond := func(body any, err error) (*http.Response, error) {
		p.must(errors.Join(err, json.NewEncoder(response).Encode(body)))
		return response.Result(), nil
	}
	if path.Base(r.URL.Path) == p.forbidden {
		response.WriteHeader(http.StatusForbidden)
		return response.Result(), nil
	}
	_, target, _ := strings.Cut(r.URL.Path[1:], "/")
	for _, gvr := range watchedKinds {
		switch version := gvr.GroupVersion().String(); target {
		case version:
			return respond(objectDiscovery{objects: p.objects}.ServerResourcesForGroupVersionWithContext(r.Context(), version))
		case version + "/" + gvr.Resource:
			return respond(p.objects.client.Resource(gvr).List(r.Context(), metav1.ListOptions{}))
		}
	}
	return p.next.RoundTrip(r)
}

func (s *scenario) pluginCluster(forbidden string) *source.Cluster {
	config := s.server.Config("plugin")
	config.Transport = pluginTransport{s, config.Transport, forbidden}
	cluster, err := source.NewCluster(config, namespace)
	s.must(err)
	return cluster
}

func (s *scenario) dryRun(manifests, base string) *dryrun.ImpactReport {
	s.t.Helper()
	return s.dryRunOn(s.pluginCluster(""), manifests, base)
}

func (s *scenario) dryRunOn(cluster *source.Cluster, manifests, base string) *dryrun.ImpactReport {
	s.t.Helper()
	read := func(text string) dryrun.Manifests {
		found, err := dryrun.ReadManifests(&source.Files{Paths: []string{"-"}, Stdin: strings.NewReader(text)})
		s.must(err)
		return found
	}
	report, err := dryrun.Run(s.t.Context(), dryrun.Request{Cluster: cluster, Namespace: namespace, Files: read(manifests), Base: read(base), Now: time.Now()})
	s.must(err)
	return report
}

func (s *scenario) expectDryRun(report *dryrun.ImpactReport, want dryrun.Result, part string) {
	s.t.Helper()
	var text strings.Builder
	s.must(report.Print(&text))
	if report.Result != want || !strings.Contains(text.String(), part) || strings.Contains(text.String(), "hunter2") {
		s.t.Errorf("want %s with %q and without secrets, got:\n%s", want, part, &text)
	}
}

func manifestOf(kind, key, annotations, spec string) string {
	namespace, name, _ := strings.Cut(key, "/")
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {namespace: %s, name: %s, annotations: {%s}}, spec: {%s}}\n",
		watchedKinds[kind].GroupVersion(), kind, namespace, name, annotations, spec)
}

func (s *scenario) templateManifest() string {
	template := v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: tplName}, Spec: s.spec}
	template.SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind(v1alpha1.KindTemplateConfig))
	text, err := json.Marshal(template)
	s.must(err)
	return string(text)
}

// targetsByRoute reads the routes from a pod's files.
func (f files) targetsByRoute() map[string]string {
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
		return "Service", key, manifestOf("Service", key, "", "ports: [{name: http, port: "+pick("80", "80", "81")+"}]")
	}
	const prefix = "nginx.ingress.kubernetes.io/"
	annotations := pick("", "", prefix+"whitelist-source-range: 10.0.0.0/8", prefix+"whitelist-source-range: x", prefix+`use-regex: "true"`,
		prefix+"auth-type: basic, "+prefix+"auth-secret: users")
	var rules []string
	for range 2 {
		rules = append(rules, rule(pick("shop.example", "blog.example", "new.example", "*.shop.example"), pick("/", "/a", "/a/b"), pick("web", "web", "api")))
	}
	spec := fmt.Sprintf("ingressClassName: %s, tls: [%s], rules: [%s]", pick("holdfast", "holdfast", "holdfast", "other"),
		pick("", "{hosts: [shop.example], secretName: tls}"), strings.Join(rules, ","))
	return "Ingress", key, manifestOf("Ingress", key, annotations, spec)
}

func TestDryRun_PredictsServedRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		for _, site := range []string{"shop", "blog"} {
			s.enableTLS(site)
			// The content is user:$apr1$stand.in$AAAAAAAAAAAAAAAAAAAAA.
			s.putYAML("Secret", site+"/users", "data: {auth: dXNlcjokYXByMSRzdGFuZC5pbiRBQUFBQUFBQUFBQUFBQUFBQUFBQUEu}")
		}
		s.restart()
		random := rand.New(rand.NewPCG(1, 2))
		applied := map[string]string{}
		seen := sets.New[string]()
		for step := range 40 {
			kind, key, text := randomManifest(random)
			base := applied[kind+key]
			if base != "" && random.IntN(4) == 0 {
				text = ""
			}
			report := s.dryRun(text, base)
			want := s.pod.current().targetsByRoute()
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
				s.remove(kind, key)
			} else {
				s.putYAML(kind, key, text)
			}
			pass(15 * time.Second)
			if diff := cmp.Diff(want, s.pod.current().targetsByRoute()); diff != "" || len(report.NotChecked) > 0 {
				t.Fatalf("step %d: routes (-predicted +served):\n%s\nbase: %s\nfile: %s\nreport: %+v", step, diff, base, text, report)
			}
			if step%5 == 0 {
				s.expectDryRun(s.dryRun(text, base), dryrun.NoChange, "")
			}
		}
		if len(seen) != 3 {
			t.Errorf("routes were only %v", sets.List(seen))
		}
	})
}

func TestDryRun_HostKeepsServedOwner(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.contestShop()
		edit := manifestOf("Ingress", "shop/api", "", "ingressClassName: holdfast, rules: ["+rule("shop.example", "/api", "web")+"]")
		s.expectDryRun(s.dryRun(edit, ""), dryrun.Changes, "added   shop.example/api/")
		s.expectDryRun(s.dryRunOn(s.pluginCluster("haproxycfgs"), edit, ""), dryrun.NotChecked, "owners")
		s.expectDryRun(s.dryRunOn(s.pluginCluster("services"), edit, ""), dryrun.NotChecked, "listing services")
	})
}

func TestDryRun_ComparesDependenciesWithCluster(t *testing.T) {
	runTenants(t, func(_ *testing.T, s *tenants) {
		const spec = "type: NodePort, selector: {app: web}, ports: [{name: http, port: 80"
		s.putYAML("Service", "shop/web", "spec: {"+spec+`, targetPort: 80, protocol: TCP, nodePort: 30080}], clusterIP: 192.0.2.9, clusterIPs: [192.0.2.9],
			ipFamilies: [IPv4], ipFamilyPolicy: SingleStack, sessionAffinity: None, internalTrafficPolicy: Cluster, externalTrafficPolicy: Cluster}`)
		s.enableTLS("shop")
		s.restart()

		service := func(rest string) string { return manifestOf("Service", "shop/web", "", spec+rest) }
		s.expectDryRun(s.dryRun(service("}], publishNotReadyAddresses: false"), ""), dryrun.NoChange, "")
		s.expectDryRun(s.dryRun(service(", targetPort: 81}]"), ""), dryrun.Changes, "Ingress shop/web:\n  * Service shop/web: changed spec.ports\n")

		secret := manifestOf("Secret", "shop/tls", "", "")
		s.expectDryRun(s.dryRun(secret, ""), dryrun.Changes, "Ingress shop/web:\n  * Secret shop/tls: is new or may have changed")
		s.expectDryRun(s.dryRun(secret, secret), dryrun.NoChange, "")
		s.expectDryRun(s.dryRun(manifestOf("Secret", "blog/tls", "", ""), ""), dryrun.NoChange, "")
	})
}

func TestDryRun_FailsIfServedIngressGetsNoExistingClass(t *testing.T) {
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.restart()
		withClass := func(key, class string) string {
			return manifestOf("Ingress", key, "", "ingressClassName: "+class+", rules: ["+rule("shop.example", "/", "web")+"]")
		}
		const otherClass = "---\n{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: other}, spec: {controller: example.com/other}}"
		const failure = "Ingress shop/web would not be served, because no IngressClass matches it"

		s.expectDryRun(s.dryRun(withClass("shop/web", "holdfsat"), ""), dryrun.WouldFail, failure)
		s.expectDryRun(s.dryRunOn(s.pluginCluster("ingressclasses"), withClass("shop/web", "holdfsat"), ""), dryrun.NotChecked, failure)
		s.expectDryRun(s.dryRun(withClass("shop/web", "other")+otherClass, ""), dryrun.Changes, "removed shop.example/")
		s.expectDryRun(s.dryRun(withClass("shop/new", "gce"), ""), dryrun.NoChange, "not meant for this fleet")
	})
}

func TestDryRun_AgreesWithGate(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.restart()
		working := s.templateManifest()
		s.expectDryRun(s.dryRun(working, ""), dryrun.NoChange, "")
		s.expectDryRun(s.dryRun("", working), dryrun.WouldFail, "would be deleted")

		settings := &s.spec.TemplatingSettings.ExtraContext.Raw
		*settings = bytes.Replace(*settings, []byte(`"class":"holdfast"`), []byte(`"class":"typo"`), 1)
		const refusal = "the new configuration would remove 2 of 2 routes, 2 of 2 backends with servers"
		s.expectDryRun(s.dryRun(s.templateManifest(), ""), dryrun.WouldFail, refusal)
		s.apply()
		pass(time.Minute)
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", refusal)
		s.expectDryRun(s.dryRun(s.templateManifest(), ""), dryrun.NotChecked, "WouldRemoveRoutes")
	})
}

func TestDryRun_HostileTemplateReadsNothingNew(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(_ *testing.T, s *tenants) {
		s.enableTLS("shop")
		s.setSite("vault/hunter2", "hunter2")
		s.issue("vault/hunter2", nil)
		s.restart()
		s.spec.Recovery.Strict = true
		s.spec.Maps["loot.map"] = v1alpha1.Template{Template: "{{ range resources `loot` }}{{ .metadata.name }} shop_web_80\n{{ end }}"}
		for _, resource := range []string{"secrets", "Secrets", "configmaps", "pods"} {
			s.spec.WatchedResources["loot"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: resource, Namespaces: []string{"*"}}
			s.expectDryRun(s.dryRun(s.templateManifest(), ""), dryrun.NotChecked, "the installed template does not watch")
		}
	})
}

func TestDryRun_PrintsPendingRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.enableTLS("shop")
		s.restart()
		pause := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: "current"}}}`, v1alpha1.AnnotationPin)
		_, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Patch(t.Context(), tplName, types.MergePatchType, pause, metav1.PatchOptions{})
		s.must(err)
		pass(time.Minute)
		s.remove("Ingress", "blog/web")
		s.addSites("wiki")
		pass(time.Minute)
		var text strings.Builder
		s.must(dryrun.PrintPending(t.Context(), &text, s.pluginCluster(""), namespace, tplName))
		const want = ":\n  * removed blog.example/ -> Service web:80\nIngress wiki/web:\n  * added   wiki.example/ -> Service web:80\n"
		if !strings.Contains(text.String(), want) {
			t.Errorf("want %q in:\n%s", want, &text)
		}
		if err := dryrun.PrintPending(t.Context(), &text, s.pluginCluster("ingresses"), namespace, tplName); err == nil {
			t.Error("unreadable Ingresses were reported as removed")
		}
	})
}

func TestDryRun_PredictsGateOnResume(t *testing.T) {
	effort.SkipIfShort(t)
	for _, rollsBack := range []bool{false, true} {
		t.Run(fmt.Sprint("rollback=", rollsBack), func(t *testing.T) {
			runTenants(t, func(t *testing.T, s *tenants) {
				s.addSites("wiki", "news", "bank")
				s.restart()
				pass(time.Minute)
				pin := v1alpha1.PinCurrent
				if rollsBack {
					pin = s.firstCheckpoint()
					s.addSites("bad")
					pass(time.Minute)
				}
				s.setPin(pin)
				pass(time.Minute)
				for _, site := range []string{"wiki", "news", "bank"} {
					s.remove("Ingress", site+"/web")
				}
				var text strings.Builder
				s.must(dryrun.PrintPending(t.Context(), &text, s.pluginCluster(""), namespace, tplName))
				if strings.Contains(text.String(), "the removal check will refuse") != rollsBack {
					t.Errorf("wrong prediction:\n%s", &text)
				}
				s.setPin("")
				pass(2 * time.Minute)
				if rollsBack {
					s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", "the new configuration would remove 2 of 5 routes")
				} else {
					s.expectPrefixRows("wiki.example/ ", 0)
				}
			})
		})
	}
}

func TestDryRun_PrintsPendingSettingsAndAccess(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		const prefix = "nginx.ingress.kubernetes.io/"
		const password = prefix + "auth-type: basic, " + prefix + "auth-secret: users"
		const allowList = prefix + "whitelist-source-range: 10.0.0.0/8"
		manifest := func(site, annotations string) string {
			return manifestOf("Ingress", site+"/web", annotations, "ingressClassName: holdfast, rules: ["+rule(site+".example", "/", "web")+"]")
		}
		annotate := func(site, annotations string) { s.putYAML("Ingress", site+"/web", manifest(site, annotations)) }
		expect := func(unwanted string, wanted ...string) {
			t.Helper()
			var text strings.Builder
			s.must(dryrun.PrintPending(t.Context(), &text, s.pluginCluster(""), namespace, tplName))
			isMissing := func(want string) bool { return !strings.Contains(text.String(), want) }
			if slices.ContainsFunc(wanted, isMissing) || !isMissing(unwanted) {
				t.Errorf("want %q without %q in:\n%s", wanted, unwanted, &text)
			}
		}
		s.addSites("wiki", "bank")
		s.enableTLS("bank")
		ca, err := standin.Secret([]routes.Dependency{{Hosts: []string{"ca.example"}}}, time.Now())
		s.must(err)
		encode := base64.StdEncoding.EncodeToString
		s.putYAML("Secret", "edge/holdfast-fallback-certificate", "{type: Opaque, data: {tls.crt: "+encode(ca.Data["tls.crt"])+", tls.key: "+encode(ca.Data["tls.key"])+"}}")
		s.putYAML("Secret", "bank/ca", "data: {ca.crt: "+encode(ca.Data["ca.crt"])+"}")
		s.putYAML("Ingress", "bank/web", strings.Replace(manifest("bank", prefix+"auth-tls-secret: bank/ca"), "rules:", "tls: [{hosts: [bank.example], secretName: tls}], rules:", 1))
		s.putYAML("Secret", "blog/users", "data: {auth: "+encode([]byte("alice:$apr1$real.one$BBBBBBBBBBBBBBBBBBBBB."))+"}")
		annotate("blog", password)
		annotate("wiki", password) // its Secret is missing
		s.restart()
		s.setPin(v1alpha1.PinCurrent)
		pass(time.Minute)
		s.expectPrefixRows(",client-cert,", 1)
		expect("lose protection", "Affected Ingresses: 1, namespaces: 1. The comparison", "default certificate", "closed -> Service web:80", "uncertain")
		s.expectDryRun(s.dryRun(manifest("wiki", password+", "+allowList), ""), dryrun.Changes, "uncertain: it stays closed")

		annotate("shop", allowList)
		annotate("blog", "")
		settings := &s.spec.TemplatingSettings.ExtraContext.Raw
		*settings = bytes.Replace(*settings, []byte(`"TLSv1.2",`), nil, 1)
		s.spec.HAProxyConfig.Template += "\nuserlist admins\n  user a insecure-password hunter2\n"
		s.apply()
		pass(time.Minute)
		expect("hunter2", "added   ssl-default-bind-options ssl-min-ver TLSv1.3", "userlist admins",
			"Ingress shop/web:\n  * allowlist-source-range: (none) -> 10.0.0.0/8", "protection (1):\n  * Ingress blog/web: Authenticated (BasicAuth) -> Public")
	})
}
