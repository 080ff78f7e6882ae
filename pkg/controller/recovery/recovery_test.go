package recovery

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// While rendering fails, existing pods keep serving, and new pods must not stay NotReady. See
// kubernetes/ingress-nginx#3218, Kong/kubernetes-ingress-controller#4048, and
// haproxytech/kubernetes-ingress#443 and #722.
func TestRecovery_StartsOnlyBootstrapPodsFromIntendedCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		two := fleettest.SiteOutput(t, "two")
		env := newTestEnv(t, fleettest.Publish(t, two), fleettest.Publish(t, one))
		env.excluded = []string{"job (has ended)"}
		a := env.add("a", fleettest.ConfiguredState(t, two))
		b := env.add("b", fleettest.ConfiguredState(t, two))
		c := env.add("c", fleettest.BootstrapState())
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Second)
			if diff := cmp.Diff([]int{0, 0, 1}, []int{a.Applies, b.Applies, c.Applies}); diff != "" {
				t.Errorf("applies of a, b and c (-want +got):\n%s", diff)
			}
			// The pod must receive exactly the published files.
			if diff := cmp.Diff(fleettest.FileStates(two), c.State.Files); diff != "" {
				t.Errorf("files (-want +got):\n%s", diff)
			}
			if c.State.RunningPlanID != two.Plan.ID {
				t.Errorf("runs plan %s, want %s", c.State.RunningPlanID, two.Plan.ID)
			}
			want := []string{"RetainedConfigActive: Checkpoint with checksum " + two.Checksum() +
				" is used to start new pods because rendering failed: RenderFailed: line 3: missing key. Ignored pods: job (has ended)"}
			if diff := cmp.Diff(want, env.recordedEvents()); diff != "" {
				t.Errorf("events (-want +got):\n%s", diff)
			}
			if running.gauge() != 1 || len(env.activations) != 1 || env.activations[0].Checksum != two.Checksum() {
				t.Errorf("gauge %v, active recoveries %v, want 1 and one write", running.gauge(), env.activations)
			}
			if !strings.Contains(env.health, two.Checksum()) {
				t.Errorf("health = %q, want it to name the checkpoint", env.health)
			}
			env.advanceTime(10 * time.Minute)
			if diff := cmp.Diff(want, env.recordedEvents()); diff != "" {
				t.Errorf("events later on (-want +got):\n%s", diff)
			}
			if c.Applies != 1 || env.checks != 1 {
				t.Errorf("%d applies and %d checks in the end, want 1 and 1", c.Applies, env.checks)
			}
		})
		if running := env.health; running != "" {
			t.Errorf("health after the term = %q, want nothing", running)
		}
	})
}

func TestRecovery_ReadsNoObjectsWithoutBootstrapPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		env.add("a", fleettest.ConfiguredState(t, one))
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(5 * time.Minute)
			if env.store.reads != 0 || env.checks != 0 || running.gauge() != 0 || len(env.recordedEvents()) > 0 || len(env.activations) > 0 {
				t.Errorf("reads %d, checks %d, gauge %v, events %q, want none", env.store.reads, env.checks, running.gauge(), env.recordedEvents())
			}
			env.add("b", fleettest.BootstrapState())
			running.Wake()
			env.advanceTime(time.Second)
			if got := env.agent("b").Applies; got != 1 {
				t.Errorf("%d applies to the new pod a second after its discovery, want 1", got)
			}
		})
	})
}

func TestRecovery_StartsFleetOfOnlyBootstrapPods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		for i := range 100 {
			env.add(fmt.Sprintf("pod-%d", i), fleettest.BootstrapState()).Delay = time.Second
		}
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(10 * time.Second)
			reads := 0
			for _, p := range env.agents {
				reads += p.Reads
				if p.Applies != 1 {
					t.Errorf("%s had %d applies, want 1", p.pod.Name, p.Applies)
				}
			}
			// The pods share the checks of the fleet, so the number of reads must not be
			// quadratic.
			if reads > 100*20 {
				t.Errorf("%d states were read for 100 pods", reads)
			}
		})
	})
}

func TestRecovery_ReportsRejectionAndDelaysRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		bad := env.add("bad", fleettest.BootstrapState())
		good := env.add("good", fleettest.BootstrapState())
		bad.Rejects = fakeagent.RejectAll("cannot bind socket, password hunter22")
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(rejectedRetryDelay - time.Second)
			if bad.Applies != 1 || good.Applies != 1 {
				t.Errorf("applies %d and %d before the retry delay, want 1 and 1", bad.Applies, good.Applies)
			}
			events := strings.Join(env.recordedEvents(), "\n")
			if !strings.Contains(events, "LoadFailed: pod bad: HAProxy rejected the checkpoint: cannot bind socket, [redacted] [redacted].") {
				t.Errorf("events = %q, want the rejection with the password redacted", events)
			}
			if !strings.Contains(env.health, "LoadFailed") {
				t.Errorf("health = %q, want it to name the rejection", env.health)
			}
			env.advanceTime(5 * time.Second)
			if bad.Applies != 2 {
				t.Errorf("%d applies after the retry delay, want 2", bad.Applies)
			}
			if got := strings.Count(strings.Join(env.recordedEvents(), "\n"), "LoadFailed"); got != 1 {
				t.Errorf("the same rejection was reported %d times, want once", got)
			}
			// A container restart triggers an immediate retry.
			bad.With(func() { bad.Rejects = nil })
			env.with(func() { bad.pod.Incarnation = "2" })
			running.Wake()
			env.advanceTime(time.Second)
			if bad.Applies != 3 {
				t.Errorf("%d applies after a restart, want 3", bad.Applies)
			}
		})
	})
}

func TestRecovery_ReportsUnresolvedApplyWithoutRepeatingIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		fresh := env.add("new", fleettest.BootstrapState())
		fresh.DropResponse = true
		fresh.FailReads = 1 << 20
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(client.ApplyTimeout + time.Second)
			if !strings.Contains(strings.Join(env.recordedEvents(), "\n"), "Retrying: pod new: no response to the request to apply the checkpoint: connection reset") {
				t.Errorf("events = %q, want Retrying", env.recordedEvents())
			}
			// The apply had succeeded, which the next state request shows.
			fresh.With(func() { fresh.FailReads = 0 })
			env.advanceTime(time.Minute)
			if fresh.Applies != 1 {
				t.Errorf("%d applies, want 1: a configured pod receives nothing", fresh.Applies)
			}
		})
	})
}

func TestRecovery_RaisesEpochAbovePodFloor(t *testing.T) {
	for _, tc := range []struct {
		name string
		// floors are the epochs that pods learn from another term during the HAProxy check. The
		// first belongs to the bootstrap pod.
		floors   []uint64
		reclaims []uint64
		event    bool
	}{
		{name: "the pod is started with a higher epoch", floors: []uint64{9}, reclaims: []uint64{9}},
		{name: "another pod's excessive floor is ignored", floors: []uint64{9, 1 << 40}, reclaims: []uint64{9}},
		{name: "another pod's valid floor is followed", floors: []uint64{9, 1 << 40, 12}, reclaims: []uint64{9, 12}},
		{name: "the pod's own excessive floor is reported", floors: []uint64{1 << 40}, event: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one := fleettest.SiteOutput(t, "one")
				env := newTestEnv(t, fleettest.Publish(t, one))
				pods := []*fakeAgent{env.add("new", fleettest.BootstrapState())}
				for i := range tc.floors[1:] {
					pods = append(pods, env.add(fmt.Sprintf("old-%d", i), fleettest.ConfiguredState(t, one)))
				}
				env.duringCheck = func() {
					// Let the leader send its epoch to all pods first. Otherwise it would learn their higher epochs in a random order.
					time.Sleep(time.Millisecond)
					for i, floor := range tc.floors {
						pods[i].With(func() { pods[i].Fence.Token = api.Token{LeaderEpoch: max(floor, pods[i].Fence.Floor())} })
					}
				}
				env.runBlocked(t, func(running *runningFleet) {
					env.advanceTime(10 * time.Second)
					if diff := cmp.Diff(tc.reclaims, env.reclaims); diff != "" {
						t.Errorf("reclaims (-want +got):\n%s", diff)
					}
					if got := strings.Contains(strings.Join(env.recordedEvents(), "\n"), "Retrying"); got != tc.event {
						t.Errorf("events = %q, want Retrying: %v", env.recordedEvents(), tc.event)
					}
					if started := pods[0].Applies == 1; started == tc.event {
						t.Errorf("%d applies, want a start unless an event is expected (%v)", pods[0].Applies, tc.event)
					}
				})
			})
		})
	}
}

func TestRecovery_StartsNewPodDuringSlowStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		slow := env.add("slow", fleettest.BootstrapState())
		slow.Delay = 8 * time.Second
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Second)
			fresh := env.add("fresh", fleettest.BootstrapState())
			running.Wake()
			env.advanceTime(time.Second)
			if fresh.Applies != 1 || slow.Applies != 0 {
				t.Errorf("applies of fresh and slow: %d and %d, want 1 and 0 yet", fresh.Applies, slow.Applies)
			}
			env.advanceTime(10 * time.Second)
			if slow.Applies != 1 || len(env.recordedEvents()) != 1 {
				t.Errorf("%d applies of slow, events %q, want 1 and one event", slow.Applies, env.recordedEvents())
			}
			// A start that takes longer than callTimeout blocks other pods, but no event advises
			// deleting the slow pod.
			stuck := env.add("stuck", fleettest.BootstrapState())
			env.with(func() { stuck.Delay = time.Minute })
			running.Wake()
			env.advanceTime(time.Second)
			stuck.With(func() { stuck.Hang = true })
			env.advanceTime(15 * time.Second)
			late := env.add("late", fleettest.BootstrapState())
			running.Wake()
			env.advanceTime(15 * time.Second)
			if late.Applies != 0 || len(env.recordedEvents()) != 1 || !strings.Contains(env.health, "Retrying: pod stuck") {
				t.Errorf("%d applies to late, events %q, health %q, want no applies, one event and Retrying", late.Applies, env.recordedEvents(), env.health)
			}
		})
	})
}

func TestRecovery_WaitsForStartingAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		fresh := env.add("fresh", fleettest.BootstrapState())
		late := env.add("late", fleettest.BootstrapState())
		late.Down = errors.New("connection refused")
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(3 * time.Second)
			if fresh.Applies != 0 || !strings.Contains(env.health, "Retrying") || len(env.recordedEvents()) > 0 {
				t.Errorf("%d applies, health %q, events %q, want no applies or events until every pod responds", fresh.Applies, env.health, env.recordedEvents())
			}
			late.With(func() { late.Down = nil })
			env.advanceTime(time.Second)
			if fresh.Applies != 1 || late.Applies != 1 {
				t.Errorf("applies %d and %d one second after the pod responded, want 1 and 1", fresh.Applies, late.Applies)
			}
		})
	})
}

func TestRecovery_ResumesInNextTerm(t *testing.T) {
	// Stop the first term at a different point of recovery in each iteration.
	for at := range 40 {
		synctest.Test(t, func(t *testing.T) {
			one := fleettest.SiteOutput(t, "one")
			env := newTestEnv(t, fleettest.Publish(t, one))
			a := env.add("a", fleettest.ConfiguredState(t, one))
			b := env.add("b", fleettest.BootstrapState())
			c := env.add("c", fleettest.BootstrapState())
			b.Delay = 50 * time.Millisecond
			c.Delay = 150 * time.Millisecond
			first := env.startFleet()
			first.Activate("RenderFailed", "x")
			env.advanceTime(time.Duration(at) * 10 * time.Millisecond)
			first.stop()
			if first.gauge() != 0 {
				t.Errorf("gauge %v after the term, want 0", first.gauge())
			}
			env.runBlocked(t, func(running *runningFleet) {
				env.advanceTime(5 * time.Second)
				if diff := cmp.Diff([]int{0, 1, 1}, []int{a.Applies, b.Applies, c.Applies}); diff != "" {
					t.Errorf("applies to a, b and c after stopping at step %d (-want +got):\n%s", at, diff)
				}
			})
		})
	}
}

// The write must be retried even after every pod has started and no further start would trigger
// it.
func TestRecovery_RetriesFailedLeaseWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		a := env.add("a", fleettest.BootstrapState())
		env.activateErr = errors.New("the API server is unreachable")
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Second)
			if a.Applies != 1 || running.gauge() != 1 {
				t.Errorf("%d applies, gauge %v, want 1 and 1", a.Applies, running.gauge())
			}
			env.advanceTime(time.Minute)
			if a.Applies != 1 || len(env.activations) != 0 {
				t.Fatalf("%d applies and %d writes of the active recovery, want 1 and 0", a.Applies, len(env.activations))
			}
			env.with(func() { env.activateErr = nil })
			env.advanceTime(time.Minute)
			if len(env.activations) != 1 || env.activations[0].Checksum != one.Checksum() {
				t.Errorf("active recoveries = %v, want one for %s", env.activations, one.Checksum())
			}
		})
	})
}

func TestRecovery_ReportsActiveOnceForMultiplePods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		env.add("a", fleettest.BootstrapState())
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Minute)
			env.add("b", fleettest.BootstrapState())
			env.with(func() { env.excluded = []string{"c (no IP address)"} })
			running.Wake()
			env.advanceTime(time.Minute)
			if len(env.activations) != 1 || len(env.recordedEvents()) != 1 {
				t.Errorf("%d writes of the active recovery and events %q for two pods, want one of each", len(env.activations), env.recordedEvents())
			}
		})
	})
}

// wantActive checks that the gauge, the Lease and the events all report a recovery from the
// checkpoint with this checksum, or none if it is empty.
func (e *testEnv) wantActive(t *testing.T, running *runningFleet, checksum string) {
	t.Helper()
	onLease := ""
	want := checksum != ""
	e.with(func() {
		if e.intent.Active != nil {
			onLease = e.intent.Active.Checksum
		}
	})
	events := strings.Join(e.recordedEvents(), "\n")
	if onLease != checksum || (running.gauge() == 1) != want || strings.Contains(events, selection.EventActive+": Checkpoint with checksum "+checksum) != want {
		t.Errorf("gauge %v, Lease %q, events %q, want a recovery from %q", running.gauge(), onLease, events, checksum)
	}
}

func TestRecovery_IsNotActiveIfRecheckStartsNoPod(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	two := fleettest.SiteOutput(t, "two")
	changes := map[string]func(env *testEnv){
		"another pod disagrees": func(env *testEnv) { env.add("a", fleettest.ConfiguredState(t, two)) },
		"the pod is gone":       func(env *testEnv) { env.remove("new") },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newTestEnv(t, fleettest.Publish(t, one))
				env.add("new", fleettest.BootstrapState())
				env.duringCheck = func() { change(env) }
				env.runBlocked(t, func(running *runningFleet) {
					env.advanceTime(time.Minute)
					env.wantActive(t, running, "")
				})
			})
		})
	}
}

func TestRecovery_StaysActiveAfterLeaderChange(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	two := fleettest.SiteOutput(t, "two")
	tests := []struct {
		name string
		// between runs after the first term, which has epoch 5, has started a pod from one.
		between func(env *testEnv)
		want    string
	}{
		{name: "the pod still runs the checkpoint", between: func(*testEnv) {}, want: one.Checksum()},
		{name: "the pod is gone", between: func(env *testEnv) { env.remove("new") }},
		{name: "a render confirmed the same output", between: func(env *testEnv) { env.intent.Recorded = fencing.Position{Epoch: 5, Sequence: 1} }},
		{name: "the pod missed a later output", want: one.Checksum(), between: func(env *testEnv) {
			for _, o := range []*fleet.Prepared{prepared(t, one, 1), prepared(t, two, 2)} {
				env.intent.Record(fencing.IntentUpdate{PlanID: o.Plan.ID, Checksum: o.Checksum(), Position: fencing.Position{Epoch: 5, Sequence: o.Sequence}})
			}
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newTestEnv(t, fleettest.Publish(t, one))
				env.add("a", fleettest.ConfiguredState(t, one))
				env.add("new", fleettest.BootstrapState())
				env.runBlocked(t, func(*runningFleet) { env.advanceTime(time.Second) })
				tc.between(env)
				env.epoch = 6
				env.intent.Active = nil
				env.events = nil
				env.leaseErr = errors.New("etcd is down")
				env.runBlocked(t, func(running *runningFleet) {
					env.advanceTime(time.Second)
					env.with(func() { env.leaseErr = nil })
					env.advanceTime(recoveryRetryDelay)
					env.wantActive(t, running, tc.want)
				})
			})
		})
	}
}
