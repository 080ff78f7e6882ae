//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// Both Leases are deleted ten times in one minute.
const (
	deletions        = 10
	deletionInterval = 6 * time.Second
)

// startedTerm matches the message that a controller logs when it becomes the leader.
var startedTerm = regexp.MustCompile(`"Started leadership term".* epoch=(\d+)`)

// TestLeaseDeletion_EpochsNeverRepeatOrDecrease deletes both Leases repeatedly and deploys a new
// release each time. No two terms may share an epoch, no agent's epoch floor may decrease, and the
// last release must be served.
func TestLeaseDeletion_EpochsNeverRepeatOrDecrease(t *testing.T) {
	s := newScenario(t)
	check := s.monitorEpochs()
	ticker := time.NewTicker(deletionInterval)
	defer ticker.Stop()
	release := ""
	for i := range deletions {
		release = fmt.Sprintf("v%d", i+2)
		s.deleteLeases()
		s.setInput("release", release)
		<-ticker.C
	}
	s.awaitRelease(release, 2)
	s.settle()
	check()
	terms := map[string]string{}
	for _, pod := range s.pods.active(controllerName) {
		log, err := owncluster.Log(t.Context(), s.core.CoreV1(), pod, corev1.PodLogOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, term := range startedTerm.FindAllStringSubmatch(log, -1) {
			if epoch := term[1]; terms[epoch] != "" {
				t.Errorf("%s and %s both started a term with epoch %s", terms[epoch], pod.Name, epoch)
			}
			terms[term[1]] = pod.Name
		}
	}
	t.Logf("%d deletions caused %d terms", deletions, len(terms))
	if len(terms) < 2 {
		t.Error("deleting the Leases never started a new term")
	}
}

// deleteLeases deletes the leader-election Lease and the retained-state Lease. A Lease that has
// not been recreated yet is ignored.
func (s *scenario) deleteLeases() {
	s.t.Helper()
	for _, name := range []string{templateName + "-leader", checkpoint.RetainedStateLeaseName(templateName)} {
		err := s.core.CoordinationV1().Leases(s.namespace).Delete(s.t.Context(), name, metav1.DeleteOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			s.t.Fatal(err)
		}
	}
}

// monitorEpochs polls the epoch floor of every agent until check is called. check fails the test
// if a floor ever decreased.
func (s *scenario) monitorEpochs() (check func()) {
	ctx, stop := context.WithCancel(s.t.Context())
	highest := map[types.UID]uint64{}
	decreases := []string{}
	responses := 0
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(4 * poll)
		defer ticker.Stop()
		for ctx.Err() == nil {
			for _, pod := range s.pods.active(proxyName) {
				state, err := s.agentState(ctx, pod)
				if err != nil {
					continue // the agent is starting, terminating or busy
				}
				responses++
				if state.EpochFloor < highest[pod.UID] {
					decreases = append(decreases, fmt.Sprintf("%s from %d to %d", pod.Name, highest[pod.UID], state.EpochFloor))
				}
				highest[pod.UID] = state.EpochFloor
			}
			select {
			case <-ctx.Done():
			case <-ticker.C:
			}
		}
	})
	s.t.Cleanup(func() { stop(); running.Wait() })
	return func() {
		s.t.Helper()
		stop()
		running.Wait()
		s.t.Logf("epochs: %d responses from %d agents", responses, len(highest))
		if len(decreases) > 0 || responses == 0 {
			s.t.Errorf("epoch floors decreased, or no agent responded: %v", decreases)
		}
	}
}
