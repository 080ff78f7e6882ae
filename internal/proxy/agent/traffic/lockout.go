package traffic

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// The thresholds of docs/concepts/canary.md, in seconds.
const (
	// historySeconds is the period that counts as usual, and recentSeconds is its end.
	historySeconds = 60
	recentSeconds  = 5
	// busySeconds is in how many of the historySeconds a busy pod has forwarded requests.
	busySeconds = 30
	// A trial fails after minTrialSeconds at the earliest, and only with refusals in minRefusingSeconds of them. One
	// burst from a scanner is therefore not enough.
	minTrialSeconds    = 5
	minRefusingSeconds = 4
)

// RecentPeriod is how long after a change the last complete seconds of a Minute can still have requests from before it.
const RecentPeriod = (recentSeconds + 1) * time.Second

// Minute has the counts of each second, oldest first.
type Minute [historySeconds]Counts

// IsBusy reports whether the traffic is steady enough to judge a trial by it.
func (m Minute) IsBusy() bool {
	forwarding, _ := secondsWith(m[:])
	return forwarding >= busySeconds
}

// Usual returns the weighted traffic of this minute. The last seconds can lower the share, so that a
// scan or an outage that has just begun is not blamed on the trial.
func (m Minute) Usual() api.UsualTraffic {
	whole := sum(m[:])
	recent := sum(m[historySeconds-recentSeconds:])
	return api.UsualTraffic{Share: min(whole.share(), recent.share()), Rate: whole.weight().Forwarded / historySeconds}
}

// ControlShare returns the forwarded share of a control: the api.ControlTime after this minute, in which the pod ran its
// previous output. control has the counts of each second, and rate is the usual rate of forwarded requests.
//
// applies is true if new, steady refusals amount to a quarter of that rate, for example because a tenant has just redirected the
// busiest site. Otherwise the share is misleading: the first trial may have driven away all clients except a scanner.
func (m Minute) ControlShare(control []Counts, rate float64) (share float64, applies bool) {
	earlier := slices.DeleteFunc(m[:historySeconds-recentSeconds], func(c Counts) bool { return c == Counts{} })
	refusedBefore := sum(earlier).weight().Refused / float64(max(len(earlier), 1))
	total := sum(control)
	refusedNow := total.weight().Refused / api.ControlTime.Seconds()
	_, refusing := secondsWith(control)
	return total.share(), refusing >= minRefusingSeconds && refusedNow-refusedBefore >= rate/4
}

// Judge reports whether an output locks visitors out. trial has the counts of each second since it was loaded.
//
// Both the share and the rate of the forwarded weight must fall below half. A scanner lowers only the share, and visitors
// who leave lower only the rate.
//
// docs/reference/limits.md#the-canary lists the cases that this rule misjudges.
func Judge(usual api.UsualTraffic, trial []Counts) (seen api.Observation, locksOut bool) {
	total := sum(trial)
	seen = api.Observation{Usual: usual, Requests: total.requests(), Share: total.share()}
	_, refusing := secondsWith(trial)
	hasEvidence := len(trial) >= minTrialSeconds && refusing >= minRefusingSeconds
	shareFell := seen.Share < usual.Share/2
	rateFell := total.weight().Forwarded < usual.Rate*float64(len(trial))/2
	return seen, hasEvidence && shareFell && rateFell
}
