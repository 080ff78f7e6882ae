package ingress

import (
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// Challenge is a path that answers one ACME HTTP-01 challenge.
type Challenge struct{ Namespace, Host, Path string }

// maxChallengeRoutes is the most that a challenge may add to CountRoutes. It allows for the longest host name.
const maxChallengeRoutes = 3

var challengeToken = regexp.MustCompile(`^[A-Za-z0-9_-]{1,128}$`)

func isChallenge(p networkingv1.HTTPIngressPath) bool {
	token, ok := strings.CutPrefix(p.Path, acmePath+"/")
	return ok && challengeToken.MatchString(token)
}

// SplitChallenges separates the ACME challenges of an Ingress from the rest. cert-manager either adds them to an
// existing Ingress, or creates an Ingress that has nothing else, for which rest is nil. Paths that cost much more than a
// challenge needs are left in rest. i may be nil, and is not modified.
func SplitChallenges(i *networkingv1.Ingress) (rest *networkingv1.Ingress, challenges []Challenge) {
	hasChallenge := func(rule networkingv1.IngressRule) bool { return slices.ContainsFunc(pathsOf(&rule), isChallenge) }
	if i == nil || !slices.ContainsFunc(i.Spec.Rules, hasChallenge) {
		return i, nil
	}
	rest = new(*i)
	rest.Spec.Rules = nil
	for _, rule := range i.Spec.Rules {
		var others []networkingv1.HTTPIngressPath
		for _, p := range pathsOf(&rule) {
			if isChallenge(p) {
				challenges = append(challenges, Challenge{i.Namespace, RuleHost(rule.Host), p.Path})
			} else {
				others = append(others, p)
			}
		}
		if len(others) > 0 || !hasChallenge(rule) {
			rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: others}
			rest.Spec.Rules = append(rest.Spec.Rules, rule)
		}
	}
	added := CountRoutes(i)
	if len(rest.Spec.Rules) == 0 && len(i.Spec.TLS) == 0 && len(secretsOf(i)) == 0 && i.Spec.DefaultBackend == nil {
		rest = nil
	} else {
		added -= CountRoutes(rest)
	}
	if added > maxChallengeRoutes*len(challenges) {
		return i, nil
	}
	return rest, challenges
}

// countChallenges sets the fields of u that describe ACME challenges.
func (d *decision) countChallenges(u *Usage, served []*ingressInfo) {
	var all []Challenge
	for _, c := range served {
		if len(c.challenges) > 0 {
			n := u.Namespaces[c.Namespace]
			n.Challenges += len(c.challenges)
			u.Namespaces[c.Namespace] = n
			all = append(all, c.challenges...)
		}
	}
	// A certificate can have names without a rule, and its renewal needs a challenge for each.
	named := sets.New[namespaceHost]()
	for _, c := range served {
		if u.Namespaces[c.Namespace].Challenges == 0 {
			continue
		}
		if rest, _ := SplitChallenges(c.Ingress); rest != nil {
			for _, rule := range rest.Spec.Rules {
				named.Insert(namespaceHost{c.Namespace, RuleHost(rule.Host)})
			}
			for _, host := range slices.Concat(c.tlsNames...) {
				named.Insert(namespaceHost{c.Namespace, host})
			}
		}
	}
	u.Renewals = sets.New[Challenge]()
	for _, c := range all {
		if d.owners.ownerOf(c.Host) == c.Namespace && named.HasAny(namespaceHost{c.Namespace, c.Host}, namespaceHost{c.Namespace, wildcardOf(c.Host)}) {
			u.Renewals.Insert(c)
		}
	}
}
