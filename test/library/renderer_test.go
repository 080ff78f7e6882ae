package library

import (
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func TestIngressLibrary_IndependentOfObjectOrder(t *testing.T) {
	template := loadTemplate(t, ingressTemplate)
	snapshot := ingressSnapshot(t, template)
	first := mustRenderOnce(t, template, snapshot)
	for i := range effort.Choose(20, 3) {
		for _, kind := range snapshot {
			rand.Shuffle(len(kind.Objects), reflect.Swapper(kind.Objects))
		}
		// Each render has a new Renderer, so that caches cannot hide a dependency on order.
		if again := mustRenderOnce(t, template, snapshot); !reflect.DeepEqual(first, again) { // cmp.Diff is slower than a render
			t.Fatalf("render %d differs (-first +again):\n%s", i, cmp.Diff(first, again))
		}
	}
}

// A Service that appears may have annotations that close its routes, so its endpoints must not arrive first.
func TestService_MissingServiceIsNotStreamed(t *testing.T) {
	effort.SkipIfShort(t)
	template := loadStreamedLibrary(t)
	objects := servingYAML(8000, "") + ingressYAML(2, "new", "new", "new.example", rootToWeb+"}")
	out := mustRender(t, mustCompile(t, template), readObjects(t, []byte(objects), template), render.Options{})
	got, err := endpoints.References(out.Configuration)
	want := map[string]endpoints.Reference{"shop_web_80": {Key: endpoints.Key{Namespace: "shop", Service: "web", Port: "80"}, Limit: 3000}}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("error = %v, references (-want +got):\n%s", err, diff)
	}
}

func TestService_StrictModeListsServers(t *testing.T) {
	effort.SkipIfShort(t)
	template := loadTemplate(t, ingressTemplate)
	rendertest.SetSettings(template, `limits.namespaces: {"shop": {"endpoints": 2}}`)
	options := render.Options{Reserved: addresses.Reserved{netip.MustParseAddrPort("10.0.0.1:8405"): true}}
	const second = "    server srv-10-0-0-2-8405 10.0.0.2:8405\n"
	const third = "    server srv-10-0-0-3-8405 10.0.0.3:8405"
	for others, want := range map[string]string{
		"{addresses: [10.0.0.1]}":                                            second,
		"{addresses: [10.0.0.3]}, {addresses: [10.0.0.4]}":                   second + third + "\n",
		"{addresses: [10.0.0.3], conditions: {ready: false, serving: true}}": second + third + " weight 0\n",
	} {
		snapshot := readObjects(t, []byte(servingYAML(8405, "{addresses: [10.0.0.2]}, "+others)), template)
		out := mustRender(t, mustCompile(t, template), snapshot, options)
		got := ""
		for _, s := range out.Plan.Backends["shop_web_80"].Servers {
			got += s.Line()
		}
		if got != want || endpoints.HasReferences(out.Configuration) {
			t.Errorf("%s: servers = %q, want %q and no reference", others, got, want)
		}
	}
}

// Every part of the built-in template's output can be traced to exactly one object.
func TestSuspects_TracesIngressLibraryOutput(t *testing.T) {
	effort.SkipIfShort(t)
	template := loadTemplate(t, ingressTemplate)
	snapshot := ingressSnapshot(t, template)
	r := mustCompile(t, template)
	out := mustRender(t, r, snapshot, render.Options{})
	server := 1 + strings.Count(strings.Split(string(out.Configuration), "server srv-10-244-0-9-8081")[0], "\n")
	tests := []struct {
		name, file string
		line       int
		want       render.ObjectRef
	}{
		{"a certificate", "ssl/shop_shop-tls.pem", 0, render.ObjectRef{Kind: "Secret", Namespace: "shop", Name: "shop-tls"}},
		{"a crt-list entry", "files/certificates.txt", 1, render.ObjectRef{Kind: "Secret", Namespace: "blog", Name: "blog-tls"}},
		{"a map entry", "maps/prefix.map", 4, render.ObjectRef{Kind: "Ingress", Namespace: "blog", Name: "blog"}},
		{"a server", "haproxy.cfg", server, render.ObjectRef{Kind: "Service", Namespace: "shop", Name: "api"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff([]render.ObjectRef{tc.want}, r.Suspects(snapshot, out.Output, tc.file, tc.line, render.Options{})); diff != "" {
				t.Errorf("Suspects() (-want +got):\n%s", diff)
			}
		})
	}
}
