package render

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// withEndpoints returns a copy of s in which one EndpointSlice has up to three addresses that depend on value.
func withEndpoints(s Snapshot, at int, value byte) Snapshot {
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

func withEdit(s Snapshot, resource string, at int, edit func(*unstructured.Unstructured)) Snapshot {
	objects := slices.Clone(s[resource].Objects)
	at %= len(objects)
	objects[at] = objects[at].DeepCopy()
	edit(objects[at])
	s = maps.Clone(s)
	s[resource] = Kind{Objects: objects}
	return s
}

// expectFreshOutput renders with a used renderer and with a copy of an unused one, and compares all bytes.
func expectFreshOutput(t *testing.T, used *Renderer, unused Renderer, s Snapshot, options Options) {
	t.Helper()
	describe := func(r *Renderer) []any {
		o, err := r.Render(t.Context(), s, options)
		if err != nil {
			t.Fatal(err)
		}
		encoded, err := o.Plan.Marshal()
		return []any{string(o.Configuration), string(o.PlanJSON), string(encoded), err, o.Checksum(), o.Backends, o.Descriptors(), o.Problems, o.Usage.Servers}
	}
	if diff := cmp.Diff(describe(&unused), describe(used)); diff != "" {
		t.Fatalf("outputs differ (-new renderer +used renderer):\n%s", diff)
	}
}

// Every three bytes are one change: its kind, its object and a value.
func FuzzRender_IncrementalEqualsFresh(f *testing.F) {
	random := rand.NewChaCha8([32]byte{})
	for range 5 {
		changes := make([]byte, 90)
		_, _ = random.Read(changes)
		f.Add(changes)
	}
	f.Fuzz(func(t *testing.T, changes []byte) {
		template := loadTemplate(t, ingressTemplate)
		initial := ingressSnapshot(t, template)
		used, err := Compile(template)
		if err != nil {
			t.Fatal(err)
		}
		unused := *used // copying is faster than compiling again
		s := initial
		omitted := map[ObjectKey]*unstructured.Unstructured{}
		var options Options
		for change := range slices.Chunk(changes[:min(len(changes)/3, 30)*3], 3) {
			at := int(change[1])
			value := change[2]
			pick := func(resource string) *unstructured.Unstructured {
				return s[resource].Objects[int(value)%len(s[resource].Objects)]
			}
			switch change[0] % 16 {
			case 0, 1, 2:
				resource := []string{"endpoints", "ingresses", "services", "certificates"}[at%4]
				omitted[KeyOf(resource, pick(resource))] = nil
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
			case 8:
				options.MaxServers = int(value % 16)
			default:
				s = withEndpoints(s, at, value)
			}
			expectFreshOutput(t, used, unused, s.With(omitted), options)
		}
	})
}

func TestRender_ExecutesTemplatesOnlyIfTheyCanSeeTheChange(t *testing.T) {
	for text, wantExecuted := range map[string]bool{
		``:                                 false,
		`{{ len (ingress).Hosts }}`:        false,
		`{{ len (resources "services") }}`: false,

		`{{ toJson (resources "endpoints") }}`:                                true,
		`{{ (ingress).Usage.Servers }}`:                                       true,
		`{{ ingress.Usage.Servers }}`:                                         true,
		`{{ $all := ingress }}{{ $all.Usage.Servers }}`:                       true,
		`{{ range (ingress).Backends }}{{ len .Servers }}{{ end }}`:           true,
		`{{ if false }}{{ else }}{{ ingress | toJson }}{{ end }}`:             true,
		`{{ (dict "Hosts" ingress).Hosts.Usage.Servers }}`:                    true,
		`{{ block "servers" ingress }}{{ .Usage.Servers }}{{ end }}`:          true,
		`{{ (ingress).Map (print "regex-" (ingress).Usage.OmittedServers) }}`: true,
	} {
		t.Run(text, func(t *testing.T) {
			template := loadTemplate(t, ingressTemplate)
			template.Spec.Files["extra.txt"] = v1alpha1.Template{Template: text + "\n"}
			used, err := Compile(template)
			if err != nil {
				t.Fatal(err)
			}
			unused := *used
			s := manyRoutes(3, template)
			expectFreshOutput(t, used, unused, s, Options{})
			first := used.lastExecution
			expectFreshOutput(t, used, unused, withEndpoints(s, 1, 3), Options{})
			if executed := first == nil || used.lastExecution != first; executed != wantExecuted {
				t.Errorf("an endpoint change executed the templates: %t, want %t", executed, wantExecuted)
			}
		})
	}
}

func TestRender_ChangedDocumentExecutesTemplates(t *testing.T) {
	template := loadTemplate(t, ingressTemplate)
	template.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"note": {}}
	template.Spec.Files["extra.txt"] = v1alpha1.Template{Template: `{{ http "note" }}`}
	used, err := Compile(template)
	if err != nil {
		t.Fatal(err)
	}
	unused := *used
	s := manyRoutes(1, template)
	for _, text := range []string{"first", "second"} {
		expectFreshOutput(t, used, unused, s.withDocuments(map[string]string{"note": text}), Options{})
	}
}

func manyRoutes(count int, template *v1alpha1.HAProxyTemplateConfig) Snapshot {
	snapshot := Snapshot{}
	for name := range template.Spec.WatchedResources {
		snapshot[name] = Kind{}
	}
	add := func(name string, content map[string]any) {
		kind := snapshot[name]
		kind.Objects = append(kind.Objects, &unstructured.Unstructured{Object: content})
		snapshot[name] = kind
	}
	for i := range count {
		service := fmt.Sprintf("svc-%d", i)
		meta := func(name string, labels map[string]any) map[string]any {
			return map[string]any{"namespace": "shop", "name": name, "labels": labels, "creationTimestamp": "2026-01-01T00:00:00Z"}
		}
		add("ingresses", map[string]any{"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": meta(fmt.Sprint("route-", i), nil),
			"spec": map[string]any{"ingressClassName": "holdfast", "rules": []any{map[string]any{"host": fmt.Sprintf("h%d.example", i),
				"http": map[string]any{"paths": []any{map[string]any{"path": "/", "pathType": "Prefix",
					"backend": map[string]any{"service": map[string]any{"name": service, "port": map[string]any{"number": int64(80)}}}}}}}}}})
		add("services", map[string]any{"apiVersion": "v1", "kind": "Service", "metadata": meta(service, nil),
			"spec": map[string]any{"ports": []any{map[string]any{"name": "web", "port": int64(80)}}}})
		add("endpoints", map[string]any{"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
			"metadata": meta(service, map[string]any{"kubernetes.io/service-name": service}), "addressType": "IPv4",
			"ports":     []any{map[string]any{"name": "web", "port": int64(8080)}},
			"endpoints": []any{map[string]any{"addresses": []any{fmt.Sprintf("10.1.%d.%d", i/250, i%250)}}}})
	}
	return snapshot
}
