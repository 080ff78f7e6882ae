package publish

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func statusFor(o *checkpoint.Output, pod string) v1alpha1.PodDeploymentStatus {
	e := entryFor(o, pod)
	return v1alpha1.PodDeploymentStatus{
		PodName: e.PodName, PodUID: e.PodUID, PodRuntimeID: e.PodRuntimeID, Checksum: e.Checksum,
		AppliedPlanID: e.AppliedPlanID, RunningPlanID: e.RunningPlanID, Mode: e.Mode,
	}
}

// podUIDs maps pod names to the UIDs that entryFor gives them.
func podUIDs(pods ...string) map[string]string {
	living := map[string]string{}
	for _, pod := range pods {
		living[pod] = pod + "-uid"
	}
	return living
}

// startWithPods starts a publisher in strict mode whose pods have all reported output "a".
func startWithPods(t *testing.T, pods ...string) (*runningPublisher, *checkpoint.Output) {
	t.Helper()
	r := startPublisher(t, newStrictAPI(t), &fakeFence{})
	a := sampleOutput(t, "a")
	r.SetPods(podUIDs(pods...))
	r.deploy(a, 1)
	for _, pod := range pods {
		r.EnqueuePodStatus(statusFor(a, pod))
	}
	time.Sleep(time.Second)
	synctest.Wait()
	r.api.takeRequests()
	return r, a
}

// ordinaryMapKey returns the key of the ordinary output's map.
func ordinaryMapKey(api *testServer) objectKey {
	cfg := read[v1alpha1.HAProxyCfg](api, ordinaryKey)
	return objectKey{v1alpha1.KindMapFile, cfg.Status.AuxiliaryFiles.MapFiles[0].Name}
}

// appliedKinds returns the sorted kinds of the objects to which entries were applied.
func appliedKinds(requests []request) []string {
	var kinds []string
	for _, r := range requests {
		if r.Verb == "apply" && !r.Failed {
			kinds = append(kinds, r.Kind)
		}
	}
	slices.Sort(kinds)
	return kinds
}

func TestPodStatus_IdenticalReportUpdatesOnlyTheOutput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, a := startWithPods(t, "pod-1", "pod-2")
		defer r.stop()
		wantEntries(t, r.api, "pod-1", "pod-2")
		r.EnqueuePodStatus(statusFor(a, "pod-1"))
		time.Sleep(time.Second)
		synctest.Wait()
		if diff := cmp.Diff([]string{v1alpha1.KindCfg}, appliedKinds(r.api.takeRequests())); diff != "" {
			t.Errorf("applies of an identical report (-want +got):\n%s", diff)
		}
	})
}

// A resync applies an entry again only if the object no longer shows it. It compares the UID, the
// entry and the pod's managed fields.
func TestPodStatus_ResyncReappliesChangedEntries(t *testing.T) {
	t.Parallel()
	dropFirst := func(entries []v1alpha1.PodDeploymentStatus) []v1alpha1.PodDeploymentStatus {
		return slices.DeleteFunc(entries, func(e v1alpha1.PodDeploymentStatus) bool { return e.PodName == "pod-1" })
	}
	tests := []struct {
		name   string
		change func(t *testing.T, api *testServer)
		want   []string
	}{
		{name: "no change", change: func(*testing.T, *testServer) {}},
		{name: "entry removed from a file", want: []string{v1alpha1.KindMapFile}, change: func(_ *testing.T, api *testServer) {
			edit(api, ordinaryMapKey(api), func(o *v1alpha1.HAProxyMapFile) { o.Status.DeployedToPods = dropFirst(o.Status.DeployedToPods) })
		}},
		{name: "entry removed from the output", want: []string{v1alpha1.KindCfg}, change: func(_ *testing.T, api *testServer) {
			edit(api, ordinaryKey, func(o *v1alpha1.HAProxyCfg) { o.Status.DeployedToPods = dropFirst(o.Status.DeployedToPods) })
		}},
		{name: "entry modified on a file", want: []string{v1alpha1.KindMapFile}, change: func(_ *testing.T, api *testServer) {
			edit(api, ordinaryMapKey(api), func(o *v1alpha1.HAProxyMapFile) { o.Status.DeployedToPods[0].Checksum = "other" })
		}},
		{name: "entry taken over by another field manager", want: []string{v1alpha1.KindMapFile}, change: func(t *testing.T, api *testServer) {
			o := read[v1alpha1.HAProxyMapFile](api, ordinaryMapKey(api))
			entry := o.Status.DeployedToPods[0]
			// Let another manager co-own the entry, then make the pod's manager release it.
			target := api.clients(fakeapi.Admin).files[0].wrap(o)
			_, err := target.apply(context.Background(), entryPatch(target, entry), "other-manager")
			must(t, err)
			target.Object = read[v1alpha1.HAProxyMapFile](api, target.key())
			other := entry
			other.PodName = "pod-x"
			_, err = target.apply(context.Background(), entryPatch(target, other), managerOf("pod-1"))
			must(t, err)
		}},
		{name: "file recreated", want: []string{v1alpha1.KindMapFile, v1alpha1.KindMapFile}, change: func(_ *testing.T, api *testServer) {
			api.remove(ordinaryMapKey(api))
		}},
		{name: "unrelated label added", change: func(_ *testing.T, api *testServer) {
			edit(api, ordinaryMapKey(api), func(o *v1alpha1.HAProxyMapFile) { o.Labels["example.org/mine"] = "1" })
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, _ := startWithPods(t, "pod-1", "pod-2")
				defer r.stop()
				tc.change(t, r.api)
				time.Sleep(3 * time.Minute)
				synctest.Wait()
				if diff := cmp.Diff(tc.want, appliedKinds(r.api.takeRequests())); diff != "" {
					t.Errorf("applies during resyncs (-want +got):\n%s", diff)
				}
				wantEntries(t, r.api, "pod-1", "pod-2")
			})
		})
	}
}

func TestPodStatus_ResyncRunsWhileBlocked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, _ := startWithPods(t, "pod-1", "pod-2")
		defer r.stop()
		r.Block()
		edit(r.api, ordinaryMapKey(r.api), func(o *v1alpha1.HAProxyMapFile) { o.Status.DeployedToPods = nil })
		r.SetPods(podUIDs("pod-2"))
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		wantEntries(t, r.api, "pod-2")
	})
}

func TestPodStatus_NewLeaderAppliesAllEntriesOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, a := startWithPods(t, "pod-1", "pod-2")
		r.stop()
		next := startPublisher(t, r.api, &fakeFence{})
		defer next.stop()
		next.SetPods(podUIDs("pod-1", "pod-2"))
		next.deploy(a, 1)
		for range 3 {
			next.EnqueuePodStatus(statusFor(a, "pod-1"))
			next.EnqueuePodStatus(statusFor(a, "pod-2"))
			time.Sleep(time.Second)
			synctest.Wait()
		}
		counts := map[string]int{}
		for _, kind := range appliedKinds(next.api.takeRequests()) {
			counts[kind]++
		}
		want := map[string]int{
			v1alpha1.KindCfg: 6, v1alpha1.KindMapFile: 2, v1alpha1.KindGeneralFile: 2, v1alpha1.KindCRTListFile: 2,
		}
		if diff := cmp.Diff(want, counts); diff != "" {
			t.Errorf("applies of two pods that report three times (-want +got):\n%s", diff)
		}
	})
}

func TestPodStatus_RecreatedObjectGetsNoStaleEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, a := startWithPods(t, "pod-1")
		defer r.stop()
		key := ordinaryMapKey(r.api)
		o := read[v1alpha1.HAProxyMapFile](r.api, key)
		r.api.remove(key)
		o.ObjectMeta = metav1.ObjectMeta{Name: o.Name, Namespace: namespace, Labels: o.Labels, Annotations: o.Annotations, OwnerReferences: o.OwnerReferences}
		o.Status = v1alpha1.AuxiliaryFileStatus{}
		r.api.create(o)
		r.SetPods(podUIDs("pod-1", "pod-2"))
		r.EnqueuePodStatus(statusFor(a, "pod-2"))
		time.Sleep(time.Second)
		synctest.Wait()
		if got := read[v1alpha1.HAProxyMapFile](r.api, key).Status.DeployedToPods; len(got) > 0 {
			t.Errorf("entries %v on an object that was not published", got)
		}
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		wantEntries(t, r.api, "pod-1", "pod-2")
	})
}

func TestPodStatus_RemovesDeletedPodsButKeepsReceipts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, a := startWithPods(t, "pod-1", "pod-2")
		defer r.stop()
		step := func(living map[string]string, want ...string) {
			t.Helper()
			r.SetPods(living)
			time.Sleep(time.Second)
			synctest.Wait()
			wantEntries(t, r.api, want...)
		}
		step(podUIDs("pod-2"), "pod-2")
		r.EnqueuePodStatus(statusFor(a, "pod-1")) // A report that was in flight when the pod was deleted.
		step(podUIDs("pod-2"), "pod-2")
		step(map[string]string{"pod-2": "another-uid"})
		cfg := read[v1alpha1.HAProxyCfg](r.api, checkpointKey(t, r.api, 0))
		if got := cfg.Status.DeployedToPods; len(got) != 1 || got[0].PodName != "pod-1" {
			t.Errorf("entries of the checkpoint are %v, want pod-1's receipt", got)
		}
	})
}

func TestPodStatus_RejectedEntryDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, a := startWithPods(t, "pod-1")
		defer r.stop()
		bad := statusFor(a, "pod-0")
		bad.Mode = "unheard-of"
		r.SetPods(podUIDs("pod-0", "pod-1", "pod-2"))
		r.EnqueuePodStatus(bad)
		r.EnqueuePodStatus(statusFor(a, "pod-2"))
		time.Sleep(3 * time.Minute)
		r.EnqueuePodStatus(bad)
		time.Sleep(time.Minute)
		synctest.Wait()
		refused := 0
		for _, q := range r.api.takeRequests() {
			if q.Verb == "apply" && q.Failed {
				refused++
			}
		}
		if refused != 1 {
			t.Errorf("%d rejected applies, want 1", refused)
		}
		// Check only the output: entries on files have no mode, so pod-0's are accepted there.
		if got := names(read[v1alpha1.HAProxyCfg](r.api, ordinaryKey).Status.DeployedToPods); !slices.Equal(got, []string{"pod-1", "pod-2"}) {
			t.Errorf("entries for %v, want pod-1 and pod-2", got)
		}
	})
}

func TestEnqueuePodStatus_LimitsError(t *testing.T) {
	t.Parallel()
	p := New(Settings{}, Clients{}, nil, nil, nil)
	p.EnqueuePodStatus(v1alpha1.PodDeploymentStatus{PodName: "p", LastError: strings.Repeat("e", 1000)})
	if got := len(p.entries["p"].LastError); got != maxErrorBytes {
		t.Errorf("the error has %d bytes, want %d", got, maxErrorBytes)
	}
}

func TestPodStatus_NotAppliedWhenFenced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fakeFence{}
		r := startPublisher(t, newAPI(t), f)
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		time.Sleep(time.Second)
		f.set(func(f *fakeFence) { f.endAt = 1 })
		r.api.takeRequests()
		r.SetPods(podUIDs("pod-1"))
		r.EnqueuePodStatus(statusFor(sampleOutput(t, "a"), "pod-1"))
		time.Sleep(time.Hour)
		synctest.Wait()
		wantNoWrites(t, r.api)
	})
}

func names(entries []v1alpha1.PodDeploymentStatus) []string {
	var found []string
	for _, entry := range entries {
		found = append(found, entry.PodName)
	}
	slices.Sort(found)
	return found
}

// wantEntries checks that the ordinary output and its map have entries for exactly these pods.
func wantEntries(t *testing.T, api *testServer, pods ...string) {
	t.Helper()
	cfg := read[v1alpha1.HAProxyCfg](api, ordinaryKey)
	if diff := cmp.Diff(pods, names(cfg.Status.DeployedToPods)); diff != "" {
		t.Errorf("entries on the output (-want +got):\n%s", diff)
	}
	o := read[v1alpha1.HAProxyMapFile](api, ordinaryMapKey(api))
	if diff := cmp.Diff(pods, names(o.Status.DeployedToPods)); diff != "" {
		t.Errorf("entries on %s (-want +got):\n%s", o.Name, diff)
	}
	for _, entry := range o.Status.DeployedToPods {
		if entry.Checksum != o.Spec.Checksum || entry.Mode != "" {
			t.Errorf("entry on a file = %+v", entry)
		}
	}
}

// ADR-0031: a failed read must neither hold back entries nor hide a removed one.
func TestPodStatus_FailedReadAppliesUnverified(t *testing.T) {
	t.Parallel()
	// More entries than one step may write.
	var pods []string
	for i := range maxAppliesPerStep + 1 {
		pods = append(pods, fmt.Sprintf("pod-%02d", i))
	}
	for name, fails := range map[string]func(request) bool{
		"another kind":    func(q request) bool { return q.Verb == "list" && q.Kind == v1alpha1.KindCRTListFile },
		"the file's kind": func(q request) bool { return q.Verb == "list" && q.Kind == v1alpha1.KindMapFile },
		"every kind":      func(q request) bool { return !q.writes() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pods := pods
				if name != "every kind" {
					pods = pods[:2]
				}
				r, a := startWithPods(t, pods...)
				defer r.stop()
				key := ordinaryMapKey(r.api)
				r.api.setHooks(func(q request) error {
					if q.Client != fakeapi.Admin && fails(q) {
						return apierrors.NewInternalError(errors.New("the read failed"))
					}
					return nil
				}, nil)
				edit(r.api, key, func(o *v1alpha1.HAProxyMapFile) { o.Status.DeployedToPods = nil })
				time.Sleep(verifyInterval + 5*time.Second)
				synctest.Wait()
				if got := read[v1alpha1.HAProxyMapFile](r.api, key).Status.DeployedToPods; len(got) != len(pods) {
					t.Errorf("the map has %d entries after a resync, want %d", len(got), len(pods))
				}

				r.api.takeRequests()
				failed := statusFor(a, pods[0])
				failed.LastError = "new error"
				r.EnqueuePodStatus(failed)
				time.Sleep(2 * entryBatchDelay)
				synctest.Wait()
				if got := read[v1alpha1.HAProxyCfg](r.api, ordinaryKey).Status.DeployedToPods; !slices.ContainsFunc(got, func(e v1alpha1.PodDeploymentStatus) bool {
					return e.LastError == failed.LastError
				}) {
					t.Error("the pod's new error was not written")
				}
				if diff := cmp.Diff([]string{v1alpha1.KindCfg}, appliedKinds(r.api.takeRequests())); diff != "" {
					t.Errorf("applies between two resyncs (-want +got):\n%s", diff)
				}
			})
		})
	}
}
