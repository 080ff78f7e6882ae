package publish

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// leaseFence reads both Leases like a real term, so that the reads appear in the server's request
// log.
type leaseFence struct {
	fakeFence
	leases coordination.LeaseInterface
}

func newLeaseFence(t *testing.T, api *testServer) *leaseFence {
	core, err := kubernetes.NewForConfig(api.Config("controller"))
	must(t, err)
	f := &leaseFence{leases: core.CoordinationV1().Leases(namespace)}
	for _, name := range []string{"web-retained-state", "web-leader"} {
		_, err := f.leases.Create(t.Context(), &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
		must(t, err)
	}
	return f
}

func (f *leaseFence) Check(ctx context.Context) error {
	for _, name := range []string{"web-retained-state", "web-leader"} {
		if _, err := f.leases.Get(ctx, name, metav1.GetOptions{}); err != nil {
			return err
		}
	}
	return f.fakeFence.Check(ctx)
}

func (f *leaseFence) Intent(ctx context.Context) (fencing.Intent, error) {
	if err := f.Check(ctx); err != nil {
		return fencing.Intent{}, err
	}
	return f.fakeFence.Intent(ctx)
}

// outputWithMaps returns an output with twenty maps. The first changed maps depend on version.
func outputWithMaps(t *testing.T, version, changed int) *checkpoint.Output {
	files := map[string]string{}
	for i := range 20 {
		files[fmt.Sprintf("maps/%d.map", i)] = fmt.Sprint("key", i, " value\n")
		if i < changed {
			files[fmt.Sprintf("maps/%d.map", i)] = fmt.Sprint("key", i, " value", version, "\n")
		}
	}
	return newOutput(t, fmt.Sprint("# ", version, "\nglobal\n"), files)
}

// reload simulates deploying an output to one pod after another. Each reload starts a new worker
// with a new runtime ID.
func (r *runningPublisher) reload(o *checkpoint.Output, sequence int, pods []string, living map[string]string) {
	r.EnqueueOutput(o, o.ID(), uint64(sequence))
	for _, pod := range pods {
		status := fullStatus(o, pod, living[pod])
		status.PodRuntimeID = fmt.Sprint("1767225600000000-", sequence)
		r.EnqueuePodStatus(status)
		r.EnqueueReceipt(o, o.ID(), uint64(sequence), entryFor(o, pod))
		time.Sleep(time.Millisecond)
	}
}

// The budget for one change in a fleet of ten pods is 18 writes and 18 Lease reads. Recording the
// intent and updating the template's status each take one write and up to three reads. This test
// counts the publisher's share at the server.
func TestPodStatus_WritesPerReloadDoNotScaleWithFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pods, maxWrites, maxReads = 10, 16, 13
		api := newStrictAPI(t)
		f := newLeaseFence(t, api)
		r := startPublisher(t, api, f)
		defer r.stop()
		names, living := manyPods(pods)
		r.SetPods(living)
		for sequence, changed := range []int{0, 0, 0, 3} {
			o := outputWithMaps(t, sequence, changed)
			f.set(setIntent(o))
			api.takeRequests()
			r.reload(o, sequence+1, names, living)
			time.Sleep(20 * time.Second)
			synctest.Wait()
			if got := r.ordinary(); got != o.Checksum() {
				t.Fatalf("change %d: ordinary output %s, want %s", sequence, got, o.Checksum())
			}
			files := 0
			writes := 0
			reads := 0
			for _, q := range api.takeRequests() {
				switch {
				case q.writes() && q.Kind == v1alpha1.KindMapFile:
					files++
				case q.writes():
					writes++
				case q.Kind == "":
					reads++
				}
			}
			t.Logf("change %d: %d writes, %d file writes, %d Lease reads", sequence, writes, files, reads)
			if sequence == 0 {
				time.Sleep(time.Minute) // A new leader applies all entries once.
				continue
			}
			// Each changed file costs two creates and two deletes, because the current output and
			// the checkpoints have separate copies. It later costs one status write per pod.
			if most := (4 + pods) * changed; writes > maxWrites || files > most {
				t.Errorf("change %d: %d writes and %d file writes, want at most %d and %d", sequence, writes, files, maxWrites, most)
			}
			if changed == 0 && reads > maxReads {
				t.Errorf("change %d: %d reads of Leases, want at most %d", sequence, reads, maxReads)
			}
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			wantEntries(t, api, names...)
			for _, q := range api.takeRequests() {
				if q.writes() && changed == 0 {
					t.Errorf("change %d: a file that did not change was written later: %+v", sequence, q)
				}
			}
		}
	})
}

// Each request takes 100ms, so writing sixty pod entries takes longer than a drain may. Flush must
// not wait for them.
func TestFlush_InterruptsPodStatusWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pods, reserve = 60, 4 * time.Second
		api := newStrictAPI(t)
		r := startPublisher(t, api, newLeaseFence(t, api))
		defer r.stop()
		names, living := manyPods(pods)
		r.SetPods(living)
		r.reload(newOutput(t, "# 1\nglobal\n", nil), 1, names[:1], living)
		time.Sleep(5 * time.Second)
		api.setHooks(func(request) error {
			time.Sleep(100 * time.Millisecond)
			return nil
		}, nil)
		newest := newOutput(t, "# 2\nglobal\n", nil)
		r.reload(newest, 2, names, living)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if got := len(appliedKinds(api.takeRequests())); got == 0 {
			t.Fatal("no entry was being written when the drain began")
		}
		ctx, cancel := context.WithTimeout(t.Context(), reserve)
		defer cancel()
		flushed := r.Flush(ctx)
		if got := verifiedPointers(t, api); len(got) == 0 || got[0] != newest.Checksum() {
			t.Errorf("pointers %v within %s, want the newest receipt's %s; Flush() = %v", got, reserve, newest.Checksum(), flushed)
		}
		if got := appliedKinds(api.takeRequests()); len(got) > 1 {
			t.Errorf("%d entries were written while the drain waited", len(got))
		}
		// The interrupted entries are written after the flush.
		time.Sleep(time.Minute)
		synctest.Wait()
		entries := read[v1alpha1.HAProxyCfg](api, ordinaryKey).Status.DeployedToPods
		if len(entries) != pods {
			t.Errorf("%d entries, want %d", len(entries), pods)
		}
		for _, entry := range entries {
			if entry.Checksum != newest.Checksum() {
				t.Errorf("the entry of %s still shows an earlier output", entry.PodName)
			}
		}
	})
}
