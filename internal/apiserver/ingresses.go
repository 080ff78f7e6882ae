package apiserver

import (
	"cmp"
	"fmt"

	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	restclient "k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/apiserver/routefeed"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/servedingress"
)

// newIngressFeed returns nil if ServedIngresses are disabled.
func (o *Options) newIngressFeed(cluster *restclient.Config, caches *viewfeed.Views) (*routefeed.Feed, error) {
	if len(o.IngressFleets) == 0 {
		return nil, nil
	}

	grants, err := routefeed.ParseGrants(o.IngressFleets)
	if err != nil {
		return nil, fmt.Errorf("--ingress-fleets: %w", err)
	}

	// A separate client keeps tenants' requests from using up the rate limit of verification.
	client, err := kubernetes.NewForConfig(cluster)
	if err != nil {
		return nil, fmt.Errorf("creating the client for Ingresses: %w", err)
	}

	dynamicClient, err := dynamic.NewForConfig(cluster)
	if err != nil {
		return nil, fmt.Errorf("creating the client for the Gateway API: %w", err)
	}
	return routefeed.New(client, dynamicClient, grants, caches), nil
}

// servedStorage returns the storage for the views of Ingresses or routes. A view is in a tenant's namespace, but any fleet may
// contribute to it, so the checks ignore the requested namespace.
func servedStorage[V served.View, P viewcache.View[V]](s *server, kind servedingress.Kind[V], cache *viewcache.Cache[V, P]) rest.Storage {
	return servedingress.NewStorage(kind, cache, registry.Coverage{
		CheckFresh:      func(string) error { return cmp.Or(s.feed.CheckFresh(""), s.ingresses.Check(kind.Source)) },
		CheckVerified:   func(string) error { return s.feed.CheckVerified("") },
		OmitUnavailable: func() []string { return append(s.ingresses.Unread(), s.feed.OmitUnavailable()...) },
		UnlistedFleets:  s.ingresses.Unlisted,
	}, s.ingresses.CatchUp)
}
