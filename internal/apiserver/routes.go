package apiserver

import (
	"cmp"
	"fmt"

	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	restclient "k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/apiserver/routefeed"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/servedroute"
)

// newRouteFeed returns nil if ServedRoutes are disabled.
func (o *Options) newRouteFeed(cluster *restclient.Config, caches *viewfeed.Views) (*routefeed.Feed, error) {
	if len(o.RouteFleets) == 0 {
		return nil, nil
	}

	allowed, err := routefeed.ParseAllowedNamespaces(o.RouteFleets)
	if err != nil {
		return nil, fmt.Errorf("--route-fleets: %w", err)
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

	feed := routefeed.New(client, dynamicClient, allowed, caches)
	if o.LargeFleets {
		feed.Limits = served.Large
	}
	return feed, nil
}

// routeStorage returns the storage for ServedRoutes. A view is in a tenant's namespace, but any fleet may contribute to
// it, so the checks ignore the requested namespace.
func (s *server) routeStorage() rest.Storage {
	return servedroute.NewStorage(s.views.Routes, registry.Coverage{
		CheckFresh:      func(string) error { return cmp.Or(s.feed.CheckFresh(""), s.routes.Check()) },
		CheckVerified:   func(string) error { return s.feed.CheckVerified("") },
		OmitUnavailable: func() []string { return append(s.routes.Unread(), s.feed.OmitUnavailable()...) },
		UnlistedFleets:  s.routes.Unlisted,
		Unwatched:       s.routes.Unwatched,
	}, s.routes.CatchUp)
}
