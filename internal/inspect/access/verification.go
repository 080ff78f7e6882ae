package access

import "slices"

// verification describes the backends among which one match of a Gateway's route divides its requests.
type verification struct {
	// isUsed is true if one of them is verified. unverified has the Service ports of those that are not.
	isUsed     bool
	unverified []string
	// isPending is true if one of them is suspended, so it is not known yet whether it will be verified.
	isPending bool
}

// with adds a backend.
func (v verification) with(a *Access) verification {
	v.isUsed = v.isUsed || a.verifiesBackend
	v.isPending = v.isPending || a.suspended
	if a.reachesPods() && !a.verifiesBackend {
		v.unverified = append(slices.Clip(v.unverified), a.servicePort)
	}
	return v
}

// compareVerification returns true if requests that went to a verified backend may now go to one that is not verified.
// It reports each pair once.
func (c *comparison) compareVerification(before, after possibleRoute) bool {
	unverified := after.verification.unverified
	if len(unverified) == 0 {
		unverified = verification{}.with(after.Access).unverified // the route may be an Ingress's
	}

	isNew := func(servicePort string) bool { return !slices.Contains(before.verification.unverified, servicePort) }
	isLost := before.verification.isUsed && slices.ContainsFunc(unverified, isNew)
	if pair := [2]*Access{before.Access, after.Access}; isLost && !c.lostVerifications[pair] {
		c.lostVerifications[pair] = true
		c.Weakened = append(c.Weakened, Weakening{Before: before.Access, After: after.Access, Reason: "BackendVerificationRemoved"})
	}
	return isLost
}
