// Package servedingress provides the REST storage for ServedIngresses, ServedHTTPRoutes and ServedGRPCRoutes.
package servedingress

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	genericapirequest "k8s.io/apiserver/pkg/endpoints/request"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/servedingress/columns"
)

// Kind describes the views for one kind of object.
type Kind[V served.View] struct {
	// Source is the kind of the objects.
	Source       string
	resource     schema.GroupResource
	singularName string
	shortNames   []string
	newList      func(items []V, metadata metav1.ListMeta) runtime.Object
}

// The kinds of views.
var (
	Ingresses = Kind[views.ServedIngress]{
		Source: model.KindIngress, resource: views.Resource("servedingresses"), singularName: "servedingress", shortNames: []string{"sing"},
		newList: func(items []views.ServedIngress, metadata metav1.ListMeta) runtime.Object {
			return &views.ServedIngressList{ListMeta: metadata, Items: items}
		},
	}
	HTTPRoutes = Kind[views.ServedHTTPRoute]{
		Source:       model.KindHTTPRoute,
		resource:     views.Resource("servedhttproutes"),
		singularName: "servedhttproute",
		shortNames:   []string{"shttp"},
		newList: func(items []views.ServedHTTPRoute, metadata metav1.ListMeta) runtime.Object {
			return &views.ServedHTTPRouteList{ListMeta: metadata, Items: items}
		},
	}
	GRPCRoutes = Kind[views.ServedGRPCRoute]{
		Source:       model.KindGRPCRoute,
		resource:     views.Resource("servedgrpcroutes"),
		singularName: "servedgrpcroute",
		shortNames:   []string{"sgrpc"},
		newList: func(items []views.ServedGRPCRoute, metadata metav1.ListMeta) runtime.Object {
			return &views.ServedGRPCRouteList{ListMeta: metadata, Items: items}
		},
	}
)

// CatchUp waits until the cache reflects the current revision of an Ingress or a route.
type CatchUp func(ctx context.Context, kind, namespace, name string) error

// Storage is the read-only REST storage for one Kind.
type Storage[V served.View, P viewcache.View[V]] struct {
	*registry.Storage[V, P]
	kind    Kind[V]
	catchUp CatchUp
}

// NewStorage returns a Storage that serves the views in cache.
func NewStorage[V served.View, P viewcache.View[V]](
	kind Kind[V], cache *viewcache.Cache[V, P], coverage registry.Coverage, catchUp CatchUp,
) *Storage[V, P] {
	return &Storage[V, P]{kind: kind, catchUp: catchUp, Storage: registry.NewStorage(registry.Resource[V]{
		GroupResource: kind.resource,
		SingularName:  kind.singularName,
		ShortNames:    kind.shortNames,
		NewList:       kind.newList,
		Columns:       columns.Definitions,
		Cells:         func(v *V, _ string) []any { return columns.Cells(new(views.ServedIngress(*v)), time.Now()) },
	}, cache, coverage)}
}

// Get implements rest.Getter. It first waits until the view reflects the current object. Otherwise "kubectl wait",
// which begins with a get, could succeed on the revision before an edit.
func (s *Storage[V, P]) Get(ctx context.Context, name string, opts *metav1.GetOptions) (runtime.Object, error) {
	if err := s.catchUp(ctx, s.kind.Source, genericapirequest.NamespaceValue(ctx), name); err != nil {
		return nil, registry.NewUnavailable(s.kind.resource, name,
			"waiting for the current revision of the "+s.kind.Source+": "+err.Error())
	}
	return s.Storage.Get(ctx, name, opts)
}
