package registry

import (
	"testing"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestCoverage_NamesOnlyTheRequestedUnlistedFleets(t *testing.T) {
	c := Coverage{UnlistedFleets: func() []string { return []string{"partner", "ingress"} }}
	for namespace, want := range map[string]string{
		"":        views.UnlistedFleetsWarning + ": ingress, partner",
		"ingress": views.UnlistedFleetsWarning + ": ingress",
		"tenant":  "",
	} {
		if got := c.unlistedWarning(namespace); got != want {
			t.Errorf("unlistedWarning(%q) = %q, want %q", namespace, got, want)
		}
	}
}
