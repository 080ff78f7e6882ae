package apiserver

import (
	"cmp"
	"fmt"

	"k8s.io/client-go/kubernetes"
	restclient "k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/apiserver/ingressfeed"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/servedingress"
)

// newIngressFeed returns nil if ServedIngresses are disabled.
func (o *Options) newIngressFeed(cluster *restclient.Config, caches *viewfeed.Views) (*ingressfeed.Feed, error) {
	if len(o.IngressFleets) == 0 {
		return nil, nil
	}
	grants, err := ingressfeed.ParseGrants(o.IngressFleets)
	if err != nil {
		return nil, fmt.Errorf("--ingress-fleets: %w", err)
	}
	// A separate client keeps tenants' requests from using up the rate limit of verification.
	client, err := kubernetes.NewForConfig(cluster)
	if err != nil {
		return nil, fmt.Errorf("creating the client for Ingresses: %w", err)
	}
	return ingressfeed.New(client, grants, caches.Ingresses), nil
}

// ingressStorage returns the storage of ServedIngresses. A view is in a tenant's namespace, but any fleet may
// contribute to it, so the checks ignore the requested namespace.
func (s *server) ingressStorage() *servedingress.Storage {
	return servedingress.NewStorage(s.views.Ingresses, registry.Coverage{
		CheckFresh:      func(string) error { return cmp.Or(s.feed.CheckFresh(""), s.ingresses.Check()) },
		CheckVerified:   func(string) error { return s.feed.CheckVerified("") },
		OmitUnavailable: func() []string { return append(s.ingresses.Unread(), s.feed.OmitUnavailable()...) },
	}, s.ingresses.CatchUp)
}
