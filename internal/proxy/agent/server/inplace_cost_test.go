package server

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// workCounter counts an agent's disk steps and its commands to the worker socket.
type workCounter struct {
	mu     sync.Mutex
	counts map[string]int
	// serverConnections counts the connections that add or change servers.
	serverConnections atomic.Int64
}

func (c *workCounter) add(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[what]++
}

// take returns the counts since the previous call.
func (c *workCounter) take() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.counts
	c.counts = map[string]int{}
	return counts
}

// countWork counts the disk steps for the files of outputs, and the commands about certificates and
// maps. The watch loop causes neither.
func (p *pod) countWork() *workCounter {
	c := &workCounter{counts: map[string]int{}}
	p.disk.Intercept(func(step string) error {
		if verb, path, _ := strings.Cut(step, " "); !filepath.IsAbs(path) || strings.Contains(path, "/"+filestore.FilesDir+"/") {
			c.add(verb)
		}
		return nil
	})
	socket := filepath.Join(p.dir, "counted.sock")
	listener, err := net.Listen("unix", socket)
	must(p.t, err)
	var relays sync.WaitGroup
	p.t.Cleanup(func() { listener.Close(); relays.Wait() })
	relays.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { c.relay(conn, p.layout.WorkerSocket()) })
		}
	})
	p.locked(func(a *agent) { a.haproxy.WorkerSocket = socket })
	return c
}

func (c *workCounter) relay(conn net.Conn, socket string) {
	defer conn.Close()
	request, _ := io.ReadAll(conn)
	line, _, _ := strings.Cut(string(request), "\n")
	if strings.HasPrefix(line, "add server ") || strings.HasPrefix(line, "set server ") {
		c.serverConnections.Add(1)
	}
	for command := range strings.SplitSeq(line, ";") {
		if words := strings.Fields(command); len(words) > 2 && words[1] == "ssl" {
			c.add(strings.Join(words[:3], " "))
		} else if len(words) > 2 && words[1] == "map" {
			c.add(strings.Join(words[:2], " "))
		}
	}
	worker, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer worker.Close()
	_, _ = worker.Write(request)
	_, _ = io.Copy(conn, worker)
}

// manyHostsOutput returns an output with one certificate per host, a map and a server.
func (p *pod) manyHostsOutput(hosts int) (o output, lines []string) {
	for i := range hosts {
		lines = append(lines, fmt.Sprintf("h%d h%d.example", i, i))
	}
	o = p.sniOutput("strict-sni", lines...).with("m.map", "k v\n")
	o[api.ConfigPath] += "    http-request deny if { path,map(m.map) -m found }\nbackend b\n    server s 127.0.0.1:1 weight 0\n"
	return o, lines
}

// changeWeight applies an output that differs from o in the weight of its server.
func (p *pod) changeWeight(o output, weight int64) (output, *api.Result) {
	p.t.Helper()
	next := o.edit(p.t, api.ConfigPath, fmt.Sprintf("weight %d\n", weight-1), fmt.Sprintf("weight %d\n", weight))
	return next, p.applyOps(next, runtimeops.Operation{Kind: runtimeops.OpServerWeight, Backend: "b", Server: "s", Weight: &weight})
}

// fillSlots changes the server until the next set reuses a slot, and returns the resulting output
// and weight.
func (p *pod) fillSlots(o output) (output, int64) {
	p.t.Helper()
	p.mustLoad(o)
	for weight := range int64(filestore.MaxGoodSets) {
		o, _ = p.changeWeight(o, weight+1)
	}
	return o, filestore.MaxGoodSets
}

// The numbers of disk operations and commands must not depend on the number of unchanged files.
func TestInPlace_DoesNoWorkForUnchangedFiles(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	o, lines := p.manyHostsOutput(60)
	o, weight := p.fillSlots(o)
	work := p.countWork()
	check := func(what string, result *api.Result, want map[string]int) {
		t.Helper()
		if diff := cmp.Diff(want, work.take()); diff != "" || result.Mode != api.OutcomeRuntime {
			t.Errorf("%s: outcome %s, work (-want +got):\n%s", what, result.Mode, diff)
		}
	}

	// The directories files and ssl are synced in addition to the written files.
	o, result := p.changeWeight(o, weight+1)
	check("server change", result, map[string]int{"create": 1, "sync": 3, "unlink": 1})

	// A reused slot also lacks the files that the two previous sets changed.
	renewed := o.with("ssl/h7.pem", p.newPEM())
	check("renewal", p.applyOps(renewed, certificateOps(t, o, renewed)...), map[string]int{
		"create": 1, "link": 1, "mkdir": 1, "sync": 3, "unlink": 3,
		"show ssl cert": 4, "set ssl cert": 1, "commit ssl cert": 1,
	})

	added := p.withLines(renewed, append(lines, "new new.example")...)
	check("new host", p.applyOps(added, certificateOps(t, renewed, added)...), map[string]int{
		"create": 2, "link": 2, "mkdir": 3, "sync": 4, "unlink": 3,
		"show ssl cert": 4, "new ssl cert": 1, "set ssl cert": 1, "commit ssl cert": 1, "show ssl crt-list": 3, "add ssl crt-list": 1,
	})
	if state := p.state(true); state.InvariantViolation != "" {
		t.Errorf("unexpected invariant violation %s", state.InvariantViolation)
	}
}

// An in-place update does not read unchanged files, so it misses a modification. The next verified
// read must find it, and the repair must not take the modified file from any slot.
func TestVerify_FindsModificationThatUpdateSkipped(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o, _ := p.manyHostsOutput(2)
	o, weight := p.fillSlots(o)
	next := o.edit(t, api.ConfigPath, fmt.Sprint("weight ", weight), "weight 0")
	request := p.requestWithOps(next, runtimeops.Operation{Kind: runtimeops.OpServerWeight, Backend: "b", Server: "s", Weight: new(int64(0))})
	writeFile(t, filepath.Join(p.layout.Current(), "ssl/h1.pem"), p.newPEM())
	if result, err := p.client.Apply(t.Context(), p.target, request); err != nil || result.Mode != api.OutcomeRuntime {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	if got := p.state(true).InvariantViolation; got != violationFiles {
		t.Fatalf("violation = %q, want %q", got, violationFiles)
	}
	p.mustLoad(next)
	for weight := range int64(filestore.MaxGoodSets + 1) {
		next, _ = p.changeWeight(next, weight+1)
		if got := p.state(true).InvariantViolation; got != "" {
			t.Fatalf("violation %q after change %d following the repair", got, weight+1)
		}
	}
}

// An apply that finds a modified file must not take that file from a reused slot.
func TestFileOnly_DoesNotReuseModifiedFile(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o, _ := p.manyHostsOutput(2)
	o, _ = p.fillSlots(o)
	modify := func() { writeFile(t, filepath.Join(p.layout.Current(), "ssl/h1.pem"), p.newPEM()) }
	if result := p.applyOpsAfter(modify, o.with("notes.txt", "a")); result.Mode != api.OutcomeReload {
		t.Errorf("outcome %s, want a reload", result.Mode)
	}
	if got := p.state(true).InvariantViolation; got != "" {
		t.Errorf("unexpected invariant violation %s", got)
	}
}

// A reload must not load a modified or foreign file from a reused slot, and a slot must not keep
// the key of a certificate that no verified set has.
func TestReload_VerifiesReusedSlot(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o, lines := p.manyHostsOutput(3)
	o, _ = p.fillSlots(o)
	copies := func(path string) []string {
		found, err := filepath.Glob(filepath.Join(p.layout.Sets(), "*", filestore.FilesDir, path))
		must(t, err)
		return found
	}
	o = p.withLines(o, lines[:2]...)
	for i := range filestore.MaxGoodSets {
		p.mustLoad(o.with("m.map", fmt.Sprintf("k %d\n", i)))
	}
	if left := copies("ssl/h2.pem"); len(left) > 0 {
		t.Errorf("the removed certificate is still in %v", left)
	}
	damaged := 0
	for _, file := range copies("ssl/h1.pem") {
		dir := filepath.Dir(file)
		if _, err := os.Stat(filepath.Join(dir, "../..", filestore.MetadataFile)); err != nil {
			damaged++
			must(t, os.Remove(file))
			writeFile(t, file, p.newPEM())
			writeFile(t, filepath.Join(dir, "foreign.pem"), "")
		}
	}
	if damaged != 1 {
		t.Fatalf("%d free slots have files, want 1", damaged)
	}
	p.mustLoad(o)
	p.mustRun(o, "after reusing a damaged slot")
}

// In a large configuration, an update compares only the backends that its text or its operations
// change. The next verified read compares the others.
func TestInPlace_ComparesChangedBackends(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	start, _ := p.manyHostsOutput(1)
	start[api.ConfigPath] += "backend other\n    server s 127.0.0.1:2\nlisten following\n    bind unix@" + filepath.Join(p.dir, "l.sock") + "\n    server s 127.0.0.1:3\nbackend large\n"
	for i := range 4 * runtimeapi.ServersPerQuery {
		start[api.ConfigPath] += fmt.Sprintf("    server s%d 127.0.0.1:4\n", i)
	}
	next := start.edit(t, api.ConfigPath, "weight 0\n", "weight 1\n")
	weight := func(backend string, weight int64) runtimeops.Operation {
		return runtimeops.Operation{Kind: runtimeops.OpServerWeight, Backend: backend, Server: "s", Weight: &weight}
	}
	for _, tc := range []struct {
		name, command string
		to            output
		extra         []runtimeops.Operation
		want          api.Outcome
		violation     string
	}{
		{name: "no drift", to: next, want: api.OutcomeRuntime},
		{name: "drift in the changed backend", command: "set server b/s state maint", to: next, want: api.OutcomeReload},
		{name: "change without an operation", to: next.edit(t, api.ConfigPath, "127.0.0.1:2\n", "127.0.0.1:5\n"), want: api.OutcomeReload},
		{name: "change in a listen section without an operation", to: next.edit(t, api.ConfigPath, "127.0.0.1:3\n", "127.0.0.1:5\n"), want: api.OutcomeReload},
		{name: "new backend without an operation", to: next.edit(t, api.ConfigPath, "backend large\n", "backend new\nbackend large\n"), want: api.OutcomeReload},
		{name: "operation without a change", to: next, extra: []runtimeops.Operation{weight("other", 7)}, want: api.OutcomeReload},
		{name: "drift in another backend", command: "set server other/s state maint", to: next, want: api.OutcomeRuntime, violation: runtimeapi.ViolationServers},
	} {
		p.mustLoad(start)
		result := p.applyOpsAfter(func() {
			if tc.command != "" {
				p.runCLI(tc.command)
			}
		}, tc.to, append(tc.extra, weight("b", 1))...)
		if violation := p.state(true).InvariantViolation; result.Mode != tc.want || violation != tc.violation {
			t.Errorf("%s: outcome %s and violation %q, want %s and %q", tc.name, result.Mode, violation, tc.want, tc.violation)
		}
	}
}

func TestInPlace_FirstUpdatesLinkNoFiles(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o, _ := p.manyHostsOutput(2 * filestore.MaxLinksPerUpdate)
	p.mustLoad(o)
	var links atomic.Int64
	p.disk.Intercept(func(step string) error {
		if strings.HasPrefix(step, "link ") {
			links.Add(1)
		}
		return nil
	})
	var weight int64
	update := func(when string) {
		links.Store(0)
		for range filestore.MaxSlots {
			weight++
			o, _ = p.changeWeight(o, weight)
		}
		if links.Load() > 0 {
			t.Errorf("%s, updates linked %d files", when, links.Load())
		}
		if state := p.state(true); state.InvariantViolation != "" || state.LastApply.Mode != api.OutcomeRuntime {
			t.Errorf("%s: outcome %s, violation %q", when, state.LastApply.Mode, state.InvariantViolation)
		}
	}
	update("in a new pod")
	p.restartAgent()
	update("after a restart of the agent")
}
