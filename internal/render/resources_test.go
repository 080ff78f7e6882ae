package render

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func TestOmitted_ListsSortedIdentitiesOnly(t *testing.T) {
	snapshot := Snapshot{"secrets": {
		Objects: []*unstructured.Unstructured{rendertest.TLSSecret("a", "served", nil, nil)},
		Held:    []*unstructured.Unstructured{rendertest.TLSSecret("b", "one", nil, []byte("key")), rendertest.TLSSecret("a", "two", nil, []byte("key"))},
	}}
	out := mustRenderOnce(t, templateOf(docHead+`# {{ omitted "secrets" | toJson }}`+"\n"), snapshot)
	const want = docHead + `# [{"kind":"Secret","name":"two","namespace":"a"},{"kind":"Secret","name":"one","namespace":"b"}]` + "\n"
	if got := string(out.Configuration); got != want {
		t.Errorf("configuration = %q, want %q", got, want)
	}
	// An empty list for a misspelled name would fail open.
	if _, err := renderOnce(t, templateOf(docHead+`# {{ omitted "secret" }}`), snapshot); err == nil || !strings.Contains(err.Error(), "not declared") {
		t.Errorf("Render() error = %v, want one about the undeclared resource", err)
	}
}
