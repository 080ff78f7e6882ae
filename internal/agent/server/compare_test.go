package server

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/haproxy"
)

func TestCompareRows(t *testing.T) {
	const file = "# comment\n\nk  v w   \n  lead x\nonly\r\ntab\tv\t \nk 3"
	const worker = "0x1 k v w\n0x2 lead x\n0x3 only \n0x4 tab v\n0x5 k 3\n\n"
	tests := []struct {
		name   string
		worker string
		drift  string // empty if no drift is expected
		err    error
	}{
		{"identical rows", worker, "", nil},
		{"extra row", worker[:len(worker)-1] + "0x6 n 1\n\n", "row 6 exists in only one", nil},
		{"missing row", strings.Replace(worker, "0x5 k 3\n", "", 1), "row 5 exists in only one", nil},
		{"different value", strings.Replace(worker, "k 3", "k 4", 1), "row 5 differs", nil},
		{"different order", "0x1 lead x\n0x2 k v w\n0x3 only \n0x4 tab v\n0x5 k 3\n\n", "row 1 differs", nil},
		{"response truncated within a row", worker[:20], "", io.ErrUnexpectedEOF},
		{"response without the final empty line", worker[:len(worker)-1], "", io.ErrUnexpectedEOF},
		{"empty response", "", "", io.ErrUnexpectedEOF},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			err := compareRows(strings.NewReader(file), strings.NewReader(tc.worker))
			var drift *driftError
			if errors.As(err, &drift) != (tc.drift != "") || tc.drift != "" && !strings.Contains(drift.detail, tc.drift) {
				t.Errorf("got %v, want drift %q", err, tc.drift)
			}
			if tc.drift == "" && !errors.Is(err, tc.err) {
				t.Errorf("got %v, want %v", err, tc.err)
			}
		})
	}
}

const serversHeader = "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_iweight srv_agent_state srv_fqdn srv_port\n"

func TestCheckServers(t *testing.T) {
	const config = `
backend b # comment
    server s1 127.0.0.1:1 weight 10
    server s2 [2001:db8::1]:2 disabled
    server s3 name.example:80
    # server s9 127.0.0.1:9
listen l
    server t 10.0.0.1:1
    server-template u 1-2 127.0.0.1:80
frontend f
    server x 127.0.0.1:1
`
	const good = serversHeader + "2 b 1 s1 127.0.0.1 2 0 10 10 0 - 1\n2 b 2 s2 2001:db8::1 0 5 1 1 0 - 2\n" +
		"2 b 3 s3 192.0.2.9 2 32 1 1 0 name.example 80\n3 l 1 t 10.0.0.1 2 0 1 1 0 - 1\n3 l 2 u1 127.0.0.1 2 0 1 1 0 - 80\n4 other 1 z 1.2.3.4 2 1 1 1 0 - 1\n\n"
	tests := []struct {
		name     string
		from, to string
		drift    string
	}{
		{"as configured", "", "", ""},
		{"different address", "127.0.0.1 2 0 10 10 0 - 1\n", "127.0.0.9 2 0 10 10 0 - 1\n", "b/s1: address differs"},
		{"different port", "127.0.0.1 2 0 10 10 0 - 1\n", "127.0.0.1 2 0 10 10 0 - 9\n", "b/s1: address differs"},
		{"different weight", "0 10 10 0", "0 5 10 0", "b/s1: weight differs"},
		{"weight set by an agent check", "0 10 10 0", "0 5 10 3", ""},
		{"put into maintenance", "2 0 10", "0 1 10", "b/s1: state differs"},
		{"taken out of maintenance", "0 5 1", "2 4 1", "b/s2: state differs"},
		{"drained", "2 0 10", "2 8 10", "b/s1: state differs"},
		{"address changed by a resolver", "192.0.2.9", "192.0.2.10", ""},
		{"extra server", "b 1 s1", "b 1 s0 127.0.0.1 2 0 1 1 0 - 1\n2 b 1 s1", "b/s0: is not in the configuration"},
		{"extra server from a server-template", "l 2 u1", "l 2 u7", ""},
		{"missing server", "3 l 1 t 10.0.0.1 2 0 1 1 0 - 1\n", "", "l/t is missing"},
	}
	want := parseServers(config)
	if want == nil {
		t.Fatal("parseServers() = nil")
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			response := strings.Replace(good, tc.from, tc.to, 1)
			if tc.from != "" && response == good {
				t.Fatal("test case does not modify the response")
			}
			err := checkServers(strings.NewReader(response), want)
			if (err != nil) != (tc.drift != "") || err != nil && !strings.Contains(err.Error(), tc.drift) {
				t.Errorf("got %v, want %q", err, tc.drift)
			}
		})
	}
}

func TestParseServers_ConditionalBlocks(t *testing.T) {
	const server = " server s 10.0.0.1:1\n"
	for block, want := range map[string]string{
		".if X\n http-request deny\n.endif\n":                        "ab",
		".if X\nring r\n" + server + ".endif\n":                      "ab",
		".if X\nbackend c\n" + server + ".else\nbackend c\n.endif\n": "ab",
		".if X\n.if Y\n.endif\n server t 10.0.0.2:1\n.endif\n":       "b",
		".if X\n default-server ssl\n.endif\n":                       "b",
		".if X\nbackend c\n.endif\n" + server:                        "",
		".if X\nbackend c\n.else\n" + server + ".endif\n":            "",
	} {
		got := ""
		if parsed := parseServers("backend a\n" + server + block + "backend b\n" + server); parsed != nil {
			for _, s := range parsed.list {
				got += s.backend
			}
		}
		if got != want {
			t.Errorf("with %q, the compared backends are %q, want %q", block, got, want)
		}
	}
}

// FuzzWorkerResponses checks that no response or configuration makes the comparison panic.
func FuzzWorkerResponses(f *testing.F) {
	f.Add("k v\n", "0x1 k v\n\n", "backend b\n server s 1.2.3.4:5\n", serversHeader+"2 b 1 s 1.2.3.4 2 0 1 1 0 - 5\n\n")
	f.Fuzz(func(_ *testing.T, file, rows, config, servers string) {
		_ = compareRows(strings.NewReader(file), strings.NewReader(rows))
		patternFiles(rows)
		_, _ = haproxy.ParseSessions(strings.NewReader(rows))
		if want := parseServers(config); want != nil {
			_ = checkServers(strings.NewReader(servers), want)
		}
	})
}

// richOutput returns an output with everything that can drift: a map, an ACL, a certificate and
// servers.
func (p *pod) richOutput(body string) output {
	o := p.outputWithKey(body).with("maps/hosts.map", "# hosts\n\na.example  one\nb.example two words \na.example again\n").with("paths.lst", "/a\n/b\n")
	o[api.ConfigPath] += fmt.Sprintf(`    http-request deny if { path,map(maps/hosts.map) -m found }
    http-request deny if { path -f paths.lst } { path /z }
    bind "${POD_IP}:%d" ssl crt x.pem
    use_backend b if { path /b }
backend b
    server s1 127.0.0.1:1 weight 10
    server s2 127.0.0.1:2 disabled
`, p.tlsPort())
	return o
}

func (p *pod) tlsPort() int {
	if p.secondPort == 0 {
		p.secondPort = freePort(p.t)
	}
	return p.secondPort
}

// While another certificate command runs, HAProxy responds with a "locked" message. It must not be
// mistaken for an empty certificate list.
func TestCompareCertificates_RetriesWhileLocked(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "worker.sock")
	listener, err := net.Listen("unix", socket)
	must(t, err)
	defer listener.Close()
	go func() {
		for n := 0; ; n++ {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			response := "Can't show!\nOperations on certificates are currently locked!\n\n"
			if n > 1 {
				response = "# transaction\n*x.pem\n\n"
			}
			_, _ = io.Copy(io.Discard, conn)
			_, _ = io.WriteString(conn, response)
			conn.Close()
		}
	}()
	c := runtimeClient{cli: &haproxy.CLI{}, socket: socket, files: map[string]api.File{"x.pem": {Path: "x.pem"}}}
	var drift *driftError
	if err := c.compareCertificates(t.Context()); !errors.As(err, &drift) {
		t.Errorf("compareCertificates() = %v, want drift for the open transaction", err)
	}
}

// runCLI sends commands directly to the current worker, as an operator might.
func (p *pod) runCLI(commands ...string) {
	p.t.Helper()
	for _, command := range commands {
		response, err := queryCLI(p.t.Context(), p.layout.WorkerSocket(), command)
		must(p.t, err)
		if strings.Contains(response, "nknown") || strings.Contains(response, "an't") {
			p.t.Fatalf("%s: %s", command, response)
		}
	}
}

// A manual change to the worker must be reported by the next verified read. Applying the same
// output again must then reload instead of being a no-op. See haproxytech/kubernetes-ingress #265
// and haproxy/haproxy #2543.
func TestVerify_ReportsManualChanges(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	certificate, key := p.certs.pair(t, "other.example")
	tests := []struct {
		name      string
		commands  []string
		invariant string
	}{
		{"no change", nil, ""},
		{"a row added to a map", []string{"add map maps/hosts.map c.example three"}, violationMaps},
		{"duplicate row", []string{"add map maps/hosts.map a.example one"}, violationMaps},
		{"a row removed", []string{"del map maps/hosts.map b.example"}, violationMaps},
		{"a value changed", []string{"set map maps/hosts.map b.example x"}, violationMaps},
		{"all rows removed", []string{"clear map maps/hosts.map"}, violationMaps},
		{"a line added to an ACL", []string{"add acl paths.lst /c"}, violationMaps},
		{"a server's address changed", []string{"set server b/s1 addr 127.0.0.9 port 9"}, violationServers},
		{"a server's weight changed", []string{"set server b/s1 weight 5"}, violationServers},
		{"a server in maintenance", []string{"set server b/s1 state maint"}, violationServers},
		{"a server taken out of maintenance", []string{"set server b/s2 state ready"}, violationServers},
		{"a server added", []string{"add server b/s3 127.0.0.1:3"}, violationServers},
		{"another certificate", []string{"set ssl cert x.pem <<\n" + string(certificate) + string(key), "commit ssl cert x.pem"}, violationCertificates},
		{"an open transaction", []string{"set ssl cert x.pem <<\n" + string(certificate) + string(key)}, violationCertificates},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			o := p.richOutput(tc.name)
			loaded := p.mustLoad(o)
			if state := p.state(true); state.InvariantViolation != "" {
				t.Fatalf("invariant violation before any change: %s", state.InvariantViolation)
			}
			p.runCLI(tc.commands...)
			state := p.state(true)
			if state.InvariantViolation != tc.invariant {
				t.Errorf("violation %q, want %q", state.InvariantViolation, tc.invariant)
			}
			if got := p.state(false).InvariantViolation; got != tc.invariant {
				t.Errorf("unverified state has violation %q, want the same as the verified state", got)
			}
			want := api.OutcomeReload
			if tc.invariant == "" {
				want = api.OutcomeNoop
			}
			if result := p.apply(o); result.Mode != want || result.AppliedPlanID != loaded.AppliedPlanID {
				t.Errorf("reapplying the same output: outcome %s, want %s", result.Mode, want)
			}
			repaired := p.state(true)
			if repaired.InvariantViolation != "" {
				t.Errorf("invariant violation after reapplying the output: %s", repaired.InvariantViolation)
			}
			if last := repaired.LastDrift; tc.invariant != "" && (last == nil || last.Invariant != tc.invariant || last.Detail != state.ViolationDetail) {
				t.Errorf("last drift after the repair = %+v, want %s: %s", last, tc.invariant, state.ViolationDetail)
			}
		})
	}
}

// Certificates are queried in batches. Drift in the last batch must be found too.
func TestVerify_ComparesAllCertificateBatches(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	o := p.richOutput("many").edit(t, api.ConfigPath, "ssl crt x.pem", "ssl crt x.pem crt certs")
	for i := range certificatesPerQuery {
		o = o.certificateFor(p, fmt.Sprintf("h%d.example", i))
	}
	p.mustLoad(o)
	if state := p.state(true); state.InvariantViolation != "" {
		t.Errorf("invariant violation before any change: %s", state.InvariantViolation)
	}
	certificate, key := p.certs.pair(t, "other.example")
	p.runCLI("set ssl cert x.pem <<\n"+string(certificate)+string(key), "commit ssl cert x.pem") // x.pem sorts last.
	if state := p.state(true); state.InvariantViolation != violationCertificates {
		t.Errorf("violation after changing the last certificate = %q", state.InvariantViolation)
	}
}

// A map larger than haproxy.MaxResponseBytes must be compared completely.
func TestVerify_ComparesLargeMap(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	rows := strings.Builder{}
	for i := range 20_000 {
		fmt.Fprintf(&rows, "host-%06d.example %s-%d\n", i, strings.Repeat("v", haproxy.MaxResponseBytes/15_000), i)
	}
	o := p.richOutput("large").with("maps/hosts.map", rows.String())
	p.mustLoad(o)
	if state := p.state(true); state.InvariantViolation != "" {
		t.Errorf("invariant violation for an unchanged large map: %s", state.InvariantViolation)
	}
	p.runCLI("set map maps/hosts.map host-019999.example x")
	if state := p.state(true); state.InvariantViolation != violationMaps {
		t.Errorf("violation after changing the last row = %q", state.InvariantViolation)
	}
}

// After each step of a random sequence of applies, restarts and manual changes, the verified state
// must report the right plan and drift.
func TestVerify_RandomSequence(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	t.Logf("seed %d", seed)
	current := p.richOutput("start")
	p.mustLoad(current)
	steps := iterations(100, 15)
	for step := range steps {
		drift := ""
		what := random.IntN(6)
		switch what {
		case 0:
			current = p.richOutput(fmt.Sprint("step ", step)).with("maps/hosts.map", fmt.Sprintf("a %d\na %d\nb x y\n", step, random.IntN(9)))
			p.mustLoad(current)
		case 1:
			if result := p.apply(output{api.ConfigPath: current[api.ConfigPath] + "    nonsense\n"}); result.Mode != api.OutcomeRejected {
				t.Fatalf("step %d: invalid configuration had outcome %s", step, result.Mode)
			}
		case 2:
			p.stop()
			p.startAgent()
		case 3:
			must(t, syscall.Kill(int(p.state(true).HAProxy.WorkerPID), syscall.SIGKILL))
			_ = p.haproxy.Wait()
			p.haproxy = nil
			p.startHAProxy()
			eventually(t, "a restarted worker", func() bool { return p.served() != "" && p.state(true).WorkerStatus == api.WorkerOwned })
		case 4:
			p.runCLI("add map maps/hosts.map by-hand x")
			drift = violationMaps
		case 5:
			p.runCLI("set server b/s1 weight 3")
			drift = violationServers
		}
		state := p.state(true)
		if want := current.request(api.Token{}).Manifest.PlanID; state.RunningPlanID != want || state.InvariantViolation != drift || state.Phase != api.PhaseConfigured {
			t.Fatalf("step %d (%d): running %s, want %s; violation %q, want %q", step, what, state.RunningPlanID, want, state.InvariantViolation, drift)
		}
		if drift != "" {
			p.mustLoad(current)
		}
		if diff := cmp.Diff("", p.state(true).InvariantViolation); diff != "" {
			t.Fatalf("step %d (%d): drift remains after a reload:\n%s", step, what, diff)
		}
	}
}
