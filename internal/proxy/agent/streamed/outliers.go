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
	// suspendTime is how long no outlier is avoided after a second server has failed. An avoidance also counts as the
	// cause of such failures for this long after its end, because they appear only when clients give up.
	suspendTime = time.Minute
)

// outliers finds the one server of a backend that accepts connections, but fails the requests. The zero value is ready to use.
//
// If a second server fails too, avoidance may be the cause. For example, two pods that are 80% busy would be avoided in
// turn, and overload each other forever. So the outlier returns, and detection is suspended.
//
// For the limits that users notice, see docs/reference/limits.md#when-a-proxy-avoids-a-failing-pod.
type outliers struct {
	// streaks is keyed by server name.
	streaks map[string]*streak
	// successes has the latest start times among the backend's successful requests, oldest first.
	successes [peerSuccesses]time.Time
	// latest names the last outlier, and until is the end of its avoidance. isAvoided is true until expire has seen that end.
	latest    string
	until     time.Time
	isAvoided bool

	suspendedUntil time.Time
}

// streak describes the failures of one server since its last success. The times are those at which requests began.
type streak struct {
	lastSuccess, firstFailure time.Time
	failures                  int
	// avoidedFor is the duration of the last avoidance.
	avoidedFor time.Duration
}

// observe counts an outcome, and reports whether isAvoided has changed.
func (o *outliers) observe(outcome traffic.Outcome, now time.Time) bool {
	if o.avoids(outcome.Server) {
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
	if s.failures < outlierFailures || now.Before(o.suspendedUntil) {
		return false
	}

	isSecondServer := o.latest != "" && o.latest != outcome.Server && now.Before(o.until.Add(suspendTime))
	if isSecondServer {
		wasAvoided := o.isAvoided
		*o = outliers{suspendedUntil: now.Add(suspendTime)}
		return wasAvoided
	}
	if peersSucceed := o.successes[0].After(s.firstFailure); !peersSucceed {
		return false
	}

	s.failures = 0
	s.avoidedFor = min(max(2*s.avoidedFor, avoidTime), maxAvoidTime)
	o.latest = strings.Clone(outcome.Server)
	o.until = now.Add(s.avoidedFor)
	o.isAvoided = true
	return true
}

func (o *outliers) avoids(server string) bool { return o.isAvoided && o.latest == server }

func (o *outliers) expire(now time.Time) { o.isAvoided = o.isAvoided && now.Before(o.until) }

func (o *outliers) streakOf(server string) *streak {
	if o.streaks == nil {
		o.streaks = map[string]*streak{}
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
	if !names.Has(o.latest) {
		o.latest = ""
		o.isAvoided = false
	}
}
