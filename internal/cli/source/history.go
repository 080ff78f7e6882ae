package source

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// RouteHistory returns the history of a ServedRoute, or of its namespace if the name is views.AllRoutes.
func (c *Cluster) RouteHistory(ctx context.Context, namespace, name string) (*views.RouteHistory, error) {
	var raw []byte
	err := withTimeout(ctx, AggregatedTimeout, func(ctx context.Context) (err error) {
		raw, err = BodyOf(c.Subresource(namespace, RouteViews, name, "history").MaxRetries(AggregatedRetries).Do(ctx))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("reading the history of namespace %s: %w", namespace, err)
	}

	history := &views.RouteHistory{}
	if err := json.Unmarshal(raw, history); err != nil {
		return nil, fmt.Errorf("decoding the history of namespace %s: %w", namespace, manifests.DecodeError(err))
	}
	return history, nil
}

// RoutesIn returns the ServedRoutes of one namespace.
func (c *Cluster) RoutesIn(ctx context.Context, namespace string) ([]*views.ServedRoute, error) {
	return listViews[views.ServedRoute](ctx, &Cluster{client: c.client, Namespace: namespace}, RouteViews)
}
