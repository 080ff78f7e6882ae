// Package servedingress provides the REST storage for ServedIngresses.
package servedingress

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/servedingress/columns"
)

var resource = views.Resource("servedingresses")

// CatchUp waits until the cache reflects the current revision of an Ingress.
type CatchUp func(ctx context.Context, namespace, name string) error

// Storage is the read-only REST storage for servedingresses.
type Storage struct {
	*registry.Storage[views.ServedIngress, *views.ServedIngress]
	catchUp CatchUp
}

// NewStorage returns a Storage that serves the views in cache.
func NewStorage(cache *viewcache.Cache[views.ServedIngress, *views.ServedIngress], coverage registry.Coverage, catchUp CatchUp) *Storage {
	return &Storage{catchUp: catchUp, Storage: registry.NewStorage(registry.Resource[views.ServedIngress]{
		GroupResource: resource,
		SingularName:  "servedingress",
		ShortNames:    []string{"sing"},
		NewList: func(items []views.ServedIngress, metadata metav1.ListMeta) runtime.Object {
			return &views.ServedIngressList{ListMeta: metadata, Items: items}
		},
		Columns: columns.Definitions,
		Cells:   func(v *views.ServedIngress, _ string) []any { return columns.Cells(v, time.Now()) },
	}, cache, coverage)}
}

// Get implements rest.Getter. It first waits until the view reflects the current Ingress. Otherwise "kubectl wait",
// which begins with a get, could succeed on the revision before an edit.
func (s *Storage) Get(ctx context.Context, name string, opts *metav1.GetOptions) (runtime.Object, error) {
	if err := s.catchUp(ctx, genericapirequest.NamespaceValue(ctx), name); err != nil {
		return nil, registry.NewUnavailable(resource, name, "waiting for the current revision of the Ingress: "+err.Error())
	}
	return s.Storage.Get(ctx, name, opts)
}
