package compatibility

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller"
)

var fleets = []string{"ingress", "delta", "gateway", "pinned", "strict"}

// verifyBackup reads a frozen fleet as kubectl retained verify -f does.
func verifyBackup(t *testing.T, objects []byte) *source.Report {
	t.Helper()
	input, err := (&source.Files{Paths: []string{manifests.StandardInput}, Stdin: bytes.NewReader(objects), Namespace: fleetName}).Read()
	must(t, err)
	report, err := source.Verify(input)
	must(t, err)
	return report
}

// expectVerified checks that a report has checkpoints, and that the output of each can be restored.
func expectVerified(t *testing.T, report *source.Report) {
	t.Helper()
	if report.Result() != source.ResultVerified || len(report.Checkpoints) == 0 {
		t.Errorf("the result is %d for %d checkpoints, with the notices %v", report.Result(), len(report.Checkpoints), report.Notices)
	}

	for _, c := range report.Checkpoints {
		if c.Verdict.State != checkpoint.Verified || !c.Verdict.Acknowledged {
			t.Errorf("%s is %s: %s %s", c.View.Name, c.Verdict.State, c.Verdict.Reason, c.Verdict.Message)
		}
		if _, err := content.Restore(t.Context(), report, c.View.Name); err != nil {
			t.Errorf("restoring %s: %v", c.View.Name, err)
		}
	}
}

func TestCheckpoints_AreVerified(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		for _, fleet := range fleets {
			t.Run(fleet, func(t *testing.T) { expectVerified(t, verifyBackup(t, readFleet(t, release, fleet))) })
		}
	})
}

// route is what a ServedRoute says about an object.
type route struct {
	State  views.RouteState
	Access views.Access
	// Paths lists "HOST PATH -> SERVICE" for each path. The Service is empty if none gets the requests.
	Paths []string
}

func routesOf(t *testing.T, report *source.Report) map[string]route {
	t.Helper()
	all, err := source.ServedRoutesOf(report)
	must(t, err)
	routes := map[string]route{}
	for _, v := range all {
		r := route{State: v.Status.State, Access: v.Status.Access}
		for _, path := range v.Status.Fleets[0].Routes {
			r.Paths = append(r.Paths, fmt.Sprintf("%s %s -> %s", path.Host, path.Path, path.Service))
		}
		routes[v.Namespace+"/"+v.Name] = r
	}
	return routes
}

var ingressRoutes = map[string]route{
	"blog/web":    {views.RouteDegraded, views.AccessPublic, []string{"blog.example / -> web:80", "shop.example / -> "}},
	"shop/web":    {views.RouteServed, views.AccessPublic, []string{"shop.example / -> web:80"}},
	"shop/canary": {views.RouteServed, views.AccessPublic, []string{"shop.example / -> web:80"}},
	"shop/closed": {views.RouteClosed, views.AccessNone, []string{"closed.example / -> "}},
	"shop/held":   {views.RoutePending, views.AccessPublic, []string{"held.example / -> web:80"}},
	"shop/office": {views.RouteServed, views.AccessRestricted, []string{"office.example / -> web:80"}},
	"shop/opened": {views.RouteServed, views.AccessPublic, []string{"opened.example / -> web:80"}},
	"shop/portal": {views.RouteServed, views.AccessAuthenticated, []string{"portal.example / -> web:80"}},
	"shop/staff":  {views.RouteServed, views.AccessAuthenticated, []string{"staff.example / -> web:80"}},
}

// gatewayRoutes are those that the fleet "gateway" has in addition.
var gatewayRoutes = map[string]route{
	"blog/delta":             {views.RouteServed, views.AccessPublic, []string{"delta.example / -> web:80"}},
	"apps/grpcroute:greeter": {views.RouteServed, views.AccessPublic, []string{"grpc.apps.example / -> web:80"}},
	"apps/tlsroute:vault":    {views.RouteServed, views.AccessPublic, []string{"vault.example / -> vault:443"}},
	"team/httproute:news":    {views.RouteServed, views.AccessPublic, []string{"news.example / -> apps/web:80"}},
	"apps/httproute:web": {views.RouteServed, views.AccessPublic, []string{
		"web.apps.example / -> web:80", "web.apps.example /ledger/ -> ledger:443", "web.apps.example /old/[0-9]+$ -> ",
	}},
}

func wantRoutes(fleet string) map[string]route {
	want := maps.Clone(ingressRoutes)
	if fleet == "gateway" {
		maps.Copy(want, gatewayRoutes)
	}
	return want
}

func TestRoutes_AccessIsJudgedAsBefore(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		for _, fleet := range []string{"ingress", "gateway"} {
			got := routesOf(t, verifyBackup(t, readFleet(t, release, fleet)))
			if diff := cmp.Diff(wantRoutes(fleet), got); diff != "" {
				t.Errorf("routes of the fleet %s (-want +got):\n%s", fleet, diff)
			}
		}
	})
}

// The held Ingress names a missing Service, and the Ingress of blog would win shop.example in a new fleet.
func TestUpgrade_KeepsHeldEditAndOwners(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		for _, fleet := range []string{"ingress", "gateway"} {
			t.Run(fleet, func(t *testing.T) {
				upgrade(t, readFleet(t, release, fleet), controller.Options{}, func(c *cluster) {
					// A change proves that the controller renders, and does not only recover the checkpoint.
					must(c.t, c.core.NetworkingV1().Ingresses("shop").Delete(c.t.Context(), "opened", metav1.DeleteOptions{}))
					pass(time.Minute)

					want := wantRoutes(fleet)
					delete(want, "shop/opened")
					report := c.verify()
					expectVerified(c.t, report)
					if diff := cmp.Diff(want, routesOf(c.t, report)); diff != "" {
						c.t.Errorf("routes (-want +got):\n%s", diff)
					}
				})
			})
		}
	})
}

// No object has left.example any more, so a new fleet would give it to the Ingress of blog.
func TestUpgrade_KeepsRefusalOfFreeHost(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		if filepath.Base(release) == "v0.1.0" {
			t.Skip("that release stored no refusals")
		}

		objects := readFleet(t, release, "refused")
		expectVerified(t, verifyBackup(t, objects))
		upgrade(t, objects, controller.Options{}, func(c *cluster) {
			must(c.t, c.core.NetworkingV1().Ingresses("shop").Delete(c.t.Context(), "opened", metav1.DeleteOptions{}))
			pass(time.Minute)

			routes := routesOf(c.t, c.verify())
			if _, isServed := routes["shop/opened"]; isServed {
				c.t.Fatal("the controller did not deploy a deletion")
			}
			if diff := cmp.Diff([]string{"stranger.example / -> web:80", "left.example / -> "}, routes["blog/refused"].Paths); diff != "" {
				c.t.Errorf("paths of the refused Ingress (-want +got):\n%s", diff)
			}
		})
	})
}
