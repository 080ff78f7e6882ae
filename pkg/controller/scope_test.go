package controller_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/render/watches"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// runBesideOtherClass runs a fleet with the sites shop and blog. The site "foreign" has the class "other".
func runBesideOtherClass(t *testing.T, test func(t *testing.T, s *Tenants)) {
	t.Helper()
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.SetSettings("{}")
		s.AddApplication("foreign")
		s.Issue("foreign/tls", nil)
		setIngressClass(s, "foreign", "other")
		test(t, s)
	})
}

// setIngressClass writes the Ingress of a site, with TLS. fields are further top-level fields, in YAML.
func setIngressClass(s *Tenants, site, class string, fields ...string) {
	s.PutYAML("Ingress", site+"/web", fmt.Sprintf(`{spec: {ingressClassName: %s, tls: [{hosts: [%s.example], secretName: tls}], rules: [%s]}, %s}`,
		class, site, Rule(site+".example", "/", "web"), strings.Join(fields, ",")))
}

// allObjects returns the objects that s.Spec watches, whether or not they are in scope.
func allObjects(s *Tenants) render.Snapshot {
	spec, err := library.Expand(&s.Spec, Namespace)
	s.Must(err)
	all := render.Snapshot{}
	for name, resource := range watches.Of(spec) {
		for _, gvr := range WatchedKinds {
			if gvr.Resource != resource.Resources || name == "fallback" || name == "referenced" {
				continue
			}
			list, err := s.Objects.Client.Resource(gvr).List(s.T.Context(), metav1.ListOptions{})
			s.Must(err)
			var kind render.Kind
			for i := range list.Items {
				kind.Objects = append(kind.Objects, &list.Items[i])
			}
			all[name] = kind
		}
	}
	return all
}

// expectColdRender checks that the pod runs what a new renderer makes of s.Spec and the objects.
func expectColdRender(s *Tenants, objects render.Snapshot) {
	s.T.Helper()
	spec, err := library.Expand(&s.Spec, Namespace)
	s.Must(err)
	renderer, err := render.Compile(&v1alpha1.HAProxyTemplateConfig{ObjectMeta: s.Template().ObjectMeta, Spec: *spec})
	s.Must(err)
	cold, err := renderer.Render(s.T.Context(), objects, render.Options{})
	s.Must(err)
	output := cold.Output
	if renderer.Mode().StreamsEndpoints() {
		output, err = pack.Pack(output, contents.CountRoutes(output.Plan, output.Configuration), nil)
		s.Must(err)
		output = output.Packed
	}
	loaded := s.Pod.Loaded()
	if got, want := loaded[len(loaded)-1], output.Plan.ID; want == "" || !strings.HasSuffix(got, want) {
		s.T.Errorf("the pod runs %s, but a cold render gives %s%s", got, want, s.Conditions())
	}
}

func expectNothingForeignStored(s *Tenants) {
	s.T.Helper()
	if !s.StoresAsBase(`"namespace":"shop"`) || s.StoresAsBase(`"namespace":"foreign"`) {
		s.T.Error("the stored inputs must have the namespace shop, and not the namespace foreign")
	}
}

func TestScope_IngressEntersAndLeavesClass(t *testing.T) {
	runBesideOtherClass(t, func(t *testing.T, s *Tenants) {
		s.StatusPatches = &sync.Map{}
		expectAddresses := func(want string) {
			t.Helper()
			if got, _ := s.StatusPatches.LoadAndDelete("foreign"); !strings.Contains(fmt.Sprint(got), want) {
				t.Errorf("status patch = %v, want %s", got, want)
			}
		}
		s.SetSettings("publish: {addresses: [192.0.2.1]}")
		s.Restart()
		expectNothingForeignStored(s)
		expectAddresses("<nil>")

		setIngressClass(s, "foreign", "holdfast")
		Pass(Promptly)
		s.ExpectUp(0, "foreign")
		expectColdRender(s, allObjects(s))
		expectAddresses(`[{"ip":"192.0.2.1"}]`)

		setIngressClass(s, "foreign", "other", "status: {loadBalancer: {ingress: [{ip: 192.0.2.1}, {ip: 192.0.2.2}]}}")
		Pass(Promptly)
		s.ExpectDown(0, "foreign")
		expectColdRender(s, allObjects(s))
		s.ExpectCauses("Ingress foreign/web")
		expectAddresses(`[{"ip":"192.0.2.2"}]`)

		s.Restart(func() { s.Remove("Ingress", "blog/web") })
		s.ExpectCauses("Ingress blog/web deleted")
		expectNothingForeignStored(s)
		expectAddresses("<nil>")
	})
}

func TestScope_FirstIngressFindsOlderServiceAndSecret(t *testing.T) {
	effort.SkipIfShort(t)
	for name, enter := range map[string]func(s *Tenants){
		"new Ingress": func(s *Tenants) {
			s.Remove("Ingress", "foreign/web")
			setIngressClass(s, "foreign", "holdfast")
			Pass(Promptly)
			s.ExpectCauses("Secret foreign/tls", "Ingress foreign/web", "Service foreign/web")
		},
		"annotation": func(s *Tenants) {
			setIngressClass(s, "foreign", "other", "metadata: {annotations: {kubernetes.io/ingress.class: holdfast}}")
		},
		"default class": func(s *Tenants) {
			setIngressClass(s, "foreign", "null")
			s.PutYAML("IngressClass", "/holdfast", `metadata: {annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}`)
		},
		"additional class": func(s *Tenants) { s.SetSettings("additionalClasses: [other]") },
		"strict mode":      func(s *Tenants) { setIngressClass(s, "foreign", "holdfast") },
	} {
		t.Run(name, func(t *testing.T) {
			runBesideOtherClass(t, func(_ *testing.T, s *Tenants) {
				s.Spec.Recovery.Strict = name == "strict mode"
				s.Issue("foreign/unused", nil)
				s.Restart()
				renewed := s.Issue("foreign/tls", nil)
				Pass(Promptly)
				s.Always("the site is complete or absent", func(f Files) bool {
					isComplete := s.IsUp(f, "foreign") && Presents("foreign.example", renewed)(f)
					return isComplete || !f.Routes("foreign.example/", "foreign")
				})
				enter(s)
				SameLeader.Do(s)
				s.ExpectUp(0, "foreign")
				expectColdRender(s, allObjects(s))
			})
		})
	}
}

func TestScope_SettingsAndTemplatesReachOtherNamespaces(t *testing.T) {
	effort.SkipIfShort(t)
	runBesideOtherClass(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		s.Spec.Files = map[string]v1alpha1.Template{"all.txt": {Template: `{{ range resources "ingresses" }}saw-{{ .metadata.namespace }} {{ end }}`}}
		SameLeader.Do(s)
		s.ExpectServed("saw-foreign")

		s.SetSettings("tls: {defaultCertificate: {namespace: foreign, name: tls}}")
		s.Restart()
		renewed := s.Issue("foreign/tls", nil)
		Pass(Promptly)
		s.ExpectServed(renewed)
		expectColdRender(s, allObjects(s))
	})
}

const fewRoutes = "limits: {namespaces: {'*': {routes: 3}}}"

func TestScope_HeldIngressSurvivesFailover(t *testing.T) {
	effort.SkipIfShort(t)
	runBesideOtherClass(t, func(_ *testing.T, s *Tenants) {
		s.SetSettings(fewRoutes)
		s.Restart()
		before := allObjects(s)
		s.ExceedFewRoutes("holdfast")
		CrashedLeader.Do(s)
		s.ExpectOnlyHeld("ingresses shop/web")
		edit := allObjects(s).Diff(before)[0]
		expectColdRender(s, allObjects(s).With(map[render.ObjectKey]*unstructured.Unstructured{edit.Key: edit.Old}))
		expectNothingForeignStored(s)
	})
}

func TestScope_DroppedClassDoesNotReopenHeldIngress(t *testing.T) {
	effort.SkipIfShort(t)
	runBesideOtherClass(t, func(_ *testing.T, s *Tenants) {
		s.AddSites("wiki", "docs")
		s.SetSettings(fewRoutes + "\nadditionalClasses: [second]")
		s.Restart()
		s.ExceedFewRoutes("second")
		s.SetSettings(fewRoutes)
		SameLeader.Do(s)
		expectColdRender(s, allObjects(s))
	})
}

func TestScope_MistypedClassMeetsGate(t *testing.T) {
	effort.SkipIfShort(t)
	for _, class := range []string{"holdfst", "other"} {
		t.Run(class, func(t *testing.T) {
			runBesideOtherClass(t, func(_ *testing.T, s *Tenants) {
				s.AddSites("wiki", "docs") // the removal check compares counts
				s.Restart()
				s.KeepUp("shop", "blog")
				for i, d := range []Disruption{SameLeader, CrashedLeader} {
					s.SetSettings("class: " + class)
					d.Do(s)
					s.AddSites(fmt.Sprint("site", i))
					s.EnableTLS("shop", fmt.Sprintf("shop%d.example", i))
					Pass(10 * time.Second)
					s.Refusal("WouldRemoveRoutes")
					s.SetSettings("{}")
					expectColdRender(s, allObjects(s))
					expectNothingForeignStored(s)
				}
			})
		})
	}
}

// A built-in template that reads all watched objects also stores them.
func TestScope_UpgradeDropsStoredForeignObjects(t *testing.T) {
	effort.SkipIfShort(t)
	runBesideOtherClass(t, func(t *testing.T, s *Tenants) {
		s.UseRelease("v1", `{{ range resources "ingresses" }}{{ end }}`)
		s.Restart()
		if !s.Stores("foreign.example") {
			t.Fatal("the previous release has not stored the foreign Ingress")
		}
		s.KeepUp("shop", "blog")
		s.Library = &leader.Library{Release: "v2", Expand: library.Expand}
		s.Restart()
		Pass(2 * time.Minute)
		expectColdRender(s, allObjects(s))
		s.ExpectCauses(fencing.KindRelease + " /v2")
		s.ExpectNothingHeld()
		expectNothingForeignStored(s)
	})
}
