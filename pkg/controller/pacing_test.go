package controller

import (
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// storedWrites counts what etcd would store, by resource. Every write stores its whole object.
type storedWrites struct {
	mu            sync.Mutex
	writes, bytes map[string]int
}

func (in *installation) countWrites() *storedWrites {
	w := &storedWrites{writes: map[string]int{}, bytes: map[string]int{}}
	in.server.Observe(func(c fakeapi.Change) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if c.Type != "DELETED" {
			w.writes[c.GVR.Resource]++
			w.bytes[c.GVR.Resource] += len(c.JSON)
		}
	})
	return w
}

// take returns the counts and resets them.
func (w *storedWrites) take() (writes, bytes map[string]int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	writes = w.writes
	bytes = w.bytes
	w.writes = map[string]int{}
	w.bytes = map[string]int{}
	return writes, bytes
}

func (in *installation) ordinaryOutput() *v1alpha1.HAProxyCfg {
	in.t.Helper()
	cfg, err := in.haptic.HapticV1alpha1().HAProxyCfgs(namespace).Get(in.t.Context(), checkpoint.OrdinaryName(tplName), metav1.GetOptions{})
	in.must(err)
	return cfg
}

// expectShown checks that the ordinary output and the entries of all pods show the intended output.
func (s *churnScenario) expectShown(when string) {
	s.t.Helper()
	ordinary := s.ordinaryOutput()
	want := s.intent().Checksum
	if ordinary.Spec.Checksum != want || len(ordinary.Status.DeployedToPods) != s.pods {
		s.t.Errorf("%s, the ordinary output is %s with %d entries, want %s with %d", when, ordinary.Spec.Checksum, len(ordinary.Status.DeployedToPods), want, s.pods)
	}
	for _, entry := range ordinary.Status.DeployedToPods {
		if entry.Checksum != want {
			s.t.Errorf("%s, the entry of %s shows %s, want %s", when, entry.PodName, entry.Checksum, want)
		}
	}
}

// runPacingScenario runs test with pods that change servers without a reload.
func runPacingScenario(t *testing.T, strict bool, pods int, test func(t *testing.T, s *churnScenario)) {
	t.Helper()
	runChurnScenario(t, strict, func(t *testing.T, s *churnScenario) {
		all := []*proxyPod{s.pod}
		for range pods - 1 {
			all = append(all, s.addPod())
		}
		pass(90 * time.Second) // includes the resync that gives files their entries
		for _, pod := range all {
			pod.keepWorker()
		}
		test(t, s)
	})
}

func TestPacing_ServerChangesWriteOnlyLeases(t *testing.T) {
	for _, pods := range []int{1, 10} {
		runPacingScenario(t, false, pods, func(t *testing.T, s *churnScenario) {
			const changes, maxBytesPerChange = 35, 4 << 10
			counter := s.countWrites()
			s.churn(changes)
			writes, bytes := counter.take()
			// Each change records the intent once, and lasts for one renewal of the election Lease.
			const periodicReports = 5
			if writes["leases"] > 2*changes+2+periodicReports || bytes["leases"] > changes*maxBytesPerChange {
				t.Errorf("%d pods: %d changes wrote Leases %d times, with %d bytes", pods, changes, writes["leases"], bytes["leases"])
			}
			maps.DeleteFunc(writes, func(resource string, _ int) bool { return resource == "leases" })
			if diff := cmp.Diff(map[string]int{}, writes); diff != "" {
				t.Errorf("%d pods: other writes (-want +got):\n%s", pods, diff)
			}
			pass(10 * time.Second)
			s.expectShown("after a pause")
		})
	}
}

func TestPacing_EndsWithOtherChanges(t *testing.T) {
	runPacingScenario(t, false, 2, func(t *testing.T, s *churnScenario) {
		before := s.ordinaryOutput().Spec.Checksum
		s.churn(3)
		s.setSite("shop/shop", "new")
		s.churn(6) // longer than the publish interval
		ordinary := s.ordinaryOutput()
		if !strings.Contains(ordinary.Spec.Content, "shop_shop") {
			t.Errorf("the ordinary output lacks the new route:\n%s", ordinary.Spec.Content)
		}
		for _, entry := range ordinary.Status.DeployedToPods {
			if entry.Checksum == before {
				t.Errorf("the entry of %s still shows the output from before the new route", entry.PodName)
			}
		}
	})
}

func TestPacing_OutputIsVerifiedAndAtMostFiveMinutesOld(t *testing.T) {
	runPacingScenario(t, false, 1, func(t *testing.T, s *churnScenario) {
		churnFor := func(d time.Duration) {
			for range d / (8 * time.Second) {
				s.churn(1)
				pass(6 * time.Second)
			}
		}
		published := s.ordinaryOutput()
		tampered := published.DeepCopy()
		tampered.Spec.Content = "tampered"
		_, err := s.haptic.HapticV1alpha1().HAProxyCfgs(namespace).Update(t.Context(), tampered, metav1.UpdateOptions{})
		s.must(err)
		churnFor(80 * time.Second)
		if diff := cmp.Diff(published.Spec, s.ordinaryOutput().Spec); diff != "" {
			t.Errorf("the repaired output (-want +got):\n%s", diff)
		}
		churnFor(224 * time.Second)
		if got := s.ordinaryOutput(); got.Spec.Checksum == published.Spec.Checksum || got.Status.DeployedToPods[0].Checksum == published.Spec.Checksum {
			t.Errorf("after five minutes, the output is %s and its entries are %+v", got.Spec.Checksum, got.Status.DeployedToPods)
		}
	})
}

// ADR-0031 publishes every output, limited only by the publish interval.
func TestPacing_StrictModeHasNone(t *testing.T) {
	runPacingScenario(t, true, 1, func(t *testing.T, s *churnScenario) {
		before := s.ordinaryOutput().Spec.Checksum
		s.churn(3, func() {
			if got := s.ordinaryOutput(); got.Spec.Checksum == before || got.Status.DeployedToPods[0].Checksum != s.intent().Checksum {
				t.Errorf("change %d: the output is %s and its entries are %+v", s.changes, got.Spec.Checksum, got.Status.DeployedToPods)
			}
		})
	})
}
