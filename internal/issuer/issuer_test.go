package issuer

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRun_PollsRarelyOnlyWhileAllIsWell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		aggregator := &fakeAggregator{start: time.Now(), reachable: true}
		registrar := aggregator.newRegistrar()
		h.reconciler.registrar = registrar
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { h.reconciler.run(ctx) })
		expectInterval := func(want time.Duration) {
			t.Helper()
			const secrets = 3
			time.Sleep(2 * settleTime)
			synctest.Wait()
			h.kube.ClearActions()
			time.Sleep(time.Minute)
			synctest.Wait()
			if got := len(h.kube.Actions()) / secrets; got != int(time.Minute/want) {
				t.Errorf("%d reconciles in a minute, want one every %s", got, want)
			}
		}

		expectInterval(idleInterval)
		aggregator.setReachable(false)
		expectInterval(syncInterval)
		aggregator.setReachable(true)
		expectInterval(idleInterval)

		namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: registrar.namespace, DeletionTimestamp: new(metav1.Now())}}
		if _, err := registrar.kube.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(syncInterval)
		synctest.Wait()
		aggregator.checkHistory(t, "created at 0s", "deleted at 9m3s")
	})
}
