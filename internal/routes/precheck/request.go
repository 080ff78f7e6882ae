package precheck

import (
	"fmt"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// These limits bound the work of one check.
const (
	// MaxBytes bounds the size of an Ingress. A caller should also apply it to the JSON before it decodes that.
	MaxBytes = 1 << 20
	// MaxPaths bounds the paths of an Ingress, and separately its TLS names. A rule or a TLS entry without any counts as one.
	MaxPaths = 500
)

// Request is the creation or the update of an Ingress. It is not modified.
type Request struct {
	// Ingress must have its namespace and, for an update, its UID.
	Ingress *networkingv1.Ingress
	// Old is the stored object, or nil for a creation. A typo is predicted to be held only if the fleet serves Old.
	Old *networkingv1.Ingress
	// Classes are all IngressClasses of the cluster. Only their names and the annotation of a default class are read.
	Classes []*networkingv1.IngressClass
}

func checkSize(i *networkingv1.Ingress) error {
	paths := 0
	for _, rule := range i.Spec.Rules {
		paths++
		if rule.HTTP != nil {
			paths += max(0, len(rule.HTTP.Paths)-1)
		}
	}

	tlsNames := 0
	for _, entry := range i.Spec.TLS {
		tlsNames += max(1, len(entry.Hosts))
	}

	switch {
	case max(paths, tlsNames) > MaxPaths:
		return fmt.Errorf("it has more than %d paths or TLS names; split it", MaxPaths)
	case i.Size() > MaxBytes:
		return fmt.Errorf("it is larger than %d bytes; split it", MaxBytes)
	}
	return nil
}

// CheckClass returns a finding if no IngressClass matches an Ingress, as its ServedRoute would. Call it only if no fleet
// has the class, because a fleet needs no IngressClass, and only if Request.Classes is complete.
//
// Any IngressClass counts, so the class of another controller or another fleet causes no finding. Without one, the result is:
//
//	spec.ingressClassName        a warning, and the gate denies
//	kubernetes.io/ingress.class  only the gate denies
//	no class, and no default     only the gate denies
//
// The last two are silent for real writes, because some controllers, such as that of GKE, serve them without an IngressClass.
func CheckClass(r Request) []Finding {
	var names []string
	for _, class := range r.Classes {
		names = append(names, class.Name)
	}
	if parse.HasClass(r.Ingress, names, r.Classes) {
		return nil
	}

	class := parse.ClassOf(r.Ingress)
	cause := fmt.Sprintf("IngressClass %.253q does not exist", class.Name)
	if !class.IsSet {
		cause = "it has no class, and there is no default"
	}

	_, hasAnnotation := r.Ingress.Annotations[parse.ClassAnnotation]
	fix := "set spec.ingressClassName to an existing class"
	if hasAnnotation {
		fix = "remove the annotation " + parse.ClassAnnotation + ", and " + fix
	}

	f := newFinding(KindUnknownClass, parse.ObjectOf(r.Ingress), "no fleet will serve it, because "+cause+"; "+fix)
	f.GateOnly = hasAnnotation || !class.IsSet
	return []Finding{f}
}
