package checkpoint

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// Package render tests that a base and a delta give the rendered output.

// oneBackend returns an output with the backend "b", which has the servers "a" and "b".
func oneBackend() *Output {
	servers := []plan.Server{{Name: "a", Address: "10.0.0.1", Port: 80}, {Name: "b", Address: "10.0.0.2", Port: 80}}
	text := []byte("backend b\n" + servers[0].Line() + servers[1].Line())
	return &Output{Configuration: text, Plan: &plan.Plan{
		Sections: []plan.Section{{Kind: plan.SectionBackend, Name: "b", Length: int64(len(text))}},
		Backends: map[string]plan.Backend{"b": {Name: "b", Servers: servers}},
	}}
}

var invalidChanges = map[string]string{
	"a line break in the name":    `{"b":[{"name":"x\nlisten evil","address":"10.0.0.3","port":80}]}`,
	"a keyword in the address":    `{"b":[{"name":"x","address":"fe80::1%a ssl","port":80}]}`,
	"a host name":                 `{"b":[{"name":"x","address":"evil.example","port":80}]}`,
	"no port":                     `{"b":[{"name":"x","address":"10.0.0.3"}]}`,
	"a weight over the limit":     `{"b":[{"name":"x","address":"10.0.0.3","port":80,"weight":257}]}`,
	"a repeated run":              `{"b":[{"count":2},{"count":2}]}`,
	"a run beyond the base":       `{"b":[{"from":1,"count":9223372036854775807}]}`,
	"keywords of a missing index": `{"b":[{"name":"x","address":"10.0.0.3","port":80,"keywords":true,"from":-1}]}`,
	"an unknown backend":          `{"c":[]}`,
	"an unknown field":            `{"b":[{"count":1,"extra":["ssl"]}]}`,
	"a compression bomb":          `{"b":[]` + strings.Repeat(" ", maxDeltaJSONBytes) + `}`,
}

func applyJSON(backends string) (*Output, error) {
	document, err := decodeChanges(deflate([]byte(`{"backends":` + backends + `}`)))
	if err != nil {
		return nil, err
	}
	return NewBase(oneBackend(), OutputID{}).applyChanges(document.Backends)
}

func TestApplyChanges_RepeatsRendererValidation(t *testing.T) {
	for name, backends := range invalidChanges {
		if output, err := applyJSON(backends); err == nil {
			t.Errorf("%s was accepted:\n%s", name, output.Configuration)
		}
	}
	// The printing of a server line is part of the stored format.
	const want = "backend b\n    server b 10.0.0.2:80\n    server x [::1]:8 weight 0 disabled\n"
	output, err := applyJSON(`{"b":[{"from":1,"count":1},{"name":"x","address":"::1","port":8,"weight":0,"disabled":true}]}`)
	if err != nil || string(output.Configuration) != want {
		t.Errorf("got %+v, %v; want the configuration %q", output, err, want)
	}
}

func TestBase_ApplyRequiresIntendedOutput(t *testing.T) {
	next, err := applyJSON(`{"b":[{"count":1}]}`)
	if err != nil {
		t.Fatal(err)
	}
	base := NewBase(oneBackend(), OutputID{PlanID: "base"})
	for name, tc := range map[string]struct {
		change func(*ServerDelta, *DeltaTarget)
		want   Reason
	}{
		"unchanged":        {change: func(*ServerDelta, *DeltaTarget) {}},
		"another plan ID":  {func(_ *ServerDelta, to *DeltaTarget) { to.Output.PlanID = "other" }, ReasonDeltaOutputMismatch},
		"another checksum": {func(_ *ServerDelta, to *DeltaTarget) { to.Output.Checksum = "other" }, ReasonDeltaOutputMismatch},
		"other evidence":   {func(d *ServerDelta, _ *DeltaTarget) { d.Evidence = FileChecksum(nil) }, ReasonDeltaOutputMismatch},
	} {
		target := DeltaTarget{TemplateUID: "uid", Output: next.ID()}
		digests, err := next.Digests()
		if err != nil {
			t.Fatal(err)
		}
		delta, err := base.Delta(next, digests, target.TemplateUID, []byte("key"))
		if err != nil {
			t.Fatal(err)
		}
		tc.change(delta, &target)
		delta.Digest = delta.ComputeDigest(target)
		var got Reason
		if _, problem := base.Apply(delta, target); problem != nil {
			got = problem.Reason
		}
		if got != tc.want {
			t.Errorf("%s: Apply() has reason %q, want %q", name, got, tc.want)
		}
	}
}

func FuzzApplyChanges_PrintsOnlyServerLines(f *testing.F) {
	f.Add(`{"b":[{"from":1,"count":1},{"name":"x","address":"::1","port":8,"weight":0,"disabled":true}]}`)
	for _, backends := range invalidChanges {
		f.Add(backends[:min(len(backends), 100)])
	}
	f.Fuzz(func(t *testing.T, backends string) {
		_, _ = decodeChanges(backends) // must not panic
		output, err := applyJSON(backends)
		if err != nil {
			return
		}
		for line := range strings.Lines(strings.TrimPrefix(string(output.Configuration), "backend b\n")) {
			if words := strings.Fields(line); len(words) < 3 || len(words) > 6 || words[0] != "server" {
				t.Errorf("the configuration has the line %q", line)
			}
		}
	})
}
