package simulation

import (
	"slices"
	"strings"
	"testing/synctest"
	"time"
)

func (s *schedule) choose() Decision {
	if d, ok := s.chooseFileLoss(); ok {
		return d
	}
	items, feeds := s.releasable()
	roll := s.rng.IntN(100)
	switch {
	case roll < s.profile.fault || len(items)+len(feeds) == 0 && roll < 30:
		if d, ok := s.chooseFault(); ok {
			return d
		}
	case len(feeds) > 0 && s.rng.IntN(3) > 0:
		p := feeds[s.rng.IntN(len(feeds))].process
		return Decision{Do: "feed", What: p}
	case roll >= s.profile.fault+s.profile.wait && len(items) > 0:
		i := items[s.rng.IntN(len(items))]
		return Decision{Do: "release", What: i.key, Fate: s.chooseFate(i)}
	}
	waits := []time.Duration{20 * time.Millisecond, 200 * time.Millisecond, time.Second, 3 * time.Second, 8 * time.Second, 20 * time.Second}
	return Decision{Do: "wait", For: waits[s.rng.IntN(len(waits))]}
}

// releasable returns the items that may be released now, sorted by key. feeds is the subset that
// is informer traffic.
func (s *schedule) releasable() (items, feeds []*item) {
	for _, i := range s.network.snapshot() {
		if p := s.process(i.process); p != nil && p.paused || s.profile.holdsBack(i, s.step()) {
			continue
		}
		items = append(items, i)
		if i.isInformerTraffic() {
			feeds = append(feeds, i)
		}
	}
	byName := func(a, b *item) int { return strings.Compare(a.key, b.key) }
	slices.SortFunc(items, byName)
	slices.SortFunc(feeds, byName)
	return items, feeds
}

// feed delivers a process's pending informer traffic in a single decision. Most of that traffic is
// uninteresting and would otherwise use up the schedule's decisions.
func (s *schedule) feed(process string) {
	for range maxFeed {
		_, feeds := s.releasable()
		moved := false
		for _, i := range feeds {
			if i.process == process {
				s.network.release(i.key, fateDeliver)
				moved = true
				break
			}
		}
		if !moved {
			return
		}
		synctest.Wait()
	}
}

func (s *schedule) chooseFate(i *item) string {
	p := s.profile
	roll := s.rng.IntN(100)
	if i.target == readElection && s.rng.IntN(100) < p.expire {
		return fateExpired
	}
	switch i.class {
	case classEvent, classReply, classAgentReply:
		if roll < p.drop {
			return fateDrop
		}
		return fateDeliver
	}
	switch {
	case roll < p.drop:
		return fateDrop
	case roll < p.drop+p.cut:
		return fateCut
	case roll < p.drop+p.cut+p.hold:
		return fateHoldReply
	}
	return fateDeliver
}
