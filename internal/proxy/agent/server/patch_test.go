package server

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestPatch_FallsBackUnlessTheResultIsVerified(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	o, _ := p.manyHostsOutput(3)
	p.mustLoad(o)
	refusals := func() float64 {
		counters := p.agent.metrics.rejections
		return metricValue(t, counters.WithLabelValues(api.StageManifest)) + metricValue(t, counters.WithLabelValues(api.StageParts))
	}
	for i, tc := range []struct {
		name  string
		alter func(*client.ApplyRequest)
		want  float64
	}{
		{"only the patch is sent", func(r *client.ApplyRequest) {
			r.Plan = []byte("unused")
			r.Parts = map[string][]byte{api.ConfigPath: nil}
			r.Manifest.Files = nil
		}, 0},
		{"wrong plan", func(r *client.ApplyRequest) { r.Patch.Plan = []byte("\x00\x01\x01x") }, 1},
		{"malformed plan", func(r *client.ApplyRequest) { r.Patch.Plan = []byte("\x80") }, 1},
		{"wrong file", func(r *client.ApplyRequest) { r.Patch.Parts[api.ConfigPath] = []byte("\x00\x01\x01x") }, 1},
		{"wrong list of files", func(r *client.ApplyRequest) { r.Patch.Files.Edits = nil }, 1},
		{"modified base", func(*client.ApplyRequest) {
			writeFile(t, filepath.Join(p.layout.Current(), api.ConfigPath), strings.Replace(o[api.ConfigPath], "maxconn 500", "maxconn 501", 1))
		}, 1},
	} {
		next := o.with(api.ConfigPath, fmt.Sprintln(o[api.ConfigPath], "#", i))
		request := p.withPatch(p.request(next))
		tc.alter(&request)
		before := refusals()
		if result, err := p.client.Apply(t.Context(), p.target, request); err != nil || !result.OK {
			t.Fatalf("%s: %+v, %v", tc.name, result, err)
		}
		if got := refusals() - before; got != tc.want {
			t.Errorf("%s: %v refused requests, want %v", tc.name, got, tc.want)
		}
		p.mustRun(next, tc.name)
		o = next
	}
}

func TestPatch_IsRetriedAndFencedLikeAWholeRequest(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	request := p.withPatch(p.request(p.output("two")))
	first, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if again, err := p.client.Apply(t.Context(), p.target, request); err != nil || !again.At.Equal(first.At) {
		t.Errorf("retry: %+v, %v, want the first result", again, err)
	}

	request = p.withPatch(p.request(p.output("three")))
	_, err = p.client.Announce(t.Context(), p.target, 2)
	must(t, err)
	_, err = p.client.Apply(t.Context(), p.target, request)
	wantConflict(t, err, api.ReasonStaleEpoch)
}
