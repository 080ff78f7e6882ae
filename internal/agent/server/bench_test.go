package server

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/agent/haproxy"
)

// envBench enables the latency measurements, which need an otherwise idle machine.
const envBench = "HOLDFAST_BENCH"

// largeOutput returns an output with count backends whose frontend serves body.
func (p *pod) largeOutput(body string, count int) output {
	o := p.output(body)
	var config strings.Builder
	config.WriteString(o[api.ConfigPath])
	for i := range count {
		fmt.Fprintf(&config, "backend b%d\n    server s1 127.0.0.1:%d weight 10\n    server s2 127.0.0.2:%d\n", i, 1000+i, 1000+i)
	}
	o[api.ConfigPath] = config.String()
	return o
}

// TestReloadLatency logs the duration of an apply and, for comparison, of writing the same files
// and sending "reload" directly. Both measurements end when the new worker is observed.
func TestReloadLatency(t *testing.T) {
	if os.Getenv(envBench) == "" {
		t.Skip("set " + envBench + " to measure")
	}
	for _, count := range []int{300, 3000} {
		p := newPod(t)
		other := newStoppedPod(t)
		other.startHAProxy()
		s := &haproxy.Client{MasterSocket: other.layout.MasterSocket(), WorkerSocket: other.layout.WorkerSocket(), ReloadTimeout: waitLimit}
		eventually(t, "HAProxy startup", func() bool { _, err := s.Observe(t.Context()); return err == nil })
		var byAgent, byHand []time.Duration
		for round := range 9 {
			body := fmt.Sprint("round ", round)
			request := p.request(p.largeOutput(body, count))
			began := time.Now()
			result, err := p.client.Apply(t.Context(), p.target, request)
			byAgent = append(byAgent, time.Since(began))
			if err != nil || !result.OK {
				t.Fatalf("apply: %+v, %v", result, err)
			}

			content := other.largeOutput(body, count)
			began = time.Now()
			must(t, os.WriteFile(filepath.Join(other.layout.Current(), api.ConfigPath), []byte(content[api.ConfigPath]), 0o600))
			must(t, os.WriteFile(other.layout.Nonce(), []byte("global\n    description "+fmt.Sprint("n", round)+"\n    stats socket "+
				other.layout.WorkerSocket()+" mode 600 level admin expose-fd listeners\n"), 0o600))
			if outcome := s.Reload(t.Context(), fmt.Sprint("n", round)); outcome.Result != api.OutcomeReload {
				t.Fatalf("direct reload: %+v", outcome)
			}
			byHand = append(byHand, time.Since(began))
		}
		for _, times := range [][]time.Duration{byAgent, byHand} {
			slices.Sort(times)
		}
		agent := byAgent[len(byAgent)/2]
		hand := byHand[len(byHand)/2]
		t.Logf("%d backends: %s through the agent, %s directly, ratio %.2f (best %s and %s)", count,
			agent.Round(time.Millisecond), hand.Round(time.Millisecond), float64(agent)/float64(hand), byAgent[0].Round(time.Millisecond), byHand[0].Round(time.Millisecond))
	}
}

// maxResidentBytes is the agent's memory budget for a large output.
const maxResidentBytes = 64 << 20

// The agent's peak memory must stay within its budget while it applies and verifies 3,000 backends
// and 200 certificates.
func TestAgent_StaysWithinMemoryBudget(t *testing.T) {
	t.Parallel()
	p := newStoppedPod(t)
	p.startHAProxy()
	d := p.startAgentProcess(-1)
	o := p.largeOutput("large", 3000)
	for i := range 200 {
		certificate, key := p.certs.pair(t, fmt.Sprintf("host-%d.example", i))
		o[fmt.Sprintf("certs/%d.pem", i)] = string(bytes.Join([][]byte{certificate, key}, nil))
	}
	o[api.ConfigPath] = strings.Replace(o[api.ConfigPath], "    http-request return", fmt.Sprintf("    bind \"${POD_IP}:%d\" ssl crt certs\n    http-request return", p.tlsPort()), 1)
	p.mustLoad(o)
	for range 3 {
		if state, err := p.client.State(t.Context(), p.target, client.StateOptions{Verify: true}); err != nil || state.InvariantViolation != "" {
			t.Fatalf("verified state: %+v, %v", state, err)
		}
	}
	resident := memoryOf(t, d.command.Process.Pid, "VmRSS:")
	worst := memoryOf(t, d.command.Process.Pid, "VmHWM:")
	t.Logf("resident memory %.1f MiB, peak %.1f MiB, including test code", float64(resident)/(1<<20), float64(worst)/(1<<20))
	if worst > maxResidentBytes && !raceEnabled {
		t.Errorf("peak resident memory = %d bytes, want at most %d", worst, maxResidentBytes)
	}
}

func memoryOf(t *testing.T, pid int, name string) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	must(t, err)
	_, after, _ := strings.Cut(string(status), name)
	fields := strings.Fields(after)
	kib, err := strconv.Atoi(fields[0])
	must(t, err)
	return kib << 10
}

// TestNewHostLatency logs how long it takes to serve a new host with its own certificate in a pod
// with 3,000 backends. Changing a certificate list always needs a reload.
func TestNewHostLatency(t *testing.T) {
	if os.Getenv(envBench) == "" {
		t.Skip("set " + envBench + " to measure")
	}
	for _, certificates := range []int{10, 1000} {
		p := newPod(t)
		port := freePort(t)
		o := p.largeOutput("bench", 3000).edit(t, api.ConfigPath, "    http-request return", fmt.Sprintf("    bind 127.0.0.1:%d ssl crt-list certs/list.crtlist\n    http-request return", port))
		o["certs/list.crtlist"] = ""
		host := func(i int) (string, output) {
			name := fmt.Sprintf("host-%d.example", i)
			return name, o.certificateFor(p, name).with("certs/list.crtlist", o["certs/list.crtlist"]+"certs/"+name+".pem "+name+"\n")
		}
		for i := range certificates {
			_, o = host(i)
		}
		p.mustLoad(o)
		var times []time.Duration
		for i := range 9 {
			var name string
			name, o = host(certificates + i)
			request := p.request(o)
			began := time.Now()
			if result, err := p.client.Apply(t.Context(), p.target, request); err != nil || !result.OK {
				t.Fatalf("apply: %+v, %v", result, err)
			}
			p.mustServeCertificate(port, o, name, "certs/"+name+".pem")
			times = append(times, time.Since(began))
		}
		slices.Sort(times)
		t.Logf("3,000 backends, %d certificates: a new host is served after %s (worst %s)", certificates, times[len(times)/2].Round(time.Millisecond), times[len(times)-1].Round(time.Millisecond))
	}
}
