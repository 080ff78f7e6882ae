package capacity

import (
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/ingress"
)

const (
	// maxChallenges is how many ACME challenges a namespace without room may have at a time.
	maxChallenges = 16
	// Once the fleet has maxFleetChallenges, such a namespace may have only one. Several namespaces together can then
	// neither use up the reserve nor keep another from renewing its certificates.
	maxFleetChallenges = 64
)

// Edit is a new revision of an Ingress.
type Edit struct {
	revision *networkingv1.Ingress
	// before and after are the accepted and the new revision without their ACME challenges. Either can be nil.
	before, after *networkingv1.Ingress
	// added are the new challenges.
	added []ingress.Challenge
}

// NewEdit compares a revision with the accepted one, which may be nil.
func NewEdit(accepted, revision *networkingv1.Ingress) Edit {
	if accepted != nil && !ingress.SameClass(accepted, revision) {
		accepted = nil // the earlier revision had another class, so all routes are new to this fleet
	}
	before, earlier := ingress.SplitChallenges(accepted)
	after, challenges := ingress.SplitChallenges(revision)
	e := Edit{revision: revision, before: before, after: after}
	unmatched := map[ingress.Challenge]int{}
	for _, c := range earlier {
		unmatched[c]++
	}
	for _, c := range challenges {
		if unmatched[c] == 0 {
			e.added = append(e.added, c)
			continue
		}
		unmatched[c]--
	}
	return e
}

// Refusals explains for each edit why it is not admitted, or has "" for it. usage and bytes describe an output that
// contains all edits. If there is room for only some challenges, the first ones get it.
func (l Limit) Refusals(edits []Edit, usage *ingress.Usage, bytes int) []string {
	challenges := map[string]int{}
	total := 0
	count := func(namespace string, added int) {
		challenges[namespace] += added
		total += added
	}
	for namespace, n := range usage.Namespaces {
		count(namespace, n.Challenges)
	}
	for _, e := range edits {
		count(e.revision.Namespace, -len(e.added))
	}

	refusals := make([]string, len(edits))
	for at, e := range edits {
		own := challenges[e.revision.Namespace] + len(e.added)
		withinBound := own == 1 || own <= maxChallenges && total+len(e.added) <= maxFleetChallenges
		switch {
		case len(e.added) > 0 && !(withinBound && usage.Renewals.HasAll(e.added...)):
			refusals[at] = l.refusal(nil, e.revision, usage, bytes)
		case e.after != nil:
			refusals[at] = l.refusal(e.before, e.after, usage, bytes)
		}
		if refusals[at] == "" {
			count(e.revision.Namespace, len(e.added))
		}
	}
	return refusals
}

// RefusalAlone is like Refusals for an edit that exceeds its namespace's limit even without other Ingresses. It needs
// no output, so such an Ingress is never rendered.
func (l Limit) RefusalAlone(e Edit, quota ingress.Quota) string {
	if len(e.added) > maxChallenges {
		e.after = e.revision
	}
	if e.after == nil {
		return ""
	}
	alone := ingress.NamespaceUsage{Routes: ingress.CountRoutes(e.after), RouteLimit: quota.RouteLimit(e.revision)}
	return l.refusal(e.before, e.after, &ingress.Usage{Namespaces: map[string]ingress.NamespaceUsage{e.revision.Namespace: alone}}, 0)
}
