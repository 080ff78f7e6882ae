package traffic

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/podcheck"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// recheckInterval is the least time between two checks of a backend's pods.
const recheckInterval = 5 * time.Second

// Failures finds the backends and authentication servers whose requests all fail. The zero value is empty, and it is safe
// for concurrent use.
//
// It lists one as unreachable only for a cause that no visitor can bring about: connections fail, or the pods fail a
// check. Any other is listed as failing. For example, a visitor who keeps requesting a path that crashes its handler makes
// a backend a suspect. Its pods pass the check, so it is only failing.
type Failures struct {
	mu sync.Mutex
	// records is keyed by backend, or by rows.Route.AuthServer. List keeps it within those that had requests recently.
	records map[string]*record
}

// record describes the recent failures of one backend or authentication server.
type record struct {
	isAuthServer bool
	// unconnected has the requests that failed to connect. inHandshake describes the last one that had a cause.
	unconnected streak
	inHandshake bool
	// errors has the requests that got 5xx, from the server or in its place.
	errors streak
	// suspicious has the requests that got no valid response, or the status 400, which a port for HTTPS sends to plain HTTP.
	suspicious streak
	// checked is when the pods were last checked because of those, and result is the outcome.
	checked time.Time
	result  podcheck.Result
	// pods are the ready endpoints that List saw last.
	pods []netip.AddrPort
}

func (r *record) isOver() bool {
	return r.unconnected.isOver() && r.errors.isOver() && r.suspicious.isOver()
}

// finding returns the result of the last check, as long as requests keep failing.
func (r *record) finding() podcheck.Result {
	if !r.suspicious.isLong() {
		return podcheck.NoFault
	}
	return r.result
}

// updatePods stores the ready endpoints, and reports whether the failures still say something about all of them.
func (r *record) updatePods(ready []netip.AddrPort) (stillApplies bool) {
	isNew := func(pod netip.AddrPort) bool {
		_, found := slices.BinarySearchFunc(r.pods, pod, netip.AddrPort.Compare)
		return !found
	}

	hasNewPod := r.pods != nil && slices.ContainsFunc(ready, isNew)
	r.pods = ready
	return len(ready) > 0 && !hasNewPod
}

func (f *Failures) observe(a attempt) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.observeAuthServer(a)

	isSuspicious := a.isUnanswered() || a.isAnswered() && a.status == http.StatusBadRequest
	if !isSuspicious && !a.isServerError() {
		if a.isAnswered() {
			delete(f.records, a.backend)
		}
		return
	}
	if !plan.NamePattern.MatchString(a.backend) {
		return
	}

	r := f.recordOf(a.backend)
	if a.hasConnected() {
		r.unconnected = streak{}
	} else if a.failedToConnect() {
		r.unconnected.add(a.began)
		if a.cause != "" && a.cause != "-" {
			r.inHandshake = strings.HasPrefix(a.cause, "SSL_")
		}
	}

	if a.isServerError() {
		r.errors.add(a.began)
	} else if a.isAnswered() {
		r.errors = streak{}
	}

	if !isSuspicious || r.suspicious.isOver() {
		r.suspicious = streak{}
		r.result = podcheck.NoFault
	}
	if isSuspicious {
		r.suspicious.add(a.began)
	}
}

func (f *Failures) observeAuthServer(a attempt) {
	if a.authOutcome == rows.AuthAnswered {
		delete(f.records, a.authServer)
		return
	}
	if a.authServer == "" || !plan.NamePattern.MatchString(a.authServer) {
		return
	}

	r := f.recordOf(a.authServer)
	r.isAuthServer = true
	r.errors.add(a.began)
	if a.authOutcome == rows.AuthUnreachable {
		r.unconnected.add(a.began)
	} else {
		r.unconnected = streak{}
	}
}

func (f *Failures) recordOf(name string) *record {
	if f.records == nil {
		f.records = map[string]*record{}
	}
	if f.records[name] == nil {
		f.records[strings.Clone(name)] = &record{} // The name points into a batch of lines.
	}
	return f.records[name]
}

// List returns the unreachable and the failing backends and authentication servers. readyPods returns the sorted
// endpoints of a backend, and never modifies them later.
//
// It forgets old failures, and those of a backend that has a new endpoint or none, so it must be called regularly.
func (f *Failures) List(readyPods func(backend string) []netip.AddrPort) (unreached, failing unreachable.List) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, r := range f.records {
		if r.isOver() || !r.isAuthServer && !r.updatePods(readyPods(name)) {
			delete(f.records, name)
			continue
		}

		listed := unreachable.Backend{Name: name, Proxies: 1}
		switch found := r.finding(); {
		case r.unconnected.isLong():
			listed.TLS = r.inHandshake
			unreached.Backends = append(unreached.Backends, listed)
		case found.IsUnreachable():
			listed.Resets = found == podcheck.Resets
			listed.WrongProtocol = found == podcheck.WrongProtocol
			unreached.Backends = append(unreached.Backends, listed)
		case r.errors.isLong() || found == podcheck.Silent:
			failing.Backends = append(failing.Backends, listed)
		}
	}
	return unreached.Bounded(), failing.Bounded()
}

// Suspects returns at most limit backends whose pods are due for a check. Namespaces take turns, and the backends that have
// waited longest come first.
func (f *Failures) Suspects(limit int) (backends []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, r := range f.records {
		if r.suspicious.isLong() && !r.unconnected.isLong() && time.Since(r.checked) >= recheckInterval {
			backends = append(backends, name)
		}
	}

	slices.SortFunc(backends, func(a, b string) int { return f.records[a].checked.Compare(f.records[b].checked) })
	return sliceutil.TakeTurns(backends, unreachable.NamespaceOf)[:min(len(backends), limit)]
}

// NoteCheck stores the result of a check of a suspect's pods.
func (f *Failures) NoteCheck(backend string, result podcheck.Result) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r := f.records[backend]; r != nil && r.suspicious.isLong() { // Otherwise a response or a new pod has ended the streak.
		r.checked = time.Now()
		r.result = result
	}
}
