package render

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// revision returns a ConfigMap with the given resourceVersion, which is also stored in its label
// "v".
func revision(t *testing.T, name, uid, version string) *unstructured.Unstructured {
	t.Helper()
	return object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: ns, name: "+name+", uid: u"+uid+
		", resourceVersion: \""+version+"\", labels: {v: v"+version+"}}}")
}

func configMaps(objects ...*unstructured.Unstructured) Snapshot {
	return Snapshot{"c": {Objects: objects}, "none": {}}
}

func TestSnapshotDiff_ListsChanges(t *testing.T) {
	kept := revision(t, "kept", "1", "1")
	older := configMaps(kept, revision(t, "listed-again", "2", "2"), revision(t, "changed", "3", "3"),
		revision(t, "recreated", "4", "4"), revision(t, "deleted", "5", "5"))
	newer := configMaps(revision(t, "new", "7", "7"), revision(t, "recreated", "6", "4"), revision(t, "changed", "3", "8"),
		revision(t, "listed-again", "2", "2"), kept)
	older["unwatched"] = Kind{Objects: []*unstructured.Unstructured{kept}}

	var got []string
	back := map[ObjectKey]*unstructured.Unstructured{}
	for _, c := range newer.Diff(older) {
		line := c.Key.Resource + "/" + c.Key.Namespace + "/" + c.Key.Name
		for _, o := range []*unstructured.Unstructured{c.Old, c.New} {
			if o != nil {
				line += " " + string(o.GetUID()) + ":" + o.GetResourceVersion()
			} else {
				line += " none"
			}
		}
		got = append(got, line)
		back[c.Key] = c.Old
	}
	want := []string{"c/ns/changed u3:3 u3:8", "c/ns/deleted u5:5 none", "c/ns/new none u7:7", "c/ns/recreated u4:4 u6:4"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("Diff() (-want +got):\n%s", diff)
	}
	if left := newer.With(back).Diff(older); len(left) > 0 {
		t.Errorf("after reverting every change, Diff() = %v, want none", left)
	}
}

// All cases share one Renderer, to check that its caches do not mix up revisions.
func TestSnapshotWith_RendersAndIndexesOverrides(t *testing.T) {
	r := mustCompile(t, templateOf(head+`# {{ range resources "c" }}{{ .metadata.name }}{{ end }} `+
		`{{ range lookup "c" "v1" }}{{ .metadata.name }}{{ end }} {{ range lookup "c" "v2" }}{{ .metadata.name }}{{ end }}`+"\n", indexed("c", "metadata.labels.v")))
	newest := configMaps(revision(t, "a", "1", "2"), revision(t, "b", "2", "1"))
	a := ObjectKey{"c", "ns", "a"}
	b := ObjectKey{"c", "ns", "b"}
	c := ObjectKey{"c", "ns", "c"}
	tests := []struct {
		name, want string
		revisions  map[ObjectKey]*unstructured.Unstructured
	}{
		{"no overrides", "ab b a", nil},
		{"an earlier revision", "ab ab ", map[ObjectKey]*unstructured.Unstructured{a: revision(t, "a", "1", "1")}},
		{"an object omitted", "a  a", map[ObjectKey]*unstructured.Unstructured{b: nil}},
		{"an object added", "abc bc a", map[ObjectKey]*unstructured.Unstructured{c: revision(t, "c", "3", "1")}},
		{"a kind that is not watched", "ab b a", map[ObjectKey]*unstructured.Unstructured{{"x", "ns", "a"}: nil}},
		{"no overrides, after the other cases", "ab b a", nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			out := mustRender(t, r, newest.With(tc.revisions), Options{})
			got := strings.TrimSuffix(strings.TrimPrefix(string(out.Configuration), head+"# "), "\n")
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("rendered (-want +got):\n%s", diff)
			}
		})
	}
}
