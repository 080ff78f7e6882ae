package routefeed

import (
	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// viewCache holds the views of one kind of object.
//
// ServedHTTPRoute and ServedGRPCRoute have the same fields as ServedIngress. The feed therefore computes every view as a
// ServedIngress, and httpRouteCache and grpcRouteCache convert it.
type viewCache interface {
	Peek(namespace, name string) *views.ServedIngress
	Set(view *views.ServedIngress)
	Delete(namespace, name string)
	DropHistory()
}

type httpRouteCache struct {
	*viewcache.Cache[views.ServedHTTPRoute, *views.ServedHTTPRoute]
}

func (c httpRouteCache) Peek(namespace, name string) *views.ServedIngress {
	return (*views.ServedIngress)(c.Cache.Peek(namespace, name))
}

func (c httpRouteCache) Set(view *views.ServedIngress) { c.Cache.Set((*views.ServedHTTPRoute)(view)) }

type grpcRouteCache struct {
	*viewcache.Cache[views.ServedGRPCRoute, *views.ServedGRPCRoute]
}

func (c grpcRouteCache) Peek(namespace, name string) *views.ServedIngress {
	return (*views.ServedIngress)(c.Cache.Peek(namespace, name))
}

func (c grpcRouteCache) Set(view *views.ServedIngress) { c.Cache.Set((*views.ServedGRPCRoute)(view)) }
