package traffic

import "github.com/holdfast-project/holdfast/internal/proxy/agent/api"

// Baseline is the usual traffic with which a trial is compared. It counts visitors, so that blocking one busy client is no
// lockout. If either period lacks their addresses, it counts requests.
type Baseline struct {
	requests api.UsualTraffic
	// visitors is nil without addresses.
	visitors *api.UsualTraffic
}

// Baseline returns the baseline for a trial that starts after this minute.
func (m Minute) Baseline() Baseline {
	b := Baseline{requests: Minute(unweighted(m[:])).Usual()}
	if hasAddresses(m[:]) {
		b.visitors = new(m.Usual())
	}
	return b
}

// EarlierBaseline returns the baseline that an earlier trial has reported, possibly on another pod.
func EarlierBaseline(usual api.UsualTraffic) Baseline { return Baseline{requests: usual} }

// AtMost lowers the usual share to that of a control. Use it only before a first trial, which cannot have driven clients away.
func (b Baseline) AtMost(control []Counts) Baseline {
	b.requests.Share = min(b.requests.Share, sum(unweighted(control)).share())
	if b.visitors != nil {
		b.visitors = &api.UsualTraffic{Share: min(b.visitors.Share, sum(control).share()), Rate: b.visitors.Rate}
	}
	return b
}

// AfterControl lowers the usual share to that of a control, if it applies. See Minute.ControlShare. refusesAll is true if
// the previous output has forwarded nothing either.
func (b Baseline) AfterControl(before Minute, control []Counts) (lowered Baseline, refusesAll bool) {
	lowered = Baseline{requests: b.requests}
	if share, applies := Minute(unweighted(before[:])).ControlShare(unweighted(control), b.requests.Rate); applies {
		lowered.requests.Share = min(b.requests.Share, share)
		refusesAll = share == 0
	}

	// A control without any request, as after a first trial that drove all clients away, needs no addresses.
	if b.visitors != nil && (hasAddresses(control) || sum(control).requests() == 0) {
		lowered.visitors = new(*b.visitors)
		if share, applies := before.ControlShare(control, b.visitors.Rate); applies {
			lowered.visitors.Share = min(b.visitors.Share, share)
			refusesAll = refusesAll || share == 0
		}
	}
	return lowered, refusesAll
}

// Judge is the function Judge, for visitors if both periods have addresses, and otherwise for requests.
func (b Baseline) Judge(trial []Counts) (seen api.Observation, locksOut bool) {
	if b.visitors == nil || !hasAddresses(trial) {
		return Judge(b.requests, unweighted(trial))
	}

	seen, locksOut = Judge(*b.visitors, trial)
	seen.Usual.Rate = b.requests.Rate // The next trial compares it with requests. See EarlierBaseline.
	return seen, locksOut
}
