package access

import (
	"maps"
	"slices"
)

// verification describes the backends among which one match of a route divides its requests.
type verification struct {
	// verified has the rows.VerificationID of each Service port that is verified. unverified has the other Service ports.
	verified   map[string]string
	unverified []string
	// isPending is true if one of them is suspended, so it is not known yet whether it will be verified.
	isPending bool
}

func (v verification) isUsed() bool { return len(v.verified) > 0 }

// with adds a backend.
func (v verification) with(a *Access) verification {
	v.isPending = v.isPending || a.suspended
	if a.verificationID != "" {
		verified := map[string]string{a.servicePort: a.verificationID}
		maps.Copy(verified, v.verified)
		v.verified = verified
	} else if a.reachesPods() {
		v.unverified = append(slices.Clip(v.unverified), a.servicePort)
	}
	return v
}

// compareVerification returns true if requests that went to a verified backend may now go to one that is not verified, or
// if that backend may now present a certificate that was refused. It reports each pair once.
func (c *comparison) compareVerification(before, after possibleRoute) bool {
	unverified := after.verification.unverified
	if len(unverified) == 0 {
		unverified = verification{}.with(after.Access).unverified // the route may be an Ingress's
	}

	isNew := func(servicePort string) bool { return !slices.Contains(before.verification.unverified, servicePort) }
	w := Weakening{Before: before.Access, After: after.Access}
	switch {
	case before.verification.isUsed() && slices.ContainsFunc(unverified, isNew):
		w.Reason = verificationRemoved
	case c.trustsOtherBackends(before.verification, after.verification):
		w.Reason = BackendVerificationChanged
	default:
		return false
	}

	if pair := [2]*Access{w.Before, w.After}; !c.lostVerifications[pair] {
		c.lostVerifications[pair] = true
		c.Weakened = append(c.Weakened, w)
	}
	return true
}

// trustsOtherBackends reports whether a Service port has gained a CA, or has another hostname. A route that moves to another
// Service gets the policy of that Service, which is no weakening.
func (c *comparison) trustsOtherBackends(before, after verification) bool {
	for servicePort, earlier := range before.verified {
		if current, found := after.verified[servicePort]; found && c.trust.isWidened(earlier, current) {
			return true
		}
	}
	return false
}
