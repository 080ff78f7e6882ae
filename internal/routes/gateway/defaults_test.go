package gateway

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

func TestRemoveDefaults(t *testing.T) {
	const future = "future: {default: {}, properties: {mode: {default: lax}, steps: {default: [{}], items: {properties: {k: {default: 1}}}}}}"
	const isDefault = "future: {mode: lax, steps: [{k: 1}]}"
	item := func(properties string) string { return "{items: {properties: {" + properties + "}}}" }
	schema := "properties: {spec: {properties: {" + future + ", listeners: " + item(future) + ", to: " + item(future) +
		", rules: " + item(future+", other: {}, backendRefs: "+item(future+", weight: {default: 1}")) + "}}}"
	decode := func(text string) (object jsonObject) {
		if err := yaml.Unmarshal([]byte(text), &object); err != nil {
			t.Fatal(err)
		}
		return object
	}

	for _, tc := range []struct{ name, kind, spec, want string }{
		{"rule", "HTTPRoute", "rules: [{" + isDefault + "}]", "rules: [{}]"},
		{"listener", "Gateway", isDefault + ", listeners: [{" + isDefault + "}]", "listeners: [{}]"},
		{"grant", model.KindGrant, "to: [{" + isDefault + "}]", "to: [{}]"},
		{"known default", "GRPCRoute", "rules: [{backendRefs: [{weight: 1, " + isDefault + "}]}]", "rules: [{backendRefs: [{weight: 1}]}]"},
		{"edited", "HTTPRoute", "future: {mode: strict, steps: [{k: 1}]}", "future: {mode: strict, steps: [{k: 1}]}"},
		{"no default", "HTTPRoute", "rules: [{other: {}, absent: false, " + isDefault + "}]", "rules: [{other: {}, absent: false}]"},
		{"many", "HTTPRoute", "rules: [" + strings.Repeat("{"+isDefault+"},", 250) + "]", "rules: [" + strings.Repeat("{},", 250) + "]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			object := decode("{kind: " + tc.kind + ", spec: {" + tc.spec + "}}")
			RemoveDefaults(object, decode(schema))
			if diff := cmp.Diff(decode("{"+tc.want+"}"), object["spec"]); diff != "" {
				t.Errorf("spec (-want +got):\n%s", diff)
			}
		})
	}
}
