package library

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// mapClient returns a client that runs the map operations for an output on the pod's worker, bypassing the agent.
func (p *protocolPod) mapClient(output *checkpoint.Output) *runtimeapi.Client {
	p.t.Helper()
	layout := filestore.Layout{Dir: p.t.TempDir()}
	set := new(filestore.Set)
	for _, artifact := range output.Artifacts {
		file := filepath.Join(layout.Set(set.ID), filestore.FilesDir, artifact.RuntimePath)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			p.t.Fatal(err)
		}
		if err := os.WriteFile(file, artifact.Content, 0o600); err != nil {
			p.t.Fatal(err)
		}
	}
	socket := filestore.Layout{Dir: filepath.Dir(p.RunDir())}.WorkerSocket()
	client, err := runtimeapi.New(runtimeapi.Options{CLI: new(haproxy.CLI), Socket: socket, Layout: layout, Set: set})
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(client.Close)
	return client
}

// An update can stop after any operation, so the route for / must not serve /admin after any of them.
func TestIngressLibrary_AppendedRootNeverServesAdmin(t *testing.T) {
	effort.SkipIfShort(t)
	route := func(day int, name, path string) string {
		return ingressYAML(day, "shop", name, "app.example", pathToWeb(path)+"}")
	}
	existingHost := route(2, "other", "/other")
	protected := withAnnotations(route(4, "admin", "/admin"), "allowlist-source-range: 192.0.2.1")
	// The Service for /admin has no endpoints, which tells the two routes apart.
	const adminPath = ", {path: /admin, pathType: Prefix, backend: {service: {name: admin, port: {number: 80}}}}]}}]"
	twoPaths := withAnnotations(strings.Replace(route(3, "app", "/"), "]}}]", adminPath, 1), "proxy-body-size: 8m", "proxy-read-timeout: '120'")
	tests := []struct {
		name, existing, added string
		want                  int
		replaces              bool // prefix.map or settings.map
	}{
		{name: "new host", added: twoPaths, want: http.StatusServiceUnavailable},
		{name: "existing host", existing: existingHost, added: twoPaths, want: http.StatusServiceUnavailable},
		{name: "older protection", existing: existingHost, added: protected + route(5, "root", "/"), want: http.StatusForbidden},
		{name: "newer protection", existing: existingHost, added: route(3, "root", "/") + protected, want: http.StatusForbidden, replaces: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p := startProtocolPod(t)
			// Older copies of the Ingresses on another host create the backends, so that only maps change.
			copies := strings.NewReplacer("app.example", "copy.example", "2026", "2025", "shop, name: ", "shop, name: copy-").Replace(tc.added)
			p.objects = servingYAML(echo.Start(t, echo.HTTP, "127.0.0.1:0", "app"), "{addresses: [127.0.0.1]}") + copies + tc.existing +
				"---\n{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: admin}, spec: {ports: [{port: 80}]}}\n"
			before := p.render()
			p.Deploy(before)
			p.objects += tc.added
			after := p.render()

			ops, _ := runtimeops.Diff(before.Plan, after.Plan)
			replaces := slices.ContainsFunc(ops, func(op runtimeops.Operation) bool {
				return op.Kind != runtimeops.OpMapAdd && (op.Path == "maps/prefix.map" || op.Path == "maps/settings.map")
			})
			if replaces != tc.replaces {
				t.Errorf("replaces a large map: %t, want %t: %+v", replaces, tc.replaces, ops)
			}
			status := func(path string) int {
				connection := dialTCP(t, "127.0.0.1", fmt.Sprint("127.0.0.1:", p.httpPort))
				defer func() { _ = connection.Close() }()
				return exchange(t, connection, "GET "+path+" HTTP/1.1", "Host: app.example").status
			}
			client := p.mapClient(after)
			for _, op := range ops {
				if _, err := client.Run(t.Context(), []runtimeops.Operation{op}); err != nil {
					t.Fatal(err)
				}
				if got := status("/admin"); got != http.StatusNotFound && got != tc.want {
					t.Errorf("after %+v: /admin has status %d, want 404 or %d", op, got, tc.want)
				}
			}
			if root, admin := status("/"), status("/admin"); root != http.StatusOK || admin != tc.want {
				t.Errorf("in the end, / has status %d and /admin %d, want 200 and %d", root, admin, tc.want)
			}
		})
	}
}

// Any other use would make the agent replace these maps for every new host.
func TestIngressLibrary_HostMapsAreLookedUpInTrees(t *testing.T) {
	outputs := map[string]*checkpoint.Output{"Ingresses": renderObjects(t, "").Output, "Gateways": renderEdited(t, withGatewayAPI(t), "").Output}
	for name, output := range outputs {
		for _, file := range []string{"maps/hosts.map", "maps/tls.map"} {
			if !syntax.UsesMapOnlyWith(string(output.Configuration), file, []string{"map_str", "map_beg"}) {
				t.Errorf("%s: %s is not only used with map_str and map_beg", name, file)
			}
		}
	}
}
