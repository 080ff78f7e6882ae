package controller

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/render/watches"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// runBesideOtherClass runs a fleet with the sites shop and blog. The site "foreign" has the class "other".
func runBesideOtherClass(t *testing.T, test func(t *testing.T, s *tenants)) {
	t.Helper()
	runTenants(t, func(t *testing.T, s *tenants) {
		s.setSettings("{}")
		s.addApplication("foreign")
		s.issue("foreign/tls", nil)
		s.setIngressClass("foreign", "other")
		test(t, s)
	})
}

// setSettings replaces the spec by one with the given spec.ingress, in YAML.
func (s *tenants) setSettings(settings string) {
	s.spec = v1alpha1.HAProxyTemplateConfigSpec{PodSelector: s.spec.PodSelector}
	s.must(yaml.UnmarshalStrict([]byte(settings), &s.spec.Ingress))
}

// setIngressClass writes the Ingress of a site, with TLS. fields are further top-level fields, in YAML.
func (s *tenants) setIngressClass(site, class string, fields ...string) {
	s.putYAML("Ingress", site+"/web", fmt.Sprintf(`{spec: {ingressClassName: %s, tls: [{hosts: [%s.example], secretName: tls}], rules: [%s]}, %s}`,
		class, site, rule(site+".example", "/", "web"), strings.Join(fields, ",")))
}

// allObjects returns the objects that s.spec watches, whether or not they are in scope.
func (s *tenants) allObjects() render.Snapshot {
	spec, err := library.Expand(&s.spec, namespace)
	s.must(err)
	all := render.Snapshot{}
	for name, resource := range watches.Of(spec) {
		for _, gvr := range watchedKinds {
			if gvr.Resource != resource.Resources || name == "fallback" || name == "referenced" {
				continue
			}
			list, err := s.objects.client.Resource(gvr).List(s.t.Context(), metav1.ListOptions{})
			s.must(err)
			var kind render.Kind
			for i := range list.Items {
				kind.Objects = append(kind.Objects, &list.Items[i])
			}
			all[name] = kind
		}
	}
	return all
}

// expectColdRender checks that the pod runs what a new renderer makes of s.spec and the objects.
func (s *tenants) expectColdRender(objects render.Snapshot) {
	s.t.Helper()
	spec, err := library.Expand(&s.spec, namespace)
	s.must(err)
	renderer, err := render.Compile(&v1alpha1.HAProxyTemplateConfig{ObjectMeta: s.template().ObjectMeta, Spec: *spec})
	s.must(err)
	cold, err := renderer.Render(s.t.Context(), objects, render.Options{})
	s.must(err)
	output := cold.Output
	if renderer.Mode().StreamsEndpoints() {
		output, err = pack.Pack(output, contents.CountRoutes(output.Plan, output.Configuration), nil)
		s.must(err)
		output = output.Packed
	}
	loaded := s.pod.loaded()
	if got, want := loaded[len(loaded)-1], output.Plan.ID; want == "" || !strings.HasSuffix(got, want) {
		s.t.Errorf("the pod runs %s, but a cold render gives %s%s", got, want, s.conditions())
	}
}

func (s *tenants) expectNothingForeignStored() {
	s.t.Helper()
	if !s.stores(`"namespace":"shop"`) || s.stores(`"namespace":"foreign"`) {
		s.t.Error("the stored inputs must have the namespace shop, and not the namespace foreign")
	}
}

// expectCauses checks the causes of the newest change.
func (s *tenants) expectCauses(want ...string) {
	s.t.Helper()
	var got []string
	for _, c := range s.intent().History[0].Change.Causes {
		text := c.Kind + " " + c.Namespace + "/" + c.Name
		if c.Deleted {
			text += " deleted"
		}
		got = append(got, text)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("causes (-want +got):\n%s", diff)
	}
}

// statusRecorder records the last patch of each Ingress's status, by namespace, and does not apply it.
type statusRecorder struct {
	next    http.RoundTripper
	patches *sync.Map
}

func (r statusRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	path, isStatus := strings.CutSuffix(request.URL.Path, "/ingresses/web/status")
	if !isStatus {
		return r.next.RoundTrip(request)
	}
	patch, err := io.ReadAll(request.Body)
	r.patches.Store(path[strings.LastIndex(path, "/")+1:], string(patch))
	return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}, err
}

func TestScope_IngressEntersAndLeavesClass(t *testing.T) {
	runBesideOtherClass(t, func(t *testing.T, s *tenants) {
		s.statusPatches = &sync.Map{}
		expectAddresses := func(want string) {
			t.Helper()
			if got, _ := s.statusPatches.LoadAndDelete("foreign"); !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("status patch = %v, want %s", got, want)
			}
		}
		s.setSettings("publish: {addresses: [192.0.2.1]}")
		s.restart()
		s.expectNothingForeignStored()
		expectAddresses("<nil>")

		s.setIngressClass("foreign", "holdfast")
		pass(promptly)
		s.expectUp(0, "foreign")
		s.expectColdRender(s.allObjects())
		expectAddresses(`[{"ip":"192.0.2.1"}]`)

		s.setIngressClass("foreign", "other", "status: {loadBalancer: {ingress: [{ip: 192.0.2.1}, {ip: 192.0.2.2}]}}")
		pass(promptly)
		s.expectDown(0, "foreign")
		s.expectColdRender(s.allObjects())
		s.expectCauses("Ingress foreign/web")
		expectAddresses(`[{"ip":"192.0.2.2"}]`)

		s.restart(func() { s.remove("Ingress", "blog/web") })
		s.expectCauses("Ingress blog/web deleted")
		s.expectNothingForeignStored()
		expectAddresses("<nil>")
	})
}

func TestScope_FirstIngressFindsOlderServiceAndSecret(t *testing.T) {
	effort.SkipIfShort(t)
	for name, enter := range map[string]func(s *tenants){
		"new Ingress": func(s *tenants) {
			s.remove("Ingress", "foreign/web")
			s.setIngressClass("foreign", "holdfast")
			pass(promptly)
			s.expectCauses("Secret foreign/tls", "Ingress foreign/web", "Service foreign/web")
		},
		"annotation": func(s *tenants) {
			s.setIngressClass("foreign", "other", "metadata: {annotations: {kubernetes.io/ingress.class: holdfast}}")
		},
		"default class": func(s *tenants) {
			s.setIngressClass("foreign", "null")
			s.putYAML("IngressClass", "/holdfast", `metadata: {annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}`)
		},
		"additional class": func(s *tenants) { s.setSettings("additionalClasses: [other]") },
		"strict mode":      func(s *tenants) { s.setIngressClass("foreign", "holdfast") },
	} {
		t.Run(name, func(t *testing.T) {
			runBesideOtherClass(t, func(_ *testing.T, s *tenants) {
				s.spec.Recovery.Strict = name == "strict mode"
				s.issue("foreign/unused", nil)
				s.restart()
				renewed := s.issue("foreign/tls", nil)
				pass(promptly)
				s.always("the site is complete or absent", func(f files) bool {
					isComplete := s.isUp(f, "foreign") && presents("foreign.example", renewed)(f)
					return isComplete || !f.routes("foreign.example/", "foreign")
				})
				enter(s)
				sameLeader.do(s)
				s.expectUp(0, "foreign")
				s.expectColdRender(s.allObjects())
			})
		})
	}
}

func TestScope_SettingsAndTemplatesReachOtherNamespaces(t *testing.T) {
	effort.SkipIfShort(t)
	runBesideOtherClass(t, func(_ *testing.T, s *tenants) {
		s.restart()
		s.spec.Files = map[string]v1alpha1.Template{"all.txt": {Template: `{{ range resources "ingresses" }}saw-{{ .metadata.namespace }} {{ end }}`}}
		sameLeader.do(s)
		s.expectServed("saw-foreign")

		s.setSettings("tls: {defaultCertificate: {namespace: foreign, name: tls}}")
		s.restart()
		renewed := s.issue("foreign/tls", nil)
		pass(promptly)
		s.expectServed(renewed)
		s.expectColdRender(s.allObjects())
	})
}

const fewRoutes = "limits: {namespaces: {'*': {routes: 3}}}"

// exceedFewRoutes replaces the path of shop by too many others. The held edit closes the served path.
func (s *tenants) exceedFewRoutes(class string) {
	var rules []string
	for i := range 10 {
		rules = append(rules, rule("shop.example", fmt.Sprint("/", i), "web"))
	}
	s.putYAML("Ingress", "shop/web", fmt.Sprintf("spec: {ingressClassName: %s, rules: [%s]}", class, strings.Join(rules, ",")))
	pass(10 * time.Second)
	s.expectServed("shop.example/ " + rows.ClosedBackend)
	s.always("the old path is not open", func(f files) bool { return !f.routes("shop.example/", "shop") })
}

func TestScope_HeldIngressSurvivesFailover(t *testing.T) {
	effort.SkipIfShort(t)
	runBesideOtherClass(t, func(_ *testing.T, s *tenants) {
		s.setSettings(fewRoutes)
		s.restart()
		before := s.allObjects()
		s.exceedFewRoutes("holdfast")
		crashedLeader.do(s)
		s.expectOnlyHeld("ingresses shop/web")
		edit := s.allObjects().Diff(before)[0]
		s.expectColdRender(s.allObjects().With(map[render.ObjectKey]*unstructured.Unstructured{edit.Key: edit.Old}))
		s.expectNothingForeignStored()
	})
}

func TestScope_DroppedClassDoesNotReopenHeldIngress(t *testing.T) {
	effort.SkipIfShort(t)
	runBesideOtherClass(t, func(_ *testing.T, s *tenants) {
		s.addSites("wiki", "docs")
		s.setSettings(fewRoutes + "\nadditionalClasses: [second]")
		s.restart()
		s.exceedFewRoutes("second")
		s.setSettings(fewRoutes)
		sameLeader.do(s)
		s.expectColdRender(s.allObjects())
	})
}

func TestScope_MistypedClassMeetsGate(t *testing.T) {
	effort.SkipIfShort(t)
	for _, class := range []string{"holdfst", "other"} {
		t.Run(class, func(t *testing.T) {
			runBesideOtherClass(t, func(_ *testing.T, s *tenants) {
				s.addSites("wiki", "docs") // the gate compares counts
				s.restart()
				s.keepUp("shop", "blog")
				for i, d := range []disruption{sameLeader, crashedLeader} {
					s.setSettings("class: " + class)
					d.do(s)
					s.addSites(fmt.Sprint("site", i))
					s.enableTLS("shop", fmt.Sprintf("shop%d.example", i))
					pass(10 * time.Second)
					s.refusal("WouldRemoveRoutes")
					s.setSettings("{}")
					s.expectColdRender(s.allObjects())
					s.expectNothingForeignStored()
				}
			})
		})
	}
}

// A library that reads all watched objects also stores them.
func TestScope_UpgradeDropsStoredForeignObjects(t *testing.T) {
	effort.SkipIfShort(t)
	runBesideOtherClass(t, func(t *testing.T, s *tenants) {
		s.useRelease("v1", `{{ range resources "ingresses" }}{{ end }}`)
		s.restart()
		if !s.stores("foreign.example") {
			t.Fatal("the previous release has not stored the foreign Ingress")
		}
		s.keepUp("shop", "blog")
		s.library = &leader.Library{Release: "v2", Expand: library.Expand}
		s.restart()
		pass(2 * time.Minute)
		s.expectColdRender(s.allObjects())
		s.expectCauses(fencing.KindRelease + " /v2")
		s.expectNothingHeld()
		s.expectNothingForeignStored()
	})
}
