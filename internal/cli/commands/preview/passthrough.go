package preview

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

const (
	flagPassthrough   = "--enable-ssl-passthrough"
	optionPassthrough = "tenants.passthroughNamespaces"
)

// checkPassthrough judges the annotation ssl-passthrough. ingress-nginx ignores it without its flag, and Holdfast outside
// the namespaces that the operator lists.
func (p *preview) checkPassthrough() {
	listed := p.options.Tenants.PassthroughNamespaces
	missing := sets.New[string]()
	for _, i := range p.ingresses {
		if !isTrue(annotation(i, "ssl-passthrough")) || !p.shows(i.Namespace) {
			continue
		}

		switch {
		case listed.Has(i.Namespace):
			p.compareListedPassthrough(i)
		case p.mayHaveFlag(flagPassthrough):
			p.reportUnlistedPassthrough(i)
			missing.Insert(i.Namespace)
		default:
			p.resultOf(i).add(newFinding(Works, findingPassthrough, "ssl-passthrough has no effect, as today, because ingress-nginx runs without "+flagPassthrough, ""))
		}
	}

	if len(missing) > 0 && p.hasFlag(flagPassthrough) {
		p.suggested[optionPassthrough] = sets.List(missing.Insert(listed...))
	}
}

func (p *preview) reportUnlistedPassthrough(i *networkingv1.Ingress) {
	const fix = "add the namespace to spec.ingress." + optionPassthrough
	message := "ingress-nginx passes TLS through to the pods of " + parse.ObjectOf(i).String() + ", but Holdfast terminates TLS"
	f := newFinding(Refused, findingPassthrough, message, fix)
	if !p.hasFlag(flagPassthrough) {
		f.Verdict = Differs
		f.Message = "if it runs with " + flagPassthrough + ", " + f.Message
		f.Fix = "repeat the preview with the Deployment or DaemonSet of ingress-nginx; with that flag, " + fix
		p.printWithValues(f)
	}

	// The annotation applies to whole hosts, so Holdfast would also start to serve the paths of their other Ingresses.
	for _, other := range p.ingresses {
		if (other == i || shareHost(i, other)) && p.shows(other.Namespace) {
			p.resultOf(other).add(f.about("ssl-passthrough"))
		}
	}
}

// compareListedPassthrough judges the hosts that pass through. The decision has a problem for each of the others.
func (p *preview) compareListedPassthrough(i *networkingv1.Ingress) {
	differs := func(message, fix string) {
		p.resultOf(i).add(newFinding(Differs, findingPassthrough, message, fix).about("ssl-passthrough"))
	}
	for _, rule := range i.Spec.Rules {
		site := p.decision.Fleet.Site(parse.RuleHost(rule.Host))
		if site == nil || site.Passthrough == nil {
			continue
		}

		switch a := &site.Passthrough.Access; {
		case !p.mayHaveFlag(flagPassthrough):
			differs("Holdfast passes TLS through for host "+rule.Host+", but ingress-nginx runs without "+flagPassthrough+" and terminates it",
				"remove the annotation, unless clients should get the certificate of the pods")
		case a.Sources != nil || a.Limits != nil || a.Defaults.Allow || a.Defaults.Deny:
			differs("the source lists and rate limits of host "+rule.Host+" also apply to its TLS connections, which ingress-nginx does not check",
				"make sure that they admit all of its clients")
		}
	}
}

// isJudgedByPassthroughFlag reports whether a problem says only that TLS is terminated, and checkPassthrough has a finding
// for that, or ingress-nginx terminates it too.
func (p *preview) isJudgedByPassthroughFlag(problem model.Problem) bool {
	isListed := p.options.Tenants.PassthroughNamespaces.Has(problem.Namespace)
	nginxTerminates := !p.mayHaveFlag(flagPassthrough) || problem.Effect == model.Served // the latter is a wildcard
	return problem.Annotation == parse.AnnotationPassthrough && (!isListed || nginxTerminates)
}

func shareHost(a, b *networkingv1.Ingress) bool {
	return slices.ContainsFunc(a.Spec.Rules, func(rule networkingv1.IngressRule) bool { return rule.Host != "" && hasRuleFor(b, rule.Host) })
}

func hasRuleFor(i *networkingv1.Ingress, host string) bool {
	return slices.ContainsFunc(i.Spec.Rules, func(rule networkingv1.IngressRule) bool { return rule.Host == host })
}
