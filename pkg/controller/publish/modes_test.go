package publish

import (
	"path"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// TestStrictMode repeats the tests of the requirements that hold in both modes. newAPI recognizes its name.
func TestStrictMode(t *testing.T) {
	t.Parallel()
	for _, test := range []func(*testing.T){
		TestReceipts_ScheduledReloadIsIgnored,
		TestCheckpoint_NotStoredWithoutReceipt,
		TestCheckpoint_IdenticalReceiptWritesNothing,
		TestCheckpoint_FailedReadBackIsNotPromoted,
		TestCheckpoint_PointersSurviveInterruptionAtAnyWrite,
		TestCheckpoint_Retention,
		TestCheckpoint_KeepsFirstReceipt,
		TestReceipts_OlderOutputDoesNotBecomeNewest,
		TestGC_KeepsObjectsOfOtherTemplates,
		TestGC_ReusedObjectsSurvivePausedCollector,
		TestGC_KeepsSharedFilesWhileReferencesAreUnknown,
		TestLegacyCheckpoint_FilesAreDeletedWithIt,
		TestFlush_BypassesThrottle,
		TestFlush_StopsAtDeadline,
		TestFlush_StoresNewestAndIntendedReceipts,
		TestDrainPublishesNothingAfterAnotherReplicaTookTheLease,
		TestBlock_CancelsPublicationInProgress,
		TestReceipts_SurviveBlockButNotEndOfTerm,
		TestPodStatus_NotAppliedWhenFenced,
		TestPodStatus_OmitsEntriesThatDoNotFit,
	} {
		name := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		t.Run(path.Base(name), test)
	}
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestPacing_WaitDependsOnBytesWritten(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		fileBytes int
		strict    bool
		want      time.Duration
	}{
		"small":                    {fileBytes: 10, want: time.Second},
		"medium":                   {fileBytes: 250_000, want: 4 * time.Second},
		"large":                    {fileBytes: 900_000, want: 10 * time.Second},
		"strict mode is turned on": {fileBytes: 10, strict: true, want: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startPublisher(t, newAPI(t), &fakeFence{})
				defer r.stop()
				text := randomText(tc.fileBytes)
				r.deploy(newOutput(t, "global\n", map[string]string{"files/a": text, "files/b": text}), 1)
				synctest.Wait()
				r.api.strict.Store(tc.strict)
				r.deploy(sampleOutput(t, "b"), 2)
				pass(tc.want - 900*time.Millisecond)
				if len(verifiedPointers(t, r.api)) != 1 {
					t.Error("the second checkpoint was stored too early")
				}
				pass(900 * time.Millisecond)
				if len(verifiedPointers(t, r.api)) != 2 {
					t.Errorf("the second checkpoint was not stored after %s", tc.want)
				}
			})
		})
	}
}

func TestPacing_CheckpointsKeepUpWithChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		pass(verifyInterval) // A verification has just run.
		r.deploy(sampleOutput(t, "b"), 2)
		synctest.Wait()
		wantPointers(t, r.api, "b", "a")
		if r.ordinary() != sampleOutput(t, "a").Checksum() {
			t.Error("the ordinary output did not keep its interval")
		}

		pass(30 * time.Second)
		r.api.takeRequests()
		r.deploy(sampleOutput(t, "c"), 3)
		synctest.Wait()
		requests := r.api.takeRequests()
		if first := requests[slices.IndexFunc(requests, request.writes)]; first.Name != checkpointKey(t, r.api, 0).name {
			t.Errorf("the first write is %+v, want that of the checkpoint", first)
		}
	})
}

func TestPodStatus_DefaultModeWritesOnceForAllPods(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pods := []string{"pod-1", "pod-2", "pod-3"}
		r, a := startWithPods(t, pods...)
		defer r.stop()
		report := func(lastError string) {
			t.Helper()
			var want []v1alpha1.PodDeploymentStatus
			for _, pod := range pods {
				entry := statusFor(a, pod)
				entry.LastError = lastError
				r.EnqueuePodStatus(entry)
				want = append(want, entry)
			}
			pass(2 * verifyInterval)
			if diff := cmp.Diff(want, read[v1alpha1.HAProxyCfg](r.api, ordinaryKey).Status.DeployedToPods); diff != "" {
				t.Errorf("entries (-want +got):\n%s", diff)
			}
		}
		r.api.strict.Store(false)
		pass(verifyInterval)
		if got := read[v1alpha1.HAProxyMapFile](r.api, ordinaryMapKey(r.api)).Status.DeployedToPods; len(got) > 0 {
			t.Errorf("a file still has the entries %v", got)
		}
		r.api.takeRequests()
		report("first error")
		if writes := slices.DeleteFunc(r.api.takeRequests(), func(q request) bool { return !q.writes() }); len(writes) != 1 {
			t.Errorf("writes = %+v, want one", writes)
		}

		r.api.strict.Store(true)
		report("")
		wantEntries(t, r.api, pods...)

		r.api.strict.Store(false)
		r.SetPods(podUIDs("pod-0", "pod-1", "pod-2", "pod-3"))
		r.EnqueuePodStatus(v1alpha1.PodDeploymentStatus{PodName: "pod-0", Mode: "unheard-of"})
		report("an error that the invalid entry must not hide")
	})
}
