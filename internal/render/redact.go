package render

import (
	"encoding/base64"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/haproxy/redact"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// Redactor returns a function that redacts the messages of HAProxy and of agents about an output of
// this Renderer. It keeps quotations of the template's own text, and is safe for concurrent use.
func (r *Renderer) Redactor(output *checkpoint.Output) func(string) string {
	sources := r.sources
	return func(text string) string {
		if text == "" {
			return ""
		}
		return redact.ForOutput(output, slices.Collect(maps.Values(sources))...).Message(text)
	}
}

// errorFilter returns the filter for the errors of rendering a snapshot.
func (r *Renderer) errorFilter(snapshot Snapshot) *redact.Filter {
	public := slices.Concat(slices.Collect(maps.Keys(r.sources)), slices.Collect(maps.Values(r.sources)),
		slices.Collect(maps.Keys(r.values)))
	private := slices.Collect(maps.Values(snapshot.Documents()))
	for _, kind := range snapshot {
		for _, o := range kind.Objects {
			public = append(public, o.GetKind()+" "+o.GetNamespace()+"/"+o.GetName())
			private = append(private, secretValues(o)...)
		}
	}
	return redact.ForTemplate(public, private)
}

// secretValues returns the values of a Secret, both encoded and decoded. It returns nil for other
// kinds.
func secretValues(o *unstructured.Unstructured) (out []string) {
	if o.GetKind() != "Secret" || o.GroupVersionKind().Group != "" {
		return nil
	}

	for _, field := range []string{"data", "stringData"} {
		values, _ := o.Object[field].(map[string]any)
		for _, value := range values {
			text, _ := value.(string)
			out = append(out, text)
			if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
				out = append(out, string(raw))
			}
		}
	}
	return out
}
