package apiserver

import (
	"cmp"
	"net/http"

	networkingv1 "k8s.io/api/networking/v1"
	genericapiserver "k8s.io/apiserver/pkg/server"

	"github.com/holdfast-project/holdfast/internal/apiserver/webhook"
	"github.com/holdfast-project/holdfast/internal/routes/precheck"
)

// installWebhook serves the webhook behind all filters, including authentication and authorization.
func installWebhook(config *genericapiserver.Config, h *webhook.Handler) {
	build := config.BuildHandlerChainFunc
	config.BuildHandlerChainFunc = func(api http.Handler, c *genericapiserver.Config) http.Handler {
		return build(h.Wrap(api), c)
	}
}

// checkIngress is the webhook's CheckFunc. Until the server knows all fleets, any class could look unknown.
func (s *server) checkIngress(edit, old *networkingv1.Ingress) []precheck.Finding {
	if cmp.Or(s.feed.CheckFresh(""), s.feed.CheckVerified(""), s.routes.Check()) != nil {
		// The error can name objects that a tenant may not see.
		return []precheck.Finding{precheck.NotChecked(edit, "holdfast-apiserver has just started, or cannot watch the fleets; try again")}
	}
	return s.routes.Precheck(edit, old)
}
