package model

// Split is a traffic split: another Service that gets some of a route's requests. It has no access or traffic
// settings of its own, because the requests pass all rules of the route.
type Split struct {
	From    Origin
	Backend *Backend
	// Selector selects the requests for a canary Ingress. If it is nil, the split is a standby, which gets the requests while the
	// route's Service has no ready pods.
	Selector *Selector `json:",omitempty"`
}

// Ignored returns the problem of a split that is left out. why has the form "cause; fix".
func (s Split) Ignored(why string) Problem {
	if s.Selector == nil {
		return NewProblem(s.From, ReasonAnnotationNotApplied, "default-backend has no effect because %s", why)
	}
	return NewProblem(s.From, ReasonCanaryIgnored, "this canary gets no requests because %s", why)
}

// Selector selects requests by the affinity cookie, or else by Header, or else by Cookie, or else by Weight.
type Selector struct {
	// Weight of Total requests are selected at random.
	Weight, Total int
	// Header and Cookie are names. The values "always" and "never" decide.
	Header, Cookie string `json:",omitempty"`
	// HeaderValue, or else the PCRE expression HeaderPattern, replaces those values for Header. Both can be credentials.
	HeaderValue, HeaderPattern string `json:"-"`
	// Sticky sends a client to the canary if its affinity cookie came from there.
	Sticky bool `json:",omitempty"`
}
