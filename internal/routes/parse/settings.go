package parse

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// settings has the values of the implemented annotations of one object.
type settings struct {
	sources model.Sources
	limits  model.RateLimits
	auth    authentication
	client  ClientAuth

	// traffic is copied to every route. The fields below it need further steps: see annotations.complete and parser.draft.
	traffic   model.Traffic
	affinity  affinity
	bodySize  bodySize
	cors      cors
	delivery  delivery
	redirects redirects
	responses responses
	aliases   string // the value of server-alias
	rewrite   rewrite
	snippets  snippets
	standby   string // the Service in the default-backend annotation

	backendTLS   backendTLS
	customErrors customErrors

	// customHeaders is the value of the annotation custom-headers.
	customHeaders string
}

var implementedAnnotations = slices.Concat(
	restricting(into(sourceListsAnnotations, func(s *settings) *model.Sources { return &s.sources })),
	restricting(into(rateLimitsAnnotations, func(s *settings) *model.RateLimits { return &s.limits })),
	restricting(into(authenticationAnnotations, func(s *settings) *authentication { return &s.auth })),
	restricting(into(clientAuthAnnotations, func(s *settings) *ClientAuth { return &s.client })),
	into(trafficAnnotations, func(s *settings) *model.Traffic { return &s.traffic }),
	backendTLSAnnotations,
	into(affinityAnnotations, func(s *settings) *affinity { return &s.affinity }),
	into(bodySizeAnnotations, func(s *settings) *bodySize { return &s.bodySize }),
	into(corsAnnotations, func(s *settings) *cors { return &s.cors }),
	into(deliveryAnnotations, func(s *settings) *delivery { return &s.delivery }),
	into(responsesAnnotations, func(s *settings) *responses { return &s.responses }),
	into(customErrorsAnnotations, func(s *settings) *customErrors { return &s.customErrors }),
	into(rewriteAnnotations, func(s *settings) *rewrite { return &s.rewrite }),
	into(snippetsAnnotations, func(s *settings) *snippets { return &s.snippets }),
	into(customHeadersAnnotations, func(s *settings) *string { return &s.customHeaders }),
	into(redirectsAnnotations, func(s *settings) *redirects { return &s.redirects }),
	into(serverAliasAnnotations, func(s *settings) *string { return &s.aliases }),
	into(splitAnnotations, func(s *settings) *string { return &s.standby }),
)

// annotation is a row of annotationTable that stores its value in a T. See annotationGroup.
type annotation[T any] struct {
	keys        []string
	description string
	parse       func(values *T, value string) error
}

// into returns rows of annotationTable that store their values in one field of settings.
func into[T any](all []annotation[T], field func(*settings) *T) (out []annotationGroup) {
	for _, a := range all {
		parse := func(s *settings, value string) error { return a.parse(field(s), value) }
		out = append(out, annotationGroup{support: implemented, keys: a.keys, description: a.description, parse: parse})
	}

	return out
}

// restricting marks rows of annotationTable as able to deny requests.
func restricting(groups []annotationGroup) []annotationGroup {
	for i := range groups {
		groups[i].restrictsAccess = true
	}
	return groups
}

func (s *settings) protections(i *networkingv1.Ingress) Protections {
	p := Protections{Auth: s.auth.result(i.Namespace), Client: s.client.result(i.Namespace), Refusals: s.snippets.refusals()}

	// cert-manager sets an allow list that covers all addresses on the Ingresses for its ACME challenges.
	// Such a list does not count as a protection.
	allowsAll := len(s.sources.Allow) == 0 || sets.New(s.sources.Allow...).HasAll(model.AllNetworks...)
	if len(s.sources.Deny) > 0 || !allowsAll {
		p.Sources = new(s.sources)
	}
	if max(s.limits.PerSecond, s.limits.PerMinute, s.limits.Connections) > 0 {
		p.Limits = new(s.limits)
	}
	return p
}

// parseChoice returns the choice that equals value, ignoring case.
func parseChoice(value string, choices ...string) (string, error) {
	for _, choice := range choices {
		if strings.EqualFold(value, choice) {
			return choice, nil
		}
	}
	return "", withValue(value, fmt.Errorf("expected %s", strings.Join(choices, " or ")))
}

func parseBool(value string) (bool, error) {
	parsed, err := strconv.ParseBool(value)
	if err != nil {
		return false, withValue(value, errors.New("expected true or false"))
	}
	return parsed, nil
}
