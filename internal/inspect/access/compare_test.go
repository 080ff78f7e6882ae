package access

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// restrictedSites returns the maps of sites that have allow lists, except for the one with the number open.
func restrictedSites(count, open int, proxies ...netip.Prefix) rows.Maps {
	f := &model.Fleet{TrustedProxies: proxies}
	for i := range count {
		r := &model.Route{Site: model.HostSite(fmt.Sprintf("app%d.example", i)), Path: model.Path{Kind: model.Segments, Value: "/"}}
		r.From.Object = model.Object{Kind: "Ingress", Namespace: "web", Name: r.Site.Host}
		r.Action = model.Action{Kind: model.Forward, Backend: &model.Backend{Name: "app"}}
		if i != open {
			r.Access.Sources = &model.Sources{Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
		}
		f.Sites = append(f.Sites, &model.Site{Name: r.Site, Routes: []*model.Route{r}})
	}
	tables := rows.Write(f)
	maps := rows.Maps{}
	for _, name := range []string{"hosts", "exact", "string-prefix", "settings", "sources"} {
		m := plan.Map{Path: "maps/" + strings.TrimPrefix(name, "string-") + ".map"}
		text, _ := tables.Map(name)
		for line := range strings.Lines(text) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			m.Entries = append(m.Entries, plan.MapEntry{Key: key, Value: value})
		}
		maps[m.Path] = m
	}
	return maps
}

func TestCompare_TrustedProxyWeakensSourceLists(t *testing.T) {
	got := Compare(restrictedSites(2, 0), restrictedSites(2, 0, model.AllNetworks...), nil).Weakened
	if len(got) != 1 || got[0].Reason != "TrustedProxiesWidened" {
		t.Errorf("got %v, want the restricted site", got)
	}
}

func TestCompare_LeavingTheLibraryIsIncomplete(t *testing.T) {
	if !Compare(restrictedSites(2, 0), nil, nil).Incomplete {
		t.Error("the comparison claims to be complete")
	}
}

func TestCompare_BoundsTheWorkOfEachNamespace(t *testing.T) {
	before := restrictedSites(1, -1)
	add := func(path, key, value string) {
		before[path] = plan.Map{Path: path, Entries: append(before[path].Entries, plan.MapEntry{Key: key, Value: value})}
	}
	// Each of these hosts is within the bound, and is compared before the restricted site.
	for host := range 20 {
		add("maps/hosts.map", fmt.Sprintf("a%d", host), rows.NoRoute)
		for path := range 100 {
			add("maps/regex-0.map", fmt.Sprintf(`(?s)^a%d\|/p%03d[ab]`, host, path), rows.ClosedBackend+"|costly|app")
		}
	}
	got := Compare(before, restrictedSites(1, 0), nil)
	isSkipped := func(o model.Object) bool { return slices.Contains(got.Skipped, o.Namespace) }
	if len(got.Skipped) != 1 || !slices.ContainsFunc(got.Changed.UnsortedList(), isSkipped) || len(got.Weakened) != 1 {
		t.Errorf("got skipped %q and %v, want one namespace and the other namespace's site", got.Skipped, got.Weakened)
	}
}

func TestJudge_ExpressionHasAccessOfRoutesBeforeIt(t *testing.T) {
	for _, tc := range []struct {
		public, closed string
		want           Level
	}{
		{"/a/[a-z]+", "/a/[bc]", Public},
		{"/a.*", "/a/b", Public},
		{"/admin.*", "/(admin)", Public},
		{"/b/[a-z]+", "/a/[bc]", None},
		{"/a/health", "/a/(.*)", None},
	} {
		maps := restrictedSites(1, 0)
		const host = `(?s)^app0\.example\|`
		maps["maps/regex-0.map"] = plan.Map{Entries: []plan.MapEntry{
			{Key: host + tc.public, Value: "app|web|public"}, {Key: host + tc.closed, Value: rows.ClosedBackend + "|web|closed"},
		}}
		row := rows.Row{Key: model.Key{Site: model.HostSite("app0.example"), Kind: model.Expression, Value: tc.closed}, Choice: rows.Choice{Route: rows.ClosedBackend + "|web|closed"}}
		if got, _ := New(maps).Judge("web", row); got.Level != tc.want {
			t.Errorf("%s after %s: got %s, want %s", tc.closed, tc.public, got, tc.want)
		}
	}
}

// accessOf returns the access of a request for a host and a normalized path.
func accessOf(table *Table, host, path string) *Access {
	open, _ := table.Judge("", rows.Row{Key: model.Key{Site: model.HostSite(host), Kind: model.Exact, Value: path}})
	return open
}

func TestPossibleRoute_IsUnserved(t *testing.T) {
	table := New(restrictedSites(1, 0))
	for name, tc := range map[string]struct {
		access *Access
		want   bool
	}{
		"unknown host":            {accessOf(table, "other.example", "/"), true},
		"open route":              {accessOf(table, "app0.example", "/"), false},
		"closed route":            {table.access(noSite, rows.ClosedBackend+"|web|closed"), false},
		"stand-in after maxSteps": {&Access{Level: Public}, false},
	} {
		if got := (possibleRoute{Access: tc.access}).isUnserved(); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

func BenchmarkCompare_OneOf3000(b *testing.B) {
	before := restrictedSites(3000, -1)
	after := restrictedSites(3000, 1500)
	for b.Loop() {
		if got := Compare(before, after, nil).Weakened; len(got) != 1 {
			b.Fatal(got)
		}
	}
}
