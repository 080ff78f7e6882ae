package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	leaderLease = firstFleet + "-leader"
	stateLease  = firstFleet + "-retained-state"

	// routineInterval is the time between two disturbances while the leader is spared.
	routineInterval = 5 * time.Minute
	// faultRound is the time in which each kind of disturbance occurs once afterwards.
	faultRound = 10 * time.Minute
)

// disturbance is an operation or a fault that is due at a time since the start of the soak.
type disturbance struct {
	name  string
	apply func(*soakRun, context.Context) error
	at    time.Duration
}

// scheduleDisturbances starts with a rollback, which ends the leader's term. Until two thirds of the run are over, it
// then only evicts proxies, because a new process or term would hide a leak.
// The last third has all kinds of disturbances in random order.
func scheduleDisturbances(duration time.Duration) (schedule []disturbance) {
	rollback := disturbance{name: "Rollback and resume", apply: (*soakRun).rollBackOnce}
	proxyEviction := disturbance{name: "Proxy evicted", apply: (*soakRun).evictProxy}
	all := []disturbance{
		rollback,
		proxyEviction,
		{name: "Leader evicted", apply: (*soakRun).evictLeader},
		{name: "Leader killed", apply: (*soakRun).killLeader},
		{name: "Agent killed", apply: (*soakRun).killAgent},
		{name: "Both Leases deleted", apply: (*soakRun).deleteLeases},
		{name: "Checkpoint tampered with", apply: (*soakRun).tamperWithCheckpoint},
	}
	third := duration / 3
	for at := routineInterval; at < 2*third; at += routineInterval {
		next := proxyEviction
		if len(schedule) == 0 {
			next = rollback
		}
		next.at = at
		schedule = append(schedule, next)
	}
	faults := slices.Repeat(all, max(1, int(third/faultRound)))
	for position, i := range rand.Perm(len(faults)) {
		faults[i].at = 2*third + third*time.Duration(position)/time.Duration(len(faults))
		schedule = append(schedule, faults[i])
	}
	return schedule
}

func (r *soakRun) disturb(ctx context.Context, d disturbance) error {
	if err := r.awaitProxies(ctx, soakStepTimeout); err != nil {
		return err
	}
	return d.apply(r, ctx)
}

// victimProxy returns the proxy that is not spared.
func (r *soakRun) victimProxy() *corev1.Pod {
	return &r.proxyPods[slices.IndexFunc(r.proxyPods, func(p corev1.Pod) bool { return p.Name != r.sparedProxy })]
}

// evict retries until the PodDisruptionBudget allows the eviction, as a node drain does.
func (r *soakRun) evict(ctx context.Context, pod string) error {
	return owncluster.Poll(ctx, "evicting "+pod, soakStepTimeout, func(ctx context.Context) error {
		return r.core.PolicyV1().Evictions(firstFleet).Evict(ctx, &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pod, Namespace: firstFleet}})
	})
}

func (r *soakRun) evictProxy(ctx context.Context) error { return r.evict(ctx, r.victimProxy().Name) }

func (r *soakRun) evictLeader(ctx context.Context) error {
	leader, err := r.awaitLeader(ctx)
	if err != nil {
		return err
	}
	return r.evict(ctx, leader)
}

func (r *soakRun) killLeader(ctx context.Context) error {
	leader, err := r.awaitLeader(ctx)
	if err != nil {
		return err
	}
	return r.killContainer(ctx, leader+"/controller")
}

func (r *soakRun) killAgent(ctx context.Context) error {
	return r.killContainer(ctx, r.victimProxy().Name+"/agent")
}

// killContainer kills a container, and remembers that its restart is intended.
func (r *soakRun) killContainer(ctx context.Context, name string) error {
	r.killed.Store(name, true)
	return r.sendKill(ctx, name)
}

func (r *soakRun) awaitLeader(ctx context.Context) (pod string, err error) {
	err = owncluster.Poll(ctx, "waiting for a leader", soakStepTimeout, func(ctx context.Context) error {
		holder, err := owncluster.LeaseHolder(ctx, r.core.CoordinationV1(), firstFleet, leaderLease)
		pod = holder.Pod()
		if err == nil && !strings.HasPrefix(pod, "holdfast-controller") {
			return fmt.Errorf("the Lease is held by %q", pod)
		}
		return err
	})
	return pod, err
}

func (r *soakRun) deleteLeases(ctx context.Context) error {
	leases := r.core.CoordinationV1().Leases(firstFleet)
	return errors.Join(leases.Delete(ctx, leaderLease, metav1.DeleteOptions{}), leases.Delete(ctx, stateLease, metav1.DeleteOptions{}))
}

// tamperWithCheckpoint damages the newest checkpoint and waits for its repair. The leader would no longer repair it
// after the next change.
func (r *soakRun) tamperWithCheckpoint(ctx context.Context) error {
	const damage = "# tampered with\n"
	name, err := r.awaitLastCheckpoint(ctx)
	if err != nil {
		return err
	}
	configs := r.stored.HapticV1alpha1().HAProxyCfgs(firstFleet)
	err = retry.RetryOnConflict(retry.DefaultRetry, func() error {
		config, err := configs.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		config.Spec.Content += damage
		_, err = configs.Update(ctx, config, metav1.UpdateOptions{})
		return err
	})
	if err != nil {
		return err
	}
	return owncluster.Poll(ctx, "waiting for the repair of "+name, soakStepTimeout, func(ctx context.Context) error {
		config, err := configs.Get(ctx, name, metav1.GetOptions{})
		if err == nil && strings.HasSuffix(config.Spec.Content, damage) {
			return errors.New("it is still damaged")
		}
		return err
	})
}
