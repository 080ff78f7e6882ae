package fleet

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// outputWithMap returns a prepared output with the given configuration and map rows.
func outputWithMap(t *testing.T, sequence uint64, config, rows string) *Prepared {
	t.Helper()
	output := rendered(t, sequence, config).Output
	p := output.Plan
	p.Sections = []plan.Section{{Kind: plan.SectionCore, TextDigest: plan.DigestString(config), Length: int64(len(config))}}
	p.Maps = map[string]plan.Map{"maps/a.map": {Path: "maps/a.map", Ordered: true, Entries: plan.MapEntries([]byte(rows))}}
	output.Artifacts[0].Content = []byte(rows)
	p.Files[1].Digest = plan.DigestString(rows)
	p.Files[1].Size = int64(len(rows))
	var err error
	p.ID, err = p.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	return prepared(t, output, sequence)
}

func packedOutput(t *testing.T, o *Prepared) *Prepared {
	t.Helper()
	packed, err := pack.Pack(o.Output, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	return prepared(t, packed, o.Sequence)
}

// supportOps makes the agent advertise the given runtime operations.
func (a *fakeAgent) supportOps(kinds ...runtimeops.OperationKind) {
	a.Lock()
	defer a.Unlock()
	a.State.AgentOps = append(a.State.AgentOps, kinds...)
}

// receivedOps returns the operations of each in-place apply.
func (a *fakeAgent) receivedOps() (all [][]runtimeops.Operation) {
	a.Lock()
	defer a.Unlock()
	for _, m := range a.InPlace {
		all = append(all, m.Ops)
	}
	return all
}

var rowSet = []runtimeops.Operation{{Kind: runtimeops.OpMapSet, Path: "maps/a.map", Key: "a", Value: "c"}}

func TestInPlaceOps_SentOnlyWhenSupported(t *testing.T) {
	all := runtimeops.OperationKinds()
	tests := []struct {
		name  string
		kinds []runtimeops.OperationKind
		next  *Prepared
		alter func(*fakeAgent)
		want  [][]runtimeops.Operation
		entry string
	}{
		{name: "a map row change", kinds: all, next: outputWithMap(t, 2, "one", "a c\n"), want: [][]runtimeops.Operation{rowSet}, entry: "runtime receipt"},
		{name: "only the stored form changes", kinds: all, next: packedOutput(t, outputWithMap(t, 2, "one", "a b\n")),
			want: [][]runtimeops.Operation{nil}, entry: "runtime receipt"},
		{name: "the agent reloads anyway", kinds: all, next: outputWithMap(t, 2, "one", "a c\n"),
			alter: func(a *fakeAgent) { a.ForceReload = true }, want: [][]runtimeops.Operation{rowSet}, entry: "reload receipt"},
		{name: "the agent does not support the operation", kinds: []runtimeops.OperationKind{runtimeops.OpMapAdd}, next: outputWithMap(t, 2, "one", "a c\n"), entry: "reload receipt"},
		{name: "the configuration changes too", kinds: all, next: outputWithMap(t, 2, "two", "a c\n"), entry: "reload receipt"},
		{name: "the worker has drifted", kinds: all, next: outputWithMap(t, 2, "one", "a c\n"),
			alter: func(a *fakeAgent) { a.State.InvariantViolation = "worker_maps_are_the_files" }, entry: "reload receipt"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			f := newEnvWithPods(t, "a")
			a := f.agent("a")
			a.supportOps(tc.kinds...)
			inTerm(t, f, func(t *testing.T, d *Fleet) {
				d.Deploy(outputWithMap(t, 1, "one", "a b\n"))
				synctest.Wait()
			})
			if tc.alter != nil {
				tc.alter(a)
			}
			inTerm(t, f, func(t *testing.T, d *Fleet) { // a new term, with an empty plan cache
				d.Deploy(tc.next)
				synctest.Wait()
				if diff := cmp.Diff(tc.want, a.receivedOps()); diff != "" {
					t.Errorf("operations (-want +got):\n%s", diff)
				}
				if diff := cmp.Diff(map[string]string{"a": tc.entry}, f.entries()); diff != "" {
					t.Errorf("reports (-want +got):\n%s", diff)
				}
				if entry := f.lastReport().Entry; !entry.Confirms(tc.next.Checksum(), tc.next.PlanID()) {
					t.Errorf("the entry is not a receipt: %+v", entry)
				}
			})
		})
	}
}

// Runtime operations are sent even while a reload is pending, so that the agent can apply them
// immediately.
func TestInPlaceOps_SentWhileReloadIsPending(t *testing.T) {
	f := newEnvWithPods(t, "a")
	a := f.agent("a")
	a.supportOps(runtimeops.OperationKinds()...)
	a.Schedule = 2 * time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(outputWithMap(t, 1, "one", "a b\n"))
		synctest.Wait()
		d.Deploy(outputWithMap(t, 2, "one", "a c\n"))
		synctest.Wait()
		if diff := cmp.Diff([][]runtimeops.Operation{rowSet}, a.receivedOps()); diff != "" {
			t.Errorf("operations sent while a reload is pending (-want +got):\n%s", diff)
		}
	})
}

// A new leader has no cached plans. It fetches the pod's plan rather than reloading the fleet, and
// it does not reload a pod that was updated in place.
func TestInPlaceOps_FetchPlanOfEarlierTermFromPod(t *testing.T) {
	f := newEnvWithPods(t, "a")
	a := f.agent("a")
	a.supportOps(runtimeops.OperationKinds()...)
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(outputWithMap(t, 1, "one", "a b\n"))
		synctest.Wait()
	})
	f.epoch = 8
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(outputWithMap(t, 1, "one", "a c\n"))
		synctest.Wait()
		if diff := cmp.Diff([][]runtimeops.Operation{rowSet}, a.receivedOps()); diff != "" {
			t.Errorf("operations (-want +got):\n%s", diff)
		}
		applies := a.applyCount()
		advanceTime(DefaultDriftInterval + time.Second)
		if a.applyCount() != applies {
			t.Error("the drift check applied the output again to a pod that was updated in place")
		}
	})
	f.epoch = 9
	a.With(func() { a.State.AppliedPlan = []byte("another blob") })
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(outputWithMap(t, 1, "one", "a d\n"))
		synctest.Wait()
		if len(a.receivedOps()) != 1 {
			t.Error("operations were computed from a plan that does not match the pod's proof")
		}
		if diff := cmp.Diff(map[string]string{"a": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
	})
}

// Runtime operations verify only the files that they change, so a stream of them must not postpone
// the drift check.
func TestInPlaceOps_DoNotPostponeDriftCheck(t *testing.T) {
	for name, applyTime := range map[string]time.Duration{"pod is idle between outputs": 0, "pod is never idle": 8 * time.Second} {
		t.Run(name, func(t *testing.T) {
			f := newEnvWithPods(t, "a")
			a := f.agent("a")
			a.supportOps(runtimeops.OperationKinds()...)
			a.Delay = applyTime
			inTerm(t, f, func(t *testing.T, d *Fleet) {
				sequence := uint64(0)
				began := time.Now()
				// reloadsBy deploys outputs until the given time, and counts the applies without operations.
				// It leaves the pod with drift that only a state request reveals.
				reloadsBy := func(end time.Duration) (reloads int) {
					for time.Since(began) < end {
						sequence++
						d.Deploy(outputWithMap(t, sequence, "one", fmt.Sprintf("a %d\n", sequence)))
						advanceTime(7 * time.Second)
					}
					a.Lock()
					defer a.Unlock()
					a.State.InvariantViolation = "worker_certificates_are_the_files"
					for _, m := range a.Manifests {
						if !m.InPlaceOps {
							reloads++
						}
					}
					return reloads
				}
				reloadsBy(DefaultDriftInterval / 4)
				if got := reloadsBy(DefaultDriftInterval * 3 / 4); got != 1 {
					t.Errorf("%d reloads before the drift check, want only the first one", got)
				}
				if got := reloadsBy(DefaultDriftInterval + 4*applyTime + time.Second); got < 2 {
					t.Error("the drift was not repaired after one drift interval")
				}
			})
		})
	}
}

// outputWithCRTList returns an output whose only auxiliary file is a crt-list.
func outputWithCRTList(t *testing.T, sequence uint64, lines string) *Prepared {
	t.Helper()
	const path, config = "files/l", "bind :443 ssl crt-list files/l\n"
	p := &plan.Plan{
		SchemaVersion: plan.SchemaVersion,
		Sections:      []plan.Section{{Kind: plan.SectionCore, TextDigest: plan.DigestString(config), Length: int64(len(config))}},
		Files: []plan.File{
			{Path: plan.ConfigPath, Kind: plan.FileConfig, Digest: plan.DigestString(config), Size: int64(len(config))},
			{Path: path, Kind: plan.FileGeneral, ReloadOnChange: true, Digest: plan.DigestString(lines), Size: int64(len(lines))},
		},
	}
	if _, err := p.AssignID(); err != nil {
		t.Fatal(err)
	}
	list := checkpoint.Artifact{Descriptor: checkpoint.Descriptor{Family: checkpoint.General, RuntimePath: path}, Content: []byte(lines)}
	return prepared(t, &checkpoint.Output{Configuration: []byte(config), Plan: p, Artifacts: []checkpoint.Artifact{list}}, sequence)
}

// During an upgrade, agents that do not know the crt-list operation get a reload.
func TestInPlaceOps_CRTListNeedsAgentSupport(t *testing.T) {
	f := newEnvWithPods(t, "new", "old")
	f.agent("new").supportOps(runtimeops.OperationKinds()...)
	f.agent("old").supportOps(runtimeops.OpMapReplace, runtimeops.OpCertReplace)
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(outputWithCRTList(t, 1, "a.pem a.example\n"))
		synctest.Wait()
		d.Deploy(outputWithCRTList(t, 2, "a.pem a.example b.example\n"))
		synctest.Wait()
		if diff := cmp.Diff(map[string]string{"new": "runtime receipt", "old": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
	})
}

// A pod that skips several outputs must not cost a download of its plan.
func TestInPlaceOps_DoNotFetchPlanOfSlowPod(t *testing.T) {
	f := newEnvWithPods(t, "a")
	a := f.agent("a")
	a.supportOps(runtimeops.OperationKinds()...)
	a.Delay = time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		var before, after int
		for sequence := range uint64(maxCachedPlans + 2) {
			d.Deploy(outputWithMap(t, sequence+1, "one", fmt.Sprintf("a %d\n", sequence)))
			synctest.Wait()
		}
		a.With(func() { before = a.Reads })
		advanceTime(3 * time.Second)
		a.With(func() { after = a.Reads })
		if ops := a.receivedOps(); after != before || len(ops) != 1 {
			t.Errorf("%d state requests and operations %v, want no request and one update", after-before, ops)
		}
	})
}

func TestPatch_SentOnlyToPodsWithItsBase(t *testing.T) {
	f := newEnvWithPods(t, "current", "new")
	f.agent("new").Kill()
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(outputWithMap(t, 1, "one", "a b\nunchanged row\n"))
		synctest.Wait()
		f.agent("new").Revive()
		d.Deploy(outputWithMap(t, 2, "one", "a c\nunchanged row\n"))
		synctest.Wait()
		for name, want := range map[string]int{"current": 1, "new": 0} {
			if a := f.agent(name); a.Patches != want || !a.Applied.Contains("a c\n") {
				t.Errorf("pod %s received %d patches and has the files %q, want %d patches and the new row", name, a.Patches, a.Applied.Files, want)
			}
		}
	})
}

func TestPatch_IsComputedOnceForAllPods(t *testing.T) {
	base := outputWithMap(t, 1, "one", "a b\n")
	next := outputWithMap(t, 2, "one", "a c\n")
	state := &api.State{AppliedPlanStored: true, Plans: api.Plans{AppliedPlanProof: base.planProof}}
	if first := next.patchFor(state, base); first == nil || first != next.WithSequence(3).patchFor(state, base) {
		t.Error("two pods with the same plan do not share a patch")
	}
	if next.patchFor(state, outputWithMap(t, 1, "one", "a d\n")) != nil {
		t.Error("got a patch from an output that the pod does not have")
	}
}

func TestDeploy_NewPackedFormGetsReceiptWithoutReload(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").supportOps(runtimeops.OpMapSet)
	current := packedOutput(t, outputWithMap(t, 2, "one", "a b\n"))
	for _, o := range []*Prepared{prepared(t, fleettest.AsVersion1(t, current.Output), 1), current} {
		inTerm(t, f, func(t *testing.T, d *Fleet) {
			d.Deploy(o)
			synctest.Wait()
			if entry := f.lastReport().Entry; !entry.Confirms(o.Checksum(), o.PlanID()) {
				t.Errorf("the entry is not a receipt: %+v", entry)
			}
		})
	}
	if diff := cmp.Diff(map[string]string{"a": "runtime receipt"}, f.entries()); diff != "" {
		t.Errorf("reports (-want +got):\n%s", diff)
	}
}
