package traffic

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func steady(seconds, forwarded, refused int) []Counts {
	return slices.Repeat([]Counts{{Forwarded: forwarded, Refused: refused}}, seconds)
}

func TestJudge(t *testing.T) {
	healthy := steady(60, 30, 0)
	for name, tc := range map[string]struct {
		before, trial []Counts
		locksOut      bool
	}{
		"all refused":            {before: healthy, trial: steady(5, 0, 30), locksOut: true},
		"most refused":           {before: healthy, trial: steady(5, 14, 16), locksOut: true},
		"beside a scanner":       {before: steady(60, 30, 900), trial: steady(5, 0, 930), locksOut: true},
		"after a quiet moment":   {before: append(steady(55, 30, 0), steady(5, 0, 0)...), trial: steady(5, 0, 30), locksOut: true},
		"too early":              {before: healthy, trial: steady(4, 0, 30)},
		"half refused":           {before: healthy, trial: steady(10, 15, 15)},
		"a scanner arrives":      {before: healthy, trial: steady(10, 30, 900)},
		"visitors leave":         {before: healthy, trial: steady(10, 3, 1)},
		"no traffic":             {before: healthy, trial: steady(10, 0, 0)},
		"one burst":              {before: healthy, trial: append(steady(3, 0, 900), steady(7, 0, 0)...)},
		"already refusing":       {before: append(steady(55, 30, 0), steady(5, 0, 30)...), trial: steady(10, 0, 30)},
		"a scanner took a break": {before: append(steady(55, 30, 90), steady(5, 30, 0)...), trial: steady(10, 10, 40)},
	} {
		t.Run(name, func(t *testing.T) {
			if seen, got := Judge(Minute(tc.before).Usual(), tc.trial); got != tc.locksOut {
				t.Errorf("Judge() = %+v, %t, want %t", seen, got, tc.locksOut)
			}
		})
	}
}

func TestJudge_AfterControl(t *testing.T) {
	healthy := steady(60, 30, 0)
	for name, tc := range map[string]struct {
		before, control, trial []Counts
		locksOut               bool
	}{
		"a site is redirected":     {before: healthy, control: steady(5, 3, 27), trial: steady(10, 3, 27)},
		"its clients also leave":   {before: healthy, control: steady(5, 3, 9), trial: steady(10, 3, 9)},
		"all sites are redirected": {before: healthy, control: steady(5, 0, 30), trial: steady(10, 0, 30)},
		"a redirect and a lockout": {before: healthy, control: steady(5, 3, 27), trial: steady(5, 0, 30), locksOut: true},
		"refused clients pause":    {before: healthy, control: steady(5, 3, 0), trial: append(steady(5, 3, 0), steady(5, 3, 27)...), locksOut: true},
		"one burst of refusals":    {before: healthy, control: append(steady(4, 0, 0), steady(1, 0, 60)...), trial: steady(5, 0, 30), locksOut: true},
		"only a scanner remains":   {before: steady(60, 30, 90), control: steady(5, 0, 90), trial: steady(5, 0, 90), locksOut: true},
		"the same on a new pod":    {before: append(steady(30, 0, 0), steady(30, 30, 90)...), control: steady(5, 0, 90), trial: steady(5, 0, 90), locksOut: true},
	} {
		t.Run(name, func(t *testing.T) {
			usual := Minute(tc.before).Usual()
			if share, applies := Minute(tc.before).ControlShare(tc.control, usual.Rate); applies {
				usual.Share = share
			}
			if seen, got := Judge(usual, tc.trial); got != tc.locksOut {
				t.Errorf("Judge() = %+v, %t, want %t", seen, got, tc.locksOut)
			}
		})
	}
}

func TestHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h History
		play := func(seconds []Counts, wantBusy bool) {
			t.Helper()
			for _, c := range seconds {
				h.Add(c)
				time.Sleep(time.Second)
			}
			if m := h.LastMinute(); m.IsBusy() != wantBusy {
				t.Errorf("IsBusy() of %v is not %t", m, wantBusy)
			}
		}
		play(steady(29, 1000, 0), false)
		play(steady(1, 1, 0), true)
		before := h.LastMinute()
		play(steady(31, 0, 9), false)
		h.Rewind(before)
		play(steady(30, 0, 0), true)
		time.Sleep(time.Hour)
		if got := h.LastMinute(); got != (Minute{}) {
			t.Errorf("after an hour, LastMinute() = %v", got)
		}
	})
}

func TestRecord_ClassifiesLines(t *testing.T) {
	for want, lines := range map[Counts][]string{
		{Forwarded: 1}: {"<6>500 --,srv,-/0 1 1 -", "<6>503 SC,<NOSRV>,-/0 1 1 -", "<6>403 --,,-/0 1 1 -", "<6>502 PH 1 1 -", "<6>400 CH 1 1 -"},
		{Refused: 1}:   {"<6>403 PR,<NOSRV>,-/0 1 1 -", "<6>308 LR 1 1 -", "<6>500 PT 1 1 -", "<6>error SSL_HANDSHAKE PR", "<6>error - PR"},
		{}:             {"<6>200 LR 1 1 -", "<6>503 LR,<NOSRV>,shed/0 1 1 -", "<5>403 PR 1 1 -", "<5>200 -- 1 1 -", "<6>400 CR 1 1 -", "<6>error PRX_NOT_HDR PR", "<6>error - cR"},
	} {
		for _, line := range lines {
			if got := NewMetrics(prometheus.NewRegistry()).record(line); got != want {
				t.Errorf("record(%q) = %+v, want %+v", line, got, want)
			}
		}
	}
}

// A new worker sends no slow response in its first seconds, but refuses requests for unknown hosts at once.
func TestRecord_SlowResponsesAreNotUsualTraffic(t *testing.T) {
	for line, want := range map[string]Counts{
		"<6>200 -- 1000 3000 -": {Forwarded: 1},
		"<6>200 -- 1000 3001 -": {},
		"<6>504 sH 1000 9000 -": {},
		"<6>503 PR 1000 6000 -": {Refused: 1},
	} {
		if got := NewMetrics(prometheus.NewRegistry()).record(line); got != want {
			t.Errorf("record(%q) = %+v, want %+v", line, got, want)
		}
	}
}
