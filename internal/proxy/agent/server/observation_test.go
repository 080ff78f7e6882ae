package server

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestObservation_RestoresOutputAndHistory(t *testing.T) {
	t.Parallel()
	p := newCanaryPod(t)
	history := &p.agent.traffic.History
	history.Rewind(traffic.Minute(slices.Repeat([]traffic.Counts{{Forwarded: 1000}}, 60)))
	before := p.state(true)
	request := p.canaryRequest(p.site("after"))
	request.Manifest.Canary.Observe = true
	var visitors sync.WaitGroup
	t.Cleanup(visitors.Wait)
	visitors.Go(func() {
		wait.Until(func() {
			if p.servedNow() == "after" {
				history.Add(traffic.Counts{Refused: 1})
			}
		}, 50*time.Millisecond, t.Context().Done())
	})
	result, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if !before.Busy || result.OK || result.Error.Stage != api.StageTraffic || result.Observation.Usual.Share != 1 {
		t.Fatalf("result = %+v, want a busy pod's rejection by traffic", result)
	}
	if share := history.LastMinute().Usual().Share; share < 0.99 {
		t.Errorf("the usual share is %v, so it includes the failed trial", share)
	}
	p.wantRestored(before)
}

// An observation that ran to its end would commit the output, because there is no traffic.
func TestObservation_EndsWithoutVerdict(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	for name, interrupt := range map[string]func(p *canaryPod, cancel context.CancelFunc){
		"request canceled": func(_ *canaryPod, cancel context.CancelFunc) { cancel() },
		"agent stops":      func(p *canaryPod, _ context.CancelFunc) { p.restartAgent() },
		"pod terminates":   func(p *canaryPod, _ context.CancelFunc) { p.agent.terminating.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newCanaryPod(t)
			before := p.state(true)
			request := p.canaryRequest(p.site("after"))
			request.Manifest.Canary.Observe = true
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			agent := p.client
			target := p.target
			var apply sync.WaitGroup
			apply.Go(func() { _, _ = agent.Apply(ctx, target, request) })
			eventually(t, "the canary to serve", func() bool { return p.servedNow() == "after" })
			interrupt(p, cancel)
			apply.Wait()
			p.wantRestored(before)
			if last := p.state(false).LastApply; last.OK || last.Error.Stage != api.StageUnresolved {
				t.Errorf("the last result is %+v, want no verdict", last)
			}
		})
	}
}

func TestObservation_SilentRepeatDoesNotPass(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	request := p.canaryRequest(p.site("after"))
	request.Manifest.Canary.Observe = true
	request.Manifest.Canary.Earlier = api.UsualTraffic{Share: 1, Rate: 30}
	result, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if result.OK || result.Error.Stage != api.StageUnresolved {
		t.Errorf("result = %+v, want no verdict", result)
	}
}

// The only site got a redirect just before the first trial, so both outputs refuse all requests.
func TestObservation_RepeatIgnoresRefusalsOfPreviousOutput(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	history := &p.agent.traffic.History
	history.Rewind(traffic.Minute(slices.Repeat([]traffic.Counts{{Forwarded: 2}}, 60)))
	request := p.canaryRequest(p.site("after"))
	request.Manifest.Canary.Observe = true
	request.Manifest.Canary.Earlier = api.UsualTraffic{Share: 1, Rate: 2}
	var visitors sync.WaitGroup
	t.Cleanup(visitors.Wait)
	visitors.Go(func() {
		wait.Until(func() { history.Add(traffic.Counts{Refused: 1}) }, 50*time.Millisecond, t.Context().Done())
	})
	result, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if !result.OK {
		t.Errorf("the repeat failed with %+v after %+v", result.Error, result.Observation)
	}
}

// One sync deletes the busy sites and edits the template. A scanner's requests get 404 with either output.
func TestObservation_FirstTrialIgnoresTrafficOfEarlierOutputs(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	history := &p.agent.traffic.History
	history.Rewind(traffic.Minute(slices.Repeat([]traffic.Counts{{Forwarded: 20, Refused: 20}}, 60)))
	request := p.canaryRequest(p.site("after"))
	request.Manifest.Canary.Observe = true

	var scanner sync.WaitGroup
	t.Cleanup(scanner.Wait)
	scanner.Go(func() {
		wait.Until(func() { history.Add(traffic.Counts{Refused: 1}) }, 50*time.Millisecond, t.Context().Done())
	})

	result, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if !result.OK {
		t.Errorf("the trial failed with %+v after %+v", result.Error, result.Observation)
	}
}
