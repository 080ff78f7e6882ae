package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// controllerApp is the name of the controllers' Deployment, and their app.kubernetes.io/name label.
	controllerApp      = "holdfast-controller"
	shippedControllers = 2
	// killInterval is the longest time for which a crashing controller runs. It is too short to join the election.
	killInterval = 100 * time.Millisecond
)

// recordDurations records the median of the durations, and prints all of them.
func (r *ordinaryRun) recordDurations(name string, seconds []float64, bound time.Duration) {
	logf("    %s: median %.1f s, worst %.1f s, of %.1f", name, median(seconds), slices.Max(seconds), seconds)
	r.record(target{name: name, value: median(seconds), bound: bound.Seconds(), unit: "s", relation: ceiling})
}

// measureFailover records the time from the leader's crash until another controller process holds the Lease.
func (r *ordinaryRun) measureFailover(ctx context.Context) error {
	var seconds []float64
	for range max(1, r.ordinary.repeats) {
		took, err := r.crashLeader(ctx)
		if err != nil {
			return err
		}
		seconds = append(seconds, took.Seconds())
	}
	r.recordDurations("failover", seconds, 5*time.Second)
	return nil
}

// crashLeader kills the leader once, and returns the duration of the takeover. The new leader must then deploy a change.
func (r *ordinaryRun) crashLeader(ctx context.Context) (time.Duration, error) {
	if _, err := r.awaitPods(ctx, r.fleet, controllerApp, shippedControllers); err != nil {
		return 0, err
	}
	if err := r.holdfast().settle(ctx); err != nil {
		return 0, err
	}
	former, err := r.awaitLeaderOtherThan(ctx, "")
	if err != nil {
		return 0, err
	}
	if err := r.sendKill(ctx, former.Pod()+"/controller"); err != nil {
		return 0, err
	}
	crashed := time.Now()
	if _, err := r.awaitLeaderOtherThan(ctx, former); err != nil {
		return 0, err
	}
	takeover := time.Since(crashed)
	if err := errors.Join(r.apps.add(ctx), r.awaitLastChange(ctx)); err != nil {
		return 0, err
	}
	logf("    another controller leads after %.1f s, and has deployed a change after %.1f s", takeover.Seconds(), time.Since(crashed).Seconds())
	return takeover, nil
}

// awaitLeaderOtherThan waits until a controller with another identity holds the Lease, and returns that identity.
func (r *ordinaryRun) awaitLeaderOtherThan(ctx context.Context, former owncluster.Holder) (holder owncluster.Holder, err error) {
	err = owncluster.Poll(ctx, "waiting for a leader", peerTimeout, func(ctx context.Context) error {
		holder, err = owncluster.LeaseHolder(ctx, r.core.CoordinationV1(), r.fleet, leaderLease)
		if err != nil {
			return err
		}
		if holder == former || !strings.HasPrefix(holder.Pod(), controllerApp) {
			return fmt.Errorf("the Lease is held by %q", holder)
		}
		return nil
	})
	return holder, err
}

// measureRecovery records how long a new proxy takes while all controllers crash, and how long new controllers take.
func (r *ordinaryRun) measureRecovery(ctx context.Context) error {
	var newProxy, newController []float64
	for range max(1, r.ordinary.repeats) {
		if err := r.holdfast().settle(ctx); err != nil {
			return err
		}
		took, err := r.addProxyWhileControllersCrash(ctx)
		if err != nil {
			return err
		}
		newProxy = append(newProxy, took.Seconds())

		if err := r.scaleProxies(ctx, shippedProxies); err != nil {
			return err
		}
		took, err = r.startControllers(ctx, shippedControllers)
		if err != nil {
			return err
		}
		newController = append(newController, took.Seconds())
	}
	r.recordDurations("new-proxy-after-crash", newProxy, 16*time.Second)
	r.recordDurations("first-change-of-new-controller", newController, 20*time.Second)
	return nil
}

// addProxyWhileControllersCrash kills all controllers just after a change, and returns the time until a new proxy is
// Ready. That proxy must serve the change. Afterwards, the fleet has no controllers.
func (r *ordinaryRun) addProxyWhileControllersCrash(ctx context.Context) (time.Duration, error) {
	if err := errors.Join(r.apps.add(ctx), r.awaitLastChange(ctx)); err != nil {
		return 0, err
	}
	return r.addProxyDuringCrashes(ctx, r.apps.last)
}

// addProxyDuringCrashes is like addProxyWhileControllersCrash, for a change that the caller has made.
func (r *ordinaryRun) addProxyDuringCrashes(ctx context.Context, want expectation) (took time.Duration, err error) {
	controllers, err := r.listControllers(ctx)
	if err != nil {
		return 0, err
	}
	crashed := time.Now()
	crash := func(ctx context.Context) error { return keepKilling(ctx, controllers) }
	err = alongside(ctx, crash, func() error {
		if err := r.addProxy(ctx); err != nil {
			return err
		}
		took = time.Since(crashed)
		logf("    a new proxy is Ready %.1f s after the crash", took.Seconds())
		if err := r.onEveryProxy(ctx, want, expectation.checkOnce); err != nil {
			return err
		}
		_, err := r.scaleDuringCrashes(ctx, controllerApp, controllerApp, 0)
		return err
	})
	return took, err
}

func (r *ordinaryRun) addProxy(ctx context.Context) (err error) {
	r.proxyPods, err = r.scaleDuringCrashes(ctx, "proxy", "holdfast-proxy", len(r.proxyPods)+1)
	return err
}

// scaleDuringCrashes is like scale, but does not give up if a container keeps crashing.
func (r *ordinaryRun) scaleDuringCrashes(ctx context.Context, name, app string, count int) (pods []corev1.Pod, err error) {
	if err := owncluster.Scale(ctx, r.core.AppsV1(), r.fleet, name, count); err != nil {
		return nil, err
	}
	err = owncluster.Poll(ctx, "scaling "+name, peerTimeout, func(ctx context.Context) error {
		pods, err = owncluster.ListPods(ctx, r.core.CoreV1(), r.fleet, "app.kubernetes.io/name="+app)
		if err != nil {
			return err
		}
		return owncluster.CheckReady(pods, count)
	})
	return pods, err
}

// listControllers returns the containers of the fleet's controllers, without the recovery controller.
func (r *ordinaryRun) listControllers(ctx context.Context) ([]*containerMemory, error) {
	containers, _, err := r.listContainers(ctx)
	isOther := func(c *containerMemory) bool { return c.pod.Namespace != r.fleet || c.part() != partController }
	return slices.DeleteFunc(containers, isOther), err
}

// keepKilling kills the controllers whenever they start, until ctx is done.
func keepKilling(ctx context.Context, controllers []*containerMemory) error {
	for ctx.Err() == nil {
		found, err := findProcesses(controllerProcess)
		if err != nil {
			return err
		}
		for _, p := range found {
			if containerOf(p, controllers) != nil {
				_ = syscall.Kill(p.PID, syscall.SIGKILL) // it may have exited
			}
		}
		time.Sleep(killInterval)
	}
	return nil
}

// startControllers adds an application to a fleet without controllers. It returns the time from scaling them up until
// every proxy serves that application.
func (r *ordinaryRun) startControllers(ctx context.Context, count int) (time.Duration, error) {
	if err := r.apps.add(ctx); err != nil {
		return 0, err
	}
	started := time.Now()
	if err := owncluster.Scale(ctx, r.core.AppsV1(), r.fleet, controllerApp, count); err != nil {
		return 0, err
	}
	if err := r.onEveryProxy(ctx, r.apps.last, expectation.await); err != nil {
		return 0, err
	}
	took := time.Since(started)
	logf("    a new controller has deployed a change after %.1f s", took.Seconds())
	_, err := r.awaitPods(ctx, r.fleet, controllerApp, count)
	return took, err
}
