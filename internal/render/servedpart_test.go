package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/routing"
)

func TestServedPart_KeepsWhatIsServedAndGainsNothing(t *testing.T) {
	const (
		backend  = "{service: {name: web, port: {number: 80}}}"
		allow    = `nginx.ingress.kubernetes.io/whitelist-source-range: "192.0.2.0/24"`
		snippet  = `nginx.ingress.kubernetes.io/auth-url: "http://auth"`
		fallback = "defaultBackend: " + backend
	)
	rule := func(host string, paths ...string) string {
		for i, path := range paths {
			paths[i] = fmt.Sprintf("{path: %q, pathType: ImplementationSpecific, backend: %s}", path, backend)
		}
		return fmt.Sprintf("{host: %q, http: {paths: [%s]}}", host, strings.Join(paths, ","))
	}
	own := rule("own.example", "/app", "/x(y|z)")
	taken := rule("taken.example", "/", "/more")
	both := "rules: [" + own + "," + taken + "]"
	certificate, key := keyPair(t, "own.example", "taken.example")
	tests := []struct{ name, annotations, spec, want string }{
		{name: "served", spec: "rules: [" + rule("OWN.example", "/app") + "], tls: [{hosts: [own.example], secretName: tls}], " + fallback, want: "complete"},
		{name: "dormant", spec: "rules: [" + taken + "], tls: [{hosts: [taken.example], secretName: tls}], " + fallback, want: "nothing"},
		{name: "partly dormant", spec: both + ", tls: [{hosts: [own.example, taken.example, a.taken.example], secretName: tls}], " + fallback, want: "part"},
		{name: "TLS for all rules", spec: both + ", tls: [{secretName: tls}]", want: "part"},
		{name: "TLS for the dormant host only", spec: both + ", tls: [{hosts: [taken.example], secretName: tls}]", want: "part"},
		{name: "redirect without a certificate", spec: both + ", tls: [{hosts: [own.example], secretName: absent}]", want: "part"},
		{name: "path on a shared host", spec: "rules: [" + rule("shared.example", "/", "/mine") + "]", want: "part"},
		{name: "source list", annotations: allow, spec: both, want: "part"},
		{name: "expressions", annotations: "nginx.ingress.kubernetes.io/rewrite-target: /$1", spec: both, want: "part"},
		{name: "closed", annotations: snippet, spec: both, want: "part"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			template := loadTemplate(t, ingressTemplate)
			setIngressOption(t, template, `"sharedHosts":["shared.example"]`)
			read := func(objects string) Snapshot {
				snapshot := readObjects(t, []byte(objects), template)
				snapshot["certificates"] = Kind{Objects: []*unstructured.Unstructured{tlsSecret("shop", "tls", certificate, key), tlsSecret("holder", "tls", certificate, key)}}
				return snapshot
			}
			subject := fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: shop, name: site, uid: u, resourceVersion: \"7\", "+
				"creationTimestamp: \"2026-01-05T00:00:00Z\", annotations: {%s}}, spec: {ingressClassName: holdfast, %s}}\n", tc.annotations, tc.spec)
			holder := tlsIngressYAML("holder", "taken.example", "tls") + ingressYAML(1, "holder", "shared", "shared.example", rootToWeb+"}")
			r := mustCompile(t, template)
			before := routing.Of(mustRender(t, r, read(holder+subject), Options{}).Output, nil)

			snapshot := read(subject)
			whole := snapshot["ingresses"].Objects[0]
			original := whole.DeepCopy()
			part, complete := ServedPart(whole, before)
			if complete != (tc.want == "complete") || (part == whole) != complete || (part == nil) != (tc.want == "nothing") {
				t.Fatalf("ServedPart() = %v, %t, want %s", part, complete, tc.want)
			}
			if !SameRevision(original, whole) || part != nil && !cmp.Equal(part.Object["metadata"], whole.Object["metadata"]) {
				t.Error("ServedPart modified the Ingress or changed its metadata")
			}

			snapshot = snapshot.With(map[ObjectKey]*unstructured.Unstructured{KeyOf("ingresses", whole): part})
			after := routing.Of(mustRender(t, r, snapshot, Options{}).Output, nil)
			d := routing.Diff(before, after)
			for _, route := range d.Routes.Removed {
				if !strings.HasPrefix(route.Backend, "holder_") {
					t.Errorf("lost %v", route)
				}
			}
			for _, route := range append(d.Routes.Added, d.Routes.Changed...) {
				if route.Backend != routing.ClosedBackend || strings.HasPrefix(route.Key, "own.example") {
					t.Errorf("gained or changed %v", route)
				}
			}
			if diff := cmp.Diff(routing.Changes[string]{Removed: []string{"taken.example"}}, d.TLSNames); diff != "" {
				t.Errorf("TLS names (-want +got):\n%s", diff)
			}
			if before.HasRow("maps/tls.map", "own.example") != after.HasRow("maps/tls.map", "own.example") || after.HasRow("maps/tls.map", "taken.example") {
				t.Error("the hosts that ask for TLS have changed")
			}
		})
	}
	secret := tlsSecret("shop", "tls", nil, nil)
	if part, complete := ServedPart(secret, nil); part != secret || !complete {
		t.Errorf("ServedPart(Secret) = %v, %t, want the Secret", part, complete)
	}
}
