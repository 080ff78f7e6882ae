package chart

import (
	"slices"
	"testing"
)

// TestRoles_OnlyTheAPIServerReachesTheKeysPodTemplate includes the roles that are aggregated to view.
func TestRoles_OnlyTheAPIServerReachesTheKeysPodTemplate(t *testing.T) {
	for name, all := range map[string]objects{
		"full overlay":  kustomize(t, "/overlays/full"),
		"audit overlay": kustomize(t, "/overlays/audit-only", "components:\n", "components:\n- ../../components/cluster-wide-watches\n"),
		"full chart":    render(t, "mode: full"),
		"audit chart":   render(t, "{mode: audit, apiserver: {clusterWideWatches: true}}"),
	} {
		var roles []string
		for key, object := range all {
			rules, _ := object["rules"].([]any)
			if slices.ContainsFunc(rules, func(rule any) bool {
				resources, _ := rule.(map[string]any)["resources"].([]any)
				return slices.Contains(resources, "podtemplates") || slices.Contains(resources, "*")
			}) {
				roles = append(roles, key)
			}
		}
		if want := []string{"Role/holdfast-log/holdfast-apiserver-log"}; !slices.Equal(roles, want) {
			t.Errorf("%s: the roles for PodTemplates are %v, want %v", name, roles, want)
		}
	}
}
