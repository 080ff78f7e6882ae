package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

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
		p.secondPort = freeport.Reserve(p.t)
	}
	return p.secondPort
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
	certificate, key := p.certs.Issue("other.example", nil)
	tests := []struct {
		name      string
		commands  []string
		invariant string
	}{
		{"no change", nil, ""},
		{"a row added to a map", []string{"add map maps/hosts.map c.example three"}, runtimeapi.ViolationMaps},
		{"duplicate row", []string{"add map maps/hosts.map a.example one"}, runtimeapi.ViolationMaps},
		{"a row removed", []string{"del map maps/hosts.map b.example"}, runtimeapi.ViolationMaps},
		{"a value changed", []string{"set map maps/hosts.map b.example x"}, runtimeapi.ViolationMaps},
		{"all rows removed", []string{"clear map maps/hosts.map"}, runtimeapi.ViolationMaps},
		{"a line added to an ACL", []string{"add acl paths.lst /c"}, runtimeapi.ViolationMaps},
		{"a server's address changed", []string{"set server b/s1 addr 127.0.0.9 port 9"}, runtimeapi.ViolationServers},
		{"a server's weight changed", []string{"set server b/s1 weight 5"}, runtimeapi.ViolationServers},
		{"a server in maintenance", []string{"set server b/s1 state maint"}, runtimeapi.ViolationServers},
		{"a server taken out of maintenance", []string{"set server b/s2 state ready"}, runtimeapi.ViolationServers},
		{"a server added", []string{"add server b/s3 127.0.0.1:3"}, runtimeapi.ViolationServers},
		{"another certificate", []string{"set ssl cert x.pem <<\n" + string(certificate) + string(key), "commit ssl cert x.pem"}, runtimeapi.ViolationCertificates},
		{"an open transaction", []string{"set ssl cert x.pem <<\n" + string(certificate) + string(key)}, runtimeapi.ViolationCertificates},
	}
	for _, tc := range effort.Sample(tests) {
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
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o := p.richOutput("many").edit(t, api.ConfigPath, "ssl crt x.pem", "ssl crt x.pem crt certs")
	for i := range runtimeapi.CertificatesPerQuery {
		o = o.certificateFor(p, fmt.Sprintf("h%d.example", i))
	}
	p.mustLoad(o)
	if state := p.state(true); state.InvariantViolation != "" {
		t.Errorf("invariant violation before any change: %s", state.InvariantViolation)
	}
	certificate, key := p.certs.Issue("other.example", nil)
	p.runCLI("set ssl cert x.pem <<\n"+string(certificate)+string(key), "commit ssl cert x.pem") // x.pem sorts last.
	if state := p.state(true); state.InvariantViolation != runtimeapi.ViolationCertificates {
		t.Errorf("violation after changing the last certificate = %q", state.InvariantViolation)
	}
}

// A map larger than haproxy.MaxResponseBytes must be compared completely.
func TestVerify_ComparesLargeMap(t *testing.T) {
	effort.SkipIfShort(t)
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
	if state := p.state(true); state.InvariantViolation != runtimeapi.ViolationMaps {
		t.Errorf("violation after changing the last row = %q", state.InvariantViolation)
	}
}
