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

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// leaseFence looks at both Leases as a term does, so that the server counts it.
type leaseFence struct {
	fence
	leases coordination.LeaseInterface
}

func newLeaseFence(t *testing.T, api *server) *leaseFence {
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
	return f.fence.Check(ctx)
}

func (f *leaseFence) Intent(ctx context.Context) (fencing.Intent, error) {
	if err := f.Check(ctx); err != nil {
		return fencing.Intent{}, err
	}
	return f.fence.Intent(ctx)
}

// withMaps is an output with twenty maps, of which that many carry the version.
func withMaps(t *testing.T, version, changed int) *checkpoint.Output {
	files := map[string]string{}
	for i := range 20 {
		files[fmt.Sprintf("maps/%d.map", i)] = fmt.Sprint("key", i, " value\n")
		if i < changed {
			files[fmt.Sprintf("maps/%d.map", i)] = fmt.Sprint("key", i, " value", version, "\n")
		}
	}
	return output(t, fmt.Sprint("# ", version, "\nglobal\n"), files)
}

// reload lets the fleet take an output, one pod after another. Each reload begins
// another run of the worker.
func (r *running) reload(o *checkpoint.Output, sequence int, pods []string, living map[string]string) {
	r.Accepted(o, uint64(sequence))
	for _, pod := range pods {
		status := fullStatus(o, pod, living[pod])
		status.PodRuntimeID = fmt.Sprint("1767225600000000-", sequence)
		r.PodStatus(status)
		r.Deployed(o, uint64(sequence), entryFor(o, pod))
		time.Sleep(time.Millisecond)
	}
}

// TestP58AReloadCostsWritesByPodsNeverByFiles counts at the server. Of the 18
// writes and 18 reads of Leases that a change may cost a fleet of ten pods, one
// write and three reads are the intent's, and as many of the template's status.
func TestP58AReloadCostsWritesByPodsNeverByFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pods, maxWrites, maxReads = 10, 16, 13
		api := newAPI(t)
		f := newLeaseFence(t, api)
		r := run(t, api, f)
		defer r.stop()
		names, living := manyPods(pods)
		r.Pods(living)
		for sequence, changed := range []int{0, 0, 0, 3} {
			o := withMaps(t, sequence, changed)
			f.set(intends(o))
			api.took()
			r.reload(o, sequence+1, names, living)
			time.Sleep(20 * time.Second)
			synctest.Wait()
			if got := r.ordinary(); got != o.Checksum() {
				t.Fatalf("change %d: ordinary output %s, want %s", sequence, got, o.Checksum())
			}
			files, writes, reads := 0, 0, 0
			for _, q := range api.took() {
				switch {
				case q.writes() && q.Kind == v1alpha1.KindMapFile:
					files++
				case q.writes():
					writes++
				case q.Kind == "":
					reads++
				}
			}
			t.Logf("change %d: %d writes, %d of files, %d reads of Leases", sequence, writes, files, reads)
			if sequence == 0 {
				time.Sleep(time.Minute) // a new leader applies all entries once
				continue
			}
			// A changed file is created and deleted twice, and shows the pods in time.
			if most := (4 + pods) * changed; writes > maxWrites || files > most {
				t.Errorf("change %d: %d writes and %d of files, want at most %d and %d", sequence, writes, files, maxWrites, most)
			}
			if changed == 0 && reads > maxReads {
				t.Errorf("change %d: %d reads of Leases, want at most %d", sequence, reads, maxReads)
			}
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			wantEntries(t, api, names...)
			for _, q := range api.took() {
				if q.writes() && changed == 0 {
					t.Errorf("change %d: a file that did not change was written later: %+v", sequence, q)
				}
			}
		}
	})
}

// TestP59ADrainGoesBeforeTheEntriesOfALargeFleet: the API server needs a tenth of a
// second for each request, so that sixty entries take longer than a drain has.
func TestP59ADrainGoesBeforeTheEntriesOfALargeFleet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pods, reserve = 60, 4 * time.Second
		api := newAPI(t)
		r := run(t, api, newLeaseFence(t, api))
		defer r.stop()
		names, living := manyPods(pods)
		r.Pods(living)
		r.reload(output(t, "# 1\nglobal\n", nil), 1, names[:1], living)
		time.Sleep(5 * time.Second)
		api.hooks(func(request) error {
			time.Sleep(100 * time.Millisecond)
			return nil
		}, nil)
		newest := output(t, "# 2\nglobal\n", nil)
		r.reload(newest, 2, names, living)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if got := len(applies(api.took())); got == 0 {
			t.Fatal("no entry was being written when the drain began")
		}
		ctx, cancel := context.WithTimeout(t.Context(), reserve)
		defer cancel()
		flushed := r.Flush(ctx)
		if got := pointers(t, api); len(got) == 0 || got[0] != newest.Checksum() {
			t.Errorf("pointers %v within %s, want the newest receipt's %s; Flush() = %v", got, reserve, newest.Checksum(), flushed)
		}
		if got := applies(api.took()); len(got) > 1 {
			t.Errorf("%d entries were written while the drain waited", len(got))
		}
		// What made way is written afterwards.
		time.Sleep(time.Minute)
		synctest.Wait()
		entries := read[v1alpha1.HAProxyCfg](api, ordinaryKey).Status.DeployedToPods
		if len(entries) != pods {
			t.Errorf("%d entries, want %d", len(entries), pods)
		}
		for _, entry := range entries {
			if entry.Checksum != newest.Checksum() {
				t.Errorf("the entry of %s is of an earlier output", entry.PodName)
			}
		}
	})
}
