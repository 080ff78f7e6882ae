package preview

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
)

// acceptDifferences turns the differences that the operator has named into notes, and notes the names that match none.
func (p *preview) acceptDifferences() {
	accepted := sets.New(p.Accepted...)
	unused := accepted.Difference(p.missing)
	accept := func(scope string, findings []Finding) {
		for at := range findings {
			f := &findings[at]
			if names := f.names(scope); f.Verdict == Differs && accepted.HasAny(names...) {
				unused.Delete(names...)
				f.Verdict = Works
				f.Accepted = true
				f.Fix = ""
			}
		}
	}

	accept("", p.report.Controller)
	for _, result := range p.report.Ingresses {
		accept(result.scope(), result.Findings)
		if result.Verdict == Differs && !slices.ContainsFunc(result.Findings, func(f Finding) bool { return f.Verdict == Differs }) {
			result.Verdict = Works
		}
	}

	for _, name := range sets.List(unused) {
		p.addGlobal(newFinding(Works, findingAccept, fmt.Sprintf("--accept %s matches no difference", name),
			"use a name in brackets; a refusal has none, because it cannot be accepted"))
	}
}

// names returns the entries of Request.Accepted that match the finding: its subject and its reason, with or without the
// scope of its Ingress. Each lost protection must be named by its subject, so that accepting one hides no other.
func (f Finding) names(scope string) []string {
	names := []string{f.Subject, scope + f.Subject}
	if f.Reason != findingProtection {
		names = append(names, f.Reason, scope+f.Reason)
	}
	return names
}
