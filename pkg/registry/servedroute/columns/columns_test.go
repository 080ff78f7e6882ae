package columns

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestCells_NamesHosts(t *testing.T) {
	column := slices.IndexFunc(Definitions, func(d metav1.TableColumnDefinition) bool { return d.Name == "Hosts" })
	for want, hosts := range map[string][]string{"": nil, "*,a,b": {"*", "a", "b"}, "a,b,c,...": {"a", "b", "c", "d"}} {
		if got := Cells(&views.ServedRoute{Status: views.ServedRouteStatus{Hosts: hosts}}, time.Time{})[column]; got != want {
			t.Errorf("hosts = %q, want %q", got, want)
		}
	}
}
