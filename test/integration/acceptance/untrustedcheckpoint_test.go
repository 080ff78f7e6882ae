//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

func TestRetainedConfigurationFreshness(t *testing.T) {
	s := newScenario(t)
	s.release("v2", 2)
	ordinary, err := s.ordinary(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	pointers := ordinary.Status.RetainedConfigs
	if len(pointers) < 2 {
		t.Fatalf("%d pointers, want the newest and its predecessor", len(pointers))
	}
	newer := pointers[0]
	older := pointers[1]
	proxies := s.pods.active(proxyName)
	untouched := s.snapshots(proxies)

	s.blockSource()
	s.restartControllers(func() { s.setPointers(older) })
	s.scale(proxyDeployment, 3)
	added := s.awaitNewProxy(proxies)
	s.awaitRepeatedRefusal(added, "NoCheckpoint", newer.Checksum)

	// Recovery must find the intended checkpoint even if its pointer is not the first.
	began := time.Now()
	s.setPointers(older, newer)
	published := s.publication()
	recordTiming(t, "pointer restored → replacement Ready", s.awaitServing(added, "v2").Sub(began))
	s.awaitEvent(eventActive, newer.Checksum, s.source.cause())
	s.checkUntouched(proxies, untouched, published)
}

func TestRetainedConfigurationTampering(t *testing.T) {
	s := newScenario(t)
	checkpoint := s.awaitCheckpoint()
	proxies := s.pods.active(proxyName)
	untouched := s.snapshots(proxies)

	s.blockSource()
	s.restartControllers(func() { s.setContent(checkpoint.Name, checkpoint.Spec.Content+"# tampered\n") })
	s.scale(proxyDeployment, 3)
	added := s.awaitNewProxy(proxies)
	s.awaitRepeatedRefusal(added, "CheckpointDamaged", checkpoint.Spec.Checksum, checkpoint.Name)
	if diff := cmp.Diff(untouched, s.snapshots(proxies)); diff != "" {
		t.Errorf("configured pods changed (-before +after):\n%s", diff)
	}

	began := time.Now()
	s.setContent(checkpoint.Name, checkpoint.Spec.Content)
	recordTiming(t, "bytes restored → replacement Ready", s.awaitServing(added, firstRelease).Sub(began))
}

// awaitRepeatedRefusal waits until the leader has reported why recovery starts no pod and has
// refused at least twice. The pod must still be an untouched bootstrap pod.
func (s *scenario) awaitRepeatedRefusal(pod *corev1.Pod, reason string, substrings ...string) {
	s.t.Helper()
	leader := s.awaitLeader(nil)
	text := s.awaitEvent(eventUnavailable, append(substrings, reason, s.source.cause())...)
	s.t.Logf("event: %s", text)
	s.await("the leader refused more than once", func(ctx context.Context) error {
		metrics, err := s.getFromController(ctx, leader, "/metrics")
		if err != nil {
			return err
		}
		found := regexp.MustCompile(`refusals_total\{reason="` + reason + `"\} (\d+)`).FindStringSubmatch(metrics)
		if found == nil {
			return fmt.Errorf("no refusal for %s", reason)
		}
		if n, err := strconv.Atoi(found[1]); err != nil || n < 2 {
			return fmt.Errorf("%s refusals, want at least 2", found[1])
		}
		return s.wantSample(ctx, leader, gauge+" 0")
	})
	s.wantUntouchedBootstrap(s.awaitBootstrap(pod)) // a refusal does not imply that the agent has started
}
