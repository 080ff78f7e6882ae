package watches

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// The controller writes an address to the status of every new Ingress. That write must not trigger
// a render.
func TestIsIngressStatusUpdate(t *testing.T) {
	object := func(kind, version, host, address string) *unstructured.Unstructured {
		return &unstructured.Unstructured{Object: map[string]any{
			"kind": kind, "metadata": map[string]any{"name": "shop", "resourceVersion": version},
			"spec": map[string]any{"host": host}, "status": map[string]any{"loadBalancer": map[string]any{"ingress": []any{map[string]any{"ip": address}}[:min(len(address), 1)]}},
		}}
	}
	before := object("Ingress", "1", "shop.example", "")
	if !isIngressStatusUpdate(before, object("Ingress", "2", "shop.example", "192.0.2.1")) {
		t.Error("setting an Ingress's address triggers a render")
	}
	if isIngressStatusUpdate(object("Ingress", "2", "shop.example", "192.0.2.1"), object("Ingress", "3", "shop.example", "")) {
		t.Error("clearing an Ingress's address triggers no render")
	}
	if isIngressStatusUpdate(before, object("Ingress", "2", "www.example", "192.0.2.1")) {
		t.Error("changing an Ingress's host triggers no render")
	}
	if isIngressStatusUpdate(object("Service", "1", "", ""), object("Service", "2", "", "192.0.2.1")) {
		t.Error("setting a Service's address triggers no render")
	}
}
