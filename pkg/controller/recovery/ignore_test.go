package recovery

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// outputWithServer returns fleettest.SiteOutput with a backend whose only server has the given address.
func outputWithServer(t *testing.T, version, address string) *checkpoint.Output {
	t.Helper()
	o := fleettest.SiteOutput(t, version)
	text := "backend app\n    server s1 " + address + ":80\n"
	backend := plan.Backend{
		Name: "app", Shape: plan.ShapeDynamic, Servers: []plan.Server{{Name: "s1", Address: address, Port: 80}},
		BodyDigest: plan.LinesDigest(nil), CommentsDigest: plan.LinesDigest(nil), TextDigest: plan.DigestString(text),
	}
	var err error
	backend.RecordDigest, err = backend.ComputeRecordDigest()
	if err != nil {
		t.Fatal(err)
	}
	o.Configuration = append(o.Configuration, text...)
	o.Backends["app"] = checkpoint.BackendText{}
	o.Plan.Backends["app"] = backend
	o.Plan.Sections = append(o.Plan.Sections, plan.Section{Kind: plan.SectionBackend, Name: "app", TextDigest: backend.TextDigest, Length: int64(len(text))})
	o.Plan.Files[0].Digest = plan.Digest(o.Configuration)
	o.Plan.Files[0].Size = int64(len(o.Configuration))
	o.Plan.ID, err = o.Plan.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// addRunning adds a pod that received the output with the given token.
func (e *testEnv) addRunning(name string, o *checkpoint.Output, epoch, sequence uint64) *fakeAgent {
	state := fleettest.ConfiguredState(e.t, o)
	state.AppliedToken = api.Token{LeaderEpoch: epoch, RenderSeq: sequence}
	state.AppliedPlan, _ = o.EncodedPlan() // ConfiguredState has encoded it
	return e.add(name, state)
}

// addSilent adds a pod whose agent never responds.
func (e *testEnv) addSilent(name string, status fleet.PodStatus) *fakeAgent {
	a := e.add(name, fleettest.BootstrapState())
	a.Hang = true
	a.pod.Status = status
	return a
}

// addWithoutWorker adds a configured pod in which no worker responds.
func (e *testEnv) addWithoutWorker(name string, o *checkpoint.Output, master api.MasterStatus) *fakeAgent {
	return e.add(name, modifiedState(fleettest.ConfiguredState(e.t, o), func(s *api.State) {
		s.WorkerStatus = api.WorkerAbsent
		s.MasterStatus = master
		s.HAProxy = api.HAProxy{}
	}))
}

func notReadyNow() fleet.PodStatus { return fleet.PodStatus{NotReady: true, NotReadySince: time.Now()} }

func TestAgreement_IgnoresOnlyHarmlessPods(t *testing.T) {
	const image = "example.com/haproxy:typo"
	intended := outputWithServer(t, "one", "10.0.0.2")
	earlier := outputWithServer(t, "one", "10.0.0.1")
	stuck := fleet.PodStatus{NotReady: true, NeverStarted: true, MissingImage: image}
	tests := []struct {
		name string
		// add adds the pod "odd". The intent was recorded at epoch 3 and sequence 10.
		add func(env *testEnv)
		// ignored is why the default mode ignores the pod, or empty if it blocks.
		ignored string
		// refusal is the reason when the pod blocks, and mentions is a part of its text.
		refusal  selection.Cause
		mentions string
	}{
		{name: "no container can be pulled", add: func(env *testEnv) { env.addSilent("odd", stuck) },
			ignored: ignoredNeverStarted + ": cannot pull image " + image, refusal: selection.CausePodUnreachable,
			mentions: "cannot pull image " + image + ". Correct the image or its pull secret. For details, run: kubectl describe pod -n ns odd"},
		{name: "only the agent runs", add: func(env *testEnv) {
			env.add("odd", modifiedState(fleettest.BootstrapState(), func(s *api.State) {
				s.WorkerStatus = api.WorkerAbsent
				s.HAProxy = api.HAProxy{}
			})).pod.Status = stuck
		}, ignored: ignoredNeverStarted + ": cannot pull image " + image, refusal: selection.CausePodWorkerUnknown, mentions: image},
		{name: "HAProxy runs although the status says that it never started", add: func(env *testEnv) {
			env.addRunning("odd", earlier, 3, 11).pod.Status = fleet.PodStatus{NotReady: true, NeverStarted: true}
		}, refusal: selection.CausePodOnAnotherPlan},
		{name: "terminating, and HAProxy has exited", add: func(env *testEnv) { env.addWithoutWorker("odd", intended, api.MasterAbsent).pod.Terminating = true },
			ignored: ignoredStopped, refusal: selection.CausePodWorkerUnknown},
		{name: "terminating, and all containers have exited", add: func(env *testEnv) { env.addSilent("odd", fleet.PodStatus{Exited: true}).pod.Terminating = true },
			ignored: ignoredStopped, refusal: selection.CausePodUnreachable},
		{name: "terminating, and HAProxy hangs", add: func(env *testEnv) {
			env.addWithoutWorker("odd", intended, api.MasterUnresponsive).pod.Terminating = true
		},
			refusal: selection.CausePodWorkerUnknown},
		{name: "terminating and serving", add: func(env *testEnv) {
			a := env.addRunning("odd", earlier, 3, 11)
			a.pod.Terminating = true
			a.pod.Status.Exited = true
		}, refusal: selection.CausePodOnAnotherPlan},
		{name: "terminating and silent", add: func(env *testEnv) { env.addSilent("odd", fleet.PodStatus{}).pod.Terminating = true },
			refusal: selection.CausePodUnreachable},
		{name: "HAProxy restarts", add: func(env *testEnv) { env.addWithoutWorker("odd", intended, api.MasterAbsent).pod.Status.Exited = true },
			refusal: selection.CausePodWorkerUnknown},
		{name: "lost node", add: func(env *testEnv) { env.addSilent("odd", notReadyNow()) },
			ignored: ignoredUnreachable, refusal: selection.CausePodUnreachable, mentions: "kubectl delete pod -n ns odd --force"},
		{name: "not Ready without a transition time", add: func(env *testEnv) { env.addSilent("odd", fleet.PodStatus{NotReady: true}) },
			ignored: ignoredUnreachable, refusal: selection.CausePodUnreachable},
		{name: "not Ready according to a clock that is ahead", add: func(env *testEnv) {
			env.addSilent("odd", fleet.PodStatus{NotReady: true, NotReadySince: time.Now().Add(time.Hour)})
		}, ignored: ignoredUnreachable, refusal: selection.CausePodUnreachable},
		{name: "Ready and silent", add: func(env *testEnv) { env.addSilent("odd", fleet.PodStatus{}) }, refusal: selection.CausePodUnreachable},
		{name: "not Ready and responding", add: func(env *testEnv) { env.addRunning("odd", earlier, 3, 11).pod.Status = notReadyNow() },
			refusal: selection.CausePodOnAnotherPlan},
		{name: "not Ready and foreign", add: func(env *testEnv) {
			a := env.addRunning("odd", intended, 3, 10)
			a.pod.Status = notReadyNow()
			a.State.TemplateUID = "other"
		}, refusal: selection.CausePodForeign},
		{name: "earlier output", add: func(env *testEnv) { env.addRunning("odd", earlier, 3, 9) }, refusal: selection.CausePodOnAnotherPlan},
		{name: "ahead of a restored store", add: func(env *testEnv) { env.addRunning("odd", earlier, 3, 11) }, refusal: selection.CausePodOnAnotherPlan},
	}
	for _, tc := range tests {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, strict %t", tc.name, strict), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					env := newTestEnv(t, fleettest.Publish(t, intended))
					env.strict.Store(strict)
					env.intent.Recorded = fencing.Position{Epoch: 3, Sequence: 10}
					fresh := env.add("new", fleettest.BootstrapState())
					tc.add(env)
					env.runBlocked(t, func(running *runningFleet) {
						env.advanceTime(time.Minute)
						running.rehearseOnce(t.Context())
						event := string(tc.refusal.Reason()) + ": pod odd"
						answer := fencing.RehearsalFalse
						applies := 0
						var ignored []string
						if tc.ignored != "" && !strict {
							ignored = []string{"odd (" + tc.ignored + ")"}
							event = "Ignored pods: " + ignored[0]
							answer = fencing.RehearsalTrue
							applies = 1
						}
						if got, odd := fresh.applyCount(), env.agent("odd").applyCount(); got != applies || odd != 0 {
							t.Errorf("%d applies to the new pod and %d to the other, want %d and 0", got, odd, applies)
						}
						if events := strings.Join(env.recordedEvents(), "\n"); !strings.Contains(events, event) || applies == 0 && !strings.Contains(events, tc.mentions) {
							t.Errorf("events = %q, want %q, and %q in a refusal", events, event, tc.mentions)
						}
						if len(env.rehearsals) != 1 || env.rehearsals[0].Answer != answer || !cmp.Equal(ignored, env.rehearsals[0].Ignored) {
							t.Errorf("rehearsals = %+v, want %s with ignored pods %q", env.rehearsals, answer, ignored)
						}
					})
				})
			})
		}
	}
}

func TestRecovery_ContinuesWhenLostPodHasBeenNotReadyLongEnough(t *testing.T) {
	for _, hang := range []bool{false, true} {
		for marked := range 15 {
			synctest.Test(t, func(t *testing.T) {
				env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
				fresh := env.add("new", fleettest.BootstrapState())
				lost := env.addSilent("lost", fleet.PodStatus{})
				lost.Hang = hang
				lost.Down = errors.New("no route to host")
				env.runBlocked(t, func(running *runningFleet) {
					env.advanceTime(time.Minute + time.Duration(marked)*time.Second)
					env.with(func() { lost.pod.Status = notReadyNow() })
					running.Wake()
					env.advanceTime(notReadyGrace - time.Millisecond)
					if fresh.applyCount() != 0 {
						t.Error("a pod was started while the lost pod could still receive traffic")
					}
					wait := time.Second
					if hang {
						wait += notReadyTimeout
					}
					env.advanceTime(wait)
					if fresh.applyCount() != 1 {
						t.Errorf("no pod was started %s after the lost pod could be ignored (hang %t, offset %d s)", wait, hang, marked)
					}
				})
			})
		}
	}
}

func TestRecovery_WaitsOnceForIgnoredPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		fresh := env.add("new", fleettest.BootstrapState())
		env.addSilent("lost", fleet.PodStatus{NotReady: true, NotReadySince: time.Now().Add(-time.Minute)})
		env.runBlocked(t, func(*runningFleet) {
			env.advanceTime(notReadyTimeout + time.Millisecond)
			if fresh.applyCount() != 1 {
				t.Errorf("no pod was started after %s", notReadyTimeout)
			}
		})
	})
}

func TestRecovery_RechecksIgnoredPod(t *testing.T) {
	changes := map[string]func(env *testEnv){
		"it becomes Ready":   func(env *testEnv) { env.with(func() { env.agents["lost:9444"].pod.Status = fleet.PodStatus{} }) },
		"strict mode is set": func(env *testEnv) { env.strict.Store(true) },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
				fresh := env.add("new", fleettest.BootstrapState())
				env.addSilent("lost", fleet.PodStatus{NotReady: true, NotReadySince: time.Now().Add(-time.Minute)})
				env.duringCheck = func() { change(env) }
				env.runBlocked(t, func(*runningFleet) {
					env.advanceTime(time.Minute)
					if env.checks != 1 || fresh.applyCount() != 0 {
						t.Errorf("%d checks and %d applies, want 1 and 0", env.checks, fresh.applyCount())
					}
				})
			})
		})
	}
}

func TestRecovery_StartsIgnoredPodOnceItResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		late := env.add("late", fleettest.BootstrapState())
		late.Down = errors.New("connection refused")
		late.pod.Status = fleet.PodStatus{NotReady: true, NeverStarted: true}
		env.runBlocked(t, func(*runningFleet) {
			env.advanceTime(3 * time.Second)
			late.With(func() { late.Down = nil })
			env.advanceTime(time.Second)
			if late.applyCount() != 1 {
				t.Error("the pod was not started within a second")
			}
		})
	})
}

func TestRehearsal_FollowsReadinessAndMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		env.add("healthy", fleettest.ConfiguredState(t, one))
		lost := env.addSilent("lost", fleet.PodStatus{})
		refused := "False PodUnreachable " + one.Checksum() + " [lost]"
		accepted := "True Recoverable " + one.Checksum() + " []"
		env.runRehearsing(t, func(running *runningFleet) {
			env.advanceTime(40 * time.Second)
			env.with(func() { lost.pod.Status = notReadyNow() })
			running.Wake()
			env.advanceTime(20 * time.Second)
			env.wantRehearsals(t, "after the pod was marked", refused, accepted)
			env.strict.Store(true)
			running.Wake()
			env.advanceTime(20 * time.Second)
			env.wantRehearsals(t, "in strict mode", refused, accepted, refused)
		})
	})
}

// See rke2 #8318.
func TestRehearsal_IsUnknownIfNoPodIsReachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cause = "x509: certificate has expired"
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		for _, name := range []string{"a", "b"} {
			agent := env.add(name, fleettest.BootstrapState())
			agent.Down = errors.New(cause)
			agent.pod.Status = notReadyNow()
		}
		unknown := "Unknown PodUnreachable " + one.Checksum() + " [b]"
		env.runRehearsing(t, func(*runningFleet) {
			env.advanceTime(25 * time.Second)
			env.wantRehearsals(t, "while the pods may be starting")
			env.advanceTime(15 * time.Second)
			env.wantRehearsals(t, "after the deadline", unknown)
			if got := fmt.Sprint(env.rehearsals); !strings.Contains(got, cause) {
				t.Errorf("rehearsals = %s, want the cause %q", got, cause)
			}
			repaired := env.agent("a")
			repaired.With(func() { repaired.Down = nil })
			env.advanceTime(fleet.DefaultDriftInterval)
			env.wantRehearsals(t, "after one pod has responded", unknown, "True Recoverable "+one.Checksum()+" []")
		})
	})
}

func TestRehearsal_KeepsResultUntilKubeletReportsExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		env.add("healthy", fleettest.ConfiguredState(t, one))
		deleted := env.add("deleted", fleettest.ConfiguredState(t, one))
		env.runRehearsing(t, func(running *runningFleet) {
			env.advanceTime(40 * time.Second)
			env.with(func() { deleted.pod.Terminating = true })
			deleted.With(func() { deleted.Down = fmt.Errorf("dial: %w", syscall.ECONNREFUSED) })
			running.Wake()
			env.advanceTime(2 * fleet.DefaultDriftInterval)
			env.wantRehearsals(t, "after the agent has exited", "True Recoverable "+one.Checksum()+" []")
		})
	})
}
