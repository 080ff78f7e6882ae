package gateway

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	grpcCRD       = "grpcroutes.gateway.networking.k8s.io"
	grpcRouteSpec = "parentRefs: [{namespace: edge, name: public}], hostnames: [rpc.example], rules: [{backendRefs: [{name: web, port: 80}]}]"
)

// waysToLoseCRD make the cluster stop serving GRPCRoutes in v1.
var waysToLoseCRD = map[string]func(*Tenants){
	"deleted": func(s *Tenants) { s.Remove(KindCRD, "/"+grpcCRD) },
	"terminating": func(s *Tenants) {
		s.PutYAML(KindCRD, "/"+grpcCRD, "metadata: {finalizers: [example.org/cleanup]}")
		s.Remove(KindCRD, "/"+grpcCRD)
	},
	"without v1": func(s *Tenants) {
		s.PutYAML(KindCRD, "/"+grpcCRD, "spec: {versions: [{name: v1alpha2}]}")
	},
}

// installGRPCRoutes undoes each of waysToLoseCRD.
func installGRPCRoutes(s *Tenants) {
	s.PutYAML(KindCRD, "/"+grpcCRD, "{}") // removes the finalizer
	s.Must(s.Server.InstallGatewayAPI())
}

func addGRPCSite(s *Tenants) {
	s.PutYAML("Namespace", "/rpc", "metadata: {labels: {tenant: 'true'}}")
	s.AddApplication("rpc")
	s.PutYAML("GRPCRoute", "rpc/web", "spec: {"+grpcRouteSpec+"}")
}

// templateWarnings returns the messages of the template's Warning events.
func templateWarnings(s *Tenants) (messages []string) {
	events, err := kubernetes.NewForConfigOrDie(s.Server.Config(fakeapi.Admin)).CoreV1().Events(Namespace).List(s.T.Context(), metav1.ListOptions{})
	s.Must(err)
	for _, event := range events.Items {
		if event.Type == corev1.EventTypeWarning && event.InvolvedObject.Name == TemplateName {
			messages = append(messages, event.Message)
		}
	}
	return messages
}

func TestOptionalCRD_IsInstalledLater(t *testing.T) {
	effort.SkipIfShort(t)
	for name, lose := range waysToLoseCRD {
		t.Run(name, func(t *testing.T) {
			RunGateways(t, func(_ *testing.T, s *Tenants) {
				lose(s)
				s.Restart()
				s.KeepReaching("shop")
				s.ExpectUnblocked("wiki")

				installGRPCRoutes(s)
				addGRPCSite(s)
				s.Within(10*time.Second, "the GRPCRoute is served", Reaches("rpc"))
			})
		})
	}
}

func TestOptionalCRD_UnusedBlocksNothing(t *testing.T) {
	effort.SkipIfShort(t)
	for name, lose := range waysToLoseCRD {
		t.Run(name, func(t *testing.T) {
			RunGateways(t, func(t *testing.T, s *Tenants) {
				addGRPCSite(s)
				s.PutYAML("Gateway", "rpc/own", "spec: {gatewayClassName: other}")
				s.PutYAML("GRPCRoute", "rpc/foreign", "spec: {parentRefs: [{name: own}]}")
				s.Restart()
				s.KeepReaching("shop")
				s.Remove("GRPCRoute", "rpc/web")
				s.ExpectUnreachable(Promptly, "rpc")
				Pass(time.Minute)

				before := templateWarnings(s)
				lose(s)
				s.ExpectUnblocked("wiki")
				installGRPCRoutes(s)
				addGRPCSite(s)
				s.Within(time.Minute, "the GRPCRoute is served", Reaches("rpc"))
				if diff := cmp.Diff(before, templateWarnings(s)); diff != "" {
					t.Errorf("the fleet was blocked for a moment (-before +after):\n%s", diff)
				}
			})
		})
	}
}

func TestOptionalCRD_UsedRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	for name, lose := range waysToLoseCRD {
		for _, d := range []Disruption{SameLeader, NewLeader} {
			t.Run(name+"/"+d.Name, func(t *testing.T) {
				RunGateways(t, func(_ *testing.T, s *Tenants) {
					addGRPCSite(s)
					s.Restart()
					s.KeepReaching("shop", "rpc")

					lose(s)
					if name == "terminating" {
						s.Remove("GRPCRoute", "rpc/web")
					}
					d.Do(s)
					s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", grpcCRD+" is missing", "rpc/web")
					s.ExpectNewPodStarts()

					installGRPCRoutes(s)
					Pass(time.Minute)
					if name != "without v1" {
						s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", grpcCRD+" was reinstalled", "rpc/web")
						addGRPCSite(s)
					}

					s.ExpectUnblocked("wiki")
				})
			})
		}
	}
}

func TestOptionalCRD_OverrideGivesUpItsRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.Spec.Recovery.Strict = true
		addGRPCSite(s)
		s.Restart()
		s.KeepReaching("shop")
		s.Restart(func() { s.Remove(KindCRD, "/"+grpcCRD) })
		s.Within(0, "the lost route is served", Reaches("rpc"))

		s.Override(s.Refusal("WouldRemoveRoutes"))
		s.ExpectUnreachable(Promptly, "rpc")
		s.Restart()
		s.ExpectUnblocked("wiki")
	})
}

func TestOptionalCRD_ForbiddenIsNotMissing(t *testing.T) {
	effort.SkipIfShort(t)
	for name, isDenied := range map[string]func(fakeapi.Call) bool{
		"objects": func(c fakeapi.Call) bool { return c.Resource == "grpcroutes" },
		"CRD":     func(c fakeapi.Call) bool { return c.Name == grpcCRD },
	} {
		for _, d := range []Disruption{SameLeader, NewLeader} {
			t.Run(name+"/"+d.Name, func(t *testing.T) {
				RunGateways(t, func(_ *testing.T, s *Tenants) {
					s.Remove(KindCRD, "/"+grpcCRD)
					s.Restart()

					installGRPCRoutes(s)
					s.FailRequests(apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied")), isDenied)
					d.Do(s)
					s.ExpectCondition(v1alpha1.ConditionValidated, "", "InputUnavailable", "denied")
				})
			})
		}
	}
}

func TestOptionalCRD_ResumeRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		addGRPCSite(s)

		// The pinned checkpoint has an earlier revision than the stored objects.
		s.RollBackGateways(func() {
			s.PutYAML("GRPCRoute", "rpc/web", "spec: {"+strings.Replace(grpcRouteSpec, "[rpc.", "[edited.", 1)+"}")
		})
		s.KeepReaching("shop", "rpc")
		s.Remove(KindCRD, "/"+grpcCRD)
		err := dryrun.PrintPending(t.Context(), &strings.Builder{}, s.DirectCluster(), Namespace, TemplateName)
		if err == nil || !strings.Contains(err.Error(), grpcCRD+" is missing") {
			t.Errorf("PrintPending() = %v, want the missing CRD", err)
		}

		s.Resume()
		s.Restart()
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", grpcCRD+" is missing", "rpc/web")

		installGRPCRoutes(s)
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", grpcCRD+" was reinstalled", "rpc/web")

		addGRPCSite(s)
		s.ExpectUnblocked("later")
	})
}

func TestOptionalCRD_ResumeNeedsNoUnusedCRD(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.RollBackGateways(func() { s.AddRouteSites("undone") })
		s.Remove(KindCRD, "/"+grpcCRD)
		s.Must(dryrun.PrintPending(t.Context(), &strings.Builder{}, s.DirectCluster(), Namespace, TemplateName))

		s.Resume()
		s.ExpectUnblocked("later")
	})
}

func TestOptionalCRD_DryRun(t *testing.T) {
	effort.SkipIfShort(t)
	httpRoute := ManifestOf("HTTPRoute", "shop/rpc", "", grpcRouteSpec)
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		s.Remove(KindCRD, "/"+grpcCRD)
		s.Restart()
		Pass(time.Minute)
		s.ExpectDryRun(s.DryRunOn(s.DirectCluster(), httpRoute, ""), dryrun.Changes, "shop/rpc")
		s.ExpectDryRun(s.DryRunOn(s.DirectCluster(), ManifestOf("GRPCRoute", "shop/rpc", "", grpcRouteSpec), ""), dryrun.Changes,
			"The CRD "+grpcCRD+" is installed first")

		installGRPCRoutes(s)
		addGRPCSite(s)
		Pass(time.Minute)
		s.Remove(KindCRD, "/"+grpcCRD)
		s.ExpectDryRun(s.DryRunOn(s.DirectCluster(), httpRoute, ""), dryrun.NotChecked, grpcCRD+" is missing")
	})
}
