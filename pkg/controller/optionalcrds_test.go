package controller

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
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	grpcCRD       = "grpcroutes.gateway.networking.k8s.io"
	grpcRouteSpec = "parentRefs: [{namespace: edge, name: public}], hostnames: [rpc.example], rules: [{backendRefs: [{name: web, port: 80}]}]"
)

// waysToLoseCRD make the cluster stop serving GRPCRoutes in v1.
var waysToLoseCRD = map[string]func(*tenants){
	"deleted": func(s *tenants) { s.remove(kindCRD, "/"+grpcCRD) },
	"terminating": func(s *tenants) {
		s.putYAML(kindCRD, "/"+grpcCRD, "metadata: {finalizers: [example.org/cleanup]}")
		s.remove(kindCRD, "/"+grpcCRD)
	},
	"without v1": func(s *tenants) { s.putYAML(kindCRD, "/"+grpcCRD, "spec: {versions: [{name: v1alpha2}]}") },
}

// installGRPCRoutes undoes each of waysToLoseCRD.
func (s *tenants) installGRPCRoutes() {
	s.putYAML(kindCRD, "/"+grpcCRD, "{}") // removes the finalizer
	s.must(s.server.InstallGatewayAPI())
}

func (s *tenants) addGRPCSite() {
	s.putYAML("Namespace", "/rpc", "metadata: {labels: {tenant: 'true'}}")
	s.addApplication("rpc")
	s.putYAML("GRPCRoute", "rpc/web", "spec: {"+grpcRouteSpec+"}")
}

// expectUnblocked checks that a new site is served, and that the leader reports no fault even after a while.
func (s *tenants) expectUnblocked(site string) {
	s.t.Helper()
	s.addRouteSites(site)
	s.within(promptly, "a new route is served", reaches(site))
	pass(3 * time.Minute)
	s.expectCondition(v1alpha1.ConditionValidated, "True")

	families, err := s.leader.registry.Gather()
	s.must(err)
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			if family.GetName() == "holdfast_controller_stale_inputs" && metric.GetGauge().GetValue() > 0 {
				s.t.Errorf("stale input: %v", metric.GetLabel())
			}
		}
	}
}

// templateWarnings returns the messages of the template's Warning events.
func (s *tenants) templateWarnings() (messages []string) {
	events, err := kubernetes.NewForConfigOrDie(s.server.Config(fakeapi.Admin)).CoreV1().Events(namespace).List(s.t.Context(), metav1.ListOptions{})
	s.must(err)
	for _, event := range events.Items {
		if event.Type == corev1.EventTypeWarning && event.InvolvedObject.Name == tplName {
			messages = append(messages, event.Message)
		}
	}
	return messages
}

func TestOptionalCRD_IsInstalledLater(t *testing.T) {
	for name, lose := range waysToLoseCRD {
		t.Run(name, func(t *testing.T) {
			runGateways(t, func(_ *testing.T, s *tenants) {
				lose(s)
				s.restart()
				s.keepReaching("shop")
				s.expectUnblocked("wiki")

				s.installGRPCRoutes()
				s.addGRPCSite()
				s.within(10*time.Second, "the GRPCRoute is served", reaches("rpc"))
			})
		})
	}
}

func TestOptionalCRD_UnusedBlocksNothing(t *testing.T) {
	effort.SkipIfShort(t)
	for name, lose := range waysToLoseCRD {
		t.Run(name, func(t *testing.T) {
			runGateways(t, func(t *testing.T, s *tenants) {
				s.addGRPCSite()
				s.putYAML("Gateway", "rpc/own", "spec: {gatewayClassName: other}")
				s.putYAML("GRPCRoute", "rpc/foreign", "spec: {parentRefs: [{name: own}]}")
				s.restart()
				s.keepReaching("shop")
				s.remove("GRPCRoute", "rpc/web")
				s.expectUnreachable(promptly, "rpc")
				pass(time.Minute)

				before := s.templateWarnings()
				lose(s)
				s.expectUnblocked("wiki")
				s.installGRPCRoutes()
				s.addGRPCSite()
				s.within(time.Minute, "the GRPCRoute is served", reaches("rpc"))
				if diff := cmp.Diff(before, s.templateWarnings()); diff != "" {
					t.Errorf("the fleet was blocked for a moment (-before +after):\n%s", diff)
				}
			})
		})
	}
}

func TestOptionalCRD_UsedRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	for name, lose := range waysToLoseCRD {
		for _, d := range []disruption{sameLeader, newLeader} {
			t.Run(name+"/"+d.name, func(t *testing.T) {
				runGateways(t, func(_ *testing.T, s *tenants) {
					s.addGRPCSite()
					s.restart()
					s.keepReaching("shop", "rpc")

					lose(s)
					if name == "terminating" {
						s.remove("GRPCRoute", "rpc/web")
					}
					d.do(s)
					s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", grpcCRD+" is missing", "rpc/web")
					s.expectNewPodStarts()

					s.installGRPCRoutes()
					pass(time.Minute)
					if name != "without v1" {
						s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", grpcCRD+" was reinstalled", "rpc/web")
						s.addGRPCSite()
					}

					s.expectUnblocked("wiki")
				})
			})
		}
	}
}

func TestOptionalCRD_OverrideGivesUpItsRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.spec.Recovery.Strict = true
		s.addGRPCSite()
		s.restart()
		s.keepReaching("shop")
		s.restart(func() { s.remove(kindCRD, "/"+grpcCRD) })
		s.within(0, "the lost route is served", reaches("rpc"))

		s.override(s.refusal("WouldRemoveRoutes"))
		s.expectUnreachable(promptly, "rpc")
		s.restart()
		s.expectUnblocked("wiki")
	})
}

func TestOptionalCRD_ForbiddenIsNotMissing(t *testing.T) {
	effort.SkipIfShort(t)
	for name, isDenied := range map[string]func(fakeapi.Call) bool{
		"objects": func(c fakeapi.Call) bool { return c.Resource == "grpcroutes" },
		"CRD":     func(c fakeapi.Call) bool { return c.Name == grpcCRD },
	} {
		for _, d := range []disruption{sameLeader, newLeader} {
			t.Run(name+"/"+d.name, func(t *testing.T) {
				runGateways(t, func(_ *testing.T, s *tenants) {
					s.remove(kindCRD, "/"+grpcCRD)
					s.restart()

					s.installGRPCRoutes()
					s.failRequests(apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("denied")), isDenied)
					d.do(s)
					s.expectCondition(v1alpha1.ConditionValidated, "", "InputUnavailable", "denied")
				})
			})
		}
	}
}

// rollBackGateways starts a fleet that has enough routes for the gate's percentage to allow the loss of one. It rolls the
// fleet back after a change.
func (s *tenants) rollBackGateways(change func()) {
	s.addRouteSites("news", "wiki", "mail")
	s.restart()
	pass(time.Minute)
	good := s.firstCheckpoint()

	change()
	pass(time.Minute)
	s.setPin(good)
	pass(time.Minute)
}

// directCluster is for the plugin if all objects are in fakeapi.
func (s *tenants) directCluster() *source.Cluster {
	cluster, err := source.NewCluster(s.server.Config("plugin"), namespace)
	s.must(err)
	return cluster
}

func TestOptionalCRD_ResumeRemovesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.addGRPCSite()

		// The pinned checkpoint has an earlier revision than the stored objects.
		s.rollBackGateways(func() {
			s.putYAML("GRPCRoute", "rpc/web", "spec: {"+strings.Replace(grpcRouteSpec, "[rpc.", "[edited.", 1)+"}")
		})
		s.keepReaching("shop", "rpc")
		s.remove(kindCRD, "/"+grpcCRD)
		err := dryrun.PrintPending(t.Context(), &strings.Builder{}, s.directCluster(), namespace, tplName)
		if err == nil || !strings.Contains(err.Error(), grpcCRD+" is missing") {
			t.Errorf("PrintPending() = %v, want the missing CRD", err)
		}

		s.resume()
		s.restart()
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", grpcCRD+" is missing", "rpc/web")

		s.installGRPCRoutes()
		pass(time.Minute)
		s.expectCondition(v1alpha1.ConditionValidated, "False WouldRemoveRoutes", grpcCRD+" was reinstalled", "rpc/web")

		s.addGRPCSite()
		s.expectUnblocked("later")
	})
}

func TestOptionalCRD_ResumeNeedsNoUnusedCRD(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.rollBackGateways(func() { s.addRouteSites("undone") })
		s.remove(kindCRD, "/"+grpcCRD)
		s.must(dryrun.PrintPending(t.Context(), &strings.Builder{}, s.directCluster(), namespace, tplName))

		s.resume()
		s.expectUnblocked("later")
	})
}

func TestOptionalCRD_DryRun(t *testing.T) {
	effort.SkipIfShort(t)
	httpRoute := manifestOf("HTTPRoute", "shop/rpc", "", grpcRouteSpec)
	runGateways(t, func(_ *testing.T, s *tenants) {
		s.remove(kindCRD, "/"+grpcCRD)
		s.restart()
		pass(time.Minute)
		s.expectDryRun(s.dryRunOn(s.directCluster(), httpRoute, ""), dryrun.Changes, "shop/rpc")
		s.expectDryRun(s.dryRunOn(s.directCluster(), manifestOf("GRPCRoute", "shop/rpc", "", grpcRouteSpec), ""), dryrun.Changes,
			"The CRD "+grpcCRD+" is installed first")

		s.installGRPCRoutes()
		s.addGRPCSite()
		pass(time.Minute)
		s.remove(kindCRD, "/"+grpcCRD)
		s.expectDryRun(s.dryRunOn(s.directCluster(), httpRoute, ""), dryrun.NotChecked, grpcCRD+" is missing")
	})
}
