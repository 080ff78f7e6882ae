package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const sniList = "files/certificates.txt"

// sniAddresses are the addresses of the two listeners that share sniList.
var sniAddresses = []string{"127.0.0.1", "127.0.0.2"}

// sniOutput returns an output whose listeners use a crt-list as those of the built-in template do.
// See withLines for lines.
func (p *pod) sniOutput(bindOptions string, lines ...string) output {
	o := p.output("tls")
	for _, address := range sniAddresses {
		o[api.ConfigPath] += fmt.Sprintf("    bind %s:%d ssl crt-list %s alpn h2,http/1.1 %s\n", address, p.tlsPort(), sniList, bindOptions)
	}
	return p.withLines(o, lines...)
}

// withLines replaces the crt-list. Each line is the name of a certificate and its filters. The
// result has exactly these certificates, and keeps those that o already has.
func (p *pod) withLines(o output, lines ...string) output {
	next := maps.Clone(o)
	maps.DeleteFunc(next, func(path, _ string) bool { return kindOf(path) == plan.FileCert })
	next[sniList] = ""
	for _, line := range lines {
		name, filters, _ := strings.Cut(line, " ")
		path := "ssl/" + name + ".pem"
		next[path] = o[path]
		if o[path] == "" {
			next[path] = p.newPEM()
		}
		next[sniList] += path + " " + filters + "\n"
	}
	return next
}

func (p *pod) newPEM() string {
	certificate, key := p.certs.Issue("unrelated.invalid", nil)
	return string(certificate) + string(key)
}

// certificateOps returns the operations that the controller computes for two outputs with the same
// configuration.
func certificateOps(t *testing.T, from, to output) []runtimeops.Operation {
	t.Helper()
	planOf := func(o output) *plan.Plan {
		p := &plan.Plan{SchemaVersion: plan.SchemaVersion, Sections: []plan.Section{{Length: int64(len(o[api.ConfigPath]))}}}
		for _, f := range o.request(api.Token{}).Manifest.Files {
			p.Files = append(p.Files, plan.File{Path: f.Path, Kind: f.Kind, ReloadOnChange: f.ReloadOnChange, Digest: f.Digest, Size: f.Size})
		}
		return p
	}
	ops, ok := runtimeops.Diff(planOf(from), planOf(to), sniList)
	if !ok {
		t.Fatal("the change needs a reload")
	}
	return ops
}

// handshakes returns the serial number and protocol that each listener negotiates for each name, or
// "refused".
func (p *pod) handshakes(names ...string) map[string]string {
	p.waitForHandover()
	got := map[string]string{}
	for _, address := range sniAddresses {
		for _, name := range names {
			result := "refused"
			config := &tls.Config{ServerName: name, InsecureSkipVerify: true, NextProtos: []string{"h2"}, CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256}}
			if conn, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", address, p.tlsPort()), config); err == nil {
				state := conn.ConnectionState()
				result = state.PeerCertificates[0].SerialNumber.String() + " " + state.NegotiatedProtocol
				conn.Close()
			}
			got[address+" "+name] = result
		}
	}
	return got
}

var sniNames = []string{"", "a.example", "b.example", "c.example", "x.example", "a.sub.example", "x.sub.example", "unrelated.invalid"}

// checkSameAsReload compares the handshakes of p with those of a second pod that loads the same
// crt-list and certificates with a reload.
func (p *pod) checkSameAsReload(reference *pod, bindOptions string, o output) {
	p.t.Helper()
	reference.mustLoad(o.with(api.ConfigPath, reference.sniOutput(bindOptions)[api.ConfigPath]))
	if diff := cmp.Diff(reference.handshakes(sniNames...), p.handshakes(sniNames...)); diff != "" {
		p.t.Fatalf("handshakes with the list\n%s(-after a reload +in place):\n%s", o[sniList], diff)
	}
}

// Hosts are added, moved, renewed and removed without a reload. Every client must get the
// certificate that a reload would give it, and no key may leak.
func TestInPlace_CRTListServesLikeReload(t *testing.T) {
	t.Parallel()
	steps := []struct {
		lines []string
		renew string
	}{
		{lines: []string{"b b.example", "c c.example"}},
		{lines: []string{"a a.example", "b b.example", "c c.example"}},
		{lines: []string{"a a.example", "b b.example", "c c.example", "w *.example !c.example"}, renew: "b"},
		{lines: []string{"a a.example a.sub.example", "b b.example", "w *.example !c.example"}, renew: "a"},
		{lines: []string{"a a.example a.sub.example", "b b.example", "w *.example !c.example"}, renew: "first"},
		{lines: []string{"a a.example", "w *.example", "w *.sub.example b.example"}, renew: "a"},
		{lines: []string{"first c.example", "w *.sub.example b.example"}, renew: "w"},
		{lines: []string{"a b.example"}, renew: "first"},
	}
	for _, bindOptions := range []string{"", "strict-sni"} {
		t.Run("options="+bindOptions, func(t *testing.T) {
			t.Parallel()
			p := newRecordingPod(t)
			reference := newPod(t)
			var keys keyFragments
			const first = "first default_certificate.invalid"
			current := p.sniOutput(bindOptions, first, "b b.example")
			p.mustLoad(current)
			for _, step := range steps {
				next := p.withLines(current, append([]string{first}, step.lines...)...)
				if step.renew != "" {
					next["ssl/"+step.renew+".pem"] = p.newPEM()
				}
				p.record(p.mustApplyInPlace(next, certificateOps(t, current, next)...), nil)
				p.checkSameAsReload(reference, bindOptions, next)
				for _, content := range next {
					_, key, _ := strings.Cut(content, "PRIVATE KEY-----")
					keys.add(key)
				}
				current = next
			}
			keys.checkNotLeaked(t, p.pod, p.recorded())
			if got, want := p.handshakes("b.example")["127.0.0.2 b.example"], serialOf(t, []byte(current["ssl/a.pem"]))+" h2"; got != want {
				t.Errorf("handshake for b.example = %q, want %q", got, want)
			}
		})
	}
}

// checkAlwaysServed repeats handshakes for name while change runs. None of them may fail.
func (p *pod) checkAlwaysServed(name string, change func()) {
	t := p.t
	address := fmt.Sprintf("%s:%d", sniAddresses[0], p.tlsPort())
	p.waitForHandover()
	ctx, cancel := context.WithCancel(t.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer cancel()
	client.Go(func() {
		for ctx.Err() == nil {
			conn, err := tls.Dial("tcp", address, &tls.Config{ServerName: name, InsecureSkipVerify: true})
			if err != nil {
				t.Errorf("handshake for %s during the change: %v", name, err)
				return
			}
			conn.Close()
		}
	})
	change()
}

// Without a default certificate, the first line is an ordinary host's and changes like any other. A
// host that moves between lines must have a certificate at all times.
func TestInPlace_CRTListRandomSequence(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	reference := newPod(t)
	r := rand.New(rand.NewPCG(1, 0))
	current := p.sniOutput("strict-sni", "c1 a.example")
	p.mustLoad(current)
	for range iterations(60, 6) {
		filters := map[string]string{}
		for i, filter := range []string{"a.example", "b.example", "*.example !c.example", "*.sub.example", "a.sub.example"} {
			if i == 0 || r.IntN(3) > 0 {
				filters[fmt.Sprint("c", (i+r.IntN(4)/3)%5)] += " " + filter
			}
		}
		var lines []string
		for _, name := range slices.Sorted(maps.Keys(filters)) {
			lines = append(lines, name+filters[name])
		}
		next := p.withLines(current, lines...)
		renewed, _, _ := strings.Cut(lines[r.IntN(len(lines))], " ")
		next["ssl/"+renewed+".pem"] = p.newPEM()
		p.checkAlwaysServed("a.example", func() { p.mustApplyInPlace(next, certificateOps(t, current, next)...) })
		p.checkSameAsReload(reference, "strict-sni", next)
		current = next
	}
}

func TestInPlace_CRTListFallsBackToReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	start := p.sniOutput("", "a a.example", "b b.example")
	added := p.withLines(start, "a a.example", "b b.example", "c c.example")
	contested := p.withLines(start, "a a.example", "b b.example", "c B.example")
	configured := func(o output, line string) output { return o.with(api.ConfigPath, o[api.ConfigPath]+line) }
	directory := fmt.Sprintf("    bind 127.0.0.3:%d ssl crt ssl\n", p.tlsPort())
	const acl = "    http-request deny if { path -f " + sniList + " }\n"
	tests := []struct {
		name     string
		from, to output
		without  runtimeops.OperationKind // an operation that the sender leaves out
	}{
		{name: "another default certificate", from: start, to: p.withLines(start, "b b.example", "a a.example")},
		{name: "two certificates for one host", from: start, to: contested},
		{name: "renewal of one of two certificates for a host", from: contested, to: contested.with("ssl/b.pem", p.newPEM())},
		{name: "line without filters", from: start, to: p.withLines(start, "a a.example", "b b.example", "c")},
		{name: "line with options", from: start, to: p.withLines(start, "a a.example", "b [alpn http/1.1] b.example")},
		{name: "new certificate that no line uses", from: start, to: added.edit(t, sniList, "ssl/c.pem", "ssl/b.pem")},
		{name: "a listener loads the directory", from: configured(start, directory), to: configured(added, directory)},
		{name: "the list is also an ACL", from: configured(start, acl), to: configured(added, acl)},
		{name: "no operation for the list", from: start, to: added, without: runtimeops.OpCRTListUpdate},
		{name: "no operation for a removed certificate", from: added, to: start, without: runtimeops.OpCertDelete},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p.t = t
			p.apply(tc.from)
			ops := slices.DeleteFunc(certificateOps(t, tc.from, tc.to), func(op runtimeops.Operation) bool { return op.Kind == tc.without })
			p.mustFallBack(func() {}, tc.to, ops...)
		})
	}
}

// If HAProxy accepts one new certificate and rejects another, clients must see neither afterwards.
func TestInPlace_RejectedCertificateRestoresPreviousSet(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	start := p.sniOutput("strict-sni", "a a.example")
	p.mustLoad(start)
	before := p.handshakes(sniNames...)
	certificate, _ := p.certs.Issue("b.example", nil)
	_, otherKey := p.certs.Issue("b.example", nil)
	next := p.withLines(start, "a a.example", "b b.example").with("ssl/a.pem", p.newPEM()).with("ssl/b.pem", string(certificate)+string(otherKey))
	if result := p.applyOps(next, certificateOps(t, start, next)...); result.OK || len(result.OpResults) != 2 {
		t.Fatalf("apply outcome %s, operations %+v", result.Mode, result.OpResults)
	}
	eventually(t, "the previous certificates", func() bool { return maps.Equal(before, p.handshakes(sniNames...)) })
}

func TestVerify_ReportsManualCRTListChanges(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o := p.sniOutput("", "a a.example", "b b.example")
	for _, command := range []string{"del ssl crt-list " + sniList + " ssl/b.pem", "add ssl crt-list " + sniList + " <<\nssl/b.pem c.example\n"} {
		p.mustLoad(o)
		p.runCLI(command)
		if got := p.state(true).InvariantViolation; got != runtimeapi.ViolationCertificates {
			t.Errorf("violation after %q = %q, want %q", command, got, runtimeapi.ViolationCertificates)
		}
	}
}

// While a reload is scheduled, a new host's map rows must wait for it like the host's certificate.
func TestScheduledReload_DoesNotRouteHostBeforeItsCertificate(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t, func(p *pod) { p.reloadInterval = api.MaxReloadInterval })
	p.mustLoad(mapOutput(t, p, "", "old"))
	p.mustSchedule(mapOutput(t, p, "", "old").with(sniList, "one"))
	p.applyOps(mapOutput(t, p, "", "new").with(sniList, "two"), runtimeops.Operation{Kind: runtimeops.OpCRTListUpdate, Path: sniList}, setRow("new"))
	if got := p.served(); got != "old" {
		t.Errorf("serves %q before the reload, want the previous row", got)
	}
}
