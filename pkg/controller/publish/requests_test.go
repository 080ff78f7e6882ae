package publish

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// countByVerb counts requests by verb, excluding requests for Leases.
func countByVerb(requests []request) map[string]int {
	counts := map[string]int{}
	for _, r := range requests {
		if r.Kind != "" {
			counts[r.Verb]++
		}
	}
	return counts
}

// wantLeaseChecks verifies that a Lease check immediately precedes every write, or every batch of
// file writes.
func wantLeaseChecks(t *testing.T, step string, requests []request) {
	t.Helper()
	allowed := 0
	for _, r := range requests {
		switch {
		case r.Kind == "": // A Lease read.
			allowed = maxParallelWrites
		case r.writes() && allowed > 0:
			if allowed--; r.Kind == v1alpha1.KindCfg {
				allowed = 0
			}
		case r.writes():
			t.Errorf("%s: write without a preceding Lease check: %+v", step, r)
		default:
			allowed = 0
		}
	}
}

func TestOrdinary_StaysWithinRequestBudget(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	p := newPublisher(api, newLeaseFence(t, api))
	steps := []struct {
		name   string
		output *checkpoint.Output
		want   map[string]int
	}{
		{name: "the first publication", output: sampleOutput(t, "a"), want: map[string]int{"get": 1, "list": 4, "create": 6, "status": 1}},
		{name: "nothing changed", output: sampleOutput(t, "a"), want: map[string]int{"get": 1, "list": 4}},
		{
			name: "one map changed", output: sampleOutput(t, "b"),
			want: map[string]int{"get": 1, "list": 4, "update": 1, "create": 1, "status": 1, "delete": 1},
		},
	}
	for _, step := range steps {
		api.takeRequests()
		must(t, p.outputNow(t, step.output))
		requests := api.takeRequests()
		wantLeaseChecks(t, step.name, requests)
		if diff := cmp.Diff(step.want, countByVerb(requests)); diff != "" {
			t.Errorf("%s: requests (-want +got):\n%s", step.name, diff)
		}
		for _, r := range requests {
			if r.Verb == "get" && r.Kind != v1alpha1.KindCfg && r.Kind != "" {
				t.Errorf("%s: a child was read: %+v", step.name, r)
			}
		}
	}
}

// outputWithManyFiles returns an output with ten files of each kind. The first changed files of
// each kind depend on version.
func outputWithManyFiles(t testing.TB, version string, changed int) *checkpoint.Output {
	files := map[string]string{}
	for i := range 10 {
		content := fmt.Sprint("x", i, " y\n")
		if i < changed {
			content = fmt.Sprint(version, i, " y\n")
		}
		for _, pattern := range []string{"maps/%d.map", "ssl/%d.pem", "ca/%d.pem", "lists/%d.txt", "files/%d.http"} {
			files[fmt.Sprintf(pattern, i)] = content
		}
	}
	return newOutput(t, "# "+version+"\nglobal\n", files)
}

// Creating or claiming k files costs at most k + 4 creates and updates, and at most two lists per
// kind. No file is read individually, and only garbage is deleted.
func TestCheckpoint_StaysWithinRequestBudget(t *testing.T) {
	t.Parallel()
	api := newStrictAPI(t)
	p := newPublisher(api, newLeaseFence(t, api))
	const all, some = 50, 15
	steps := []struct {
		name   string
		output *checkpoint.Output
		// k is the number of files to create or claim. lists is the number of lists per kind.
		k, lists, deletes int
	}{
		{name: "the first checkpoint", output: outputWithManyFiles(t, "a", 3), k: all, lists: 2},
		{name: "some files changed", output: outputWithManyFiles(t, "b", 3), k: some, lists: 2},
		{name: "the same output again", output: outputWithManyFiles(t, "b", 3), lists: 1},
		{name: "back to the predecessor", output: outputWithManyFiles(t, "a", 3), lists: 1},
		{name: "third output evicts b", output: outputWithManyFiles(t, "c", 3), k: some, lists: 2, deletes: some + 1},
		{name: "b again", output: outputWithManyFiles(t, "b", 3), k: some, lists: 2, deletes: some + 1},
	}
	for _, step := range steps {
		must(t, p.outputNow(t, step.output))
		api.takeRequests()
		collected := collectedBy(t, p)
		must(t, p.checkpointNow(t, step.output))
		requests := api.takeRequests()
		wantLeaseChecks(t, step.name, requests)
		counts := countByVerb(requests)
		lists := map[string]int{}
		for _, r := range requests {
			if r.Failed && r.writes() {
				t.Errorf("%s: failed: %+v", step.name, r)
			}
			if r.Kind == v1alpha1.KindCfg || r.Kind == "" {
				continue
			}
			if r.Verb == "get" {
				t.Errorf("%s: a child was read: %+v", step.name, r)
			}
			if r.Verb == "list" {
				lists[r.Kind]++
			}
		}
		if made := counts["create"] + counts["update"] + counts["status"]; made > step.k+4 {
			t.Errorf("%s: %d creates and updates for %d children: %v", step.name, made, step.k, counts)
		}
		for kind, n := range lists {
			if n != step.lists {
				t.Errorf("%s: %d lists of %s, want %d", step.name, n, kind, step.lists)
			}
		}
		if counts["delete"] != step.deletes || collectedBy(t, p)-collected != float64(step.deletes) {
			t.Errorf("%s: %d deletions, want %d", step.name, counts["delete"], step.deletes)
		}
	}
}

func collectedBy(t *testing.T, p *Publisher) float64 {
	t.Helper()
	sum := 0.0
	for _, kind := range []string{
		v1alpha1.KindCfg, v1alpha1.KindMapFile, v1alpha1.KindGeneralFile, v1alpha1.KindCRTListFile, v1alpha1.KindSecret,
	} {
		sum += metricValue(t, p.metrics.Collected.WithLabelValues(kind))
	}
	return sum
}

func TestWriteInBatches_LimitsConcurrency(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		p := newPublisher(api, &fakeFence{})
		o := outputWithManyFiles(t, "a", 3)
		must(t, p.outputNow(t, o))
		var mu sync.Mutex
		under := 0
		most := 0
		count := func(by int) {
			mu.Lock()
			defer mu.Unlock()
			under += by
			most = max(most, under)
		}
		api.setHooks(func(r request) error {
			if r.writes() {
				count(1)
				time.Sleep(time.Second)
				count(-1)
			}
			return nil
		}, nil)
		began := time.Now()
		must(t, p.checkpointNow(t, o))
		// One write for the object, seven batches for its 50 files, and one write each for the
		// status and the pointer.
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("publication took %s at one second per write, want at most 10s", took)
		}
		if most != maxParallelWrites {
			t.Errorf("%d writes at once, want %d", most, maxParallelWrites)
		}
	})
}

func TestWriteInBatches_StopsAfterFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var started []int
		var mu sync.Mutex
		err := newPublisher(newAPI(t), &fakeFence{}).writeInBatches(t.Context(), 100, func(i int) error {
			mu.Lock()
			started = append(started, i)
			mu.Unlock()
			time.Sleep(time.Second)
			if i == 3 {
				return errDown
			}
			return nil
		})
		if err != errDown {
			t.Errorf("writeTogether() = %v", err)
		}
		if len(started) > maxParallelWrites {
			t.Errorf("%d writes started, want only the first batch: %v", len(started), slices.Sorted(slices.Values(started)))
		}
	})
}
