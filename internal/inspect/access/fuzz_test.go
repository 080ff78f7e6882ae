package access

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func FuzzGatewayRows(f *testing.F) {
	const route = "web|shop|httproute:site|other/web|id|,https-only,"
	f.Add("app0.example gateway;app0.example;http|1~*@http;https|1~*@http|absent", "1~*@http/ @a:%20b%0C&c=d%0C"+route+"%0A=%0A*2*0:"+route+"*2:"+route)
	f.Add(":example. gateway;*.example;http|1~*@http\n: gateway;\n* gateway;;|*", "1~*@http//? *\n*/ @%0C*x*:|||%0A\n1~*@http/ no_route|")
	plain := restrictedSites(1, -1)
	f.Fuzz(func(t *testing.T, hosts, tables string) {
		maps := restrictedSites(1, -1)
		for path, text := range map[string]string{"maps/hosts.map": hosts, rows.TablesMap: tables} {
			maps[path] = plan.Map{Path: path, Entries: plan.MapEntries([]byte(text))}
		}

		maps.Describe()
		Compare(maps, plain, Compare(plain, maps, nil).Removed)
		table := New(maps)
		accessOf(table, "app0.example", "/")
		for row := range table.Rows {
			table.Judge("shop", row)
			table.Judge("shop", rows.Row{Key: row.Key})
			if row.Weight < 0 {
				t.Errorf("got the weight %d", row.Weight)
			}
		}
	})
}
