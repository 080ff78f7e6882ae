// Package servedroute provides the REST storage for ServedRoutes.
package servedroute

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/servedroute/columns"
)

var resource = views.Resource("servedroutes")

// CatchUp waits until the cache reflects the current revision of an object.
type CatchUp func(ctx context.Context, o model.Object) error

// Storage is the read-only REST storage for ServedRoutes.
type Storage struct {
	*registry.Storage[views.ServedRoute, *views.ServedRoute]
	catchUp CatchUp
}

// NewStorage returns a Storage that serves the views in cache.
func NewStorage(cache *viewcache.Cache[views.ServedRoute, *views.ServedRoute], coverage registry.Coverage, catchUp CatchUp) *Storage {
	return &Storage{catchUp: catchUp, Storage: registry.NewStorage(registry.Resource[views.ServedRoute]{
		GroupResource: resource,
		SingularName:  "servedroute",
		ShortNames:    []string{"sroute"},
		NewList: func(items []views.ServedRoute, metadata metav1.ListMeta) runtime.Object {
			return &views.ServedRouteList{ListMeta: metadata, Items: items}
		},
		Columns: columns.Definitions,
		Cells:   func(v *views.ServedRoute, _ string) []any { return columns.Cells(v, time.Now()) },
	}, cache, coverage)}
}

// Get implements rest.Getter. It first waits until the view reflects the current object. Otherwise "kubectl wait",
// which begins with a get, could succeed on the revision before an edit.
func (s *Storage) Get(ctx context.Context, name string, opts *metav1.GetOptions) (runtime.Object, error) {
	o := model.ParseRowName(genericapirequest.NamespaceValue(ctx), name)
	if err := s.catchUp(ctx, o); err != nil {
		return nil, registry.NewUnavailable(resource, name, "waiting for the current revision of "+o.String()+": "+err.Error())
	}
	return s.Storage.Get(ctx, name, opts)
}
