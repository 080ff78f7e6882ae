package traffic

import (
	"strings"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
)

const (
	// A backend is unreachable after minFailures requests that began over at least minFailureSpread have failed to connect,
	// with no response from a pod in between. A pod that restarts or one burst of requests is therefore not enough.
	minFailures      = 3
	minFailureSpread = 5 * time.Second
	// failureMemory is the time after its last failure at which a backend counts as reachable again.
	failureMemory = time.Minute
)

// attempt says how far one request came on its way to a pod.
type attempt struct {
	backend string
	began   time.Time
	// state is HAProxy's termination state. cause is its bc_err_name, which is "-" or empty if there is none.
	state, cause string
	retried      bool
}

// isAnswered reports whether a pod has responded, even if HAProxy then rejected or replaced the response.
func (a attempt) isAnswered() bool { return a.state == "--" || a.state == "PH" || a.state == "LH" }

// failedToConnect reports whether the request ended while HAProxy was connecting, and no client can have caused that.
func (a attempt) failedToConnect() bool {
	// Without a retry, either the backend had no server, or the client left before the first attempt could fail.
	if !a.retried {
		return false
	}

	switch a.state {
	case "sC": // a timeout
		return true
	case "SC", "CC": // an error, or the client has left
		// A pod may refuse the handshake for a host that a client has made up.
		precedesHandshake := a.cause == "EREFUSED" || a.cause == "EUNREACH"
		return precedesHandshake || !rows.SendsClientsHost(a.backend)
	}
	return false
}

// streak describes the failures of one backend since its last response.
type streak struct {
	count int
	// earliest and latest are times at which requests began. seen is when the last failure was counted.
	earliest, latest, seen time.Time
	// inHandshake describes the last failure that had a cause.
	inHandshake bool
}

// Failures finds the backends whose pods cannot be reached. The zero value is empty, and it is safe for concurrent use.
type Failures struct {
	mu sync.Mutex
	// streaks is keyed by backend. List keeps it within the backends of the worker.
	streaks map[string]*streak
}

func (f *Failures) observe(a attempt) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if a.isAnswered() {
		delete(f.streaks, a.backend)
		return
	}
	if !a.failedToConnect() || !plan.NamePattern.MatchString(a.backend) {
		return
	}

	if f.streaks == nil {
		f.streaks = map[string]*streak{}
	}

	s := f.streaks[a.backend]
	if s == nil {
		s = &streak{earliest: a.began}
		f.streaks[strings.Clone(a.backend)] = s // The name points into a batch of lines.
	}

	s.count++
	s.seen = time.Now()
	if a.began.Before(s.earliest) {
		s.earliest = a.began
	}
	if a.began.After(s.latest) {
		s.latest = a.began
	}
	if a.cause != "" && a.cause != "-" {
		s.inHandshake = strings.HasPrefix(a.cause, "SSL_")
	}
}

// List returns the unreachable backends. It forgets old failures, and those of backends without endpoints, so it must be
// called regularly.
func (f *Failures) List(hasEndpoints func(backend string) bool) unreachable.List {
	f.mu.Lock()
	defer f.mu.Unlock()
	var list unreachable.List
	for name, s := range f.streaks {
		if time.Since(s.seen) >= failureMemory || !hasEndpoints(name) {
			delete(f.streaks, name)
		} else if s.count >= minFailures && s.latest.Sub(s.earliest) >= minFailureSpread {
			list.Backends = append(list.Backends, unreachable.Backend{Name: name, Proxies: 1, TLS: s.inHandshake})
		}
	}
	return list.Bounded()
}
