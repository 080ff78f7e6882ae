package server

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// checkDrift runs a drift check that calls between after each step, with the number of steps so far.
func (p *pod) checkDrift(between func(steps int)) api.State {
	p.t.Helper()
	steps := 0
	check := &driftCheck{pause: func(context.Context, float64) error {
		steps++
		between(steps)
		return nil
	}}
	p.locked(func(a *agent) { check.agent = a })
	result, err := check.run(p.t.Context())
	must(p.t, err)
	return result.state
}

func (p *pod) replaceCertificateByHand(path string) {
	p.runCLI("set ssl cert " + path + " <<\n" + p.newPEM())
	p.runCLI("commit ssl cert " + path)
}

func TestDriftCheck_FindsEveryKindOfDrift(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	o, _ := p.manyHostsOutput(3)
	o = o.with("a.acl", "/a\n").with("notes.txt", "a").edit(t, api.ConfigPath, "backend b\n", "    http-request deny if { path -f a.acl }\nbackend b\n")
	file := func(path string) string { return filepath.Join(p.layout.Current(), path) }
	for _, tc := range []struct {
		name, want string
		modify     func()
	}{
		{"modified file", violationFiles, func() { writeFile(t, file("notes.txt"), "b") }},
		{"deleted file", violationFiles, func() { must(t, os.Remove(file("notes.txt"))) }},
		{"added file", violationFiles, func() { writeFile(t, file("ssl/other.pem"), "") }},
		{"map", runtimeapi.ViolationMaps, func() { p.runCLI("set map m.map k w") }},
		{"ACL", runtimeapi.ViolationMaps, func() { p.runCLI("add acl a.acl /b") }},
		{"server", runtimeapi.ViolationServers, func() { p.runCLI("set server b/s state maint") }},
		{"certificate", runtimeapi.ViolationCertificates, func() {
			p.checkDrift(func(int) {}) // an earlier match must not hide the change
			p.replaceCertificateByHand("ssl/h1.pem")
		}},
		{"crt-list", runtimeapi.ViolationCertificates, func() { p.runCLI("del ssl crt-list " + sniList + " ssl/h2.pem") }},
		{"nothing", "", func() {}},
	} {
		p.mustLoad(o)
		tc.modify()
		state, err := p.client.State(t.Context(), p.target, client.StateOptions{Verify: true, Spread: time.Millisecond})
		must(t, err)
		if state.InvariantViolation != tc.want || !state.Verified {
			t.Fatalf("%s: violation %q, want %q; verified: %t", tc.name, state.InvariantViolation, tc.want, state.Verified)
		}
	}
}

// Applies between the steps must neither fail a step nor make the check start again.
func TestDriftCheck_LetsAppliesPass(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o, lines := p.manyHostsOutput(8)
	p.mustLoad(o)
	update := func(next output) {
		p.applyOps(next, certificateOps(t, o, next)...)
		o = next
	}
	done := 0
	state := p.checkDrift(func(steps int) {
		done = steps
		switch steps {
		case 1, 2:
			o, _ = p.changeWeight(o, int64(steps))
		case 3:
			update(p.withLines(o, lines[:4]...))
		case 4:
			update(o.with("ssl/h1.pem", p.newPEM()))
		case 5:
			o = o.with("m.map", "k w\n")
			p.mustLoad(o)
		}
	})
	if want := len((&driftCheck{}).steps()); done != want || state.LastDrift != nil {
		t.Errorf("%d of %d steps passed, drift: %+v", done, want, state.LastDrift)
	}

	state = p.checkDrift(func(steps int) {
		if steps == 3 {
			update(p.withLines(o, append(lines, "new new.example")...))
			p.replaceCertificateByHand("ssl/new.pem")
		}
	})
	if state.InvariantViolation != runtimeapi.ViolationCertificates {
		t.Errorf("violation = %q for a certificate that was added and modified during the check", state.InvariantViolation)
	}
}

func TestDriftCheck_ReliesOnlyOnRecentVerification(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o, _ := p.manyHostsOutput(1)
	p.mustLoad(o)
	check := func(when, want string) {
		t.Helper()
		state, err := p.client.State(t.Context(), p.target, client.StateOptions{Verify: true, MaxAge: time.Hour})
		must(t, err)
		if state.InvariantViolation != want {
			t.Errorf("%s: violation %q, want %q", when, state.InvariantViolation, want)
		}
	}
	expire := func(a *agent) { a.verifiedAt = time.Now().Add(-2 * time.Hour) }
	p.locked(expire)
	p.checkDrift(func(int) {})
	p.runCLI("set map m.map k w")
	check("after a recent check", "")
	p.locked(expire)
	check("after an old check", runtimeapi.ViolationMaps)
	p.runCLI("set map m.map k v")
	check("after a check that found drift", "")
}

func TestSpreadOver(t *testing.T) {
	effort.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		hurry := make(chan struct{})
		pause := spreadOver(time.Minute, hurry)
		time.Sleep(time.Second)
		must(t, pause(t.Context(), 0.25))
		close(hurry)
		must(t, pause(t.Context(), 1))
		if got := time.Since(began); got != 15*time.Second {
			t.Errorf("paused until %s, want 15s", got)
		}
	})
}
