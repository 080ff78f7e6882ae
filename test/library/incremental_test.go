package library

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// withEndpoints returns a copy of s in which one EndpointSlice has up to three addresses that depend on value.
func withEndpoints(s render.Snapshot, at int, value byte) render.Snapshot {
	return withEdit(s, "endpoints", at, func(o *unstructured.Unstructured) {
		endpoints := []any{}
		for i := range int(value % 4) {
			address := fmt.Sprintf("10.0.%d.%d", value, i+1)
			if value&8 != 0 {
				address = fmt.Sprintf("2001:db8::%x:%d", value, i)
			}
			endpoints = append(endpoints, map[string]any{"addresses": []any{address}, "conditions": map[string]any{"ready": int(value>>6) != i+1}})
		}
		o.Object["endpoints"] = endpoints
	})
}

func withEdit(s render.Snapshot, resource string, at int, edit func(*unstructured.Unstructured)) render.Snapshot {
	objects := slices.Clone(s[resource].Objects)
	at %= len(objects)
	objects[at] = objects[at].DeepCopy()
	edit(objects[at])
	s = maps.Clone(s)
	s[resource] = render.Kind{Objects: objects}
	return s
}

// expectFreshOutput renders with a used renderer and with a copy of an unused one, and compares all bytes.
func expectFreshOutput(t *testing.T, used *render.Renderer, unused render.Renderer, s render.Snapshot) {
	t.Helper()
	describe := func(r *render.Renderer) []any {
		o := mustRender(t, r, s, render.Options{})
		encoded, err := o.Plan.Marshal()
		return []any{string(o.Configuration), string(o.PlanJSON), string(encoded), err, o.Checksum(), o.Backends, o.Descriptors(), o.Problems}
	}
	if diff := cmp.Diff(describe(&unused), describe(used)); diff != "" {
		t.Fatalf("outputs differ (-new renderer +used renderer):\n%s", diff)
	}
}

// Every three bytes are one change: its kind, its object and a value.
func FuzzRender_IncrementalEqualsFresh(f *testing.F) {
	random := rand.NewChaCha8([32]byte{})
	for range effort.Choose(5, 1) {
		changes := make([]byte, effort.Choose(90, 24))
		_, _ = random.Read(changes)
		f.Add(changes)
	}
	f.Fuzz(func(t *testing.T, changes []byte) {
		template := loadTemplate(t, ingressTemplate)
		initial := ingressSnapshot(t, template)
		used := mustCompile(t, template)
		unused := *used // copying is faster than compiling again
		s := initial
		omitted := map[render.ObjectKey]*unstructured.Unstructured{}
		for change := range slices.Chunk(changes[:min(len(changes)/3, 30)*3], 3) {
			at := int(change[1])
			value := change[2]
			pick := func(resource string) *unstructured.Unstructured {
				return s[resource].Objects[int(value)%len(s[resource].Objects)]
			}
			switch change[0] % 16 {
			case 0, 1, 2:
				resource := []string{"endpoints", "ingresses", "services", "certificates"}[at%4]
				omitted[render.KeyOf(resource, pick(resource))] = nil
			case 3:
				clear(omitted)
			case 4:
				s = initial
			case 5:
				s = withEdit(s, "certificates", at, func(o *unstructured.Unstructured) { o.Object["data"] = pick("certificates").Object["data"] })
			case 6:
				s = withEdit(s, "ingresses", at, func(o *unstructured.Unstructured) { o.Object["spec"] = pick("ingresses").Object["spec"] })
			case 7:
				s = withEdit(s, "endpoints", at, func(o *unstructured.Unstructured) { o.SetLabels(pick("endpoints").GetLabels()) })
			default:
				s = withEndpoints(s, at, value)
			}
			expectFreshOutput(t, used, unused, s.With(omitted))
		}
	})
}
