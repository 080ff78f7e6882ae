//go:build integration

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// slowPublishing sets a publish interval longer than the test, so in strict mode a receipt is only
// stored when the leader drains. In the default mode, it may be stored before that.
const slowPublishing = `[{"op": "replace", "path": "/spec/dataplane/configPublishInterval", "value": "5m"}]`

func TestRetainedConfigurationAfterRecentDeployment(t *testing.T) {
	s := newScenario(t, slowPublishing)
	first := s.awaitCheckpoint()
	proxies := s.pods.active(proxyName)
	leader := s.awaitLeader(nil)
	// The leader has the HTTP resource cached and can still deploy. Its successor has never
	// fetched it and cannot, so only the drain can store a new checkpoint.
	s.blockSource()
	s.restartStandby()

	s.setInput("release", "v2")
	s.awaitRelease("v2", 2)
	intent, err := s.intent(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if intent.Checksum == first.Spec.Checksum {
		t.Fatal("the intent still names the first release")
	}
	if _, err := s.intendedCheckpoint(t.Context()); err == nil && s.template.Spec.Recovery.Strict {
		t.Fatal("the receipt is already stored; the publish throttle should have delayed it")
	}
	deleted := time.Now()
	s.deletePod(leader, nil)
	s.await("the drain has stored the receipt", func(ctx context.Context) error {
		_, err := s.intendedCheckpoint(ctx)
		return err
	})
	recordTiming(t, "leader deleted → its last receipt stored", time.Since(deleted))
	next := s.awaitLeader(leader)
	recordTiming(t, "leader deleted → next leader seen", time.Since(deleted))
	// Scale up only now, because a draining leader still applies its own output to new pods.
	s.scale(proxyDeployment, 3)
	added := s.awaitNewProxy(proxies)
	ready := s.awaitServing(added, "v2")
	recordTiming(t, "leader deleted → replacement Ready", ready.Sub(deleted))
	s.recordRecoveryTimings(next, added)
	s.awaitEvent(eventActive, intent.Checksum, s.source.cause())
	s.await("the lease reports that a checkpoint is in use", func(ctx context.Context) error { return s.wantActive(ctx, intent.Checksum) })
}

func TestLeaderChangeReloadsNothing(t *testing.T) {
	s := newScenario(t)
	proxies := s.pods.active(proxyName)
	for _, tc := range []struct {
		how   string
		grace *int64
	}{{"stopped", nil}, {"killed", new(int64)}} {
		published := s.publication()
		before := withoutNoop(s.snapshots(proxies))
		leader := s.awaitLeader(nil)
		began := time.Now()
		s.deletePod(leader, tc.grace)
		next := s.awaitLeader(leader)
		s.awaitServedBy(next)
		recordTiming(t, "leader "+tc.how+" → new leader has synced every pod", time.Since(began))
		if diff := cmp.Diff(before, withoutNoop(s.snapshots(proxies))); diff != "" {
			t.Errorf("leader %s: pods changed (-before +after):\n%s", tc.how, diff)
		}
		if diff := cmp.Diff(published, s.publication()); diff != "" {
			t.Errorf("leader %s: the published objects changed (-before +after):\n%s", tc.how, diff)
		}
		if err := errors.Join(s.wantSample(t.Context(), next, gauge+" 0"), s.wantActive(t.Context(), "")); err != nil {
			t.Errorf("leader %s: %v", tc.how, err)
		}
		s.await("two controllers are ready", func(context.Context) error { return s.pods.allReady(controllerName, 2) })
	}
}

// awaitServedBy waits until the leader has applied its own output to both proxies.
func (s *scenario) awaitServedBy(leader *corev1.Pod) {
	s.t.Helper()
	served := regexp.MustCompile(`(?m)^holdfast_controller_deployments_total\{outcome="(noop|served)"\} ([2-9]|\d\d+)$`)
	s.await("the leader has deployed to both proxies", func(ctx context.Context) error {
		metrics, err := s.getFromController(ctx, leader, "/metrics")
		if err == nil && !served.MatchString(metrics) {
			err = fmt.Errorf("deployments are %q, want two", owncluster.Samples(metrics, "holdfast_controller_deployments_total"))
		}
		return err
	})
}
