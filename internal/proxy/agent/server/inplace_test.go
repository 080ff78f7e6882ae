package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func (p *pod) requestWithOps(o output, ops ...runtimeops.Operation) client.ApplyRequest {
	p.t.Helper()
	request := p.request(o)
	request.Manifest.InPlaceOps = true
	request.Manifest.Ops = ops
	return request
}

// applyOps applies an output with the runtime operations that should lead to it.
func (p *pod) applyOps(o output, ops ...runtimeops.Operation) *api.Result {
	p.t.Helper()
	return p.applyOpsAfter(func() {}, o, ops...)
}

// applyOpsAfter is like applyOps, but calls meanwhile between reading the pod's state and the
// apply.
func (p *pod) applyOpsAfter(meanwhile func(), o output, ops ...runtimeops.Operation) *api.Result {
	p.t.Helper()
	request := p.requestWithOps(o, ops...)
	meanwhile()
	result, err := p.client.Apply(p.t.Context(), p.target, p.withPatch(request))
	must(p.t, err)
	return result
}

// mustApplyInPlace requires that the apply needs no reload and that the worker then matches the
// output.
func (p *pod) mustApplyInPlace(o output, ops ...runtimeops.Operation) *api.Result {
	p.t.Helper()
	before := p.state(false)
	result := p.applyOps(o, ops...)
	if !result.OK || result.Mode != api.OutcomeRuntime || result.HAProxy != before.HAProxy || len(result.OpResults) != len(ops) {
		p.t.Fatalf("apply outcome %s, operations %+v\n%s", result.Mode, result.OpResults, p.log)
	}
	state := p.state(true)
	changedTo := result.PlanID
	if before.RunningPlanID == changedTo {
		changedTo = "" // The worker is back at the plan that it loaded.
	}
	if state.InvariantViolation != "" || state.AppliedPlanID != result.PlanID || state.WorkerOpsPlanID != changedTo ||
		state.RunningPlanID != before.RunningPlanID || state.Plans != result.Plans {
		p.t.Fatalf("state after the in-place update: %+v", state)
	}
	return result
}

// mustFallBack requires that an apply with runtime operations falls back to a reload.
func (p *pod) mustFallBack(meanwhile func(), o output, ops ...runtimeops.Operation) *api.Result {
	p.t.Helper()
	result := p.applyOpsAfter(meanwhile, o, ops...)
	if !result.OK || result.Mode != api.OutcomeReload {
		p.t.Fatalf("apply outcome %s, operations %+v: %+v\n%s", result.Mode, result.OpResults, result.Error, p.log)
	}
	p.mustRun(o, "after falling back to a reload")
	return result
}

// mustRun requires that the worker loaded exactly this output and has no open certificate
// transaction.
func (p *pod) mustRun(o output, what string) {
	p.t.Helper()
	id := o.request(api.Token{}).Manifest.PlanID
	if s := p.state(true); s.RunningPlanID != id || s.AppliedPlanID != id || s.WorkerOpsPlanID != "" || s.InvariantViolation != "" {
		p.t.Fatalf("%s: %+v", what, s)
	}
	if open, err := queryCLI(p.t.Context(), p.layout.WorkerSocket(), "show ssl cert"); err != nil || strings.Contains(open, "\n*") {
		p.t.Fatalf("%s: a transaction is open: %q, %v", what, open, err)
	}
}

// edit replaces text in one file. It fails the test if the text is not found.
func (o output) edit(t *testing.T, path, from, to string) output {
	t.Helper()
	if !strings.Contains(o[path], from) {
		t.Fatalf("%s does not contain %q", path, from)
	}
	return o.with(path, strings.Replace(o[path], from, to, 1))
}

const s1Line = "    server s1 127.0.0.1:1 weight 10\n"

// Each kind of operation must update the worker to match the output without a reload.
func TestInPlace_Operations(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	certificate, key := p.certs.Issue("next.example", nil)
	start := p.richOutput("start")
	config := func(from, to string) func(output) output {
		return func(o output) output { return o.edit(t, api.ConfigPath, from, to) }
	}
	hosts := func(content string) func(output) output {
		return func(o output) output { return o.with("maps/hosts.map", content) }
	}
	server := func(kind runtimeops.OperationKind) runtimeops.Operation {
		return runtimeops.Operation{Kind: kind, Backend: "b", Server: "s1"}
	}
	address := server(runtimeops.OpServerAddress)
	weight := server(runtimeops.OpServerWeight)
	state := server(runtimeops.OpServerState)
	added := server(runtimeops.OpServerAdd)
	gone := server(runtimeops.OpServerDelete)
	address.Address = "127.0.0.9"
	address.Port = 99
	weight.Weight = new(int64(0))
	state.Server = "s2"
	added.Server = "s3"
	added.Address = "::1"
	added.Port = 3
	added.Weight = new(int64(7))
	row := func(kind runtimeops.OperationKind, key, value string) runtimeops.Operation {
		return runtimeops.Operation{Kind: kind, Path: "maps/hosts.map", Key: key, Value: value}
	}
	rows := "# hosts\n\na.example  one\nb.example two words \na.example again\n"
	many := strings.Builder{}
	for i := range 5000 {
		fmt.Fprintf(&many, "host-%d.example   value \\ %d;#\n", i, i)
	}
	tests := []struct {
		name   string
		change func(output) output
		ops    []runtimeops.Operation
	}{
		{"change address", config("127.0.0.1:1 weight", "127.0.0.9:99 weight"), []runtimeops.Operation{address}},
		{"change weight", config("weight 10", "weight 0"), []runtimeops.Operation{weight}},
		{"leave maintenance", config(" disabled", ""), []runtimeops.Operation{state}},
		{"add server", config(s1Line, s1Line+"    server s3 [::1]:3 weight 7\n"), []runtimeops.Operation{added}},
		{"delete server", config(s1Line, ""), []runtimeops.Operation{gone}},
		{"change only a comment", config(s1Line, "    # about s1\n"+s1Line), nil},
		{"add row", hosts(rows + "c.example x y\n"), []runtimeops.Operation{row(runtimeops.OpMapAdd, "c.example", "x y")}},
		{"add row without a value", hosts(rows + "c.example\n"), []runtimeops.Operation{row(runtimeops.OpMapAdd, "c.example", "")}},
		{"change value", hosts(strings.Replace(rows, "two words", "3  4", 1)), []runtimeops.Operation{row(runtimeops.OpMapSet, "b.example", "3  4")}},
		{"delete row", hosts(strings.Replace(rows, "b.example two words \n", "", 1)), []runtimeops.Operation{row(runtimeops.OpMapDelete, "b.example", "")}},
		{"replace map", hosts(many.String()), []runtimeops.Operation{{Kind: runtimeops.OpMapReplace, Path: "maps/hosts.map"}}},
		{"replace map with an empty one", hosts("# none\n"), []runtimeops.Operation{{Kind: runtimeops.OpMapReplace, Path: "maps/hosts.map"}}},
		{"replace certificate", func(o output) output { return o.with("x.pem", string(certificate)+string(key)) }, []runtimeops.Operation{{Kind: runtimeops.OpCertReplace, Path: "x.pem"}}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p.t = t
			p.apply(start)
			p.mustRun(start, "before")
			next := tc.change(start)
			p.mustApplyInPlace(next, tc.ops...)
			if result := p.apply(next); result.Mode != api.OutcomeNoop {
				t.Errorf("reapplying the same output: outcome %s, want noop", result.Mode)
			}
		})
	}
}

// Map keys and values with special characters must reach the worker unchanged.
// The plan ID changes by itself when an output is first packed, and when strict mode is turned on or off.
func TestInPlace_NewPlanIDNeedsNoReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	current := p.richOutput("same")
	p.mustLoad(current)
	before := p.state(false)
	request := p.requestWithOps(current)
	request.Manifest.PlanID = "0123456789abcdef"
	_, err := p.client.Apply(t.Context(), p.target, p.withPatch(request))
	must(t, err)
	after := p.state(true)
	if after.HAProxy != before.HAProxy || after.WorkerOpsPlanID != request.Manifest.PlanID {
		t.Errorf("state = %+v, want the same worker with the new plan ID", after)
	}
}

func TestInPlace_MapRowsWithSpecialCharacters(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	current := p.richOutput("rows").with("maps/hosts.map", "first 1\n")
	p.mustLoad(current)
	for _, text := range []string{
		";", `\`, `a\`, `\;`, `a;b`, "a#b", `"`, `'`, "größe", "日本", "a<<b", "@1", "$x", "%[x]", "{}", "!", "?", "~", "|&", "-i", strings.Repeat("k", 300), strings.Repeat("ü", 1500),
	} {
		op := runtimeops.Operation{Kind: runtimeops.OpMapAdd, Path: "maps/hosts.map", Key: text, Value: text}
		current = current.with("maps/hosts.map", current["maps/hosts.map"]+text+" "+text+"\n")
		p.mustApplyInPlace(current, op)
		values := []string{text + " " + text, text + "\t;" + text, "# no comment", "<<"}
		for _, value := range append(values[:iterations(len(values), 1)], "x") {
			if len(text)+len(value) > api.MaxLineBytes/2 {
				continue
			}
			before := current["maps/hosts.map"]
			next := current.with("maps/hosts.map", strings.TrimSuffix(before, before[strings.LastIndex(before[:len(before)-1], "\n")+1:])+text+" "+value+"\n")
			op.Kind = runtimeops.OpMapSet
			op.Value = value
			p.mustApplyInPlace(next, op)
			current = next
		}
		rest := strings.TrimSuffix(current["maps/hosts.map"], text+" x\n")
		op.Kind = runtimeops.OpMapDelete
		op.Value = ""
		current = current.with("maps/hosts.map", rest)
		p.mustApplyInPlace(current, op)
	}
}

// Anything unexpected during an in-place update must lead to a reload within the same apply,
// leaving no trace of the attempt.
func TestInPlace_FallsBackToReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	start := p.richOutput("start")
	set := runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"}
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	certificate, key := p.certs.Issue("next.example", nil)
	renewed := start.with("x.pem", string(certificate)+string(key))
	renew := runtimeops.Operation{Kind: runtimeops.OpCertReplace, Path: "x.pem"}
	withDefaults := start.edit(t, api.ConfigPath, "    timeout connect 1s\n", "    timeout connect 1s\n    default-server check\n")
	add := runtimeops.Operation{Kind: runtimeops.OpServerAdd, Backend: "b", Server: "s3", Address: "127.0.0.1", Port: 3}
	s3 := func(o output) output {
		return o.edit(t, api.ConfigPath, s1Line, s1Line+"    server s3 127.0.0.1:3\n")
	}
	mentioned := start.edit(t, api.ConfigPath, "global\n", "global\n    setenv FILE a.map\n")
	secondName := start.edit(t, api.ConfigPath, "path,map(maps/hosts.map)", "path,map(./maps/hosts.map),map(maps/hosts.map)")
	tests := []struct {
		name      string
		from      output
		meanwhile func() // runs between reading the state and the apply
		to        output
		ops       []runtimeops.Operation
		tried     int // maximum number of operations attempted
	}{
		{"drift elsewhere in the same map", start, func() { p.runCLI("add map maps/hosts.map by-hand x") }, next, []runtimeops.Operation{set}, 1},
		{"drift that the agent already detected", start, func() { p.runCLI("set server b/s1 weight 3"); p.state(true) }, next, []runtimeops.Operation{set}, 0},
		{"server manually put into maintenance", start, func() { p.runCLI("set server b/s1 state maint") }, next, []runtimeops.Operation{set}, 1},
		{"server change without an operation", start, nil, next.edit(t, api.ConfigPath, "127.0.0.1:2 disabled", "127.0.0.1:5 disabled"), []runtimeops.Operation{set}, 1},
		{"missing operations", start, nil, next, nil, 0},
		{"rejected operation", start, nil, next, []runtimeops.Operation{set, {Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "not-there", Value: "x"}, set}, 2},
		{"unknown server", start, nil, next, []runtimeops.Operation{{Kind: runtimeops.OpServerWeight, Backend: "b", Server: "s9", Weight: new(int64(1))}}, 1},
		{"server already exists", start, nil, s3(start), []runtimeops.Operation{{Kind: runtimeops.OpServerAdd, Backend: "b", Server: "s1", Address: "127.0.0.1", Port: 3}}, 1},
		{"added server would miss default-server settings", withDefaults, nil, s3(withDefaults), []runtimeops.Operation{add}, 1},
		{"map loaded under two paths", secondName, nil, secondName.edit(t, "maps/hosts.map", "two words", "x"), []runtimeops.Operation{set}, 1},
		{"a map that is mentioned but not loaded", mentioned.with("a.map", "k v\n"), nil, mentioned.with("a.map", "k x\n"), []runtimeops.Operation{{Kind: runtimeops.OpMapSet, Path: "a.map", Key: "k", Value: "x"}}, 1},
		{"another client's transaction", start, func() { p.runCLI("set ssl cert x.pem <<\n" + string(certificate) + string(key)) }, renewed, []runtimeops.Operation{renew}, 1},
		{"certificate with a companion file", start.with("x.pem.note", "a"), nil, renewed.with("x.pem.note", "a"), []runtimeops.Operation{renew}, 1},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p.t = t
			p.apply(tc.from)
			p.mustRun(tc.from, "before")
			if tc.meanwhile == nil {
				tc.meanwhile = func() {}
			}
			if result := p.mustFallBack(tc.meanwhile, tc.to, tc.ops...); len(result.OpResults) > tc.tried {
				t.Errorf("%d operations were tried, want at most %d: %+v", len(result.OpResults), tc.tried, result.OpResults)
			}
		})
	}
}
