package render

import (
	"maps"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// object parses one object from YAML.
func object(t *testing.T, text string) *unstructured.Unstructured {
	t.Helper()
	out := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(text), &out.Object); err != nil {
		t.Fatal(err)
	}
	raw, err := out.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	// Round-trip through the Kubernetes decoder, so that numbers are int64 as in an informer.
	if err := out.UnmarshalJSON(raw); err != nil {
		t.Fatal(err)
	}
	return out
}

// smallDocuments are the contents of the httpResources of the small template and the demo.
var smallDocuments = map[string]string{"blocklist": "192.0.2.1\n198.51.100.0/24\n"}

// withDocuments returns a copy of the snapshot with the given documents.
func (s Snapshot) withDocuments(texts map[string]string) Snapshot {
	out := maps.Clone(s)
	kind := Kind{}
	for name, text := range texts {
		kind.Objects = append(kind.Objects, NewDocument(name, text))
	}
	out[DocumentResource] = kind
	return out
}

func smallSnapshot(t *testing.T) Snapshot {
	t.Helper()
	list := func(texts ...string) (out []*unstructured.Unstructured) {
		for _, text := range texts {
			out = append(out, object(t, text))
		}
		return out
	}
	return Snapshot{
		"services": {Objects: list(
			"{apiVersion: v1, kind: Service, metadata: {name: shop, namespace: web}, spec: {ports: [{name: http, port: 80}]}}",
			"{apiVersion: v1, kind: Service, metadata: {name: blog, namespace: web}, spec: {ports: [{name: http, port: 80}]}}",
		)},
		"endpoints": {Objects: list(
			"{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: shop-2, namespace: web, labels: {kubernetes.io/service-name: shop}}, ports: [{name: http, port: 8000}], endpoints: [{addresses: [10.244.0.7], conditions: {ready: true}}, {addresses: [10.244.0.8], conditions: {ready: false}}]}",
			"{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: shop-1, namespace: web, labels: {kubernetes.io/service-name: shop}}, ports: [{name: http, port: 8000}], endpoints: [{addresses: [10.244.0.5], conditions: {ready: true}}]}",
			"{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: blog-1, namespace: web, labels: {kubernetes.io/service-name: blog}}, ports: [{name: http, port: 8000}], endpoints: [{addresses: [10.244.0.6], conditions: {ready: true}}]}",
		)},
		"certificates": {Objects: list(
			"{apiVersion: v1, kind: Secret, type: kubernetes.io/tls, metadata: {name: web-tls, namespace: web}, data: {tls.crt: Y2VydGlmaWNhdGUgYnl0ZXMK, tls.key: dGhlIHByaXZhdGUga2V5IGJ5dGVzCg==}}",
		)},
	}
}

func readObjects(t *testing.T, text []byte, template *v1alpha1.HAProxyTemplateConfig) Snapshot {
	t.Helper()
	snapshot := Snapshot{}
	for name, objects := range rendertest.WatchedObjects(t, text, template) {
		snapshot[name] = Kind{Objects: objects}
	}
	return snapshot
}
