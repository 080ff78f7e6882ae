package server

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// mapped answers with what a map says of the path.
func mapped(t *testing.T, p *pod, more, row string) output {
	t.Helper()
	return p.output("x").edit(t, api.ConfigPath, "    http-request return status 200 content-type text/plain string \"x\"\n",
		more+"    http-request return status 200 content-type text/plain lf-string \"%[path,map(m.map,none)]\"\n").with("m.map", "/ "+row+"\n")
}

func setRow(value string) plan.Operation {
	return plan.Operation{Kind: plan.OpMapSet, Path: "m.map", Key: "/", Value: value}
}

// TestNothingOfARefusedOutputStays: some of its operations had succeeded, and then its
// reload was refused.
func TestNothingOfARefusedOutputStays(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(mapped(t, p, "", "old"))
	held, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer held.Close()
	refused := mapped(t, p, fmt.Sprintf("    bind %s\n", held.Addr()), "new")
	if result := p.move(refused, setRow("new"), plan.Operation{Kind: plan.OpServerWeight, Backend: "none", Server: "none", Weight: new(int64(1))}); result.OK {
		t.Fatalf("ended as %s", result.Mode)
	}
	eventually(t, "what was there before", func() bool { return p.served() == "old" })
}

// TestNothingOfAnOutputThatIsCalledOffStays: the worker had some of it ahead of its
// reload, which a later term calls off.
func TestNothingOfAnOutputThatIsCalledOffStays(t *testing.T) {
	t.Parallel()
	p := layPod(t)
	p.pace = time.Minute
	p.startHAProxy()
	p.startAgent()
	p.mustLoad(mapped(t, p, "", "old"))
	p.mustSchedule(mapped(t, p, "    http-request set-header a b\n", "old"))
	p.move(mapped(t, p, "    http-request set-header a b\n", "new"), setRow("new"))
	eventually(t, "a change ahead of the reload", func() bool { return p.served() == "new" })
	_, err := p.client.Announce(t.Context(), p.target, 5)
	must(t, err)
	eventually(t, "what was there before", func() bool { return p.served() == "old" })
}

// TestP18bIdleConnectionsBlockNoReload: they keep an old worker, and are no sessions that
// could be closed.
func TestP18bIdleConnectionsBlockNoReload(t *testing.T) {
	t.Parallel()
	p := layPod(t)
	p.maxOld = 1
	p.startHAProxy()
	p.startAgent()
	certificate, key := p.certs.pair(t, "a.example")
	served := func(text string) output {
		return p.output(text).edit(t, api.ConfigPath, "    timeout client 10s\n", "    timeout client 5m\n").
			edit(t, api.ConfigPath, "    http-request return", fmt.Sprintf("    bind \"${POD_IP}:%d\" ssl crt x.pem alpn h2,http/1.1\n    http-request return", p.tlsPort())).
			with("x.pem", string(certificate)+string(key))
	}
	p.mustLoad(served("one"))
	p.withoutOld()
	client := &http.Client{Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} //nolint:gosec // of this process
	response, err := client.Get(fmt.Sprintf("https://127.0.0.1:%d/", p.tlsPort()))
	must(t, err)
	must(t, response.Body.Close())
	p.mustLoad(served("two"))
	p.mustServe(served, "three")
}

// TestAnAgentStartsOnAFullDisk, because the pod serves on.
func TestAnAgentStartsOnAFullDisk(t *testing.T) {
	t.Parallel()
	p := onTmpfs(t, 1<<20)
	p.mustLoad(p.output("one"))
	p.stop()
	fill(t, filepath.Join(p.layout.dir, "filler"), 0)
	p.startAgent()
	if state := p.state(true); state.Phase != api.PhaseConfigured || p.served() != "one" {
		t.Errorf("phase %s, serves %q", state.Phase, p.served())
	}
}
