package main

import "testing"

func TestSoakResults_Check(t *testing.T) {
	leaderHeap := func(edit func(*journalEntry)) func(*journalEntry) {
		return func(e *journalEntry) {
			if e.Gauge == heapGauge.title && e.Subject == subjectLeader {
				edit(e)
			}
		}
	}
	renameStep := func(step string) func(*journalEntry) {
		return func(e *journalEntry) {
			if e.Step == step {
				e.Step = "Other"
			}
		}
	}
	tests := []struct {
		name string
		edit func(*journalEntry)
		pass bool
	}{
		{name: "growth that ends early", edit: leaderHeap(func(e *journalEntry) { e.Value = min(e.Seconds, 600) }), pass: true},
		{name: "steady growth", edit: leaderHeap(func(e *journalEntry) { e.Value += e.Seconds / 120 })},
		{name: "only short terms", edit: leaderHeap(func(e *journalEntry) { e.Instance = applicationName(int(e.Seconds / 600)) })},
		{name: "a new term does not hide a leak", edit: leaderHeap(func(e *journalEntry) {
			if e.Seconds < 2400 {
				e.Instance = "first"
				e.Value += e.Seconds / 60
			}
		})},
		{name: "memory above the limit", edit: func(e *journalEntry) { e.Value = 101 }},
		{name: "failed step", edit: func(e *journalEntry) { e.Error = "timed out" }},
		{name: "interrupted", edit: renameStep(finalStep)},
		{name: "no request", edit: renameStep(requestStep)},
		{name: "short run", edit: func(e *journalEntry) { e.Seconds /= 30 }, pass: true},
		{name: "short run without samples of the heap", edit: func(e *journalEntry) {
			e.Seconds /= 30
			if e.Gauge == heapGauge.title {
				e.Gauge = "other"
			}
		}},
		{name: "no sample of the peak memory", edit: func(e *journalEntry) {
			if e.Gauge == limitGauge.title {
				e.Gauge = "other"
			}
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			results := newSoakResults()
			add := func(e journalEntry) {
				tc.edit(&e)
				results.add(e)
			}
			add(journalEntry{seriesID: seriesID{Gauge: limitGauge.title, Subject: partAgent}, Value: 50})
			for seconds := 0.0; seconds < 3600; seconds += 30 {
				for _, g := range levelGauges {
					for _, subject := range g.required {
						add(journalEntry{Seconds: seconds, seriesID: seriesID{Gauge: g.title, Subject: subject}, Value: 50})
					}
				}
			}
			for _, step := range []string{requestStep, applicationStep, endpointStep, epochStep, finalStep} {
				add(journalEntry{Seconds: 3600, Step: step})
			}
			if err := results.check(); (err == nil) != tc.pass {
				t.Errorf("check() = %v, want success: %t", err, tc.pass)
			}
		})
	}
}
