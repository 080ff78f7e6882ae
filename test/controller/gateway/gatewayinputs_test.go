package gateway

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func deleteGatewayCRDs(s *Tenants) {
	for _, resource := range []string{"gateways", "httproutes", "grpcroutes", "referencegrants"} {
		s.Remove(KindCRD, "/"+resource+".gateway.networking.k8s.io")
	}
}

func TestGatewayInputs_Scope(t *testing.T) {
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.AddApplication("api")
		s.SetRoute("shop", "api", "")
		s.Restart()
		s.KeepReaching("blog")

		s.ExpectNoRender(func() {
			s.PutYAML("Namespace", "/foreign", "{}")
			s.AddApplication("foreign")
			s.PutYAML("Gateway", "foreign/own", "spec: {gatewayClassName: other}")
			s.PutYAML("GRPCRoute", "foreign/web", "spec: {parentRefs: [{name: own}], rules: [{backendRefs: [{name: web, port: 80}]}]}")
			s.PutYAML("HTTPRoute", "foreign/mesh", "spec: {parentRefs: [{group: '', kind: Service, name: web}]}")
			s.PutYAML("ReferenceGrant", "api/foreign", "spec: {from: [{namespace: foreign}]}")
		})
		if s.Stores("foreign") || s.Stores(`"resource":"services","namespace":"api"`) {
			t.Error("the stored inputs have objects of another class, or a Service without a grant")
		}

		s.GrantToShop("web", "")
		s.Within(Promptly, "the grant opens the route", Reaches("api"))
		s.PutYAML("Gateway", "foreign/own", "spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, hostname: foreign.example}]}")
		s.Within(Promptly, "the route enters with its Gateway", Reaches("foreign"))

		s.Remove("Gateway", "foreign/own")
		s.ExpectUnreachable(Promptly, "foreign")
		Pass(time.Minute)
		if !s.StoresAsBase(`"resource":"holdfast.grpcroutes"`) {
			t.Error("the route has left the scope, although its Gateway is only missing")
		}

		s.PutYAML("Gateway", "foreign/own", "spec: {gatewayClassName: other}")
		Pass(time.Minute)
		if s.StoresAsBase(`"resource":"holdfast.grpcroutes"`) {
			t.Error("the route is still an input, although its Gateway has another class")
		}
	})
}

func TestGatewayInputs_StatusIsNoInput(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.Restart()
		s.ExpectNoRender(func() {
			patch := []byte(`{"status":{"note":"by-another-controller"}}`)
			for kind, name := range map[string]types.NamespacedName{"HTTPRoute": {Namespace: "shop", Name: "web"}, "Gateway": {Namespace: "edge", Name: "public"}} {
				_, err := s.ClientFor(kind, name.Namespace).Patch(t.Context(), name.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
				s.Must(err)
			}
		})

		s.Restart(func() { s.AddRouteSites("wiki") })
		if s.Stores("by-another-controller") {
			t.Error("the stored inputs have a status")
		}
	})
}

func TestGatewayInputs_RevocationWhileRouteIsHeld(t *testing.T) {
	effort.SkipIfShort(t)
	for name, revoke := range map[string]func(s *Tenants){
		"deleted grant":   func(s *Tenants) { s.Remove("ReferenceGrant", "api/shop") },
		"edited grant":    func(s *Tenants) { s.GrantToShop("other", "") },
		"deleted Gateway": func(s *Tenants) { s.Remove("Gateway", "edge/public") },
		"edited Gateway":  func(s *Tenants) { s.SetListeners("{name: http, protocol: HTTP, port: 80}") },
		"removed label":   func(s *Tenants) { s.PutYAML("Namespace", "/shop", "{}") },
	} {
		t.Run(name, func(t *testing.T) {
			RunGateways(t, func(_ *testing.T, s *Tenants) {
				s.SetSettings(GatewaySettings + "limits: {namespaces: {shop: {routes: 8}}}")
				s.RouteShopToAPI()
				s.Restart()
				var tooMany []string
				for i := range 15 {
					tooMany = append(tooMany, fmt.Sprintf("{matches: [{path: {value: /%d}}], backendRefs: [{name: web, port: 80}]}", i))
				}
				s.SetRoute("shop", "api", "", tooMany...)
				s.Restart()
				s.ExpectOnlyHeld("holdfast.httproutes shop/web")
				s.Within(0, "the earlier revision is served", Reaches("api"))

				revoke(s)
				s.ExpectUnreachable(Promptly, "api")
				s.AddProxy()
				s.ExpectUnreachable(Promptly, "api")
			})
		})
	}
}

func TestGatewayInputs_HeldEditRevokes(t *testing.T) {
	effort.SkipIfShort(t)
	for resource, revoke := range map[string]func(s *Tenants){
		"holdfast.referencegrants": func(s *Tenants) { s.GrantToShop("other", "tag: faulty") },
		"holdfast.namespaces": func(s *Tenants) {
			s.PutYAML("Namespace", "/shop", "metadata: {annotations: {tag: faulty}}")
		},
		"holdfast.gateways": func(s *Tenants) {
			s.PutYAML("Gateway", "edge/public", "{metadata: {annotations: {tag: faulty}}, spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80}]}}")
		},
	} {
		t.Run(resource, func(t *testing.T) {
			RunGateways(t, func(_ *testing.T, s *Tenants) {
				s.CustomizeLibrary()
				s.Spec.HAProxyConfig.Template += "\n" + strings.Replace(IngressTags, "ingresses", resource, 1)
				s.RouteShopToAPI()
				s.Restart()
				s.Within(0, "the route is served", Reaches("api"))

				revoke(s)
				s.ExpectUnreachable(Promptly, "api")
				s.Always("it stays revoked", func(f Files) bool { return !Reaches("api")(f) })
				s.Restart()
				s.ExpectOnlyHeld(resource)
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
			RunGateways(t, func(t *testing.T, s *Tenants) {
				s.RouteShopToAPI()
				s.Restart()
				s.KeepReaching("api", "blog")
				planID := s.Intent().PlanID
				s.Server.ResetRequests()

				s.FailRequests(err, func(c fakeapi.Call) bool { return c.Resource == resource })
				s.Restart()
				s.ExpectNewPodStarts()
				s.ExpectCondition(v1alpha1.ConditionValidated, "", err.Error())

				s.Server.Hooks(fakeapi.Hooks{})
				Pass(time.Minute)
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
				writesStatus := func(r fakeapi.Request) bool {
					return r.Writes() && r.Group == WatchedKinds["Gateway"].Group
				}
				if s.Intent().PlanID != planID || slices.ContainsFunc(s.Server.Requests(), writesStatus) {
					t.Error("the output or a status has changed")
				}
			})
		})
	}
}

func TestGatewayInputs_DeletedCRDRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	for _, d := range []Disruption{SameLeader, NewLeader} {
		t.Run(d.Name, func(t *testing.T) {
			RunGateways(t, func(_ *testing.T, s *Tenants) {
				s.Restart()
				s.KeepReaching("shop", "blog")

				s.PutYAML(KindCRD, "/"+RouteCRD, "metadata: {finalizers: [example.org/cleanup]}")
				s.Remove(KindCRD, "/"+RouteCRD)
				s.Remove("HTTPRoute", "shop/web")
				d.Do(s)
				s.ExpectCondition(v1alpha1.ConditionValidated, "", "InputUnavailable", RouteCRD)
				s.ExpectNewPodStarts()

				deleteGatewayCRDs(s)
				s.PutYAML(KindCRD, "/"+RouteCRD, "{}")
				s.Must(s.Server.InstallGatewayAPI())
				d.Do(s)
				s.Refusal("WouldRemoveRoutes")
				s.ExpectNewPodStarts()

				s.SetListeners(TenantListener)
				s.SetRoute("shop", "shop", "")
				d.Do(s)
				s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", RouteCRD, "blog/web")

				s.SetRoute("blog", "blog", "")
				Pass(10 * time.Second)
				s.ExpectCondition(v1alpha1.ConditionValidated, "True")
			})
		})
	}
}

func TestGatewayInputs_OverrideAcceptsReinstalledCRD(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.Spec.Recovery.Strict = true
		s.Restart()
		s.Restart(func() {
			s.Remove(KindCRD, "/"+RouteCRD)
			s.Must(s.Server.InstallGatewayAPI())
			s.SetRoute("shop", "shop", "")
		})
		s.Within(0, "the lost route is served", Reaches("blog"))

		s.Override(s.Refusal("WouldRemoveRoutes"))
		s.ExpectUnreachable(Promptly, "blog")
		s.Remove("HTTPRoute", "shop/web")
		s.ExpectUnreachable(Promptly, "shop")
	})
}

func TestGatewayInputs_TurningOnAndOff(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		deleteGatewayCRDs(s)
		s.SetSettings("{}")
		s.AddSites("wiki")
		s.Server.ResetRequests()
		s.Restart()
		s.KeepUp("wiki")
		for _, r := range s.Server.Requests() {
			if r.Group == WatchedKinds["Gateway"].Group || r.Group == WatchedKinds[KindCRD].Group {
				t.Errorf("a fleet without gatewayAPI has requested %s", r.Resource)
			}
		}

		s.SetSettings(GatewaySettings)
		for i, d := range []Disruption{SameLeader, NewLeader} {
			d.Do(s)
			s.ExpectCondition(v1alpha1.ConditionValidated, "", "InputUnavailable", "CRD gateways.gateway.networking.k8s.io")
			s.AddSites(fmt.Sprint("site", i))
			s.ExpectUp(Promptly, fmt.Sprint("site", i))
		}

		s.Must(s.Server.InstallGatewayAPI())
		s.SetListeners(TenantListener)
		s.SetRoute("shop", "shop", "")
		Pass(30 * time.Second)
		s.Within(0, "the route is served", Reaches("shop"))

		deleteGatewayCRDs(s)
		s.SetSettings("{}")
		SameLeader.Do(s)
		s.Override(s.Refusal("WouldRemoveRoutes"))
		Pass(30 * time.Second)
		s.ExpectUnreachable(0, "shop")
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")
	})
}

func TestGatewayInputs_TypoMeetsGateAmongIngresses(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		for i := range 18 {
			s.AddSites(fmt.Sprint("site", i))
		}
		s.Restart()
		s.KeepReaching("shop", "blog")

		for _, settings := range []string{"gatewayAPI: {class: holdfst}", "gatewayAPI: {gateways: [edge/publik]}", "{}"} {
			s.SetSettings(settings)
			SameLeader.Do(s)
			s.Refusal("WouldRemoveRoutes")
		}
		s.Restart()
		s.Refusal("WouldRemoveRoutes")
	})
}

func TestGatewayInputs_SecretsAreWatchedByName(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		const password = "nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: "
		for _, name := range []string{"first", "second"} {
			s.PutYAML("Secret", "shop/"+name, "data: {auth: "+base64.StdEncoding.EncodeToString([]byte(name+":{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="))+"}")
		}
		s.SetRoute("shop", "shop", password+"first")
		certificate := s.Issue("pki/typed", nil)
		typed, err := s.ClientFor("Secret", "pki").Get(t.Context(), "typed", metav1.GetOptions{})
		s.Must(err)
		s.Put("Secret", "pki/opaque", map[string]any{"data": typed.Object["data"]})
		s.SetListeners(TenantListener, "{name: https, protocol: HTTPS, port: 443, hostname: pki.example, tls: {certificateRefs: [{namespace: pki, name: opaque}]}}")
		s.Server.ResetRequests()
		s.Restart()
		s.KeepReaching("shop")
		if slices.ContainsFunc(s.Server.Requests(), func(r fakeapi.Request) bool { return r.Namespace == "pki" }) {
			t.Error("a Secret is watched without a grant")
		}

		s.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Resource == "secrets" && c.Namespace == "shop" {
				time.Sleep(time.Second)
			}
			return nil
		}})
		s.SetRoute("shop", "shop", password+"second")
		s.PutYAML("ReferenceGrant", "pki/edge", "spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: edge}], to: [{group: '', kind: Secret}]}")
		Pass(10 * time.Second)
		s.ExpectServed(certificate, "second:")
	})
}

func TestGatewayInputs_DefaultOfNewerCRDIsNoEdit(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		// The fake API server applies no defaults.
		setRoute := func(site, future string) {
			s.PutYAML("HTTPRoute", site+"/web", `spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [`+site+`.example],
				rules: [{future: `+future+`, backendRefs: [{name: web, port: 80}]}]}`)
		}
		s.Restart()
		s.KeepReaching("shop")

		s.PutYAML(KindCRD, "/"+RouteCRD, `spec: {versions: [{name: v1, schema: {openAPIV3Schema:
			{properties: {spec: {properties: {rules: {items: {properties: {future: {default: lax}}}}}}}}}}]}`)
		s.FailRequests(apierrors.NewServiceUnavailable("overloaded"), func(c fakeapi.Call) bool { return c.Name == RouteCRD && !c.MetadataOnly })
		setRoute("shop", "lax")
		setRoute("blog", "lax")
		Pass(2 * time.Minute)
		s.ExpectCondition(v1alpha1.ConditionValidated, "True")

		s.Server.Hooks(fakeapi.Hooks{})
		Pass(time.Minute)
		s.Restart()
		s.AddRouteSites("wiki")
		setRoute("wiki", "lax")
		Pass(10 * time.Second)
		s.Within(0, "a new route is served", Reaches("wiki"))

		edit := ManifestOf("HTTPRoute", "wiki/web", "", `parentRefs: [{namespace: edge, name: public}], hostnames: [wiki.example],
			rules: [{backendRefs: [{name: web, port: 80}]}]`)
		s.ExpectDryRun(s.DryRunOn(s.DirectCluster(), edit, ""), dryrun.NoChange, "")
		s.FailRequests(errors.New("denied"), func(c fakeapi.Call) bool { return c.Name == RouteCRD && !c.MetadataOnly })
		s.ExpectDryRun(s.DryRunOn(s.DirectCluster(), edit, ""), dryrun.NotChecked, "the defaults of a newer CRD")
		s.Server.Hooks(fakeapi.Hooks{})

		setRoute("blog", "strict")
		s.ExpectUnreachable(Promptly, "blog")
	})
}

func TestGatewayInputs_DeletionNeedsOnlyMetadataOfCRD(t *testing.T) {
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.Restart()
		slow := apierrors.NewTimeoutError("slow", 0)
		s.FailRequests(slow, func(c fakeapi.Call) bool { return c.Name == RouteCRD })
		s.Remove("HTTPRoute", "shop/web")
		Pass(10 * time.Second)
		s.Within(0, "the deletion waits", Reaches("shop"))

		s.FailRequests(slow, func(c fakeapi.Call) bool { return c.Name == RouteCRD && !c.MetadataOnly })
		s.ExpectUnreachable(5*time.Second, "shop")
	})
}
