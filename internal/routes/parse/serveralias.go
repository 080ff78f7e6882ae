package parse

import (
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// MaxServerAliases bounds the aliases of one host. Each has a copy of all its routes.
const MaxServerAliases = 32

const annotationServerAlias = ingressNginx + "server-alias"

var serverAliasAnnotations = []annotation[string]{
	{
		keys: []string{annotationServerAlias},
		description: "Further names for the host, separated by commas. Each [alias](hosts.md#aliases) serves all routes and protections of the host. " +
			"Wildcards and regular expressions have no effect.",
		parse: func(names *string, value string) error {
			*names = value
			return nil // a name that is not served exposes nothing, so it closes nothing
		},
	},
}

// ServerAliases are the further names that an Ingress asks for. Package admit decides which of them are served.
type ServerAliases struct {
	// Host is the host or wildcard whose routes the names serve. IsShared is true if other namespaces may have routes there.
	Host     string
	IsShared bool
	// Names are canonical, and differ from each other and from Host.
	Names []string
}

// AliasProblem returns the problem of an alias that is not served as declared.
func (d *Declaration) AliasProblem(format string, args ...any) model.Problem {
	p := model.NewProblem(d.At(AnnotationsField), model.ReasonAnnotationNotApplied, format, args...)
	p.Annotation = annotationServerAlias
	return p
}

// parseServerAliases sets d.ServerAliases from the value of the annotation. It needs the rules.
func (d *Declaration) parseServerAliases(value string, options *Options) {
	given := splitList(value)
	if len(given) == 0 {
		return
	}

	host := aliasedHost(d.Rules)
	switch {
	case host == "":
		d.Problems = append(d.Problems, d.AliasProblem("server-alias has no effect, because no rule has a host; set one"))
	case options.IsShared(host) && options.AssignedOwner(host) != d.Namespace:
		// The namespace pays for the copies of its guests' routes, so its cost must not depend on who is the oldest.
		d.Problems = append(d.Problems, d.AliasProblem("server-alias has no effect, because host %s is shared and is not assigned to this namespace; "+
			"ask the operator to assign it with spec.ingress.tenants.hostOwners", host))
	default:
		d.ServerAliases = ServerAliases{Host: host, IsShared: options.IsShared(host), Names: d.aliasNames(given, host)}
	}
}

// aliasedHost returns the alphabetically first host, whose server block gets an alias in ingress-nginx, or "". A rule that
// cert-manager adds for a challenge must not change the result.
func aliasedHost(rules []Rule) string {
	var hosts, withOnlyChallenges []string
	for _, rule := range rules {
		switch {
		case rule.Site.IsZero(), rule.Site == model.AnySite:
		case rule.ListsOnlyChallenges():
			withOnlyChallenges = append(withOnlyChallenges, rule.Site.Host)
		default:
			hosts = append(hosts, rule.Site.Host)
		}
	}

	switch {
	case len(hosts) > 0:
		return slices.Min(hosts)
	case len(withOnlyChallenges) > 0:
		return withOnlyChallenges[0] // it may be a rule without paths that has gained a challenge
	}
	return ""
}

// aliasNames returns the supported names, and reports the others.
func (d *Declaration) aliasNames(given []string, host string) []string {
	if len(given) > MaxServerAliases {
		d.Problems = append(d.Problems, d.AliasProblem("server-alias has no effect for the names after the first %d; add a rule for each of them", MaxServerAliases))
		given = given[:MaxServerAliases]
	}

	names := sets.New[string]()
	for _, each := range given {
		name := RuleHost(each)
		_, err := netip.ParseAddr(name)
		isIPAddress := err == nil
		if name == "" || strings.HasPrefix(name, "*") || isIPAddress {
			p := d.AliasProblem("server-alias has no effect for wildcards, regular expressions and addresses; list plain DNS names, or add a rule for the wildcard")
			p.Value = each
			d.Problems = append(d.Problems, p)
			continue
		}

		names.Insert(name)
	}
	return sets.List(names.Delete(host))
}
