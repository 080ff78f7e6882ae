package contents

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

const toWeb, toNext = "web|shop|httproute:site|web", "next|shop|httproute:site|next"

// mixedTable has Ingresses for the hosts i0, i1 and so on, and the rows of tables. The backend next has no servers.
func mixedTable(ingresses int, tables string) *Table {
	s := site{backends: map[string]int{"web": 1, "next": 0, "edge_redirect": 0}}
	for i := range ingresses {
		s.rows += fmt.Sprintf("i%d/ web|shop|site|web\n", i)
	}
	p := s.plan()
	p.Maps[rows.TablesMap] = plan.Map{Entries: plan.MapEntries([]byte(tables))}
	return New(p, s.content, nil)
}

func TestTable_ReadsMatches(t *testing.T) {
	row := func(digest, token, weight string) string {
		return digest + "~a@http/ @key:%20" + token + "%0C" + toWeb + "%0A*100*" + weight + ":" + toWeb + "*100:" + toNext + "\n"
	}
	before := mixedTable(1, row("1", "secret", "100")+row("variant", "secret", "100"))
	after := mixedTable(1, row("2", "rotated", "0"))

	want := Changes[Route]{Changed: []Route{
		{rows.TablesMap, "a@http/", "web"},
		{rows.TablesMap, "a@http/ (backend 2)", "next"},
		{rows.TablesMap, "a@http/ (header key; shop/httproute:site #1)", "web"},
	}}
	if diff := cmp.Diff(want, Diff(before, after).Routes); diff != "" {
		t.Errorf("routes (-want +got):\n%s", diff)
	}
	objects := map[model.Object]int{{Kind: "Ingress", Namespace: "shop", Name: "site"}: 1, {Kind: "HTTPRoute", Namespace: "shop", Name: "site"}: 3}
	if diff := cmp.Diff(objects, before.RoutesByObject()); diff != "" {
		t.Errorf("objects (-want +got):\n%s", diff)
	}
	for table, want := range map[*Table]string{before: "", after: "next"} {
		if _, empty := table.ForwardingBackends(); strings.Join(empty, " ") != want {
			t.Errorf("got the empty backends %q, want %q", empty, want)
		}
	}
	if loss := Lost(before, mixedTable(1, "3~a@http/ @key:%20secret%0C"+toWeb+"%0A"+toWeb)); !loss.IsEmpty() {
		t.Errorf("removing an idle backend loses %s", loss)
	}
}

func TestLost_CountsARouteThatHasWeightInAnyCopy(t *testing.T) {
	const (
		idle   = "1~a@http/ *100*100:" + toWeb + "*100:" + toNext + "\n"
		active = "2~a@http/ *100*50:" + toWeb + "*100:" + toNext + "\n"
	)
	after := mixedTable(0, "3~a@http/ "+toWeb)
	want := []Route{{rows.TablesMap, "a@http/ (backend 2)", "next"}}

	for name, tables := range map[string]string{"idle copy first": idle + active, "idle copy last": active + idle} {
		t.Run(name, func(t *testing.T) {
			before := mixedTable(0, tables)
			if diff := cmp.Diff(want, Lost(before, after).Routes); diff != "" {
				t.Errorf("lost routes (-want +got):\n%s", diff)
			}
			_, empty := before.ForwardingBackends()
			if diff := cmp.Diff([]string{"next"}, empty); diff != "" {
				t.Errorf("backends without endpoints (-want +got):\n%s", diff)
			}
		})
	}
}

func TestExcessRemovals_CountsGatewaysSeparately(t *testing.T) {
	const both = "1~i0@http/ " + toWeb + "\n2~i1@http/ " + toWeb
	others := strings.ReplaceAll(both, "~i", "~g")
	for name, tc := range map[string]struct {
		served, proposal *Table
		want             string
	}{
		"mistyped class":           {mixedTable(20, others), mixedTable(20, ""), "2 of 2 routes of Gateways,"},
		"old Ingresses take over":  {mixedTable(0, both), mixedTable(2, ""), "2 of 2 routes of Gateways,"},
		"exclusive moves hosts":    {mixedTable(2, ""), mixedTable(0, both), ""},
		"exclusive drops hosts":    {mixedTable(2, ""), mixedTable(0, others), "2 of 2 routes,"},
		"only redirects take over": {mixedTable(2, ""), mixedTable(0, strings.ReplaceAll(both, "web|", "edge_redirect|")), "2 of 2 routes,"},
	} {
		t.Run(name, func(t *testing.T) {
			got := ExcessRemovals(tc.served, tc.proposal, nil, 30)
			if (got == nil) != (tc.want == "") || got != nil && !strings.Contains(got.Message, tc.want) {
				t.Errorf("got %v, want %q", got, tc.want)
			}
		})
	}
}
