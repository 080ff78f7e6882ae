package traffic

import (
	"slices"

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

// Counts are the requests of a period.
//
// HAProxy's own 2xx responses, shed requests, old workers and errors of the PROXY protocol count as neither forwarded
// nor refused. Nor does a forwarded request count if its response takes longer than two seconds.
type Counts struct {
	// Forwarded requests are those for which HAProxy tried to reach an application, whatever came back within
	// api.MaxObservedLatency.
	Forwarded int
	// Refused requests got HAProxy's own 3xx to 5xx response, or failed in the TLS handshake or the HTTP parser.
	Refused int
}

func (c *Counts) add(other Counts) {
	c.Forwarded += other.Forwarded
	c.Refused += other.Refused
}

// Since returns the difference from an earlier total.
func (c Counts) Since(earlier Counts) Counts {
	return Counts{Forwarded: c.Forwarded - earlier.Forwarded, Refused: c.Refused - earlier.Refused}
}

// share returns the forwarded part. It is 1 without requests, so that a quiet period never lowers a share.
func (c Counts) share() float64 {
	if c.Refused == 0 {
		return 1
	}
	return float64(c.Forwarded) / float64(c.Forwarded+c.Refused)
}

func sum(seconds []Counts) (total Counts) {
	for _, c := range seconds {
		total.add(c)
	}
	return total
}

// secondsWith returns in how many seconds there were forwarded requests, and in how many there were refused ones.
func secondsWith(seconds []Counts) (forwarded, refused int) {
	for _, c := range seconds {
		forwarded += min(c.Forwarded, 1)
		refused += min(c.Refused, 1)
	}
	return forwarded, refused
}

// Minute has the counts of each second, oldest first.
type Minute [historySeconds]Counts

// IsBusy reports whether the traffic is steady enough to judge a trial by it.
func (m Minute) IsBusy() bool {
	forwarding, _ := secondsWith(m[:])
	return forwarding >= busySeconds
}

// Usual returns the baseline for a trial that starts after this minute. The last seconds can lower the share, so that a
// scan or an outage that has just begun is not blamed on the trial.
func (m Minute) Usual() api.UsualTraffic {
	whole := sum(m[:])
	recent := sum(m[historySeconds-recentSeconds:])
	return api.UsualTraffic{Share: min(whole.share(), recent.share()), Rate: float64(whole.Forwarded) / historySeconds}
}

// ControlShare returns the forwarded share of a control: the api.ControlTime after this minute, in which the pod ran its
// previous output. control has the counts of each second, and rate is the usual rate of forwarded requests.
//
// applies is true if new, steady refusals amount to a quarter of that rate, for example because a tenant has just redirected the
// busiest site. Otherwise the share is misleading: the first trial may have driven away all clients except a scanner.
func (m Minute) ControlShare(control []Counts, rate float64) (share float64, applies bool) {
	earlier := slices.DeleteFunc(m[:historySeconds-recentSeconds], func(c Counts) bool { return c == Counts{} })
	refusedBefore := float64(sum(earlier).Refused) / float64(max(len(earlier), 1))
	total := sum(control)
	refusedNow := float64(total.Refused) / api.ControlTime.Seconds()
	_, refusing := secondsWith(control)
	return total.share(), refusing >= minRefusingSeconds && refusedNow-refusedBefore >= rate/4
}

// Judge reports whether an output locks visitors out. trial has the counts of each second since it was loaded.
//
// Both the share and the rate of forwarded requests must fall below half. A scanner lowers only the share, and visitors
// who leave lower only the rate.
//
// Limitations:
//
//   - A client that sends most of a fleet's requests can make a harmless template fail both trials. So can traffic that
//     stops or becomes slow just as the first trial begins, while refusals continue.
//   - A lockout passes if the refused clients stay away for the whole repeat, while others are served.
func Judge(usual api.UsualTraffic, trial []Counts) (seen api.Observation, locksOut bool) {
	total := sum(trial)
	seen = api.Observation{Usual: usual, Requests: total.Forwarded + total.Refused, Share: total.share()}
	_, refusing := secondsWith(trial)
	hasEvidence := len(trial) >= minTrialSeconds && refusing >= minRefusingSeconds
	shareFell := seen.Share < usual.Share/2
	rateFell := float64(total.Forwarded) < usual.Rate*float64(len(trial))/2
	return seen, hasEvidence && shareFell && rateFell
}
