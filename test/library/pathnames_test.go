package library

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestPaths_ArePrintedAsUsersWriteThem(t *testing.T) {
	const host = "git.example"
	base := namedServiceYAML("web")
	site := func(path, annotations string) string { return accessYAML("git", host, path, annotations) }
	denying := func(location string) string { return "location " + location + " { deny all; }" }
	before := renderObjects(t, base+site("/", unprotected))

	for want, objects := range map[string]string{
		"/metrics (snippet) -> refused":                   site("/", hideSemicolons(inServer(denying("/metrics")))),
		"/a-b@c (snippet) -> refused":                     site("/", hideSemicolons(inServer(denying("/a-b@c")))),
		"/ (snippet = /metrics) -> refused":               site("/", hideSemicolons(inServer(denying("= /metrics")))),
		"/ (snippet = /status) -> refused":                site("/", hideSemicolons(inServer(denying("~ ^/status$")))),
		"/ (snippet ~* php$) -> refused":                  site("/", hideSemicolons(inServer(denying("~* php$")))),
		"/app/old (snippet) -> refused":                   site("/app", hideSemicolons(inLocation(denying("/app/old")))),
		"/app (snippet ~ php$) -> refused":                site("/app", hideSemicolons(inLocation(denying("~ php$")))),
		"/app (snippet limit_except GET HEAD) -> refused": site("/app", hideSemicolons(inLocation("limit_except GET { deny all; }"))),
		"/ (snippet if $scheme = http) -> redirect":       site("/", hideSemicolons(inServer("if ($scheme = http) { return 301 /; }"))),
		"/ (snippet !~ ^/api) -> refused":                 site("/", hideSemicolons(inServer("if ($uri !~ ^/api) { return 404; }"))),
		"/old (snippet) -> redirect":                      site("/", hideSemicolons(inServer("location /old { return 301 /; }"))),
		"/ping (snippet) -> fixed response":               site("/", hideSemicolons(inServer("location /ping { return 200 ok; }"))),
		"/@(x-y|zz) (regex) -> Service web:80":            site("/@(x-y|zz)", unprotected) + accessYAML("other", host, "/app", unprotected),
	} {
		after := renderObjects(t, base+objects)
		var text strings.Builder
		for _, e := range loadView(t, after).Entries(liveAfter(after, after)) {
			routelist.Explain(&text, []*views.ServedRoute{{Status: views.ServedRouteStatus{Fleets: []views.RouteFleet{e.Status}}}}, host)
		}

		diff := diffOf(before, after)
		path, _, _ := strings.Cut(want, " -> ")
		if !strings.Contains(text.String(), host+want) || !strings.Contains(diff, host+path) || strings.Contains(text.String()+diff, "(?") {
			t.Errorf("want %q and no internal pattern, got:\n%s%s", want, &text, diff)
		}
	}
}

func TestDiff_NamesThePathsThatOtherRoutesProtect(t *testing.T) {
	const host = "shop.example"
	public := namedServiceYAML("web") + accessYAML("site", host, "/", unprotected)
	before := renderObjects(t, public)
	for path, want := range map[string]string{"/admin": "/admin/", "=/login": "/login (Exact)"} {
		after := renderObjects(t, public+accessYAML("admin", host, path, fromOffice))
		want = "refuses what other routes protect: (none) -> " + want + " of Ingress shop/admin, on " + host + "/"
		if got := diffOf(before, after); !strings.Contains(got, want) || strings.Contains(got, "(?") {
			t.Errorf("%s: want %q and no internal pattern, got:\n%s", path, want, got)
		}

		for _, a := range after.Artifacts {
			if text := rows.WithoutValues(a.RuntimePath, a.Content); a.RuntimePath == rows.ProtectedPathsMap && strings.Contains(text, "2F") {
				t.Errorf("%s: the patch of %s does not spell out the path:\n%s", path, a.RuntimePath, text)
			}
		}
	}
}

func TestDiff_NamesProtectedMatchesWithoutTheirValues(t *testing.T) {
	renderStep := gatewayRenderer(t)
	public := httpRouteYAML(1, "shop/site", hostA, toWeb)
	admin := httpRouteYAML(2, "shop/admin", hostA, "matches: [{path: {value: /admin}, headers: [{name: x-key, value: hunter2}]}], "+toWeb)

	got := diffOf(renderStep(public), renderStep(public+annotate(admin, officeOnly)))
	const want = "refuses what other routes protect: (none) -> /admin/ with header x-key of HTTPRoute shop/admin"
	if !strings.Contains(got, want) || strings.Contains(got, "hunter2") || strings.Contains(got, "(?") {
		t.Errorf("want %q, and neither the header's value nor an internal pattern, got:\n%s", want, got)
	}
}
