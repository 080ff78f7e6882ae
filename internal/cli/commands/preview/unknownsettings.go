package preview

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// refusal identifies the problem behind a finding with the verdict Refused.
type refusal struct {
	ingress         model.Object
	reason, message string
}

// excuseUnknownSettings turns the refusals that a setting of the fleet could lift into notes. It is for a preview without
// settings, whose decision has used the defaults. For example, the fleet may well allow the server in an auth-url.
func (p *preview) excuseUnknownSettings(liftable sets.Set[refusal]) {
	p.notChecked("the fleet's settings; pass them with --values")

	for name, result := range p.results {
		findings := result.Findings
		result.Findings = []Finding{}
		result.Verdict = Works
		isExcused := false
		for _, f := range findings {
			if f.Verdict == Refused && (liftable.Has(refusal{name, f.Reason, f.Message}) || f.Fix == allowPrivateNetwork) {
				f.Verdict = Works
				f.Message = "unless the fleet's settings allow it, " + f.Message
				isExcused = true
			}

			result.add(f)
		}
		if !isExcused {
			continue
		}

		result.Assumed = append(result.Assumed, "the fleet's settings")
		if p.isMigration() && p.shows(result.Namespace) {
			p.report.Incomplete = true // a new fleet has the defaults, so the operator must not take this for a pass
		}
	}
}

// liftableRefusals returns the refusals that a decision with more generous settings than the printed ones does not have.
func (p *preview) liftableRefusals(objects routes.Input) sets.Set[refusal] {
	isRefused := false
	for _, result := range p.results {
		isRefused = isRefused || result.Verdict == Refused
	}
	if !isRefused {
		return nil // avoids the decisions
	}

	unlimited := v1alpha1.IngressLimits{Namespaces: map[string]v1alpha1.NamespaceLimits{"*": {}}}
	generous := &v1alpha1.IngressConfig{Limits: unlimited}

	withDefaults := p.refusalsWith(nil, objects)
	liftable := withDefaults.Difference(p.refusalsWith(generous, objects))

	// Annotations such as enable-global-auth need a default auth-url. That default changes how all paths are protected, so
	// it gets a decision of its own, in which only the annotations count.
	withAuth := overlay(&v1alpha1.IngressConfig{}, "https://stand-in.invalid/", "defaults", "annotations", "auth-url")
	for r := range withDefaults.Difference(p.refusalsWith(withAuth, objects)) {
		if r.reason == string(model.ReasonAnnotationInvalid) {
			liftable.Insert(r)
		}
	}
	return liftable
}

// refusalsWith decides about all Ingresses with other settings.
func (p *preview) refusalsWith(settings *v1alpha1.IngressConfig, objects routes.Input) sets.Set[refusal] {
	request := p.Request
	request.Settings = settings
	options, _ := request.Options() // an invalid entry lifts no refusal
	options.HostOwners = p.options.HostOwners

	decider := &routes.Decider{Options: options}
	objects.Ingresses = p.ingresses
	objects.Held = routes.Objects{}
	problems := holdExcess(decider, &objects)

	refusals := sets.New[refusal]()
	for _, problem := range slices.Concat(problems, decider.Decide(&objects).Problems) {
		refusals.Insert(refusal{problem.Object, string(problem.Reason), problem.Cause()})
	}
	return refusals
}
