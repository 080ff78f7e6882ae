package routefeed

import (
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// readyPod returns a Ready proxy that was seen with the given outputs.
func readyPod(uid string, checksums ...string) inventory.PodOutput {
	return inventory.PodOutput{UID: uid, Ready: true, Checksums: checksums}
}

// deploy observes the fleet "edge" with its pods. trail lists the outputs before the intended one.
func (w *world) deploy(o inventory.Observation, trail fencing.AccessTrail, pods ...inventory.PodOutput) {
	o.Intent.AccessTrail = trail
	o.Pods = pods
	w.observe("edge", o)
}

func (w *world) deleteIngress(name string) {
	w.must(w.cluster.NetworkingV1().Ingresses("web").Delete(w.Context(), name, metav1.DeleteOptions{}))
}

// changeThreeOfFour returns the fleet before and after an edit, a deletion and a creation.
func (w *world) changeThreeOfFour() (before, after inventory.Observation) {
	same := w.apply("web/same", "edge", "")
	before = w.store("edge", "1", same, w.apply("web/old", "edge", ""), w.apply("web/edited", "edge", office))
	w.deleteIngress("old")
	after = w.store("edge", "2", same, w.apply("web/new", "edge", ""), w.apply("web/edited", "edge", ""))
	return before, after
}

var (
	partlyDeployed = []string{
		"edited edge Pending Public Progressing", "new edge Pending Public Progressing",
		"old edge Removing Public Progressing", "same edge Served Public",
	}
	fullyDeployed = []string{"edited edge Served Public", "new edge Served Public", "same edge Served Public"}
)

func TestFeed_ChangeWaitsForEveryReadyProxy(t *testing.T) {
	for name, tc := range map[string]struct {
		// frozen replaces the pod that still runs output 1.
		frozen []inventory.PodOutput
		want   []string
	}{
		"it stays frozen":              {[]inventory.PodOutput{readyPod("b", "1")}, partlyDeployed},
		"a new leader cannot reach it": {[]inventory.PodOutput{readyPod("b")}, partlyDeployed},
		"it catches up":                {[]inventory.PodOutput{readyPod("b", "2")}, fullyDeployed},
		"only the report is outdated":  {[]inventory.PodOutput{readyPod("b", "1", "2")}, fullyDeployed},
		"it becomes NotReady":          {[]inventory.PodOutput{{UID: "b", Checksums: []string{"1"}}}, fullyDeployed},
		"it is deleted":                {nil, fullyDeployed},
		"an unverified pod follows it": {[]inventory.PodOutput{readyPod("c")}, fullyDeployed},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, "", func(w *world) {
				before, after := w.changeThreeOfFour()
				w.deploy(before, "", readyPod("a", "1"), readyPod("b", "1"))
				w.deploy(after, "1;", readyPod("a", "2"), readyPod("b", "1"))
				w.expect("", partlyDeployed...)
				for _, name := range []string{"new", "old"} {
					if s := w.cache.Peek("web", name).Status; !strings.Contains(s.Explanation(), "not every proxy has this change") {
						w.Errorf("%s is explained with %q", name, s.Explanation())
					}
				}

				w.deploy(after, "1;", append(tc.frozen, readyPod("a", "2"))...)
				w.expect("", tc.want...)
			})
		})
	}
}

func TestFeed_OutdatedProxyCountsWhenItIsReadyAgain(t *testing.T) {
	run(t, "", func(w *world) {
		before, after := w.changeThreeOfFour()
		w.deploy(before, "", readyPod("a", "1"), readyPod("b", "1"))
		w.deploy(after, "1;", readyPod("a", "2"), inventory.PodOutput{UID: "b", Checksums: []string{"1"}})
		w.expect("", fullyDeployed...)

		w.deploy(after, "1;", readyPod("a", "2"), readyPod("b", "1"))
		w.expect("", partlyDeployed...)
	})
}

func TestFeed_RestartFindsWhatOutdatedProxyServes(t *testing.T) {
	run(t, "", func(w *world) {
		before, after := w.changeThreeOfFour()
		after.Checkpoints = slices.Concat(before.Checkpoints, after.Checkpoints)
		w.deploy(after, "1;", readyPod("a", "2"), readyPod("b", "1"))
		w.expect("", partlyDeployed...)
	})
}

func TestFeed_EachChangeWaitsOnlyForItsOwnOutput(t *testing.T) {
	run(t, "", func(w *world) {
		same := w.apply("web/same", "edge", "")
		w.deploy(w.store("edge", "1", same, newIngress("web/old", "edge", "")), "", readyPod("b", "1"))
		first := w.apply("web/first", "edge", "")
		w.deploy(w.store("edge", "2", same, first), "1;", readyPod("b", "1"))
		last := w.store("edge", "4", same, first, w.apply("web/last", "edge", ""))
		w.deploy(last, "1;2;3;", readyPod("b", "1"))
		w.expect("status.state!=Served",
			"first edge Pending Public Progressing", "last edge Pending Public Progressing", "old edge Removing Public Progressing")

		// The outputs 3 and 5 have no checkpoint.
		w.deploy(last, "1;2;3;", readyPod("b", "3"))
		w.expect("status.state!=Served", "last edge Pending Public Progressing")
		last.Intent.Checksum = "6"
		w.deploy(last, "1;2;3;4;5;", readyPod("b", "5"))
		w.expect("status.state!=Served")
	})
}

func TestFeed_RevertedChangeDoesNotWaitForFrozenProxy(t *testing.T) {
	run(t, "", func(w *world) {
		original := w.store("edge", "1", w.apply("web/pay", "edge", ""))
		w.deploy(original, "", readyPod("b", "1"))
		w.deploy(w.store("edge", "2", w.apply("web/pay", "edge", office)), "1;", readyPod("b", "1"))
		w.apply("web/pay", "edge", "")
		w.deploy(original, "1;2;", readyPod("b", "1"))
		w.expect("", "pay edge Served Public")
	})
}

func TestFeed_IngressThatLeavesItsClassIsPendingAndNotRemoving(t *testing.T) {
	run(t, "", func(w *world) {
		w.deploy(w.store("edge", "1", w.apply("web/pay", "edge", "")), "", readyPod("b", "1"))
		w.apply("web/pay", "nginx", "")
		moved := w.store("edge", "2")
		w.deploy(moved, "1;", readyPod("b", "1"))
		w.expect("", "pay edge Pending Public Progressing")

		w.deploy(moved, "1;", readyPod("b", "2"))
		w.expect("")
	})
}

func TestFeed_RollbackWaitsForEveryReadyProxy(t *testing.T) {
	run(t, "", func(w *world) {
		pinned := w.store("edge", "1")
		w.deploy(w.store("edge", "2", w.apply("web/pay", "edge", "")), "1;", readyPod("b", "2"))
		pinned.Status.Pin = &views.Pin{Value: pinned.Status.Checkpoint}
		pinned.Intent.History = fencing.History{{Checksum: "1"}, {Checksum: "2"}, {Checksum: "1"}}
		w.deploy(pinned, "", readyPod("b", "2"))
		w.expect("", "pay edge Pending Public Pinned")

		w.deploy(pinned, "", readyPod("b", "1"))
		w.expect("", "pay edge Pending Unknown Pinned")
	})
}

func TestFeed_RolloutOfProxiesChangesNoView(t *testing.T) {
	run(t, "", func(w *world) {
		before, after := w.changeThreeOfFour()
		w.deploy(before, "", readyPod("a", "1"))
		w.deploy(after, "1;", readyPod("a", "1"))
		w.deploy(after, "1;", readyPod("a", "2"))
		version := w.expect("", fullyDeployed...)

		w.deploy(after, "1;", readyPod("a", "2"), readyPod("b"))
		w.deploy(after, "1;", readyPod("a"), readyPod("b", "canary"))
		w.deploy(after, "1;", readyPod("b", "2"))
		w.expectEvents(version)
	})
}

func TestFeed_OutdatedProxyShowsNextOwnerNothing(t *testing.T) {
	run(t, "", func(w *world) {
		w.deploy(w.store("edge", "1", newIngress("web/private", "edge", "")), "", readyPod("b", "1"))
		w.deploy(w.store("edge", "2"), "1;", readyPod("b", "1"))
		w.must(w.cluster.CoreV1().Namespaces().Delete(w.Context(), "web", metav1.DeleteOptions{}))
		w.expect("metadata.namespace=web")
		w.expect("metadata.namespace=web.deleted", "private edge Removing Public Progressing")
	})
}
