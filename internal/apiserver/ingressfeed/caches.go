package ingressfeed

import (
	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// viewCache is the part of a viewcache.Cache that the feed uses.
type viewCache[P any] interface {
	Peek(namespace, name string) P
	Set(view P)
	Delete(namespace, name string)
	DropHistory()
}

// routeCache lets the feed treat the views of routes as ServedIngresses.
type routeCache[P routeView] struct{ viewCache[P] }

type routeView interface {
	*views.ServedHTTPRoute | *views.ServedGRPCRoute
}

// Peek implements viewCache.
func (c routeCache[P]) Peek(namespace, name string) *views.ServedIngress {
	return (*views.ServedIngress)(c.viewCache.Peek(namespace, name))
}

// Set implements viewCache.
func (c routeCache[P]) Set(view *views.ServedIngress) { c.viewCache.Set(P(view)) }

// caches has the cache of views for each kind of object.
type caches map[string]viewCache[*views.ServedIngress]

func objectOf(k key) model.Object { return model.ParseRowName(k.Namespace, k.Name) }

func (c caches) peek(k key) *views.ServedIngress {
	o := objectOf(k)
	return c[o.Kind].Peek(o.Namespace, o.Name)
}

func (c caches) dropHistory() {
	for _, cache := range c {
		cache.DropHistory()
	}
}
