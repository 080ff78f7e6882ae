package render

import (
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// ServedBy returns the objects whose UID and digest are in the outcomes of an output, which may be nil. Objects of a kind
// without outcomes, such as Services and Gateways, are never among them.
func (s Snapshot) ServedBy(output *checkpoint.Output) map[ObjectKey]*unstructured.Unstructured {
	outcomes := routes.OutcomesOf(output)
	served := map[ObjectKey]*unstructured.Unstructured{}
	for resource, kind := range s {
		for _, o := range kind.Objects {
			outcome := outcomes[ObjectRef{Kind: o.GetKind(), Namespace: o.GetNamespace(), Name: o.GetName()}]
			if outcome.Digest != "" && outcome.UID == string(o.GetUID()) && outcome.Digest == digestOf(o) {
				served[KeyOf(resource, o)] = o
			}
		}
	}
	return served
}

// digestOf returns the digest that the outcomes have for a revision, or "" if it cannot be decoded.
func digestOf(o *unstructured.Unstructured) string {
	typed, err := ToTyped(o)
	if err != nil {
		return ""
	}

	switch typed := typed.(type) {
	case *networkingv1.Ingress:
		return parse.Digest(typed)
	case interface{ Declaration() *parse.Declaration }:
		return typed.Declaration().Digest
	}
	return ""
}
