package publish

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// etcdLimit is etcd's default request size limit.
const etcdLimit = 1536 << 10

// manyPods returns n pods with Deployment-style names and full-length UIDs.
func manyPods(n int) (names []string, living map[string]string) {
	living = map[string]string{}
	for i := range n {
		name := fmt.Sprintf("edge-haproxy-5d8f9c7b6d-%05d", i)
		names = append(names, name)
		living[name] = fmt.Sprintf("7b0f4f46-5d7c-4a2c-9c62-3e8a5d1%05d", i)
	}
	return names, living
}

func fullStatus(o *checkpoint.Output, pod, uid string) v1alpha1.PodDeploymentStatus {
	entry := statusFor(o, pod)
	entry.PodUID = uid
	entry.PodRuntimeID = "1767225600000000-42"
	entry.WorkerOpsPlanID = entry.RunningPlanID
	return entry
}

func storedBytes(t *testing.T, api *testServer, key objectKey) int {
	t.Helper()
	raw, err := json.Marshal(api.stored(key))
	must(t, err)
	return len(raw)
}

// Every pod adds the same number of bytes, so this test applies eight entries and extrapolates to
// 300. Applying all of them would take a minute, because the server's cost grows with the square
// of the fleet size.
//
// The public issues kubernetes/kubernetes #107233 and helm/helm #8281 describe objects that
// outgrow etcd's limit.
func TestPodStatus_ThreeHundredPodsFitInObjects(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pods, served = 300, 8
		api := newStrictAPI(t)
		r := startPublisher(t, api, &fakeFence{})
		defer r.stop()
		o := newOutput(t, "global\n"+randomText(64<<10), map[string]string{"maps/hosts.map": randomText(64 << 10)})
		names, living := manyPods(pods)
		r.SetPods(living)
		r.EnqueueOutput(o, o.ID(), 1)
		for _, pod := range names {
			r.EnqueueReceipt(o, o.ID(), 1, entryFor(o, pod))
		}
		time.Sleep(time.Second)
		mapKey := ordinaryMapKey(api)
		empty := map[objectKey]int{ordinaryKey: storedBytes(t, api, ordinaryKey), mapKey: storedBytes(t, api, mapKey)}
		for _, pod := range names[:served] {
			r.EnqueuePodStatus(fullStatus(o, pod, living[pod]))
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		wantEntries(t, api, names[:served]...)
		for _, key := range []objectKey{ordinaryKey, mapKey, checkpointKey(t, api, 0), sharedMap(t, api)} {
			size := storedBytes(t, api, key)
			if was, carries := empty[key]; carries {
				perPod := (size - was + served - 1) / served
				size = was + pods*perPod
				t.Logf("%s: %d bytes per pod, %d bytes with %d pods", key.kind, perPod, size, pods)
				if bound := entryBytes(fullStatus(o, names[0], living[names[0]])); perPod > bound {
					t.Errorf("%s: %d bytes per pod, but entryBytes() = %d", key.kind, perPod, bound)
				}
			}
			if size >= etcdLimit/2 {
				t.Errorf("%s %s takes %d bytes, want under half of %d", key.kind, key.name, size, etcdLimit)
			}
		}
		if list, err := json.Marshal(read[v1alpha1.HAProxyCfg](api, ordinaryKey).Status.RetainedConfigs); err != nil || len(list) > 4000 {
			t.Errorf("the pointer list takes %d bytes, error %v", len(list), err)
		}
		if got := metricValue(t, r.metrics.LargestObject); got < 64<<10 || metricValue(t, r.metrics.ObjectLimit) <= got {
			t.Errorf("largest_object_bytes = %v, want at least 64 KiB and less than the limit %v", got, metricValue(t, r.metrics.ObjectLimit))
		}

		r.SetPods(map[string]string{names[7]: living[names[7]]})
		time.Sleep(time.Minute)
		synctest.Wait()
		wantEntries(t, api, names[7])
		for key, was := range empty {
			if left := storedBytes(t, api, key) - was; left > 2000 {
				t.Errorf("%s takes %d bytes more than without pods", key.kind, left)
			}
		}
	})
}

// If the entries of all pods do not fit, some are omitted, because an object at the size limit
// could no longer be updated.
func TestPodStatus_OmitsEntriesThatDoNotFit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		r := startPublisher(t, api, &fakeFence{})
		defer r.stop()
		o := sampleOutput(t, "a")
		names, living := manyPods(15)
		r.SetPods(living)
		r.deploy(o, 1)
		time.Sleep(time.Second)
		r.Publisher.statuses.budget = 5 * entryBytes(fullStatus(o, names[0], living[names[0]]))
		for _, pod := range names {
			r.EnqueuePodStatus(fullStatus(o, pod, living[pod]))
		}
		time.Sleep(time.Second)
		synctest.Wait()
		shown := func() []string { return podsOf(read[v1alpha1.HAProxyCfg](api, ordinaryKey)) }
		if diff := cmp.Diff(names[:5], shown()); diff != "" {
			t.Errorf("entries (-want +got):\n%s", diff)
		}
		if hidden := metricValue(t, r.metrics.HiddenPods); hidden != 10 {
			t.Errorf("%v pods are without an entry, want 10", hidden)
		}
		// Delete the first five pods, which makes room for the next five.
		for _, pod := range names[:5] {
			delete(living, pod)
		}
		r.SetPods(living)
		for _, pod := range names[5:] {
			r.EnqueuePodStatus(fullStatus(o, pod, living[pod]))
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if diff := cmp.Diff(names[5:10], shown()); diff != "" {
			t.Errorf("entries (-want +got):\n%s", diff)
		}
	})
}

func podsOf(cfg *v1alpha1.HAProxyCfg) []string { return names(cfg.Status.DeployedToPods) }

func TestEncode_ReservesSpaceForThreeHundredPods(t *testing.T) {
	t.Parallel()
	entry := fullStatus(sampleOutput(t, "a"), strings.Repeat("n", 63), strings.Repeat("u", 36))
	if size := 300 * entryBytes(entry); size > reservedPodEntryBytes {
		t.Errorf("300 pods take %d bytes, but only %d are reserved", size, reservedPodEntryBytes)
	}
	for _, tc := range []struct {
		name string
		o    *checkpoint.Output
	}{
		{name: "a large configuration", o: newOutput(t, "global\n"+randomText(1200*1000), nil)},
		{name: "a large file", o: newOutput(t, "global\n", map[string]string{"files/a.http": randomText(1200 * 1000)})},
		{name: "a Secret, which carries no entries", o: newOutput(t, "global\n", map[string]string{"ssl/a.pem": randomText(1000 * 1000)})},
	} {
		e, err := encode(tc.o, testSettings(), nil)
		must(t, err)
		if e.podEntryBudget < reservedPodEntryBytes {
			t.Errorf("%s leaves %d bytes for entries, want %d", tc.name, e.podEntryBudget, reservedPodEntryBytes)
		}
	}
}
