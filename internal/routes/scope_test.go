package routes

import (
	"path/filepath"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// withStandby names a Service only in an annotation.
const withStandby = `{kind: Ingress, metadata: {namespace: a, name: standby, annotations: {nginx.ingress.kubernetes.io/default-backend: sorry}},
  spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}}`

// The scope reads references without parsing. If it missed one, that object would be rendered late or not at all.
func TestScope_HasAllDependencies(t *testing.T) {
	ofIngresses, _ := filepath.Glob("testdata/*.in.yaml") // the patterns are well-formed
	ofGateways, _ := filepath.Glob("testdata/gateway/*.in.yaml")
	for _, file := range append(ofIngresses, ofGateways...) {
		in, given := decodeInput(t, append(readDocuments(t, file), withStandby))
		options := decide(t, in, given).objects.Options
		check := func(object any, dependencies []Dependency) {
			scope := NewScope(options)
			scope.Add(object)
			for _, d := range dependencies {
				if !scope.MayBeReferenced(d.Object) {
					t.Errorf("%s: %s uses %s, which is not among its references", file, d.User, d.Object)
				}
			}
		}

		for _, ingress := range in.Ingresses {
			check(ingress, DependenciesOf(parse.NewIngress(ingress, options), options))
		}

		graph := GraphOf(in.Objects, options)
		for _, route := range in.GatewayAPI.Routes {
			check(route, DependenciesOf(graph.Declare(route), options))
		}

		for _, source := range in.GatewayAPI.Gateways {
			for _, declared := range graph.Gateways() {
				for _, entry := range declared.TLS {
					if declared.Object == source.Object() && parse.IsValidName(entry.Object()) {
						check(source, []Dependency{{User: declared.Object, Object: entry.Object()}})
					}
				}
			}
		}
	}
}
