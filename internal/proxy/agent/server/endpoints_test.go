package server

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/endpointfiles"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestEndpoints_ChangeOutsideTheOutput(t *testing.T) {
	t.Parallel()
	p, sender, o := newStreamedPod(t)
	before := p.state(true)
	two := readyAt(startApp(t, "two"))
	stop := p.keepRequesting()
	// Reloads, canaries, certificate updates and drift checks hold this lock.
	p.locked(func(*agent) {
		sender.Set("shop", two)
		p.awaitServing("two")
	})
	stop()
	if stored, err := endpointfiles.In(p.layout.Dir).Read(serviceKey("shop")); err != nil || !stored.Equal(two) {
		t.Errorf("stored answer is %v, %v, want %v", stored, err, two)
	}
	eventually(t, "the filled configuration", func() bool { return strings.Contains(p.loadedConfig(), two.Ready[0].String()) })
	after := p.state(true)
	if after.HAProxy != before.HAProxy || after.Plans != before.Plans || after.InvariantViolation != "" || after.LastDrift != nil || after.Endpoints.Subscribed != 1 {
		t.Errorf("state after the change: %+v", after)
	}
	if result := p.apply(o); result.Mode != api.OutcomeNoop {
		t.Errorf("reapplying the output: outcome %s, want noop", result.Mode)
	}

	// HAProxy restarts without the agent.
	p.stop()
	p.killHAProxy()
	p.startHAProxy()
	p.awaitServing("two")
}

func TestEndpoints_RestartsWithoutSender(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, o := newStreamedPod(t)
	p.suspendRefills()
	sender.Set("shop", readyAt(startApp(t, "two")))
	p.awaitServing("two")
	sender.Disconnect()
	p.restartHAProxy()
	p.awaitServing("two")

	p.stop()
	p.killHAProxy()
	p.startHAProxy()
	p.awaitServing("one")
	p.startAgent()
	p.awaitServing("two")
	p.mustRun(o, "after the restarts")
	p.mustLoad(o.edit(t, api.ConfigPath, "maxconn 500", "maxconn 501"))
	p.mustReach("two")
}

func TestEndpoints_LostStateKeepsServers(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, _, o := newStreamedPod(t)
	p.stop()
	must(t, os.RemoveAll(string(endpointfiles.In(p.layout.Dir))))
	p.startAgent()
	p.mustLoad(o.edit(t, api.ConfigPath, "maxconn 500", "maxconn 501"))
	p.mustReach("one")
	p.connectSender(answers{"shop": readyAt(startApp(t, "two"))})
	p.awaitServing("two")
}

func TestEndpoints_BootstrapPodWaitsForKnowledge(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o := p.routedOutput("b", streamedBackend("b", "shop"), streamedBackend("c", "unknown"))
	mustWait := func() {
		t.Helper()
		_, err := p.client.Apply(t.Context(), p.target, p.request(o))
		if state := p.state(true); err == nil || !strings.Contains(err.Error(), errNoEndpoints.Error()) || state.Phase != api.PhaseBootstrap || state.LastApply != nil {
			t.Fatalf("apply returned %v, and the state is %+v", err, state)
		}
	}
	mustWait()
	sender := p.connectSender(answers{})
	mustWait()
	sender.Set("shop", readyAt(startApp(t, "one")))
	eventually(t, "the answer", func() bool { return p.state(false).Endpoints.Empty == 1 })
	p.mustLoad(o)
	p.mustReach("one")
}

func TestEndpoints_InPlaceUpdatesFailNoRequest(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, _ := newStreamedPod(t)
	two, three, four := startApp(t, "two"), startApp(t, "three"), startApp(t, "four")
	sender.Set("blog", readyAt(two, three))
	listed := "backend b from services\n"
	var additions, removals []runtimeops.Operation
	for _, at := range []netip.AddrPort{three, four} {
		name := endpoints.ServerName(at)
		listed += fmt.Sprintf("    server %s %s\n", name, at)
		additions = append(additions, runtimeops.Operation{Kind: runtimeops.OpServerAdd, Backend: "b", Server: name, Address: at.Addr().String(), Port: int64(at.Port())})
		removals = append(removals, runtimeops.Operation{Kind: runtimeops.OpServerDelete, Backend: "b", Server: name})
	}
	replace := func(from, to string) []runtimeops.Operation {
		return []runtimeops.Operation{
			{Kind: runtimeops.OpBackendAdd, Backend: to, Profile: "services"},
			{Kind: runtimeops.OpMapSet, Path: routesMap, Key: "all", Value: to},
			{Kind: runtimeops.OpBackendDelete, Backend: from},
		}
	}
	steps := []struct {
		name   string
		output output
		ops    []runtimeops.Operation
		want   []string
	}{
		{"only the reference changes", p.routedOutput("b", streamedBackend("b", "blog")), nil, []string{"three", "two"}},
		{"to listed servers", p.routedOutput("b", listed), additions, []string{"four", "three"}},
		{"from listed servers", p.routedOutput("b", streamedBackend("b", "blog")), removals, []string{"three", "two"}},
		{"another backend", p.routedOutput("c", streamedBackend("c", "shop")), replace("b", "c"), []string{"one"}},
		{"the first backend again", p.routedOutput("b", streamedBackend("b", "shop")), replace("c", "b"), []string{"one"}},
	}
	for range 3 {
		for _, step := range steps {
			stop := p.keepRequesting()
			result := p.applyOps(step.output, step.ops...)
			stop()
			p.mustReach(step.want...)
			if state := p.state(true); result.Mode != api.OutcomeRuntime || state.InvariantViolation != "" || state.LastDrift != nil {
				t.Fatalf("%s: result %+v, state %+v", step.name, result, state)
			}
		}
	}
	if stored, _ := endpointfiles.In(p.layout.Dir).Load(); len(stored) != 1 {
		t.Errorf("stored answers are %v, want only the subscribed one", stored)
	}
}

// Sets with the same configuration share its file, and reuse each other's directories.
func TestEndpoints_UnchangedConfigurationStaysVerifiable(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, o := newStreamedPod(t)
	for i := range 8 {
		name := fmt.Sprint("app", i)
		sender.Set("shop", readyAt(startApp(t, name)))
		p.awaitServing(name)
		next := o.with(routesMap, "all b\n"+name+" b\n")
		if i%4 == 3 {
			p.mustFallBack(func() {}, next, runtimeops.Operation{Kind: runtimeops.OpBackendAdd, Backend: "x", Profile: "missing"})
		} else {
			p.mustApplyInPlace(next, runtimeops.Operation{Kind: runtimeops.OpMapReplace, Path: routesMap})
		}
		p.mustReach(name)
	}
}

func TestEndpoints_ScheduledReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, _ := newStreamedPod(t)
	request := p.request(p.routedOutput("b", streamedBackend("b", "blog")))
	request.MinReloadInterval = time.Minute
	if result, err := p.client.Apply(t.Context(), p.target, request); err != nil || result.Mode != api.OutcomeScheduled {
		t.Fatalf("apply = %+v, %v, want a scheduled reload", result, err)
	}
	sender.Set("blog", readyAt(startApp(t, "blog")))
	sender.Set("shop", readyAt(startApp(t, "two")))
	p.awaitServing("two")
	p.locked(func(a *agent) { a.runScheduledReload(t.Context(), a.journal.Scheduled) })
	p.mustReach("blog")
}

func TestEndpoints_RestoreHasNewestServers(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, o := newStreamedPod(t)
	two := readyAt(startApp(t, "two"))
	sender.Set("broken", readyAt(startAppWith(t, func(w http.ResponseWriter, r *http.Request) {
		revision := p.agent.endpoints.Revision()
		sender.Set("shop", two)
		for p.agent.endpoints.Revision() == revision && r.Context().Err() == nil {
			time.Sleep(haproxy.PollStart)
		}
		w.WriteHeader(http.StatusInternalServerError)
	})))
	p.suspendRefills()
	request := p.request(p.routedOutput("b", streamedBackend("b", "broken")))
	request.Manifest.Canary = &api.Canary{Probes: []api.Probe{{Name: "site", Port: int32(p.port), Path: "/", Protocol: api.ProtocolHTTP}}}
	result, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if result.FailedProbe != "site" || !strings.Contains(p.loadedConfig(), two.Ready[0].String()) {
		t.Fatalf("result %+v, configuration:\n%s", result, p.loadedConfig())
	}
	p.mustReach("two")
	p.mustRun(o, "after the restore")
}

func TestEndpoints_RemovedServerDrains(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, _ := newStreamedPod(t)
	var hold, holding atomic.Bool
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	slow := readyAt(startAppWith(t, func(w http.ResponseWriter, _ *http.Request) {
		if hold.Swap(false) {
			holding.Store(true)
			<-released
		}
		fmt.Fprint(w, "slow")
	}))
	two := readyAt(startApp(t, "two"))
	sender.Set("shop", slow)
	p.awaitServing("slow")
	hold.Store(true)
	response := make(chan string, 1)
	go func() { response <- p.servedNow() }()
	eventually(t, "an open request", holding.Load)

	sender.Set("shop", two)
	p.awaitServing("two")
	sender.Set("shop", slow)
	p.awaitServing("slow")
	sender.Set("shop", two)
	p.awaitServing("two")
	eventually(t, "a draining server", func() bool { return len(p.serversOf("b")) == 2 })
	p.restartAgent()
	if state := p.state(true); state.InvariantViolation != "" || state.LastDrift != nil {
		t.Errorf("state with a draining server: %+v", state)
	}
	release()
	if got := <-response; got != "slow" {
		t.Errorf("the open request got %q", got)
	}
	eventually(t, "the deletion", func() bool { return len(p.serversOf("b")) == 1 })
}

func TestEndpoints_TerminatingPodKeepsItsSessions(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, o := newStreamedPod(t)
	o = o.edit(t, api.ConfigPath, "frontend ", "    cookie pod insert indirect dynamic\n    dynamic-cookie-key k\nfrontend ")
	p.mustLoad(o)
	p.waitForHandover()
	old := startApp(t, "old")
	sender.Set("shop", readyAt(old))
	p.awaitServing("old")
	jar, err := cookiejar.New(nil)
	must(t, err)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	wantSession := func(want string) {
		t.Helper()
		if got := p.servedTo(browser); got != want {
			t.Fatalf("the session reached %q, want %q", got, want)
		}
	}
	wantSession("old")

	answer := readyAt(startApp(t, "new"))
	answer.Terminating = []netip.AddrPort{old}
	sender.Set("shop", answer)
	p.awaitServing("new")
	wantSession("old")
	p.mustLoad(o.edit(t, api.ConfigPath, "maxconn 500", "maxconn 501"))
	p.mustReach("new")
	wantSession("old")

	sender.Set("shop", readyAt(answer.Ready...))
	eventually(t, "the move of the session", func() bool { return p.servedTo(browser) == "new" })
}

func TestEndpoints_RulesSeeThatNoPodIsReady(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, o := newStreamedPod(t)
	const rule = "http-request return status 200 content-type text/plain string other if { str(b/" + endpoints.NoneReadyServer + "),srv_is_up -m bool }"
	answer := readyAt(startApp(t, "last"))
	answer.NoneReady = true
	sender.Set("shop", answer)
	p.awaitServing("last")
	p.mustReach("last") // An output without the rule still uses the terminating pod.

	p.mustLoad(o.edit(t, api.ConfigPath, "use_backend", rule+"\n    use_backend"))
	p.waitForHandover()
	p.awaitServing("other")
	sender.Set("shop", readyAt(answer.Ready...))
	p.awaitServing("last")
	sender.Set("shop", answer)
	p.awaitServing("other")
}

func TestEndpoints_DriftIsCorrectedAndReported(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, _, _ := newStreamedPod(t)
	server := "b/" + p.serversOf("b")[0].Name
	other := startApp(t, "other")
	for _, command := range []string{
		"set server " + server + " weight 0",
		"set server " + server + " state drain",
		fmt.Sprintf("set server %s addr %s port %d", server, other.Addr(), other.Port()),
		"set server " + server + " state maint; del server " + server,
		fmt.Sprintf("add server b/srv-other %s; enable server b/srv-other", other),
		fmt.Sprintf("add server b/other %s", other),
	} {
		eventually(t, "applied endpoints", func() bool { return p.state(false).Endpoints.UnappliedFor == 0 })
		p.locked(func(a *agent) { a.lastDrift = nil })
		_, err := queryCLI(t.Context(), p.layout.WorkerSocket(), command)
		must(t, err)
		eventually(t, "a report about "+command, func() bool { return p.state(true).LastDrift != nil })
		p.awaitServing("one")
	}
}

func TestEndpoints_ModifiedFilesDisownThePod(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	tests := []struct {
		name, path, from, to string
		restart, refill      bool
	}{
		{name: "address", path: api.ConfigPath, from: " 127.0.0.1:", to: " 127.0.0.2:"},
		{name: "unfilled file", path: plan.UnfilledConfigPath, from: "maxconn 500", to: "maxconn 501"},
		{name: "overwritten by a refill", path: api.ConfigPath, from: "maxconn 500", to: "maxconn 501", refill: true},
		{name: "while the agent is down", path: api.ConfigPath, from: "weight 1", to: "weight 1 send-proxy", restart: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p, sender, o := newStreamedPod(t)
			if tc.restart {
				p.stop()
			}
			path := filepath.Join(p.layout.Current(), tc.path)
			content, err := os.ReadFile(path)
			must(t, err)
			must(t, os.WriteFile(path, []byte(strings.Replace(string(content), tc.from, tc.to, 1)), 0o640))
			if tc.restart {
				p.startAgent()
			}
			if tc.refill {
				sender.Set("shop", readyAt(startApp(t, "one")))
				eventually(t, "a refill", func() bool { return !strings.Contains(p.loadedConfig(), tc.to) })
			}
			if phase := p.state(true).Phase; phase != api.PhaseDisowned {
				t.Fatalf("phase is %s, want disowned", phase)
			}
			p.mustLoad(o)
			p.mustRun(o, "after the repair")
			p.mustReach("one")
		})
	}
}

func TestEndpoints_NamespaceLimitCountsEachBackend(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	sender := p.connectSender(answers{"large": readyAt(unusedAddresses(0, 2)...), "small": readyAt(unusedAddresses(500, 2)...)})
	backends := streamedBackend("a", "large") + streamedBackend("b", "large") + streamedBackend("c", "small")
	p.mustLoad(p.routedOutput("c", strings.ReplaceAll(backends, "limit=0", "limit=402 ssl verify none")))
	p.waitForHandover()
	awaitCounts := func(want ...int) {
		t.Helper()
		eventually(t, fmt.Sprint(want, " servers"), func() bool {
			return slices.Equal(want, []int{len(p.serversOf("a")), len(p.serversOf("b")), len(p.serversOf("c"))})
		})
	}
	sender.Set("large", readyAt(unusedAddresses(0, 300)...))
	awaitCounts(200, 200, 2)
	sender.Set("small", readyAt(unusedAddresses(500, 102)...))
	awaitCounts(150, 150, 102)
	eventually(t, "the report", func() bool { return slices.Equal(p.state(false).Endpoints.LimitedNamespaces, []string{"web"}) })
	eventually(t, "the filled configuration", func() bool { return strings.Count(p.loadedConfig(), "    server ") == 402 })
}

// HAProxy cannot add a server at runtime if the profile has a static balancing algorithm.
func TestEndpoints_RejectedServersCauseReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, o := newStreamedPod(t)
	o = o.edit(t, api.ConfigPath, "roundrobin", "static-rr")
	p.mustLoad(o)
	p.locked(func(a *agent) {
		a.lastReload = time.Time{}
		sender.Set("shop", readyAt(startApp(t, "two")))
		eventually(t, "the rejection", a.endpoints.NeedsReload)
		if p.state(false).Endpoints.UnappliedFor == 0 {
			t.Error("the rejected change is not reported")
		}
	})
	p.awaitServing("two")
	p.mustRun(o, "after the reload")
}

func TestEndpoints_StreamNeedsControllerAndPod(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	if _, err := p.client.Stream(t.Context(), client.Target{PodUID: "another", Address: p.agentAddr}); err == nil {
		t.Error("accepted a stream for another pod")
	}
	peer, err := client.New(filepath.Join(p.dir, "agent-tls"))
	must(t, err)
	defer peer.Close()
	if _, err := peer.Stream(t.Context(), p.target); err == nil {
		t.Error("accepted a stream with an agent's certificate")
	}
	sender := p.connectSender(answers{})
	issueSecret(t, newTestCA(t), filepath.Join(p.dir, "agent-tls"), api.AgentName)
	select {
	case <-sender.Ended:
	case <-time.After(waitLimit):
		t.Error("the stream outlived the trust in its CA")
	}
}

func TestEndpoints_RepairOfUnreadableConfigurationKeepsServers(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, _, o := newStreamedPod(t)
	p.stop()
	must(t, os.WriteFile(filepath.Join(p.layout.Current(), plan.UnfilledConfigPath), nil, 0o640))
	p.startAgent()
	if status := p.state(false).Endpoints; status.UnconfirmedFor == 0 {
		t.Errorf("frozen endpoints are reported as current: %+v", status)
	}
	p.mustLoad(o)
	p.mustReach("one")
}

func TestEndpoints_ReplacedServersDoNotAccumulate(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	const size = 600
	p, sender, _ := newStreamedPod(t)
	for round := range 12 {
		addresses := unusedAddresses(round*size, size)
		sender.Set("shop", readyAt(addresses...))
		eventually(t, "the first new server", func() bool {
			servers := p.serversOf("b")
			if len(servers) > size*3/2 {
				t.Fatalf("round %d: %d servers for %d endpoints", round, len(servers), size)
			}
			return len(servers) > size*3/4 && slices.ContainsFunc(servers, func(s haproxy.Server) bool { return s.Address == addresses[0] })
		})
	}
}

// An update that keeps the configuration reuses the text with the servers only if no endpoint has changed.
func TestEndpoints_UnchangedConfigurationGetsNewestServers(t *testing.T) {
	t.Parallel()
	p, sender, o := newStreamedPod(t)
	p.suspendRefills()
	update := func(row string) {
		o = o.with(routesMap, o[routesMap]+row+" b\n")
		p.mustApplyInPlace(o, runtimeops.Operation{Kind: runtimeops.OpMapAdd, Path: routesMap, Key: row, Value: "b"})
	}

	before := p.loadedConfig()
	update("first")
	if diff := cmp.Diff(before, p.loadedConfig()); diff != "" {
		t.Errorf("configuration (-want +got):\n%s", diff)
	}

	two := startApp(t, "two")
	sender.Set("shop", readyAt(two))
	p.awaitServing("two")
	update("second")
	if config := p.loadedConfig(); !strings.Contains(config, two.String()) {
		t.Errorf("the configuration lacks the server %s:\n%s", two, config)
	}
}
