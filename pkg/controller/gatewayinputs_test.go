package controller

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	gatewaySettings = "gatewayAPI: {}\npublish: {addresses: [192.0.2.1]}\n"
	// tenantListener admits the namespaces with the label "tenant".
	tenantListener = "{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {tenant: 'true'}}}}}"
	kindCRD        = "CustomResourceDefinition"
	routeCRD       = "httproutes.gateway.networking.k8s.io"
)

// runGateways creates the Gateway edge/public, and HTTPRoutes for the sites shop and blog. All objects are in fakeapi.
// It starts no controller.
func runGateways(t *testing.T, test func(t *testing.T, s *tenants)) {
	t.Helper()
	runScenario(t, func(t *testing.T, base *scenario) {
		s := &tenants{scenario: base, proxies: []*proxyPod{base.pod}, subnets: map[string]int{}}
		s.objects = nil
		s.must(s.server.InstallGatewayAPI())
		s.setSettings(gatewaySettings)
		s.setListeners(tenantListener)
		s.addRouteSites("shop", "blog")

		test(t, s)
		for _, check := range s.atEnd {
			check()
		}
	})
}

func (s *tenants) setListeners(listeners ...string) {
	s.putYAML("Gateway", "edge/public", "spec: {gatewayClassName: holdfast, listeners: ["+strings.Join(listeners, ",")+"]}")
}

func (s *tenants) addRouteSites(sites ...string) {
	for _, site := range sites {
		s.putYAML("Namespace", "/"+site, "metadata: {labels: {tenant: 'true'}}")
		s.addApplication(site)
		s.setRoute(site, site, "")
	}
}

// setRoute leads a site to the Service web of a namespace.
func (s *tenants) setRoute(site, backend, annotations string, moreRules ...string) {
	s.putYAML("HTTPRoute", site+"/web", fmt.Sprintf(`{metadata: {annotations: {%s}}, spec: {parentRefs: [{namespace: edge, name: public}],
		hostnames: [%s.example], rules: [{backendRefs: [{namespace: %s, name: web, port: 80}]}, %s]}}`, annotations, site, backend, strings.Join(moreRules, ",")))
}

// grantToShop lets the routes of shop use a Service of the namespace api.
func (s *tenants) grantToShop(service, annotations string) {
	s.putYAML("ReferenceGrant", "api/shop", `{metadata: {annotations: {`+annotations+`}},
		spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], to: [{group: '', kind: Service, name: `+service+`}]}}`)
}

func (s *tenants) routeShopToAPI() {
	s.addApplication("api")
	s.grantToShop("web", "")
	s.setRoute("shop", "api", "")
}

// reaches returns a test for a route of the Gateways that leads to the Service of a namespace.
func reaches(namespace string) func(files) bool {
	return func(f files) bool { return bytes.Contains(f[rows.TablesMap], []byte(namespace+"_web_80")) }
}

func (s *tenants) keepReaching(namespaces ...string) {
	s.t.Helper()
	for _, name := range namespaces {
		s.always("a route reaches "+name, reaches(name))
	}
}

func (s *tenants) expectUnreachable(limit time.Duration, namespace string) {
	s.t.Helper()
	s.within(limit, "no route reaches "+namespace, func(f files) bool { return f != nil && !reaches(namespace)(f) })
}

func (s *tenants) expectNoRender(during func()) {
	s.t.Helper()
	renders := s.leader.metrics.Renders.WithLabelValues("accepted")
	before := testutil.ToFloat64(renders)
	during()
	pass(70 * time.Second) // includes a resync
	if got := testutil.ToFloat64(renders) - before; got > 0 {
		s.t.Errorf("got %v renders, want none", got)
	}
}

func (s *tenants) deleteGatewayCRDs() {
	for _, resource := range []string{"gateways", "httproutes", "grpcroutes", "referencegrants"} {
		s.remove(kindCRD, "/"+resource+".gateway.networking.k8s.io")
	}
}

func TestGatewayInputs_Scope(t *testing.T) {
	runGateways(t, func(t *testing.T, s *tenants) {
		s.addApplication("api")
		s.setRoute("shop", "api", "")
		s.restart()
		s.keepReaching("blog")

		s.expectNoRender(func() {
			s.putYAML("Namespace", "/foreign", "{}")
			s.addApplication("foreign")
			s.putYAML("Gateway", "foreign/own", "spec: {gatewayClassName: other}")
			s.putYAML("GRPCRoute", "foreign/web", "spec: {parentRefs: [{name: own}], rules: [{backendRefs: [{name: web, port: 80}]}]}")
			s.putYAML("HTTPRoute", "foreign/mesh", "spec: {parentRefs: [{group: '', kind: Service, name: web}]}")
			s.putYAML("ReferenceGrant", "api/foreign", "spec: {from: [{namespace: foreign}]}")
		})
		if s.stores("foreign") || s.stores(`"resource":"services","namespace":"api"`) {
			t.Error("the stored inputs have objects of another class, or a Service without a grant")
		}

		s.grantToShop("web", "")
		s.within(promptly, "the grant opens the route", reaches("api"))
		s.putYAML("Gateway", "foreign/own", "spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, hostname: foreign.example}]}")
		s.within(promptly, "the route enters with its Gateway", reaches("foreign"))

		s.remove("Gateway", "foreign/own")
		s.expectUnreachable(promptly, "foreign")
		pass(time.Minute)
		if !s.stores(`"resource":"holdfast.grpcroutes"`) {
			t.Error("the route has left the scope, although its Gateway is only missing")
		}

		s.putYAML("Gateway", "foreign/own", "spec: {gatewayClassName: other}")
		pass(time.Minute)
		if s.stores(`"resource":"holdfast.grpcroutes"`) {
			t.Error("the route is still an input, although its Gateway has another class")
		}
	})
}

func TestGatewayInputs_StatusIsNoInput(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.restart()
		s.expectNoRender(func() {
			patch := []byte(`{"status":{"note":"by-another-controller"}}`)
			for kind, name := range map[string]types.NamespacedName{"HTTPRoute": {Namespace: "shop", Name: "web"}, "Gateway": {Namespace: "edge", Name: "public"}} {
				_, err := s.clientFor(kind, name.Namespace).Patch(t.Context(), name.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
				s.must(err)
			}
		})

		s.restart(func() { s.addRouteSites("wiki") })
		if s.stores("by-another-controller") {
			t.Error("the stored inputs have a status")
		}
	})
}

func TestGatewayInputs_RevocationWhileRouteIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for name, revoke := range map[string]func(s *tenants){
		"deleted grant":   func(s *tenants) { s.remove("ReferenceGrant", "api/shop") },
		"edited grant":    func(s *tenants) { s.grantToShop("other", "") },
		"deleted Gateway": func(s *tenants) { s.remove("Gateway", "edge/public") },
		"edited Gateway":  func(s *tenants) { s.setListeners("{name: http, protocol: HTTP, port: 80}") },
		"removed label":   func(s *tenants) { s.putYAML("Namespace", "/shop", "{}") },
	} {
		t.Run(name, func(t *testing.T) {
			runGateways(t, func(_ *testing.T, s *tenants) {
				s.setSettings(gatewaySettings + "limits: {namespaces: {shop: {routes: 8}}}")
				s.routeShopToAPI()
				s.restart()
				var tooMany []string
				for i := range 15 {
					tooMany = append(tooMany, fmt.Sprintf("{matches: [{path: {value: /%d}}], backendRefs: [{name: web, port: 80}]}", i))
				}
				s.setRoute("shop", "api", "", tooMany...)
				s.restart()
				s.expectOnlyHeld("holdfast.httproutes shop/web")
				s.within(0, "the earlier revision is served", reaches("api"))

				revoke(s)
				s.expectUnreachable(promptly, "api")
				s.addProxy()
				s.expectUnreachable(promptly, "api")
			})
		})
	}
}

func TestGatewayInputs_HeldEditRevokes(t *testing.T) {
	effort.SkipIfShort(t)
	for resource, revoke := range map[string]func(s *tenants){
		"holdfast.referencegrants": func(s *tenants) { s.grantToShop("other", "tag: faulty") },
		"holdfast.namespaces":      func(s *tenants) { s.putYAML("Namespace", "/shop", "metadata: {annotations: {tag: faulty}}") },
		"holdfast.gateways": func(s *tenants) {
			s.putYAML("Gateway", "edge/public", "{metadata: {annotations: {tag: faulty}}, spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80}]}}")
		},
	} {
		t.Run(resource, func(t *testing.T) {
			runGateways(t, func(_ *testing.T, s *tenants) {
				s.customizeLibrary()
				s.spec.HAProxyConfig.Template += "\n" + strings.Replace(ingressTags, "ingresses", resource, 1)
				s.routeShopToAPI()
				s.restart()
				s.within(0, "the route is served", reaches("api"))

				revoke(s)
				s.expectUnreachable(promptly, "api")
				s.always("it stays revoked", func(f files) bool { return !reaches("api")(f) })
				s.restart()
				s.expectOnlyHeld(resource)
			})
		})
	}
}

func TestGatewayInputs_FailingReadChangesNothing(t *testing.T) {
	effort.SkipIfShort(t)
	for resource, err := range map[string]error{
		"referencegrants":           apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied")),
		"namespaces":                apierrors.NewServiceUnavailable("overloaded"),
		"customresourcedefinitions": apierrors.NewServiceUnavailable("overloaded"),
	} {
		t.Run(resource, func(t *testing.T) {
			runGateways(t, func(t *testing.T, s *tenants) {
				s.routeShopToAPI()
				s.restart()
				s.keepReaching("api", "blog")
				planID := s.intent().PlanID
				s.server.ResetRequests()

				s.failRequests(err, func(c fakeapi.Call) bool { return c.Resource == resource })
				s.restart()
				s.expectNewPodStarts()
				s.expectCondition(v1alpha1.ConditionValidated, "", err.Error())

				s.server.Hooks(fakeapi.Hooks{})
				pass(time.Minute)
				s.expectCondition(v1alpha1.ConditionValidated, "True")
				writesStatus := func(r fakeapi.Request) bool { return r.Writes() && r.Group == watchedKinds["Gateway"].Group }
				if s.intent().PlanID != planID || slices.ContainsFunc(s.server.Requests(), writesStatus) {
					t.Error("the output or a status has changed")
				}
			})
		})
	}
}

func TestGatewayInputs_DeletedCRDRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	for _, d := range []disruption{sameLeader, newLeader} {
		t.Run(d.name, func(t *testing.T) {
			runGateways(t, func(_ *testing.T, s *tenants) {
				s.restart()
				s.keepReaching("shop", "blog")

				s.putYAML(kindCRD, "/"+routeCRD, "metadata: {finalizers: [example.org/cleanup]}")
				s.remove(kindCRD, "/"+routeCRD)
				s.remove("HTTPRoute", "shop/web")
				d.do(s)
				s.expectCondition(v1alpha1.ConditionValidated, "", "InputUnavailable", routeCRD)
				s.expectNewPodStarts()

				s.deleteGatewayCRDs()
				s.putYAML(kindCRD, "/"+routeCRD, "{}")
				s.must(s.server.InstallGatewayAPI())
				d.do(s)
				s.refusal("WouldRemoveRoutes")
				s.expectNewPodStarts()

				s.setListeners(tenantListener)
				s.setRoute("shop", "shop", "")
				d.do(s)
				s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", routeCRD, "blog/web")

				s.setRoute("blog", "blog", "")
				pass(10 * time.Second)
				s.expectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestGatewayInputs_OverrideAcceptsReinstalledCRD(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.spec.Recovery.Strict = true
		s.restart()
		s.restart(func() {
			s.remove(kindCRD, "/"+routeCRD)
			s.must(s.server.InstallGatewayAPI())
			s.setRoute("shop", "shop", "")
		})
		s.within(0, "the lost route is served", reaches("blog"))

		s.override(s.refusal("WouldRemoveRoutes"))
		s.expectUnreachable(promptly, "blog")
		s.remove("HTTPRoute", "shop/web")
		s.expectUnreachable(promptly, "shop")
	})
}

func TestGatewayInputs_TurningOnAndOff(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.deleteGatewayCRDs()
		s.setSettings("{}")
		s.addSites("wiki")
		s.server.ResetRequests()
		s.restart()
		s.keepUp("wiki")
		for _, r := range s.server.Requests() {
			if r.Group == watchedKinds["Gateway"].Group || r.Group == watchedKinds[kindCRD].Group {
				t.Errorf("a fleet without gatewayAPI has requested %s", r.Resource)
			}
		}

		s.setSettings(gatewaySettings)
		for i, d := range []disruption{sameLeader, newLeader} {
			d.do(s)
			s.expectCondition(v1alpha1.ConditionValidated, "", "InputUnavailable", "CRD gateways.gateway.networking.k8s.io")
			s.addSites(fmt.Sprint("site", i))
			s.expectUp(promptly, fmt.Sprint("site", i))
		}

		s.must(s.server.InstallGatewayAPI())
		s.setListeners(tenantListener)
		s.setRoute("shop", "shop", "")
		pass(30 * time.Second)
		s.within(0, "the route is served", reaches("shop"))

		s.deleteGatewayCRDs()
		s.setSettings("{}")
		sameLeader.do(s)
		s.override(s.refusal("WouldRemoveRoutes"))
		pass(30 * time.Second)
		s.expectUnreachable(0, "shop")
		s.expectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestGatewayInputs_TypoMeetsGateAmongIngresses(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		for i := range 18 {
			s.addSites(fmt.Sprint("site", i))
		}
		s.restart()
		s.keepReaching("shop", "blog")

		for _, settings := range []string{"gatewayAPI: {class: holdfst}", "gatewayAPI: {gateways: [edge/publik]}", "{}"} {
			s.setSettings(settings)
			sameLeader.do(s)
			s.refusal("WouldRemoveRoutes")
		}
		s.restart()
		s.refusal("WouldRemoveRoutes")
	})
}

func TestGatewayInputs_SecretsAreWatchedByName(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		const password = "nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: "
		for _, name := range []string{"first", "second"} {
			s.putYAML("Secret", "shop/"+name, "data: {auth: "+base64.StdEncoding.EncodeToString([]byte(name+":{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="))+"}")
		}
		s.setRoute("shop", "shop", password+"first")
		certificate := s.issue("pki/typed", nil)
		typed, err := s.clientFor("Secret", "pki").Get(t.Context(), "typed", metav1.GetOptions{})
		s.must(err)
		s.put("Secret", "pki/opaque", map[string]any{"data": typed.Object["data"]})
		s.setListeners(tenantListener, "{name: https, protocol: HTTPS, port: 443, hostname: pki.example, tls: {certificateRefs: [{namespace: pki, name: opaque}]}}")
		s.server.ResetRequests()
		s.restart()
		s.keepReaching("shop")
		if slices.ContainsFunc(s.server.Requests(), func(r fakeapi.Request) bool { return r.Namespace == "pki" }) {
			t.Error("a Secret is watched without a grant")
		}

		s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Resource == "secrets" && c.Namespace == "shop" {
				time.Sleep(time.Second)
			}
			return nil
		}})
		s.setRoute("shop", "shop", password+"second")
		s.putYAML("ReferenceGrant", "pki/edge", "spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: edge}], to: [{group: '', kind: Secret}]}")
		pass(10 * time.Second)
		s.expectServed(certificate, "second:")
	})
}

func TestGatewayInputs_DefaultOfNewerCRDIsNoEdit(t *testing.T) {
	runGateways(t, func(_ *testing.T, s *tenants) {
		// The fake API server applies no defaults.
		setRoute := func(site, future string) {
			s.putYAML("HTTPRoute", site+"/web", `spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [`+site+`.example],
				rules: [{future: `+future+`, backendRefs: [{name: web, port: 80}]}]}`)
		}
		s.restart()
		s.keepReaching("shop")

		s.putYAML(kindCRD, "/"+routeCRD, `spec: {versions: [{name: v1, schema: {openAPIV3Schema:
			{properties: {spec: {properties: {rules: {items: {properties: {future: {default: lax}}}}}}}}}}]}`)
		s.failRequests(apierrors.NewServiceUnavailable("overloaded"), func(c fakeapi.Call) bool { return c.Name == routeCRD && !c.MetadataOnly })
		setRoute("shop", "lax")
		setRoute("blog", "lax")
		pass(2 * time.Minute)
		s.expectCondition(v1alpha1.ConditionValidated, "True")

		s.server.Hooks(fakeapi.Hooks{})
		pass(time.Minute)
		s.restart()
		s.addRouteSites("wiki")
		setRoute("wiki", "lax")
		pass(10 * time.Second)
		s.within(0, "a new route is served", reaches("wiki"))

		edit := manifestOf("HTTPRoute", "wiki/web", "", `parentRefs: [{namespace: edge, name: public}], hostnames: [wiki.example],
			rules: [{backendRefs: [{name: web, port: 80}]}]`)
		s.expectDryRun(s.dryRunOn(s.directCluster(), edit, ""), dryrun.NoChange, "")
		s.failRequests(errors.New("denied"), func(c fakeapi.Call) bool { return c.Name == routeCRD && !c.MetadataOnly })
		s.expectDryRun(s.dryRunOn(s.directCluster(), edit, ""), dryrun.NotChecked, "the defaults of a newer CRD")
		s.server.Hooks(fakeapi.Hooks{})

		setRoute("blog", "strict")
		s.expectUnreachable(promptly, "blog")
	})
}

func TestGatewayInputs_DeletionNeedsOnlyMetadataOfCRD(t *testing.T) {
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.restart()
		slow := apierrors.NewTimeoutError("slow", 0)
		s.failRequests(slow, func(c fakeapi.Call) bool { return c.Name == routeCRD })
		s.remove("HTTPRoute", "shop/web")
		pass(10 * time.Second)
		s.within(0, "the deletion waits", reaches("shop"))

		s.failRequests(slow, func(c fakeapi.Call) bool { return c.Name == routeCRD && !c.MetadataOnly })
		s.expectUnreachable(5*time.Second, "shop")
	})
}
