package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
)

// intentRecords is the number of intents to record. Each must cause the same API requests.
const intentRecords = 20

// measureIntent counts the API requests needed to record an intent in a real term. The target is
// four: two reads, plus one read-modify-write of the retained-state Lease.
func measureIntent(ctx context.Context, c *cluster, _ settings, r *report) error {
	outputs, err := newOutputs(ctx, smallShape)
	if err != nil {
		return err
	}
	template, err := c.newTemplate(ctx, outputs, "bench-intent")
	if err != nil {
		return err
	}
	var records [][]call
	var durations []time.Duration
	err = c.lead(ctx, template, func(ctx context.Context, term *election.Term) error {
		requests := &requestLog{}
		ctx = withRequestLog(ctx, requests)
		for i := range intentRecords {
			started := time.Now()
			name := fmt.Sprintf("%016x", i+1)
			if err := term.Record(ctx, fencing.Output{PlanID: name, Checksum: name}); err != nil {
				return err
			}
			durations = append(durations, time.Since(started))
			records = append(records, requests.take())
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, calls := range records[1:] {
		if !slices.Equal(calls, records[0]) {
			return fmt.Errorf("intent records caused different requests: %v and %v", records[0], calls)
		}
	}
	logf("  requests per record: %v; median duration %s", records[0], median(durations))
	retained := checkpoint.RetainedStateLeaseName(template.Name)
	var reads, modified float64
	for _, requests := range records[0] {
		switch {
		case requests.method == http.MethodPut && requests.name == retained:
			modified++
		case requests.method == http.MethodGet && requests.name != retained:
			reads++
		}
	}
	r.add(target{name: "intent-record-reads", value: reads, bound: 2, relation: equal})
	r.add(target{name: "intent-record-modifications", value: modified, bound: 1, relation: equal})
	r.add(target{name: "intent-record-requests", value: float64(len(records[0])), bound: 4, relation: equal})
	return nil
}
