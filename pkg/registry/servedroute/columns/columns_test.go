package columns

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestCells_NamesHosts(t *testing.T) {
	type routes = []views.RoutePath
	column := slices.IndexFunc(Definitions, func(d metav1.TableColumnDefinition) bool { return d.Name == "Hosts" })
	for want, fleets := range map[string][]views.RouteFleet{
		"":          nil,
		"*,a,b":     {{Routes: routes{{Host: "b"}, {Host: "a"}}}, {Routes: routes{{Host: "a"}, {}}}},
		"a,b,c,...": {{Routes: routes{{Host: "d"}, {Host: "c"}, {Host: "b"}, {Host: "a"}}}},
		"a,...":     {{Routes: routes{{Host: "a"}}, OmittedRoutes: 1}},
	} {
		if got := Cells(&views.ServedRoute{Status: views.ServedRouteStatus{Fleets: fleets}}, time.Time{})[column]; got != want {
			t.Errorf("hosts = %q, want %q", got, want)
		}
	}
}
