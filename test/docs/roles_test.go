package docs

import (
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"
)

func TestRoles_NestAndGrantNoSecretsOrWrites(t *testing.T) {
	granted := map[string]sets.Set[string]{}
	for _, o := range buildOverlay(t, "../../manifests/base/apiserver") {
		if o.Kind != "ClusterRole" || !strings.HasPrefix(o.Metadata.Name, "retained-") {
			continue
		}
		permissions := sets.New[string]()
		for _, rule := range o.Rules {
			if slices.Contains(rule.Resources, "secrets") || !sets.New("get", "list", "watch").HasAll(rule.Verbs...) {
				t.Errorf("%s grants %v on %v", o.Metadata.Name, rule.Verbs, rule.Resources)
			}
			for _, group := range rule.APIGroups {
				for _, resource := range rule.Resources {
					for _, verb := range rule.Verbs {
						permissions.Insert(verb + " " + resource + "." + group)
					}
				}
			}
		}
		granted[o.Metadata.Name] = permissions
	}
	for outer, inner := range map[string]string{"retained-auditor": "retained-config-reader", "retained-config-reader": "retained-viewer"} {
		if missing := granted[inner].Difference(granted[outer]); len(missing) > 0 || len(granted[inner]) == 0 {
			t.Errorf("%s does not include %s: it lacks %v", outer, inner, sets.List(missing))
		}
	}
}
