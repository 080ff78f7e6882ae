package routes

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// protectedHeld is inputOf with a rate limit on each held Ingress.
func protectedHeld(t *testing.T, lines string) *Input {
	in := inputOf(t, lines)
	for _, i := range in.Held.Ingresses {
		i.Annotations = annotationsOf("limit-rps=1")
	}
	return in
}

func TestDecide_OtherPendingRevisionsCloseNoServedSite(t *testing.T) {
	const victim = "; 2 v/site v.example/ *.v.example/; held 3 v/admin v.example/admin v.example/metrics admin.v.example/"
	for name, others := range map[string]string{
		"new sites of many namespaces":   numbered(2000, "held 1 n%[1]d/a h%[1]d.test/", ";"),
		"edits that need no rows":        numbered(600, "1 n%[1]d/a h%[1]d.test/; held 1 n%[1]d/a h%[1]d.test/", ";"),
		"new sites of its own namespace": numbered(900, "held 1 v/a%[1]d h%[1]d.test/a h%[1]d.test/b h%[1]d.test/c", ";"),
		"hosts of hostile namespaces":    numbered(8, "1 n%[1]d/a *.n%[1]d/; held 1 n%[1]d/b "+numbered(900, "h%d.n%%[1]d/", " "), ";"),
		"paths of hostile namespaces":    numbered(8, "1 n%[1]d/a n%[1]d/; held 1 n%[1]d/b "+numbered(900, "n%%[1]d/%d", " "), ";"),
	} {
		r := decide(t, protectedHeld(t, others+victim), parse.Options{})
		closed := closedRoutes(r)
		if slices.Contains(closed, "v.example/") || slices.Contains(closed, "*.v.example/") {
			t.Errorf("%s: a served site is closed", name)
		}
		if !slices.Contains(closed, "v.example/admin/") || r.Fleet.Site("admin.v.example") == nil {
			t.Errorf("%s: the held path or host has no row", name)
		}
		if bytes := len(strings.Join(closed, "")); bytes > 32<<10 {
			t.Errorf("%s: the closed paths have %d bytes", name, bytes)
		}
	}
}

func TestDecide_RuleWithoutPathsReopensNoOverflowedPath(t *testing.T) {
	in := protectedHeld(t, "1 a/site *.x.example/admin; held 2 a/flood "+numbered(400, "h%d.x.example", " ")+
		"; held 3 a/b first.x.example/admin second.x.example third.x.example/other")
	in.Held.Ingresses[1].Spec.Rules[1].HTTP = nil
	if closed := closedRoutes(decide(t, in, parse.Options{})); !slices.Contains(closed, "*.x.example/admin/") {
		t.Errorf("closed routes = %q, want the wildcard's", closed)
	}
}

func TestDecide_ManyPendingExpressionsCloseOnlyTheirPrefixes(t *testing.T) {
	in := protectedHeld(t, "1 a/site x.example/;"+numbered(100, "held 2 a/i%[1]d ~x.example/app%[1]d(/|$)(.*)", ";"))
	if closed := closedRoutes(decide(t, in, parse.Options{})); len(closed) != 100 || slices.Contains(closed, "x.example/") {
		t.Errorf("%d routes are closed, want only the 100 prefixes", len(closed))
	}
}
