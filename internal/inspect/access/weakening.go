package access

import "slices"

// weakeningReason says why next may admit a request that the protected route a refuses. It returns "" if next cannot.
func (a *Access) weakeningReason(next *Access) string {
	switch {
	case next.Level == None || a.resumesAs(next):
		return ""
	case a.Level == None:
		return opened
	case next.clientCertStrictness < a.clientCertStrictness || a.loginDroppedBy(next):
		return authenticationRemoved
	case a.sourcesWidenedBy(next):
		return sourcesWidened
	case a.dependsOnSource() && !a.trustedProxies.containsAll(next.trustedProxies):
		return proxiesWidened
	case a.credentialsChangedBy(next):
		return AuthenticationChanged
	}
	return ""
}

// resumesAs reports whether a is suspended, and next serves with the protections that a was waiting for.
func (a *Access) resumesAs(next *Access) bool {
	if !a.suspended || !a.declaresSameAs(next) {
		return false
	}
	if next.Level == Public && next.AllowListSkipsAuth {
		return false // the route waited for credentials that almost nobody needs
	}
	// Without protections of its own, the route waited for those of its host or of the defaults.
	return next.revision != "" || next.isProtected()
}

// loginDroppedBy reports whether a makes some clients log in, while next has no login and lets further clients in without one.
func (a *Access) loginDroppedBy(next *Access) bool {
	if len(next.loginMethods) > 0 {
		return false
	}
	someMustLogIn := !a.anonymous.containsAll(a.admitted)
	return someMustLogIn && a.anonymousWidenedBy(next)
}

// sourcesWidenedBy reports whether next admits further clients, or lets further clients skip the login.
func (a *Access) sourcesWidenedBy(next *Access) bool {
	admitsNewClients := !a.admitted.containsAll(next.admitted)
	return admitsNewClients || a.anonymousWidenedBy(next)
}

// anonymousWidenedBy reports whether some client gets in without a login under next, but not under a.
func (a *Access) anonymousWidenedBy(next *Access) bool {
	return !a.anonymous.containsAll(next.anonymous)
}

// dependsOnSource reports whether a client's address affects its access.
func (a *Access) dependsOnSource() bool {
	admitsOnlySome := len(a.admitted.deny) > 0 || !slices.Equal(a.admitted.allow, everyone)
	onlySomeSkipLogin := !a.anonymous.isEmpty() && !slices.Equal(a.anonymous.allow, everyone)
	return admitsOnlySome || onlySomeSkipLogin
}

// credentialsChangedBy reports whether next may accept a client certificate or a login that a refuses.
func (a *Access) credentialsChangedBy(next *Access) bool {
	caChanged := a.clientCA != "" && a.clientCA != next.clientCA
	subjectChanged := a.clientSubject != "" && a.clientSubject != next.clientSubject
	if caChanged || subjectChanged {
		return true
	}
	if a.anonymous.containsAll(next.admitted) {
		return false // none of the clients of next had to log in before
	}
	return !a.acceptsUsersOf(next)
}

// acceptsUsersOf reports whether every request that passes the authentication of next also passes that of a.
func (a *Access) acceptsUsersOf(next *Access) bool {
	sharedMethods := len(slices.DeleteFunc(slices.Clone(a.loginMethods), func(m string) bool {
		return !slices.Contains(next.loginMethods, m)
	}))
	switch {
	case next.oneMethodSuffices: // a user may have passed any single method of next, so each must suffice for a too
		return a.oneMethodSuffices && sharedMethods == len(next.loginMethods)
	case a.oneMethodSuffices: // a user has passed all methods of next, and a needs only one of them
		return sharedMethods > 0
	}
	return sharedMethods == len(a.loginMethods) // both require all their methods, so next must have all those of a
}
