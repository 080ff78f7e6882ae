//go:build integration

package gateway

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	guide  = root + "docs/tasks/gateway-api.md"
	newCRD = "definitions/gateway-api-v1.7"
)

// TestInternalGateway follows the guide to a public and an internal fleet, with the CRDs of v1.7.
func TestInternalGateway(t *testing.T) {
	effort.Require(t, effort.Nightly)
	if !enterCluster(t) {
		return
	}

	saveLog(t, "edge")
	saveLog(t, "internal")
	kube(t, "apply", "--server-side", "-f", owncluster.Binary(newCRD))
	await(t, "condition=Established", "crd", "--all")
	kube(t, "apply", "-f", root+"examples/applications.yaml")

	// 1. Install both fleets.
	install := func(release, namespace string, args ...string) {
		t.Helper()
		owncluster.Run(t, "helm", append([]string{
			"upgrade", "--install", release, root + "charts/holdfast", "--namespace=" + namespace, "--create-namespace",
			"--values=testdata/values.yaml", "--take-ownership", "--force-conflicts",
		}, args...)...)
	}
	install("holdfast", "holdfast-system", "--values="+blockOfGuide(t, "gateway-api.yaml"))
	install("internal", "internal", "--values="+blockOfGuide(t, "internal.yaml"))
	install("holdfast", "holdfast-system", "--values="+blockOfGuide(t, "gateway-api.yaml"), "--values="+blockOfGuide(t, "public.yaml"))
	forwardService(t, "edge")
	forwardService(t, "internal")

	// The last upgrade replaces the only API server, and "kubectl wait" fails while none responds.
	kube(t, "rollout", "status", "-n", "holdfast-system", "deployment/holdfast-apiserver", "--timeout="+waitLimit.String())
	owncluster.Eventually(t, "the views are served", waitLimit, func(ctx context.Context) error {
		_, err := owncluster.Output(owncluster.Command(ctx, "kubectl", "get", "servedroutes", "-n", "examples"))
		return err
	})

	s := &sites{t: t, addresses: map[string]string{}, fleetOf: map[string]string{}}
	for _, fleet := range []string{"edge", "internal"} {
		s.addresses[fleet] = kube(t, "get", "-n", fleet, "service/proxy", "-o=jsonpath={.spec.clusterIP}")
	}
	gateways := blockOfGuide(t, "gateways.yaml")
	kube(t, "apply", "-f", gateways)
	s.add("shop", "public", "edge")
	s.add("admin", "internal", "internal")
	s.expectSeparated()
	await(t, "condition=Served", "-n", "examples", "servedroute/httproute:shop", "servedroute/httproute:admin")
	if got := kube(t, "get", "-n", "examples", "servedroute/httproute:shop", "-o=yaml"); !strings.Contains(got, "served without retry") {
		t.Errorf("the view does not report the field retry:\n%s", got)
	}

	// 2. Recreate the Gateways in either order.
	for _, order := range [][]string{{"internal", "public"}, {"public", "internal"}} {
		kube(t, "delete", "-f", gateways)
		s.await("edge", "shop", http.StatusNotFound)
		s.await("internal", "admin", http.StatusNotFound)
		for _, name := range order {
			kube(t, "apply", "-f", documentOf(t, gateways, "name: "+name+"}"))
			await(t, "condition=Accepted", "-n", "examples", "gateway/"+name)
		}
		s.expectSeparated()
	}

	// 3. Give every rule and every listener a new field with a default. A new site shows that the fleet has seen that.
	const future = `{"type": "object", "default": {}, "properties": {"mode": {"type": "string", "default": "Lax"}}}`
	for resource, list := range map[string]string{"httproutes": "rules", "gateways": "listeners"} {
		path := "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/" + list + "/items/properties/future"
		kube(t, "patch", "crd", resource+".gateway.networking.k8s.io", "--type=json", "-p", `[{"op": "add", "path": "`+path+`", "value": `+future+`}]`)
		kube(t, "wait", "-n", "examples", resource, "--all", "--for=jsonpath={.spec."+list+"[0].future.mode}=Lax")
	}
	s.add("blog", "public", "edge")
	s.expectSeparated()
	kube(t, "delete", "pod", "-n", "edge", "-l", "app.kubernetes.io/name=holdfast-controller")
	s.add("wiki", "public", "edge")
	await(t, "condition=Served", "-n", "examples", "servedroutes", "--all")
	s.expectSeparated()

	// 4. A stored template without gateways keeps its sites, and can be paused.
	kube(t, "patch", "-n", "internal", "haproxytemplateconfig/edge", "--type=json", "-p", `[{"op": "remove", "path": "/spec/ingress/gatewayAPI/gateways"}]`)
	s.add("metrics", "internal", "internal")
	owncluster.Eventually(t, "the fleet can be paused", waitLimit, func(ctx context.Context) error {
		_, err := owncluster.Output(owncluster.Command(ctx, "kubectl-retained", "pause", "-n", "internal", "--reason=test", "--yes"))
		return err
	})
	s.expectSeparated()
}

// blockOfGuide saves the YAML block that follows the first mention of a file in the guide, and returns its path.
func blockOfGuide(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(guide)
	must(t, err)
	found := regexp.MustCompile("(?s)`" + file + "`.*?```yaml\n(.*?)```").FindSubmatch(text)
	if found == nil {
		t.Fatalf("the guide does not show %s", file)
	}
	return owncluster.TempFile(t, file, found[1])
}

// documentOf saves the document of a YAML file that contains a text, and returns its path.
func documentOf(t *testing.T, path, content string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	for document := range strings.SplitSeq(string(text), "---\n") {
		if strings.Contains(document, content) {
			return owncluster.TempFile(t, "document.yaml", []byte(document))
		}
	}
	t.Fatalf("%s lacks %q", path, content)
	return ""
}

// sites sends requests to the addresses of the fleets.
type sites struct {
	t                  *testing.T
	addresses, fleetOf map[string]string
}

// add creates a route, and waits until its fleet serves it.
func (s *sites) add(site, gateway, fleet string) {
	s.t.Helper()
	text, err := os.ReadFile("testdata/site.yaml")
	must(s.t, err)
	route := strings.NewReplacer("SITE", site, "GATEWAY", gateway).Replace(string(text))
	kube(s.t, "apply", "-f", owncluster.TempFile(s.t, "route.yaml", []byte(route)))

	s.fleetOf[site] = fleet
	s.await(fleet, site, http.StatusOK)
}

// expectSeparated checks at once that each address serves its own sites, and no others.
func (s *sites) expectSeparated() {
	s.t.Helper()
	for site, own := range s.fleetOf {
		for fleet := range s.addresses {
			want := http.StatusNotFound
			if fleet == own {
				want = http.StatusOK
			}
			must(s.t, s.check(s.t.Context(), fleet, site, want))
		}
	}
}

func (s *sites) await(fleet, site string, want int) {
	s.t.Helper()
	owncluster.Eventually(s.t, "the site has changed", waitLimit, func(ctx context.Context) error { return s.check(ctx, fleet, site, want) })
}

func (s *sites) check(ctx context.Context, fleet, site string, want int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.addresses[fleet], nil)
	must(s.t, err)
	request.Host = site + ".example"
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != want {
		return fmt.Errorf("%s in the fleet %s: got %s, want %d", site, fleet, response.Status, want)
	}
	return nil
}
