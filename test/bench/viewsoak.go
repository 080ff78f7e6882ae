package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/util/typedinformer"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// soakInterval is the mean delay between two changes.
	soakInterval = 100 * time.Millisecond
	// soakRestartInterval is the time between API server restarts. A short soak uses a shorter
	// interval, so that it still has two restarts.
	soakRestartInterval = time.Minute
	// On average, one in soakDeletes changes deletes a checkpoint. That is often enough for a
	// short soak to include deletions.
	soakDeletes = 20
	// soakSettleTimeout is how long the views have to converge after the last change.
	soakSettleTimeout = 2 * time.Minute
)

// measureViewSoak makes random changes while it restarts the API server. It then checks that an
// informer's cache matches the expected state.
func measureViewSoak(ctx context.Context, c *cluster, s settings, r *report) error {
	if err := c.prepareNamespace(ctx, largeNamespace, largeShape); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t, err := c.newTampering(ctx)
	if err != nil {
		return err
	}
	victims, err := t.victims(ctx, len(t.checkpoints))
	if err != nil {
		return err
	}
	informer := typedinformer.New(c.stored.RetainedV1alpha1().RetainedCheckpoints(largeNamespace), &views.RetainedCheckpoint{}, "")
	var informing sync.WaitGroup
	informing.Go(func() { informer.RunWithContext(ctx) })
	defer informing.Wait()
	defer cancel()
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		return errors.New("the informer never synced")
	}
	soak := &viewSoak{c: c, victims: victims, rand: rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0)), deleted: map[string]bool{}}
	if err := soak.run(ctx, s.soak); err != nil {
		return err
	}
	if soak.restarts == 0 || len(soak.deleted) == 0 {
		return fmt.Errorf("soak of %s was too short: %d restarts, %d deleted checkpoints", s.soak, soak.restarts, len(soak.deleted))
	}
	err = owncluster.Poll(ctx, "the informer cache to match the expected state", soakSettleTimeout, func(ctx context.Context) error {
		return soak.compare(ctx, informer.GetStore())
	})
	if err != nil {
		return err
	}
	logf("  %s: %d file changes, %d deleted checkpoints, %d restarts; the informer cache matches the expected state", s.soak, soak.flips, len(soak.deleted), soak.restarts)
	r.add(target{name: "soak-differences", value: 0, bound: 0, relation: equal})
	return nil
}

// viewSoak tracks the changes made during the soak-views benchmark.
type viewSoak struct {
	c       *cluster
	victims []*victim
	rand    *rand.Rand
	deleted map[string]bool
	flips   int
	// restarts counts the API server restarts.
	restarts int
}

// run changes objects concurrently with the restarts, so that some changes happen while the API
// server is down.
func (k *viewSoak) run(ctx context.Context, duration time.Duration) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return k.restartRepeatedly(ctx, duration) })
	group.Go(func() error {
		started := time.Now()
		p := progress{what: "seconds of soaking", total: int(duration.Seconds())}
		for time.Since(started) < duration {
			if err := k.changeRandomly(ctx); err != nil {
				return err
			}
			p.update(int(time.Since(started).Seconds()))
			if err := wait(ctx, time.Duration(k.rand.Int64N(int64(2*soakInterval)))); err != nil {
				return err
			}
		}
		return nil
	})
	return group.Wait()
}

// restartRepeatedly alternates between killing the API server and restarting it gracefully.
func (k *viewSoak) restartRepeatedly(ctx context.Context, duration time.Duration) error {
	life := min(soakRestartInterval, duration/3)
	started := time.Now()
	for time.Since(started)+life < duration {
		if err := wait(ctx, life); err != nil {
			return err
		}
		end := k.c.kill
		if k.restarts%2 == 1 {
			end = k.c.restart
		}
		if err := end(ctx, largeNamespace); err != nil {
			return err
		}
		k.restarts++
	}
	return nil
}

// changeRandomly corrupts or repairs a random file. Occasionally it deletes a checkpoint instead.
func (k *viewSoak) changeRandomly(ctx context.Context) error {
	v := k.victims[k.rand.IntN(len(k.victims))]
	switch {
	case k.deleted[v.checkpoint]:
		return nil
	case k.rand.IntN(soakDeletes) == 0 && len(k.deleted) < len(k.victims)/2:
		err := k.c.stored.HapticV1alpha1().HAProxyCfgs(largeNamespace).Delete(ctx, v.storedName, metav1.DeleteOptions{})
		if err != nil {
			return fmt.Errorf("deleting checkpoint %s: %w", v.storedName, err)
		}
		k.deleted[v.checkpoint] = true
		return nil
	}
	k.flips++
	return k.c.flip(ctx, v)
}

// compare checks that each view has the expected verdict, and that the informer cache equals a
// fresh list, including resourceVersions.
func (k *viewSoak) compare(ctx context.Context, store cache.Store) error {
	list, err := k.c.stored.RetainedV1alpha1().RetainedCheckpoints(largeNamespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("listing the views: %w", err)
	}
	held := map[string]*views.RetainedCheckpoint{}
	want := map[string]metav1.ConditionStatus{}
	got := map[string]metav1.ConditionStatus{}
	for _, obj := range store.List() {
		v, ok := obj.(*views.RetainedCheckpoint)
		if !ok {
			return fmt.Errorf("the store holds a %T", obj)
		}
		held[v.Name] = v
	}
	for _, v := range k.victims {
		if !k.deleted[v.checkpoint] {
			want[v.checkpoint] = metav1.ConditionTrue
			if v.tampered {
				want[v.checkpoint] = metav1.ConditionFalse
			}
		}
	}
	listed := map[string]*views.RetainedCheckpoint{}
	for i := range list.Items {
		v := &list.Items[i]
		listed[v.Name] = v
		got[v.Name] = meta.FindStatusCondition(v.Status.Conditions, views.ConditionVerified).Status
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("verdicts (-want +listed):\n%s", diff)
	}
	if diff := cmp.Diff(listed, held); diff != "" {
		return fmt.Errorf("objects (-listed +informer cache):\n%s", diff)
	}
	return nil
}
