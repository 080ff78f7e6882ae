package preview

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// This file finds what ingress-nginx ignores. That is harmless if Holdfast ignores it too, and a difference otherwise.
//   - Of two equal paths, both controllers serve the older one, so the newer one gets only a note. So does a default
//     backend beside the path "/". If two Ingresses were created in the same second, the controllers choose
//     differently, and the preview refuses one. Manifests without creationTimestamp do not show that.
//   - Holdfast applies snippets even if allow-snippet-annotations or annotations-risk-level turns them off. For an
//     absent key, the default follows from the version in the image's tag. Without one, snippets count as on.
//   - With --disable-catch-all, ingress-nginx ignores each Ingress that has a default backend.

const fieldDefaultBackend = "spec.defaultBackend"

// ingressField is a field of an Ingress, spelled as in a model.Problem.
type ingressField struct {
	model.Object
	name string
}

func fieldOf(i *networkingv1.Ingress, name string) ingressField {
	return ingressField{parse.ObjectOf(i), name}
}

// pathKey is equal for the paths of which ingress-nginx serves only the first.
type pathKey struct {
	host, path string
	pathType   networkingv1.PathType
}

func keyOf(host string, path networkingv1.HTTPIngressPath) pathKey {
	return pathKey{host, cmp.Or(path.Path, "/"), ptr.Deref(path.PathType, networkingv1.PathTypeImplementationSpecific)}
}

// inNginxOrder returns the Ingresses that add paths in ingress-nginx, with the winner of a conflict first. Unlike Holdfast,
// ingress-nginx prefers the last name among Ingresses of the same age. Manifests without an age keep their order.
func (p *preview) inNginxOrder() []*networkingv1.Ingress {
	ordered := slices.DeleteFunc(slices.Clone(p.ingresses), func(i *networkingv1.Ingress) bool {
		return isTrue(annotation(i, "canary")) || p.isDisabledCatchAll(i)
	})
	slices.SortStableFunc(ordered, func(a, b *networkingv1.Ingress) int {
		if hasSameAge(a, b) {
			return strings.Compare(b.Namespace+"/"+b.Name, a.Namespace+"/"+a.Name)
		}
		return parse.IngressesByAge(a, b)
	})
	return ordered
}

func hasSameAge(a, b *networkingv1.Ingress) bool {
	return !a.CreationTimestamp.IsZero() && a.CreationTimestamp.Equal(&b.CreationTimestamp)
}

// findIgnoredFields fills ignoredFields and tieLosers.
func (p *preview) findIgnoredFields() {
	ordered := p.inNginxOrder()
	covered := p.findRepeatedPaths(ordered)

	// A default backend gets no requests if each of its hosts has the path / or an older default backend.
	for _, i := range ordered {
		if i.Spec.DefaultBackend == nil || len(i.Spec.Rules) == 0 {
			continue
		}

		coveredBefore := len(covered)
		for _, rule := range i.Spec.Rules {
			covered.Insert(rule.Host)
		}
		if len(covered) == coveredBefore {
			p.ignoredFields[fieldOf(i, fieldDefaultBackend)] = "the path / or an older defaultBackend gets these requests in ingress-nginx too"
		}
	}

	for _, i := range p.ingresses {
		if p.isDisabledCatchAll(i) && len(i.Spec.Rules) == 0 {
			p.ignoredFields[fieldOf(i, fieldDefaultBackend)] = "ingress-nginx ignores this Ingress too, because of " + flagNoCatchAll
		}
	}
}

// findRepeatedPaths records the repeated paths, and the rules that have no others. It returns the hosts that have the path /.
func (p *preview) findRepeatedPaths(ordered []*networkingv1.Ingress) (hostsWithRoot sets.Set[string]) {
	const isRepeated = "ingress-nginx also serves only the oldest of equal paths, with the annotations of that Ingress"
	type winner struct {
		ingress *networkingv1.Ingress
		field   ingressField
	}

	winners := map[pathKey]winner{}
	hostsWithRoot = sets.New[string]()
	for _, i := range ordered {
		for n, rule := range i.Spec.Rules {
			paths := ptr.Deref(rule.HTTP, networkingv1.HTTPIngressRuleValue{}).Paths
			winnersBefore := len(winners)
			for at, path := range paths {
				key := keyOf(rule.Host, path)
				if key.path == "/" && key.pathType != networkingv1.PathTypeExact {
					hostsWithRoot.Insert(rule.Host)
				}

				field := fieldOf(i, fmt.Sprintf("spec.rules[%d].http.paths[%d]", n, at))
				first, isTaken := winners[key]
				if !isTaken {
					winners[key] = winner{i, field}
					continue
				}

				p.ignoredFields[field] = isRepeated
				if first.ingress != i && hasSameAge(first.ingress, i) {
					p.tieLosers[first.field] = parse.ObjectOf(i)
				}
			}

			hasOnlyRepeats := len(paths) > 0 && len(winners) == winnersBefore
			if hasOnlyRepeats && i.Spec.DefaultBackend == nil {
				p.ignoredFields[fieldOf(i, fmt.Sprintf("spec.rules[%d]", n))] = isRepeated
			}
		}
	}
	return hostsWithRoot
}

// whyHarmless says why a problem that keeps requests from a Service changes nothing. It returns "" for all others.
func (p *preview) whyHarmless(problem model.Problem) string {
	if problem.Reason == model.ReasonPathUnsupported && p.isRuleWithoutHTTP(problem.Object, problem.Field) {
		return "the rule gets no requests in ingress-nginx either"
	}

	cause := p.ignoredFields[ingressField{problem.Object, problem.Field}]
	unserved := []model.Reason{
		model.ReasonPathTaken, model.ReasonHostTaken, model.ReasonHostMissing, model.ReasonServiceNotFound, model.ReasonBackendUnsupported,
	}
	if cause == "" || !slices.Contains(unserved, problem.Reason) {
		return ""
	}

	// The decision lists only some problems of each reason, and an unlisted one could matter.
	messages := sets.New[string]()
	for _, other := range p.decision.Problems {
		if other.Object == problem.Object && other.Reason == problem.Reason {
			messages.Insert(other.Message)
		}
	}
	if len(messages) >= model.MaxProblems {
		return ""
	}
	return cause
}

// isRuleWithoutHTTP reports whether a field is a rule that has only a host, as in an Ingress that only holds a certificate.
func (p *preview) isRuleWithoutHTTP(object model.Object, field string) bool {
	at := slices.IndexFunc(p.ingresses, func(i *networkingv1.Ingress) bool { return parse.ObjectOf(i) == object })
	if at < 0 {
		return false
	}

	for n, rule := range p.ingresses[at].Spec.Rules {
		if field == fmt.Sprintf("spec.rules[%d]", n) {
			return rule.HTTP == nil
		}
	}
	return false
}

const flagNoCatchAll = "--disable-catch-all"

// isDisabledCatchAll reports whether ingress-nginx ignores a whole Ingress, even its rules, because it has a default backend.
func (p *preview) isDisabledCatchAll(i *networkingv1.Ingress) bool {
	return i.Spec.DefaultBackend != nil && p.hasFlag(flagNoCatchAll)
}

// checkCatchAll reports the Ingresses that only Holdfast would serve.
func (p *preview) checkCatchAll() {
	routed := sets.New[model.Object]()
	for r := range p.decision.Fleet.Routes {
		routed.Insert(r.From.Object)
	}

	for _, i := range p.ingresses {
		if p.isDisabledCatchAll(i) && routed.Has(parse.ObjectOf(i)) {
			p.resultOf(i).add(newFinding(Differs, findingCatchAll,
				"ingress-nginx ignores an Ingress with a defaultBackend because of "+flagNoCatchAll+", but Holdfast would serve it",
				"delete the Ingress, unless it should be served"))
		}
	}
}

// checkDisabledSnippets reports the snippets that have no effect today. Holdfast has no switch for them.
func (p *preview) checkDisabledSnippets() {
	cause := p.whySnippetsAreOff()
	if cause == "" {
		return
	}

	for _, i := range p.ingresses {
		for _, name := range []string{"configuration-snippet", "server-snippet", "auth-snippet"} {
			isWaived := strings.Contains(i.Annotations[parse.AnnotationWaiver], "nginx.ingress.kubernetes.io/"+name)
			if hasAnnotation(i, name) && !isWaived {
				message := fmt.Sprintf("ingress-nginx does not apply %s, because %s, but Holdfast reads it", name, cause)
				p.resultOf(i).add(newFinding(Differs, findingSnippet, message,
					"check that the application works with the snippet, or remove it if it is no protection").about(name))
			}
		}
	}
}

// imageVersion finds the minor version in the tag of an image, such as controller:v1.12.1.
var imageVersion = regexp.MustCompile(`:(?:v|nginx-)?1\.(\d+)\.\d+[^/]*$`)

// whySnippetsAreOff names the setting with which ingress-nginx rejects snippets, or returns "". The defaults of these
// settings changed in releases 1.9 and 1.12, so an absent key counts only if the image has a version.
func (p *preview) whySnippetsAreOff() string {
	minor := 0
	for _, w := range p.in.workloadsFor(p.options.Classes()) {
		if parts := imageVersion.FindStringSubmatch(w.container().Image); parts != nil {
			version, _ := strconv.Atoi(parts[1])
			minor = max(minor, version)
		}
	}

	for _, c := range p.configMaps {
		allowed := c.Data["allow-snippet-annotations"]
		switch {
		case isFalse(allowed), minor >= 9 && !isTrue(allowed):
			return "allow-snippet-annotations is not true"
		case minor >= 12 && !strings.EqualFold(c.Data["annotations-risk-level"], "Critical"):
			return "annotations-risk-level is not Critical"
		}
	}
	return ""
}
