package resolve

import (
	"net/http"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// customHeaders is the result of an object's annotation custom-headers. The zero value changes nothing.
type customHeaders struct {
	// edits replaces the header edits of the snippets.
	edits      *model.Headers
	isUnusable bool
}

// customHeaders looks up the ConfigMap of an object, and reports if it is unusable.
func (r *resolver) customHeaders(m *admit.Member) customHeaders {
	if m.CustomHeaders == nil || m.Closed {
		return customHeaders{}
	}

	var edits *model.Headers
	data, err := r.Secrets.Headers(m.CustomHeaders.ConfigMap)
	if err == nil {
		edits, err = m.CustomHeaders.With(data)
	}
	if err != nil {
		r.problems.Report(m.At(parse.AnnotationsField), model.ReasonAnnotationInvalid,
			"requests get 503 because %v", parse.CustomHeadersError(model.DependentError(err)))
		return customHeaders{isUnusable: true}
	}

	if overruled := r.Options.Defaults.BindHeaders(edits); len(overruled) > 0 {
		r.problems.Report(m.At(parse.AnnotationsField), model.ReasonAnnotationNotApplied,
			"the fleet's locked defaults apply instead of these headers of %s: %s; remove them", m.CustomHeaders.ConfigMap, strings.Join(overruled, ", "))
	}
	return customHeaders{edits: edits}
}

// addTo skips an ACME challenge, as the other annotations for traffic do.
func (c customHeaders) addTo(route *model.Route) {
	if c.edits != nil && route.Path.Challenge() == "" {
		route.Traffic.Headers = c.edits
	}
}

// closeIfUnusable makes an open route respond with 503, as in ingress-nginx. Unlike 403, that does not count as a
// protection, so the change log records no weakening if a chart creates the ConfigMap after the Ingress.
func (c customHeaders) closeIfUnusable(route *model.Route) {
	isOpen := route.Action.Kind != "" && !route.IsClosed()
	if c.isUnusable && isOpen && route.Path.Challenge() == "" {
		route.Action = model.Action{Kind: model.Close, Status: http.StatusServiceUnavailable, Suspended: true, Revision: route.Access.Revision}
	}
}

// addAuthHeaders adds the headers from the ConfigMap of auth-proxy-set-headers to a copy of the object's policy.
func (r *resolver) addAuthHeaders(m *admit.Member, external *policy.External) error {
	if m.Auth.HeadersFrom.Name == "" {
		return nil
	}

	data, err := r.Secrets.Headers(m.Auth.HeadersFrom)
	if err == nil {
		external.RequestHeaders, err = m.Auth.RequestHeadersWith(data)
	}
	if err != nil {
		return parse.AuthHeadersError(model.DependentError(err))
	}
	return nil
}
