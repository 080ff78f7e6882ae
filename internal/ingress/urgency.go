package ingress

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/equality"
)

// MayWait reports whether a change of an Ingress can be deferred without harm. It cannot if it removes something, changes
// the class, adds or changes a protection, or adds an ACME challenge. accepted is nil for a new Ingress.
func MayWait(accepted, newest *networkingv1.Ingress) bool {
	_, known := SplitChallenges(accepted)
	_, challenges := SplitChallenges(newest)
	if slices.ContainsFunc(challenges, func(c Challenge) bool { return !slices.Contains(known, c) }) {
		return false
	}
	after := parseAnnotations(newest.Annotations, newest)
	if accepted == nil {
		return !after.protects()
	}
	before := parseAnnotations(accepted.Annotations, accepted)
	// A new path of a protected Ingress may be served by an open route now.
	protectsMore := after.changesAccess(&before) || after.protects() && !equality.Semantic.DeepEqual(accepted.Spec, newest.Spec)
	return !protectsMore && SameClass(accepted, newest) && !removesAnything(&accepted.Spec, &newest.Spec)
}

func removesAnything(accepted, newest *networkingv1.IngressSpec) bool {
	newestModes := stringPrefixModesOf(newest.Rules)
	for key, mode := range stringPrefixModesOf(accepted.Rules) {
		if newestModes[key] < mode {
			return true
		}
	}
	keepsRules := equality.Semantic.DeepEqual(remainingRules(accepted.Rules, newest.Rules), accepted.Rules)
	keepsTLS := equality.Semantic.DeepEqual(remainingTLS(accepted, newest), remainingTLS(accepted, accepted))
	keepsDefault := accepted.DefaultBackend == nil || newest.DefaultBackend != nil
	return !keepsRules || !keepsTLS || !keepsDefault
}
