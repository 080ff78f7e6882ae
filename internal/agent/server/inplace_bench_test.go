package server

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// TestOperationLatency logs the duration of in-place updates in a pod with many backends, as
// measured by the agent and by the client.
func TestOperationLatency(t *testing.T) {
	if os.Getenv(envBench) == "" {
		t.Skip("set " + envBench + " to measure")
	}
	for _, count := range []int{300, 3000} {
		p := newPod(t)
		o := p.largeOutput("bench", count)
		certificate, key := p.certs.pair(t, "start.example")
		o = o.with("x.pem", string(certificate)+string(key))
		o = o.edit(t, api.ConfigPath, "    http-request return", fmt.Sprintf("    bind \"${POD_IP}:%d\" ssl crt x.pem\n    http-request deny if { path,map(m.map) -m found }\n    http-request return", p.tlsPort()))
		var rows strings.Builder
		for i := range 10_000 {
			fmt.Fprintf(&rows, "host-%d.example backend-%d\n", i, i)
		}
		o = o.with("m.map", rows.String()+"last 0\n")
		p.mustLoad(o)
		kinds := []struct {
			name string
			next func(round int) (output, plan.Operation)
		}{
			{"one server's address", func(round int) (output, plan.Operation) {
				was := 1000 + round
				now := 1001 + round
				line := "    server s2 127.0.0.2:%d\n"
				head, tail, _ := strings.Cut(o[api.ConfigPath], "backend b0\n")
				tail = strings.Replace(tail, fmt.Sprintf(line, was), fmt.Sprintf(line, now), 1)
				return o.with(api.ConfigPath, head+"backend b0\n"+tail), plan.Operation{Kind: plan.OpServerAddress, Backend: "b0", Server: "s2", Address: "127.0.0.2", Port: int64(now)}
			}},
			{"one row of 10,000", func(round int) (output, plan.Operation) {
				value := fmt.Sprint(round + 1)
				return o.with("m.map", rows.String()+"last "+value+"\n"), plan.Operation{Kind: plan.OpMapSet, Path: "m.map", Key: "last", Value: value}
			}},
			{"one certificate", func(int) (output, plan.Operation) {
				certificate, key := p.certs.pair(t, "next.example")
				return o.with("x.pem", string(certificate)+string(key)), plan.Operation{Kind: plan.OpCertReplace, Path: "x.pem"}
			}},
		}
		for _, kind := range kinds {
			var atAgent, byClient []time.Duration
			for round := range 21 {
				next, op := kind.next(round)
				request := p.request(next)
				request.Manifest.InPlaceOps = true
				request.Manifest.Ops = []plan.Operation{op}
				began := time.Now()
				result, err := p.client.Apply(t.Context(), p.target, request)
				byClient = append(byClient, time.Since(began))
				if err != nil || result.Mode != api.OutcomeRuntime {
					t.Fatalf("%s: %+v, %v", kind.name, result, err)
				}
				atAgent = append(atAgent, result.At.Sub(began))
				o = next
			}
			for _, times := range [][]time.Duration{atAgent, byClient} {
				slices.Sort(times)
			}
			middle := len(atAgent) / 2
			t.Logf("%d backends, %s: %s at the agent (best %s), %s at the client", count, kind.name,
				atAgent[middle].Round(100*time.Microsecond), atAgent[0].Round(100*time.Microsecond), byClient[middle].Round(100*time.Microsecond))
		}
	}
}

// TestOperationLatency_ManyCertificates logs the duration of in-place updates beside 3,000
// certificates.
func TestOperationLatency_ManyCertificates(t *testing.T) {
	if os.Getenv(envBench) == "" {
		t.Skip("set " + envBench + " to measure")
	}
	p := newPod(t)
	o, lines := p.manyHostsOutput(3000)
	o, weight := p.fillSlots(o)
	times := map[string][]time.Duration{}
	measure := func(name string, next output, ops ...plan.Operation) {
		state := p.state(false)
		p.seq++
		request := next.request(api.Token{LeaderEpoch: 1, RenderSeq: p.seq})
		m := &request.Manifest
		m.ExpectedPrevPlanID = state.AppliedPlanID
		m.ExpectedPrevPlanProof = state.AppliedPlanProof
		m.ExpectedPrevToken = state.AppliedToken
		m.InPlaceOps = true
		m.Ops = ops
		request.Held = state.Files
		began := time.Now()
		result, err := p.client.Apply(t.Context(), p.target, request)
		if err != nil || result.Mode != api.OutcomeRuntime {
			t.Fatalf("%s: %+v, %v", name, result, err)
		}
		times[name] = append(times[name], time.Since(began))
		o = next
	}
	for range 7 {
		weight++
		measure("server", o.edit(t, api.ConfigPath, fmt.Sprint("weight ", weight-1), fmt.Sprint("weight ", weight)),
			plan.Operation{Kind: plan.OpServerWeight, Backend: "b", Server: "s", Weight: new(weight)})
		next := o.with("ssl/h7.pem", p.newPEM())
		measure("renewal", next, certificateOps(t, o, next)...)
		next = p.withLines(o, append(lines, "new new.example")...)
		measure("new host", next, certificateOps(t, o, next)...)
		next = p.withLines(o, lines...)
		measure("removed host", next, certificateOps(t, o, next)...)
	}
	for name, all := range times {
		slices.Sort(all)
		t.Logf("%s: median %s, best %s", name, all[len(all)/2].Round(time.Millisecond), all[0].Round(time.Millisecond))
	}
	began := time.Now()
	if state := p.state(true); state.InvariantViolation != "" {
		t.Errorf("unexpected invariant violation %s", state.InvariantViolation)
	}
	t.Logf("verified read: %s", time.Since(began).Round(time.Millisecond))
}
