package recovery

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestStopRecovery_WaitsForInFlightApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		slow := env.add("slow", fleettest.BootstrapState())
		slow.Delay = 30 * time.Second
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Second)
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			if err := running.StopRecovery(ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("StopRecovery() = %v during an apply, want DeadlineExceeded", err)
			}
			began := time.Now()
			if err := running.StopRecovery(context.Background()); err != nil {
				t.Error(err)
			}
			if took := time.Since(began); slow.Applies != 1 || took < 20*time.Second {
				t.Errorf("StopRecovery() returned after %v with %d applies, want it to wait for the apply", took, slow.Applies)
			}
			fresh := env.add("fresh", fleettest.BootstrapState())
			running.Activate("RenderFailed", "again")
			running.Wake()
			env.advanceTime(5 * time.Minute)
			if fresh.Applies != 0 || fresh.Reads != 0 {
				t.Errorf("%d applies and %d reads after StopRecovery, want none", fresh.Applies, fresh.Reads)
			}
		})
	})
}

func TestStopRecovery_DoesNotWaitForRemovedPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		lost := env.add("lost", fleettest.BootstrapState())
		lost.DropResponse = true
		lost.FailReads = 1 << 20
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Second)
			ended := make(chan error)
			go func() { ended <- running.StopRecovery(context.Background()) }()
			env.advanceTime(time.Minute)
			select {
			case err := <-ended:
				t.Errorf("StopRecovery() = %v while the pod was unresponsive, want it to wait", err)
			default:
			}
			env.remove("lost")
			running.Wake()
			env.advanceTime(time.Second)
			select {
			case err := <-ended:
				if err != nil {
					t.Error(err)
				}
			default:
				t.Error("StopRecovery() is still waiting one second after the pod was removed")
			}
		})
	})
}

func TestStopRecovery_PreventsPendingStart(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	for name, place := range map[string]func(env *testEnv, cancel func()){
		"while stored objects are read":      func(env *testEnv, cancel func()) { env.store.onChildren = cancel },
		"during the HAProxy check":           func(env *testEnv, cancel func()) { env.duringCheck = cancel },
		"just before the final intent check": func(env *testEnv, cancel func()) { env.beforeConfirm = cancel },
		"while a pod is unresponsive":        func(env *testEnv, cancel func()) { env.agent("a").Hang = true; go cancel() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newTestEnv(t, fleettest.Publish(t, one))
				env.add("a", fleettest.ConfiguredState(t, one))
				fresh := env.add("new", fleettest.BootstrapState())
				running := env.startFleet()
				synctest.Wait()
				began := time.Now()
				place(env, func() {
					if err := running.StopRecovery(context.Background()); err != nil {
						t.Error(err)
					}
					if took := time.Since(began); took > time.Second {
						t.Errorf("StopRecovery() took %v with no apply in flight", took)
					}
				})
				running.Activate("RenderFailed", "x")
				env.advanceTime(time.Minute)
				if fresh.Applies != 0 || env.health != "" {
					t.Errorf("%d applies, health %q after StopRecovery, want none", fresh.Applies, env.health)
				}
				running.stop()
			})
		})
	}
}

func TestRecovery_StaysActiveUntilNewOutputConverges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		env.add("new", fleettest.BootstrapState())
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Second)
			if err := running.StopRecovery(context.Background()); err != nil {
				t.Error(err)
			}
			env.advanceTime(10 * time.Minute)
			if running.gauge() != 1 || env.intent.Active == nil {
				t.Errorf("gauge %v, active recovery %v after StopRecovery, want both to remain set", running.gauge(), env.intent.Active)
			}
			env.with(func() { env.activateErr = errors.New("etcd is down") })
			running.Deploy(prepared(t, fleettest.SiteOutput(t, "two"), 1))
			env.advanceTime(time.Second)
			if running.gauge() != 0 || env.intent.Active == nil {
				t.Errorf("gauge %v, active recovery %v after convergence, want 0 and still set because the write fails", running.gauge(), env.intent.Active)
			}
			env.with(func() { env.activateErr = nil })
			env.advanceTime(recoveryRetryDelay)
			if env.intent.Active != nil {
				t.Errorf("active recovery = %v after the API server recovered, want nil", env.intent.Active)
			}
			env.advanceTime(time.Hour)
			if len(env.activations) != 2 {
				t.Errorf("%d writes of the active recovery, want 2", len(env.activations))
			}
		})
	})
}
