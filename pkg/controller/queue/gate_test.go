package queue

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// tableOf returns a table whose routes 0, 1 and so on lead to the given backends, each of the form NAME@SERVER.
func tableOf(backends string) *contents.Table {
	p := &plan.Plan{Backends: map[string]plan.Backend{}}
	var rows []plan.MapEntry
	for i, backend := range strings.Fields(backends) {
		name, server, _ := strings.Cut(backend, "@")
		p.Backends[name] = plan.Backend{Name: name, Servers: []plan.Server{{Address: server}}}
		rows = append(rows, plan.MapEntry{Key: strconv.Itoa(i), Value: name})
	}
	p.Maps = map[string]plan.Map{"m": {Path: "m", Entries: rows}}
	return contents.New(p, nil, nil)
}

func TestGate_TemplateMayMergeBackendsOfOneApplication(t *testing.T) {
	for _, tc := range []struct {
		name, before, after string
		allowed             bool
	}{
		{"into a new backend", "a@1 b@1 c@1 d@2", "x@1 x@1 x@1 d@2", true},
		{"into one of them", "a@1 b@1 c@1 d@2", "a@1 a@1 a@1 d@2", true},
		{"different applications", "a@1 b@2 c@3 d@4", "a@1 a@1 a@1 d@4", false},
		{"renaming offsets no loss", "a@1 a@1 b@2 c@3 d@4", "x@1 x@1 y@2 y@2 y@2", false},
	} {
		if refusals := refuseRemovals(Compared{Served: tableOf(tc.before), Proposal: tableOf(tc.after)}, nil, 30); (len(refusals) == 0) != tc.allowed {
			t.Errorf("%s: refusals = %v, want allowed = %t", tc.name, refusals, tc.allowed)
		}
	}
}

func TestGate_LastRouteIsRemovedOnlyInStrictMode(t *testing.T) {
	for _, strict := range []bool{false, true} {
		h := newHarness(t, "a/route:x")
		h.policy.Mode = fleetmode.Mode(strict)
		h.settle()
		h.template = "v2 drops=x"
		h.wait(time.Minute)
		if deployed := h.servedTemplate == h.template; deployed != strict {
			t.Errorf("strict = %t: the served template is %q", strict, h.servedTemplate)
		}
	}
}

func TestGate_EachRefusalNeedsItsOwnOverride(t *testing.T) {
	h := newHarness(t, "a/route:x", "b/route:y", "c/route:z")
	h.settle()
	h.template = "v2 rejects=x drops=y misspelled harmful"
	for _, want := range []string{"would omit", "maxRemovedPercent", "default certificate", "canary"} {
		h.wait(time.Minute)
		failure := h.machine.Report().TemplateFailure
		if failure == nil || !strings.Contains(failure.Message, want) {
			t.Fatalf("the failure is %+v, want one with %q", failure, want)
		}
		h.override()
	}
	h.wait(time.Minute)
	if h.servedTemplate != h.template {
		t.Errorf("the served template is %q, want %q", h.servedTemplate, h.template)
	}
}

func TestGate_LimitsRemovalsOfNewRelease(t *testing.T) {
	for _, otherRelease := range []bool{false, true} {
		h := newHarness(t, "a/route:x", "b/route:x")
		h.settle()
		h.servedTable = tableOf("a@1 b@2 c@3 d@4") // the predecessor rendered more from the same inputs
		h.record.OtherRelease = otherRelease
		h.restart()
		h.settle()
		h.wantBlocked(otherRelease)
	}
}

// The removal check would allow leaving out a protected Ingress, because that only closes its routes.
func TestFallback_OutdatedTemplateLeavesNothingOut(t *testing.T) {
	h := newHarness(t, "a/route:x")
	h.settle()
	for reason, want := range map[render.Reason]bool{render.ReasonTemplateOutdated: false, render.ReasonRenderFailed: true} {
		m := h.machine
		m.start(batch{kind: fallback})
		m.render(m.evaluation)
		failure := &build.Failure{Reason: string(reason), Suspects: []Key{{Resource: "Ingress", Namespace: "a", Name: "route"}}}
		if got := m.omit(m.evaluation, failure); got != want {
			t.Errorf("%s: omit() = %t, want %t", reason, got, want)
		}
	}
}
