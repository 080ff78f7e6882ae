package cli

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/internal/ingress"
)

// ClosedIngresses lists the annotations that cause HAProxy to answer an Ingress's requests with
// 403. It applies the rules of the plugin's own release, which may differ from the release in the
// cluster. An empty class selects all Ingresses.
func (c *Cluster) ClosedIngresses(ctx context.Context, class string) (_ []ingress.Problem, err error) {
	var in ingress.Input
	in.Ingresses, err = listTyped[networkingv1.Ingress](ctx, c, networkingv1.SchemeGroupVersion, "ingresses")
	if err != nil {
		return nil, err
	}
	in.Services, err = listTyped[corev1.Service](ctx, c, corev1.SchemeGroupVersion, "services")
	if err != nil {
		return nil, err
	}
	if class != "" {
		in.Classes, err = listTyped[networkingv1.IngressClass](ctx, &Cluster{client: c.client}, networkingv1.SchemeGroupVersion, "ingressclasses")
		if err != nil {
			return nil, err
		}
	}
	return ingress.ClosingProblems(&in, class), nil
}

func listTyped[T any](ctx context.Context, c *Cluster, version schema.GroupVersion, resource string) ([]*T, error) {
	items, err := c.list(ctx, version, resource, metav1.ListOptions{Limit: pageSize})
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", resource, err)
	}
	out := make([]*T, len(items))
	for i, item := range items {
		out[i] = new(T)
		if err := json.Unmarshal(item, out[i]); err != nil {
			return nil, fmt.Errorf("decoding the list of %s: %w", resource, decodeError(err))
		}
	}
	return out, nil
}
