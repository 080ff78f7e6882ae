package streamed

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
)

const (
	// A server is an outlier after outlierFailures failures without a success, if other servers had peerSuccesses
	// successes meanwhile. So a URL that gives 500 on every pod makes none of them an outlier.
	outlierFailures = 5
	peerSuccesses   = 5
	// maxAvoidTime limits the doubling of avoidTime. An outlier that keeps failing is avoided for 10 s, 20 s, 40 s and so on.
	maxAvoidTime = 5 * time.Minute
)

// outliers finds the servers of a backend that accept connections, but fail the requests. Its maps are keyed by server
// name. The zero value is ready to use.
type outliers struct {
	streaks map[string]*streak
	// successes has the latest start times among the backend's successful requests, oldest first.
	successes [peerSuccesses]time.Time
	// until says when each avoided server returns.
	until map[string]time.Time
}

// streak describes the failures of one server since its last success. The times are those at which requests began.
type streak struct {
	lastSuccess, firstFailure time.Time
	failures                  int
	// avoidedFor is the duration of the last avoidance.
	avoidedFor time.Duration
}

// observe counts an outcome, and reports whether it starts avoiding the server. ready is the number of ready servers.
func (o *outliers) observe(outcome traffic.Outcome, ready int, now time.Time) bool {
	if _, avoided := o.until[outcome.Server]; avoided {
		return false
	}
	s := o.streakOf(outcome.Server)
	// The server has answered a newer request. For example, a client has given up a long poll.
	if outcome.Began.Before(s.lastSuccess) {
		return false
	}
	if !outcome.Failed {
		*s = streak{lastSuccess: outcome.Began}
		if outcome.Began.After(o.successes[0]) {
			o.successes[0] = outcome.Began
			slices.SortFunc(o.successes[:], time.Time.Compare)
		}
		return false
	}

	if s.failures == 0 || outcome.Began.Before(s.firstFailure) {
		s.firstFailure = outcome.Began
	}
	s.failures++
	peersSucceed := o.successes[0].After(s.firstFailure)
	hasRoom := len(o.until) < ready/2
	if s.failures < outlierFailures || !peersSucceed || !hasRoom {
		return false
	}
	s.failures = 0
	s.avoidedFor = min(max(2*s.avoidedFor, avoidTime), maxAvoidTime)
	o.until[strings.Clone(outcome.Server)] = now.Add(s.avoidedFor)
	return true
}

func (o *outliers) streakOf(server string) *streak {
	if o.streaks == nil {
		o.streaks = map[string]*streak{}
		o.until = map[string]time.Time{}
	}
	s := o.streaks[server]
	if s == nil {
		s = &streak{}
		o.streaks[strings.Clone(server)] = s
	}
	return s
}

// retain forgets all but the ready servers, because a new pod can get the address of an outlier.
func (o *outliers) retain(ready []netip.AddrPort) {
	if len(o.streaks) == 0 {
		return
	}
	names := sets.New[string]()
	for _, at := range ready {
		names.Insert(endpoints.ServerName(at))
	}
	maps.DeleteFunc(o.streaks, func(name string, _ *streak) bool { return !names.Has(name) })
	maps.DeleteFunc(o.until, func(name string, _ time.Time) bool { return !names.Has(name) })
}
