package queue

import (
	"fmt"
	"maps"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// fixDelay is how long a fix may wait for its retry.
const fixDelay = 5 * time.Second

// forEachLeader runs a test twice. handover does nothing in one run and replaces the leader
// in the other, so the test checks that a leader change does not affect the result.
func forEachLeader(t *testing.T, test func(t *testing.T, handover func(*harness))) {
	t.Run("same leader", func(t *testing.T) { test(t, func(*harness) {}) })
	t.Run("new leader", func(t *testing.T) { test(t, (*harness).restart) })
}

func TestMachine_TemplateErrorHoldsNoObjects(t *testing.T) {
	forEachLeader(t, func(t *testing.T, handover func(*harness)) {
		h := newHarness(t, "a/route:x", "b/route:y", "a/ep:1")
		h.settle()
		h.template = "v2 rejects=x"
		handover(h)
		h.set("a/ep:2", "c/route:x")
		h.wait(time.Minute)
		h.wantServed("a/route:x", "b/route:y", "a/ep:2", "c/route:x")
		h.wantHeld()
		if status := h.machine.Report(); status.TemplateFailure == nil || status.Blocked != nil || h.servedTemplate != "v1" {
			t.Errorf("Report() = %+v with template %q, want a template failure and v1", status, h.servedTemplate)
		}

		h.template = "v3"
		h.wait(fixDelay)
		if status := h.machine.Report(); status.TemplateFailure != nil || status.Blocked != nil || h.servedTemplate != "v3" {
			t.Errorf("after the fix, Report() = %+v with template %q, want no failure and v3", status, h.servedTemplate)
		}
	})
}

// A waiting change gives the machine several fallbacks to try. Publication must stop when the first one fails.
func TestMachine_StrictModeIsBlockedBetweenFallbacks(t *testing.T) {
	h := newHarness(t, "a/route:x", "a/ep:1")
	h.policy.Mode = fleetmode.Strict
	h.settle()
	h.template = "v2 rejects=x"
	h.set("a/ep:2")
	reportsBetweenFallbacks := 0
	for h.step() {
		if report := h.machine.Report(); report.TemplateFailure != nil && report.Evaluating {
			reportsBetweenFallbacks++
			h.wantBlocked(true)
		}
	}
	if reportsBetweenFallbacks == 0 {
		t.Error("no report had the template's failure while another fallback was being tried")
	}
}

func TestMachine_StrictModeBlocksOnTemplateError(t *testing.T) {
	forEachLeader(t, func(t *testing.T, handover func(*harness)) {
		h := newHarness(t, "a/route:x", "a/ep:1")
		h.policy.Mode = fleetmode.Strict
		h.settle()
		h.template = "v2 rejects=x"
		handover(h)
		h.settle()
		h.set("a/ep:2")
		h.wait(time.Minute)
		h.wantServed("a/route:x", "a/ep:1")
		h.wantBlocked(true)

		h.template = "v1"
		h.settle()
		h.wantServed("a/route:x", "a/ep:2")
		h.wantBlocked(false)
	})
}

func TestMachine_NewTemplateDoesNotInheritFailure(t *testing.T) {
	h := newHarness(t, "a/route:slow")
	h.policy.Mode = fleetmode.Strict
	h.wait(slowCheck)
	h.template = "v2 rejects=slow"
	h.settle()
	if s := h.machine.Report(); s.Blocked == nil || s.BlockedIsOutdated {
		t.Fatalf("Report() = %+v, want a current failure", s)
	}

	h.template = "v3"
	h.settle()
	if s := h.machine.Report(); s.Blocked == nil || !s.BlockedIsOutdated {
		t.Errorf("during the check of the repaired template, Report() = %+v, want an outdated failure", s)
	}
}

func TestMachine_LateReceiptProvesFirstOutput(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:1")
	h.podBroken = true
	h.settle()
	h.wantBlocked(true)

	// The pod loads the intent when the fleet sends it again.
	h.podBroken = false
	h.pod.Loaded = h.pod.Answered
	h.send(PodsReported{Pods: []fleet.PodResult{h.pod}})
	h.set("a/route:bad", "b/route:2")
	h.wait(time.Minute)
	h.wantServed("a/route:1", "b/route:2")
}

func TestMachine_HeldObjectThatBecomesUnloadableIsRecordedOnce(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:1", "c/route:1")
	h.settle()
	h.set("a/route:bad", "b/route:bad")
	h.settle()
	h.transcript = &strings.Builder{}
	h.set("a/route:unloadable", "b/route:2")
	h.wait(time.Minute)
	h.wantServed("a/route:1", "b/route:2", "c/route:1")
	if n := strings.Count(h.transcript.String(), "the pod rejects it"); n != 1 {
		t.Errorf("%d recorded outputs were rejected, want 1:\n%s", n, h.transcript)
	}
}

func TestMachine_NewLeaderFindsUnloadableObjectBesideOtherFaults(t *testing.T) {
	for _, fault := range []string{"bad", "hangs"} {
		h := newHarness(t, "a/route:"+fault, "b/route:1", "c/route:unloadable")
		h.wait(5 * time.Minute)
		h.wantServed("b/route:1")
		h.wantHeld("a/route", "c/route")
	}
}

func TestMachine_RetriesRejectedTemplate(t *testing.T) {
	tests := []struct {
		name, template string
		// before is applied together with the template, and after once it was rejected.
		before, after []string
	}{
		{name: "the object that it failed on is fixed", template: "v2 rejects=x", after: []string{"a/route:y"}},
		{name: "an invalid object arrived with it", template: "v2", before: []string{"b/route:bad"}},
		{name: "it needs an object that the old template rejects", template: "v2 needs=b/new", after: []string{"b/new:modern"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			h := newHarness(t, "a/route:x")
			h.template = "v1 rejects=modern"
			h.settle()
			h.template = tc.template
			h.set(tc.before...)
			h.settle()
			h.set(tc.after...)
			h.wait(fixDelay)
			if h.servedTemplate != tc.template {
				t.Errorf("served template = %q, want %q", h.servedTemplate, tc.template)
			}
		})
	}
}

func TestMachine_HoldsChangedObjects(t *testing.T) {
	tests := []struct {
		name         string
		changes      []string
		served, held []string
	}{
		{
			name: "an invalid change keeps the accepted revision", changes: []string{"a/route:bad", "b/route:2"},
			served: []string{"a/route:host=a", "b/route:2"}, held: []string{"a/route"},
		},
		{
			name: "an invalid new object is omitted", changes: []string{"c/route:bad", "d/route:1"},
			served: []string{"a/route:host=a", "b/route:1", "d/route:1"}, held: []string{"c/route"},
		},
		{
			name: "a change loses a conflict with an unchanged object", changes: []string{"b/route:host=a"},
			served: []string{"a/route:host=a", "b/route:1"}, held: []string{"b/route"},
		},
		{
			name: "of two new objects in conflict, the one that the error names is held", changes: []string{"c/route:host=c", "d/route:host=c"},
			served: []string{"a/route:host=a", "b/route:1", "d/route:host=c"}, held: []string{"c/route"},
		},
		{
			name: "an object may depend on a newer one", changes: []string{"c/route:needs=c/config", "d/route:bad", "c/config:1"},
			served: []string{"a/route:host=a", "b/route:1", "c/route:needs=c/config", "c/config:1"}, held: []string{"d/route"},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			h := newHarness(t, "a/route:host=a", "b/route:1")
			h.settle()
			h.set(tc.changes...)
			for range 3 {
				h.settle()
				h.wantServed(tc.served...)
				h.wantHeld(tc.held...)
				h.restart()
			}
		})
	}
}

func TestMachine_NeverServesDeletedObject(t *testing.T) {
	forEachLeader(t, func(t *testing.T, handover func(*harness)) {
		h := newHarness(t, "a/route:1", "b/route:1")
		h.settle()
		h.set("a/route:bad", "b/route:bad")
		h.settle()
		clear(h.objects)
		h.set("b/route:bad") // recreated with another UID
		handover(h)
		h.settle()
		h.wantServed()
		h.wantHeld("b/route")
	})
}

func TestMachine_RetriesHeldObject(t *testing.T) {
	tests := map[string]struct {
		fix    func(*harness)
		within time.Duration
	}{
		"it changes":           {func(h *harness) { h.set("b/route:fixed") }, fixDelay},
		"its conflict is over": {func(h *harness) { delete(h.objects, "a/route") }, 5 * time.Minute},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			forEachLeader(t, func(t *testing.T, handover func(*harness)) {
				h := newHarness(t, "a/route:host=a")
				h.settle()
				h.set("b/route:host=a")
				h.wait(time.Hour)
				h.wantHeld("b/route")
				handover(h)
				h.settle()
				tc.fix(h)
				h.wait(tc.within)
				h.wantHeld()
			})
		})
	}
	t.Run("the template changes", func(t *testing.T) {
		h := newHarness(t, "a/route:modern")
		h.template = "v1 rejects=modern"
		h.settle()
		h.template = "v2"
		h.wait(fixDelay)
		h.wantServed("a/route:modern")
	})
	t.Run("rarely while nothing changes", func(t *testing.T) {
		h := newHarness(t, "a/route:bad")
		h.settle()
		before := h.attempts
		if h.wait(time.Hour); h.attempts > before+20 {
			t.Errorf("made %d attempts in an idle hour, want at most 20", h.attempts-before)
		}
	})
}

func TestMachine_DeletionBreaksOnlyItsOwnNamespace(t *testing.T) {
	h := newHarness(t, "a/secret:1", "a/route:needs=a/secret", "a/other:1", "b/route:1", "b/old:1")
	h.settle()
	delete(h.objects, "a/secret")
	delete(h.objects, "b/old")
	h.set("b/route:2")
	for range 2 {
		h.settle()
		h.wantServed("a/other:1", "b/route:2")
		h.wantHeld("a/route")
		h.restart()
	}
	h.set("a/secret:2")
	h.wait(fixDelay)
	h.wantHeld()
}

func TestMachine_BlocksIfUnchangedObjectsFail(t *testing.T) {
	initial := []string{"shared/secret:1", "a/route:x needs=shared/secret", "a/ep:1", "a/old:1", "b/route:1"}
	tests := map[string]func(*harness){
		"new HAProxy":           func(h *harness) { h.haproxy = "rejects=x"; h.set("a/ep:2") },
		"deleted shared object": func(h *harness) { delete(h.objects, "shared/secret") },
		"deleted shared object and an unrelated invalid object in the broken namespace": func(h *harness) {
			delete(h.objects, "shared/secret")
			h.set("a/new:bad")
		},
	}
	for name, fault := range tests {
		t.Run(name, func(t *testing.T) {
			forEachLeader(t, func(t *testing.T, handover func(*harness)) {
				h := newHarness(t, initial...)
				h.settle()
				handover(h)
				fault(h)
				h.wait(time.Minute)
				h.wantBlocked(true)
				if h.served["a/route"] == "" {
					t.Errorf("a served route was removed: %v", h.served)
				}

				h.override()
				h.settle()
				h.wantBlocked(false)
				if _, served := h.served["a/route"]; served || h.served["b/route"] == "" {
					t.Errorf("with the override, the served objects are %v, want b/route but not a/route", h.served)
				}
			})
		})
	}
}

func TestMachine_OverrideLetsNewTemplateLeaveObjectsOut(t *testing.T) {
	h := newHarness(t, "a/route:x", "b/route:y")
	h.settle()
	h.template = "v2 rejects=x"
	h.settle()
	h.override()
	h.settle()
	h.wantServed("b/route:y")
	h.wantHeld("a/route")
}

func TestMachine_SearchIsBounded(t *testing.T) {
	hints := map[string]func(Key) []Key{
		"right hints": nil,
		"no hints":    func(Key) []Key { return nil },
		"every object is named": func(Key) (all []Key) {
			for i := range 300 {
				all = append(all, Key{Resource: "Ingress", Namespace: fmt.Sprintf("ok%03d", i), Name: "route"})
			}
			return all
		},
	}
	for name, hint := range hints {
		for _, bad := range []int{1, 20} {
			t.Run(fmt.Sprintf("%s, %d invalid", name, bad), func(t *testing.T) {
				valid := routes("ok", 300, "1")
				invalid := routes("x", bad, "bad")
				h := newHarness(t, slices.Concat(valid[:290], invalid, valid[290:])...)
				h.hint = hint
				for h.deploys == 0 && h.step() {
					h.set(invalid...) // they keep changing
				}
				h.wantServed(valid...)
				if limit := 2*(bad+bits.Len(320)) + 2; h.attempts > limit {
					t.Errorf("the search took %d attempts, want at most %d", h.attempts, limit)
				}
			})
		}
	}
}

func TestMachine_FlappingObjectsDoNotDelayValidChange(t *testing.T) {
	invalid := routes("x", 20, "bad")
	h := newHarness(t, invalid...)
	h.settle()
	h.now = h.now.Add(time.Minute)
	h.set(invalid...)
	h.set("a/route:1")
	h.step()
	h.wantServed("a/route:1")
}

// TestMachine_RandomFaultsSpareOtherNamespaces interleaves attempts with faults of two
// tenants, template errors and leader changes.
func TestMachine_RandomFaultsSpareOtherNamespaces(t *testing.T) {
	for seed := range uint64(effort.Choose(300, 30)) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(from ...string) string { return from[random.IntN(len(from))] }
		h := newHarness(t, "victim/route:x", "victim/ep:0")
		h.settle()
		for i := range 80 {
			namespace := pick("a", "b")
			switch id := namespace + "/" + pick("route", "other", "config", "secret", "ep"); random.IntN(8) {
			case 0, 1:
				h.set(id + ":" + pick("1", "2", "bad", "unloadable", "host=h", "needs="+namespace+pick("/config", "/secret")))
			case 2:
				delete(h.objects, id)
			case 3:
				h.set(fmt.Sprint("victim/ep:", i))
			case 4:
				h.template = pick("v1", "v2", "v3 rejects=x")
			case 5:
				h.now = h.now.Add(time.Duration(random.IntN(5)) * time.Second)
			case 6:
				if random.IntN(3) == 0 {
					h.restart()
				}
			}
			for range random.IntN(6) {
				if h.step(); h.served["victim/route"] != "x" {
					t.Fatalf("seed %d: the victim's route was removed", seed)
				}
			}
		}

		// Once every fault is fixed, the newest inputs are served.
		h.template = "v4"
		var want []string
		for _, id := range slices.Sorted(maps.Keys(h.objects)) {
			want = append(want, id+":x")
		}
		h.set(want...)
		h.wait(2 * time.Minute)
		if h.wantServed(want...); t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func TestMachine_BlockedLeaderTriesFixedHeldObject(t *testing.T) {
	h := newHarness(t, "a/config:1", "a/route:needs=a/config")
	h.settle()
	h.set("a/route:bad")
	h.settle()
	// Between two leaders, the route is fixed and its accepted revision becomes invalid.
	delete(h.objects, "a/config")
	h.set("a/route:fixed")
	h.restart()
	h.wait(fixDelay)
	h.wantBlocked(false)
	h.wantServed("a/route:fixed")
}

func TestMachine_RetriesTemplateWhenHeldObjectChanges(t *testing.T) {
	for name, change := range map[string]func(h *harness){
		"an object whose accepted revision it rejects is released": func(h *harness) {
			h.template = "v2 rejects=old"
			h.set("a/route:new")
		},
		"a held object is recreated and still invalid": func(h *harness) {
			h.template = "v2"
			delete(h.objects, "b/route")
			h.set("b/route:bad")
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, "a/route:old")
			h.settle()
			h.set("a/route:bad", "b/route:bad")
			h.wait(time.Minute)
			change(h)
			h.wait(time.Minute)
			if h.servedTemplate != h.template {
				t.Errorf("served template = %q, want %q", h.servedTemplate, h.template)
			}
		})
	}
}

func TestMachine_RecreatedDependencyUnblocksNewLeaderDespiteInvalidObject(t *testing.T) {
	h := newHarness(t, "edge/secret:x", "a/route:needs=edge/secret")
	h.settle()
	delete(h.objects, "edge/secret")
	h.restart()
	h.settle()
	h.wantBlocked(true)
	h.set("edge/secret:x", "b/route:bad")
	h.wait(time.Minute)
	h.wantBlocked(false)
	h.wantServed("edge/secret:x", "a/route:needs=edge/secret")
	h.wantHeld("b/route")
}

func TestMachine_RetriesCorrectedObjectWhoseAcceptedRevisionFails(t *testing.T) {
	h := newHarness(t, "a/route:old", "b/route:y")
	h.settle()
	h.set("a/route:bad")
	h.settle()
	h.set("a/route:fixed", "c/route:bad")
	h.template = "v2 rejects=old"
	h.restart()
	h.wait(time.Minute)
	h.wantServed("a/route:fixed", "b/route:y")
	h.wantHeld("c/route")
}

func TestMachine_OverrideLiftsOneRefusalOnce(t *testing.T) {
	forEachLeader(t, func(t *testing.T, handover func(*harness)) {
		h := newHarness(t, "shared/secret:1", "a/route:needs=shared/secret")
		h.settle()
		delete(h.objects, "shared/secret")
		h.settle()
		h.override()
		h.settle()
		h.wantServed()

		// The annotation stays, and the same mistake is made again.
		h.set("shared/secret:1")
		h.wait(10 * time.Minute)
		handover(h)
		delete(h.objects, "shared/secret")
		h.wait(time.Minute)
		h.wantServed("shared/secret:1", "a/route:needs=shared/secret")
	})
}

// The template needs a changed object, so the baseline is invalid, and only the error shows what to leave out.
func TestMachine_FindsBaseFromErrorsIfTemplateNeedsChangedObjects(t *testing.T) {
	h := newHarness(t, "edge/one:1", "edge/two:1", "a/route:bad")
	h.template = "v1 needs=edge/one needs=edge/two"
	h.settle()
	h.wantServed("edge/one:1", "edge/two:1")
	h.wantHeld("a/route")
}

func TestMachine_ObjectsThatHangDoNotHoldOtherNamespaces(t *testing.T) {
	h := newHarness(t, "a/route:1")
	h.settle()
	h.set("evil/one:hangs", "evil/two:hangs", "evil/three:hangs", "evil/four:hangs", "z/route:1")
	h.wait(15 * time.Minute)
	h.wantServed("a/route:1", "z/route:1")
}

func TestMachine_NewLeaderFindsUnloadableObjectBesideOneThatHangs(t *testing.T) {
	h := newHarness(t, "a/route:1")
	h.settle()
	h.set("b/route:unloadable")
	h.restart()
	h.step()
	h.set("c/route:hangs", "d/route:1")
	h.wait(10 * time.Minute)
	h.wantServed("a/route:1", "d/route:1")
}

// After a canary has passed, the next round must choose the same inputs again. Otherwise it would start another canary.
func TestMachine_UnknownTemplateThatNeedsHeldObjectEndsItsCanary(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:bad")
	h.settle()
	h.set("b/route:fixed")
	h.template = "v2 needs=b/route"
	h.record.Template = ""
	h.restart()
	h.wait(time.Minute)
	h.wantServed("a/route:1", "b/route:fixed")
}

func TestMachine_UnknownTemplateEndsItsCanaryDuringSearchOnPod(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:bad")
	h.settle()
	h.set("b/route:fixed", "c/route:unloadable")
	h.template = "v2 needs=b/route"
	h.record.Template = ""
	h.restart()
	h.wait(time.Minute)
	h.set("c/route:fixed")
	h.wait(2 * time.Minute)
	h.wantServed("a/route:1", "b/route:fixed", "c/route:fixed")
}

func TestMachine_RetryThatHangsDoesNotHoldOtherRetries(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:1")
	h.settle()
	h.set("a/route:bad", "b/route:bad")
	h.wait(time.Minute)
	h.set("a/route:hangs", "b/route:fixed")
	h.wait(5 * time.Minute)
	h.wantServed("a/route:1", "b/route:fixed")
}

func TestMachine_WaitsForAnswerToNewerOutput(t *testing.T) {
	for _, tc := range []struct {
		name       string
		newer      int
		wantReturn bool
	}{
		{name: "the newer output may load", newer: 1},
		{name: "steady changes do not postpone the verdict forever", newer: maxAwaitedOutputs + 1, wantReturn: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := newHarness(t, "a/route:1")
			h.settle()
			m := h.machine
			proven := m.proven
			for range 1 + tc.newer {
				h.intendAnother()
			}
			rejected := m.unproven[0].sequence + uint64(tc.newer) - 1
			m.onPodsReported([]fleet.PodResult{{Ready: true, Answered: rejected, Rejected: rejected, Version: proven.output.Check.Version}})
			if returned := m.base.PlanID == proven.PlanID; returned != tc.wantReturn {
				t.Errorf("returned to the proven output = %t, want %t", returned, tc.wantReturn)
			}
		})
	}
}

func TestMachine_RetryIsNotAWaitingChange(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:bad")
	h.settle()
	h.wait(time.Minute)
	h.set("b/route:hangs")
	h.wait(10 * time.Second)
	if h.machine.evaluation == nil || !h.machine.WaitingSince().IsZero() {
		t.Errorf("a change waits since %s, want only a running retry", h.machine.WaitingSince())
	}
	h.set("a/route:2")
	h.wait(time.Second)
	if h.machine.WaitingSince().IsZero() {
		t.Error("the change behind the retry is not waiting")
	}
}

func TestMachine_SearchOnPodKeepsNewObjectThatOthersNeed(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:1", "z/route:needs=z/settings", "z/settings:1")
	h.settle()
	h.restart()
	h.set("a/route:unloadable", "z/settings:2")
	h.wait(5 * time.Minute)
	h.set("b/route:2")
	h.wait(5 * time.Minute)
	h.wantServed("a/route:1", "b/route:2", "z/route:needs=z/settings", "z/settings:2")
}

// The pods can load neither template with the object, so the canary's failure does not show what is at fault.
func TestMachine_CanaryWithoutLoadableBaselineIsRepeated(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:unloadable")
	h.template = "v1 unloadable"
	h.step()
	h.served = map[string]string{} // the pod accepts canaries
	h.template = "v2"
	h.restart()
	h.wait(time.Minute)
	if h.machine.Report().Blocked == nil {
		t.Error("the failed canary is not reported")
	}
	h.set("b/route:fixed")
	h.wait(10 * time.Second)
	h.wantServed("a/route:1", "b/route:fixed")
}

func TestMachine_NewLeaderRetriesUnloadableObjectWithNewTemplate(t *testing.T) {
	h := newHarness(t, "a/route:1")
	h.settle()
	h.set("b/route:unloadable")
	h.wait(time.Minute)
	h.template = "v2"
	for h.record.Template != "v2" && h.step() {
	}
	// The leader crashes before it retries the object. The next leader must retry it, and the one after that must not.
	for _, wantRetry := range []bool{true, false} {
		h.restart()
		h.transcript = &strings.Builder{}
		h.wait(time.Minute)
		if retried := strings.Contains(h.transcript.String(), "b/route:unloadable"); retried != wantRetry {
			t.Errorf("retried = %t, want %t:\n%s", retried, wantRetry, h.transcript)
		}
	}
}

// Without d/holder the baseline is invalid, and with it the check hangs. Neither it nor a/old has a route.
func TestMachine_NewLeaderSeparatesHangingObjectFromInvalidBaseline(t *testing.T) {
	h := newHarness(t, "a/old:dormant=d/holder", "b/route:1", "d/holder:dormant=b/route")
	h.settle()
	h.restart()
	h.set("c/route:1", "d/holder:hangs")
	h.wait(10 * time.Minute)
	h.wantServed("a/old:dormant=d/holder", "b/route:1", "c/route:1", "d/holder:dormant=b/route")
}

// Two changed objects cannot be loaded, so leaving out one is not enough. Leaving out all changed objects fails too,
// because the unchanged z/route depends on two of them.
func TestMachine_NewLeaderFindsTwoUnloadableObjectsBesideNeededOnes(t *testing.T) {
	for _, namespaces := range [][2]string{{"a", "z"}, {"z", "z"}, {"a", "shared"}} {
		faulty := namespaces[0]
		needed := namespaces[1]
		t.Run(faulty+" and "+needed, func(t *testing.T) {
			route := "z/route:needs=" + needed + "/one needs=" + needed + "/two"
			h := newHarness(t, faulty+"/r1:1", faulty+"/r2:1", "b/route:1", route, needed+"/one:1", needed+"/two:1")
			h.settle()
			h.restart()
			h.set(faulty+"/r1:unloadable", faulty+"/r2:unloadable", needed+"/one:2", needed+"/two:2", "b/route:2")
			h.wait(time.Minute)
			h.wantServed(faulty+"/r1:1", faulty+"/r2:1", "b/route:2", route, needed+"/one:2", needed+"/two:2")
			h.wantHeld(faulty+"/r1", faulty+"/r2")
		})
	}
}

func TestMachine_NewLeaderFindsUnloadableObjectThatAnotherNeeds(t *testing.T) {
	h := newHarness(t, "b/route:1", "z/owner:1", "z/route:dormant=z/owner")
	h.settle()
	h.restart()
	h.set("z/owner:unloadable", "b/ep:2")
	h.wait(time.Minute)
	h.wantServed("b/route:1", "b/ep:2", "z/owner:1", "z/route:dormant=z/owner")
	h.wantHeld("z/owner")
}

func TestMachine_RefusesThousandsOfObjectsInFewAttempts(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:1")
	h.room = 2
	h.settle()
	before := h.attempts
	h.set(routes("x", 3000, "1")...)
	h.settle()
	delete(h.objects, "a/route")
	h.wait(time.Second)
	h.wantServed("b/route:1", "x000/route:1")
	if got := h.attempts - before; got > 5 {
		t.Errorf("made %d attempts, want at most 5", got)
	}
}

// Only a held revision may close an Ingress, and both kinds reserve hosts.
func TestMachine_RendersWaitingAndHeldRevisionsApart(t *testing.T) {
	h := newHarness(t, "a/route:1", "b/route:1")
	h.settle()
	want := func(waiting, held int) {
		t.Helper()
		if got := h.record.Objects["Ingress"]; len(got.Waiting) != waiting || len(got.Held) != held {
			t.Errorf("the output has %d waiting and %d held revisions, want %d and %d", len(got.Waiting), len(got.Held), waiting, held)
		}
	}
	h.set("a/new:bad", "b/route:2")
	for h.served["b/route"] != "2" && h.step() {
	}
	want(1, 0)
	h.settle()
	want(0, 1)
	delete(h.objects, "a/new")
	h.settle()
	want(0, 0)
}

func TestBreakingEdits_CauseNoRenderWhileIdle(t *testing.T) {
	const tenants = 30
	h := newHarness(t)
	for n := range tenants {
		h.set(fmt.Sprintf("n%d/service:1", n), fmt.Sprintf("n%[1]d/route:to=n%[1]d/service", n))
	}
	h.wait(0)
	for n := range tenants {
		h.set(fmt.Sprintf("n%[1]d/route:to=n%[1]d/missing", n))
	}
	h.wait(0)

	before := h.attempts
	h.wait(time.Hour)
	if held := len(h.machine.Report().Held); held != tenants || h.attempts != before {
		t.Errorf("%d holds caused %d renders, want %d and none", held, h.attempts-before, tenants)
	}
}

func TestBreakingEdit_CorrectionIsNotHeld(t *testing.T) {
	h := newHarness(t, "a/service:1", "a/route:to=a/service")
	h.wait(0)
	h.set("a/route:to=a/missing")
	h.wait(0)

	h.set("a/route:corrected")
	h.observe()
	if held := h.machine.Report().Held; len(held) > 0 {
		t.Errorf("the untried correction is held: %v", held)
	}
}
