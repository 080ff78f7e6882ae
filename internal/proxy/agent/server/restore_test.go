package server

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// mapOutput returns an output that responds with the request path's value in m.map.
func mapOutput(t *testing.T, p *pod, more, row string) output {
	t.Helper()
	return p.output("x").edit(t, api.ConfigPath, "    http-request return status 200 content-type text/plain string \"x\"\n",
		more+"    http-request return status 200 content-type text/plain lf-string \"%[path,map(m.map,none)]\"\n").with("m.map", "/ "+row+"\n")
}

func setRow(value string) runtimeops.Operation {
	return runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "m.map", Key: "/", Value: value}
}

// If some operations succeed and the fallback reload is rejected, their effects must be undone.
func TestRestore_UndoesOperationsOfRejectedOutput(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(mapOutput(t, p, "", "old"))
	held, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer held.Close()
	rejected := mapOutput(t, p, fmt.Sprintf("    bind %s\n", held.Addr()), "new")
	if result := p.applyOps(rejected, setRow("new"), runtimeops.Operation{Kind: runtimeops.OpServerWeight, Backend: "none", Server: "none", Weight: new(int64(1))}); result.OK {
		t.Fatalf("apply outcome %s", result.Mode)
	}
	eventually(t, "the previous map value", func() bool { return p.served() == "old" })
}

// The same applies if the fallback reload is scheduled, and then does not succeed.
func TestRestore_UndoesOperationsOfScheduledOutput(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	for name, end := range map[string]func(*pod){
		"canceled by a later term": func(p *pod) {
			_, err := p.client.Announce(p.t.Context(), p.target, 5)
			must(p.t, err)
		},
		"lost while the agent restarts": func(p *pod) {
			var metadata string
			p.locked(func(a *agent) { metadata = filepath.Join(a.layout.Set(a.scheduled.ID), filestore.MetadataFile) })
			p.stop()
			must(p.t, os.Remove(metadata))
			p.startAgent()
		},
		"replaced by a rejected output": func(p *pod) {
			p.mustSchedule(output{api.ConfigPath: "nonsense\n"})
			p.rescheduleAndWait(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPod(t, func(p *pod) { p.reloadInterval = time.Minute })
			start := mapOutput(t, p, "", "old")
			p.mustLoad(start)
			p.waitForHandover()
			result := p.applyOps(mapOutput(t, p, "", "new"), setRow("new"), runtimeops.Operation{Kind: runtimeops.OpMapDelete, Path: "m.map", Key: "absent"})
			if result.Mode != api.OutcomeScheduled || p.served() != "new" {
				t.Fatalf("apply outcome %s, frontend serves %q", result.Mode, p.served())
			}
			end(p)
			p.mustRun(start, "after the scheduled output was dropped")
		})
	}
}

// Idle HTTP/2 connections keep an old worker alive but are not sessions that can be closed. They
// must not block reloads.
func TestOldWorkers_IdleConnectionsDoNotBlockReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t, func(p *pod) { p.maxOld = 1 })
	certificate, key := p.certs.Issue("a.example", nil)
	served := func(text string) output {
		return p.output(text).edit(t, api.ConfigPath, "    timeout client 10s\n", "    timeout client 5m\n").
			edit(t, api.ConfigPath, "    http-request return", fmt.Sprintf("    bind \"${POD_IP}:%d\" ssl crt x.pem alpn h2,http/1.1\n    http-request return", p.tlsPort())).
			with("x.pem", string(certificate)+string(key))
	}
	p.mustLoad(served("one"))
	p.stateWithoutOldWorkers()
	client := &http.Client{Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // the test generated this certificate
	response, err := client.Get(fmt.Sprintf("https://127.0.0.1:%d/", p.tlsPort()))
	must(t, err)
	must(t, response.Body.Close())
	p.mustLoad(served("two"))
	p.mustServe(served, "three")
}
