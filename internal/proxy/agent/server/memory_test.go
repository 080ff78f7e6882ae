package server

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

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
		certificate, key := p.certs.Issue(fmt.Sprintf("host-%d.example", i), nil)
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
	if worst > maxResidentBytes && !effort.HasRaceDetector {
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
