package dryrun

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
)

func TestApplied_MergesAsKubectlDoes(t *testing.T) {
	const recorded = `metadata: {annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"spec": {"a": 1}}'}}, `
	parse := func(text string) *object {
		if text == "" {
			return nil
		}

		o := &object{}
		if err := utilyaml.Unmarshal([]byte("{kind: A, "+text+"}"), &o.Object); err != nil {
			t.Fatal(err)
		}
		return o
	}
	for _, tc := range []struct{ name, manifest, base, live, want string }{
		{"new object", "spec: {a: 1, b: null, c: {}}", "", "", "spec: {a: 1, c: {}}"},
		{"unknown history", "spec: {c: 3}", "", "spec: {a: 1, b: 2}", "spec: {c: 3}"},
		{"base", "spec: {c: 3}", "spec: {a: 1}", "spec: {a: 1, b: 2}", "spec: {b: 2, c: 3}"},
		{"annotation", "spec: {c: 3}", "", recorded + "spec: {a: 1, b: 2}", "spec: {b: 2, c: 3}"},
		{"annotation and base", "spec: {c: 3}", "spec: {b: 2}", recorded + "spec: {a: 1, b: 2, d: 4}", "spec: {c: 3, d: 4}"},
		{"null", "spec: {a: null}", "spec: {}", "spec: {a: 1, b: 2}", "spec: {b: 2}"},
		{"list", "spec: {a: [{b: 1}, null, [2]]}", "spec: {}", "spec: {a: [{b: 1, c: 2}, 3, [null]]}", "spec: {a: [{b: 1}, null, [2]]}"},
		{"renamed key in a list", "spec: {a: [{c: 1}]}", "spec: {}", "spec: {a: [{b: 1}]}", "spec: {a: [{c: 1}]}"},
		{"removed key in a list", "spec: {a: [{b: 1}]}", "spec: {}", "spec: {a: [{b: 1, c: 2}]}", "spec: {a: [{b: 1}]}"},
		{"other types", "spec: {a: {b: 1}, c: [1], d: 1}", "spec: {a: [1], c: {e: 1}}", "spec: {a: 1, c: {e: 1}, d: {}}", "spec: {a: {b: 1}, c: [1], d: 1}"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, err := applied(parse(tc.manifest), parse(tc.base), parse(tc.live), time.Time{})
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(parse(tc.want).Object["spec"], got.Object["spec"]); diff != "" {
				t.Errorf("spec (-want +got):\n%s", diff)
			}
		})
	}
}
