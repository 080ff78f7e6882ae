package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
)

const (
	watcherCount     = 200
	changesPerSecond = 5
	// changesFloor is the fraction of changesPerSecond that must be achieved.
	changesFloor = 0.95
	// changesPerVictim is even, so that all files are intact in the end.
	changesPerVictim = 4
	// watchersBound is the maximum p99 delay of watch events for views, as a multiple of the p99
	// delay for the stored objects. A view's event follows the built-in one, and also crosses the aggregator.
	watchersBound = 3
	// watchersVictims is the number of checkpoints that are changed round-robin. It is large
	// enough for every watcher to see a change before the same object changes again.
	watchersVictims = 50
	// deliveryTimeout is how long to wait for events after the last change.
	deliveryTimeout = time.Minute
	// writers limits the concurrent writes to one second's worth.
	writers = changesPerSecond
)

// victim is a checkpoint and the map file in it that gets corrupted and repaired.
type victim struct {
	// checkpoint is the name of the view, and storedName is the name of its HAProxyCfg.
	checkpoint, storedName string
	object, entries        string
	tampered               bool
	// writing keeps two changes of the file from overlapping.
	writing sync.Mutex
}

// measureWatchers opens many watches while files are continuously corrupted and repaired: first on
// the stored files, and then on the views. Each file change updates one view, so every watcher
// must receive exactly one event for it.
func measureWatchers(ctx context.Context, c *cluster, _ settings, r *report) error {
	if err := c.prepareNamespace(ctx, largeNamespace, largeShape); err != nil {
		return err
	}
	setup, cancel := context.WithCancel(ctx)
	defer cancel()
	t, err := c.newTampering(setup)
	if err != nil {
		return err
	}
	victims, err := t.victims(setup, min(watchersVictims, len(t.checkpoints)))
	if err != nil {
		return err
	}
	cancel() // stop the watches of the setup, which are no longer needed
	files, err := c.watchChanges(ctx, c.stored.HapticV1alpha1().RESTClient(), "haproxymapfiles", victims, func(v *victim) string { return v.object })
	if err != nil {
		return err
	}
	if err := c.waitVerified(ctx, largeNamespace); err != nil {
		return err
	}
	var profiling errgroup.Group
	if c.profiles != "" {
		profiling.Go(func() error { return c.profile(ctx, "profile?seconds=15", "watchers") })
	}
	views, err := c.watchChanges(ctx, c.stored.RetainedV1alpha1().RESTClient(), "retainedcheckpoints", victims, func(v *victim) string { return v.checkpoint })
	if err := errors.Join(err, profiling.Wait()); err != nil {
		return err
	}
	r.add(target{name: "watchers-200-changes", value: views.perSecond, bound: changesFloor * changesPerSecond, unit: "/s", relation: floor})
	r.add(target{name: "watchers-200-events-lost", value: float64(views.faults), bound: 0, unit: "", relation: equal})
	r.add(target{name: "watchers-200-p99", value: views.p99.Seconds() / files.p99.Seconds(), bound: watchersBound, unit: "x", relation: ceiling})
	return nil
}

// delivery is the result of watching one resource.
type delivery struct {
	// perSecond is the achieved rate of changes.
	perSecond float64
	// p99 is measured from the start of a write to the arrival of its event.
	p99 time.Duration
	// faults counts lost and duplicated events, and errors.
	faults int
}

// watchChanges changes the victims while watcherCount clients watch a resource. nameOf returns the
// name of a victim's object in that resource.
func (c *cluster) watchChanges(ctx context.Context, client rest.Interface, resource string, victims []*victim, nameOf func(*victim) string) (delivery, error) {
	request := func(options *metav1.ListOptions) *rest.Request {
		return client.Get().Namespace(largeNamespace).Resource(resource).VersionedParams(options, scheme.ParameterCodec).SetHeader("Accept", runtime.ContentTypeJSON)
	}
	var list metav1.List
	raw, err := request(&metav1.ListOptions{Limit: 1}).DoRaw(ctx)
	if err == nil {
		err = json.Unmarshal(raw, &list)
	}
	if err != nil {
		return delivery{}, fmt.Errorf("listing %s: %w", resource, err)
	}
	times := &eventTimes{want: changesPerVictim * len(victims) * watcherCount, allReceived: make(chan struct{})}
	var listeners sync.WaitGroup
	defer listeners.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for i := range watcherCount {
		events, err := request(&metav1.ListOptions{Watch: true, ResourceVersion: list.ResourceVersion}).Stream(ctx)
		if err != nil {
			return delivery{}, fmt.Errorf("opening watch %d: %w", i, err)
		}
		listeners.Go(func() { times.listen(ctx, i, events) })
	}
	written, perSecond, err := c.changeAll(ctx, victims, nameOf)
	if err != nil {
		return delivery{}, err
	}
	logf("  %d watchers of %s, %.1f changes a second", watcherCount, resource, perSecond)
	select {
	case <-times.allReceived:
	case <-time.After(deliveryTimeout):
	case <-ctx.Done():
		return delivery{}, context.Cause(ctx)
	}
	result, err := times.summarize(written)
	result.perSecond = perSecond
	return result, err
}

// victims returns the first count checkpoints, each with its first map.
func (t *tampering) victims(ctx context.Context, count int) ([]*victim, error) {
	var found []*victim
	for i := range count {
		object, entries, err := t.mapOf(ctx, &t.checkpoints[i])
		if err != nil {
			return nil, err
		}
		found = append(found, &victim{checkpoint: t.checkpoints[i].Name, storedName: t.checkpoints[i].Status.StoredName, object: object, entries: entries})
	}
	return found, nil
}

// flip corrupts the victim's file, or repairs it if it is already corrupted.
func (c *cluster) flip(ctx context.Context, v *victim) error {
	entries := []byte(v.entries)
	if !v.tampered {
		entries[len(entries)/2] ^= 1
	}
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"entries": string(entries)}})
	if err != nil {
		return fmt.Errorf("encoding the patch: %w", err)
	}
	_, err = c.stored.HapticV1alpha1().HAProxyMapFiles(largeNamespace).Patch(ctx, v.object, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return fmt.Errorf("writing map %s: %w", v.object, err)
	}
	v.tampered = !v.tampered
	return nil
}

// changeAll flips the victims round-robin at changesPerSecond. It returns when each write started,
// keyed by nameOf, and the achieved rate.
func (c *cluster) changeAll(ctx context.Context, victims []*victim, nameOf func(*victim) string) (written map[string][]time.Time, perSecond float64, err error) {
	ticker := time.NewTicker(time.Second / changesPerSecond)
	defer ticker.Stop()
	started := time.Now()
	changes := changesPerVictim * len(victims)
	written = map[string][]time.Time{}
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(writers)
	for i := range changes {
		select {
		case <-ctx.Done():
			return nil, 0, errors.Join(context.Cause(ctx), group.Wait())
		case <-ticker.C:
		}
		v := victims[i%len(victims)]
		group.Go(func() error {
			v.writing.Lock()
			defer v.writing.Unlock()
			mu.Lock()
			written[nameOf(v)] = append(written[nameOf(v)], time.Now())
			mu.Unlock()
			return c.flip(ctx, v)
		})
	}
	if err := group.Wait(); err != nil {
		return nil, 0, err
	}
	return written, float64(changes) / time.Since(started).Seconds(), nil
}

// eventTimes records when the events for each object arrived at every watcher.
type eventTimes struct {
	mu          sync.Mutex
	seen        [watcherCount]map[string][]time.Time
	versions    [watcherCount]map[string]bool
	duplicates  int
	failures    int
	count       int
	want        int
	allReceived chan struct{}
}

// maxEventBytes limits one watch event of the benchmark's objects.
const maxEventBytes = 64 << 10

// firstString returns the value of the first string field with this name in compact JSON, or "". The
// type and the metadata of an event precede other fields with the same names. Decoding the events
// in 200 clients would use more CPU than the servers under test.
func firstString(event []byte, name string) string {
	_, rest, _ := bytes.Cut(event, []byte(`"`+name+`":"`))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(value)
}

func (w *eventTimes) listen(ctx context.Context, i int, events io.ReadCloser) {
	defer events.Close()
	seen := map[string][]time.Time{}
	versions := map[string]bool{}
	w.mu.Lock()
	w.seen[i] = seen
	w.versions[i] = versions
	w.mu.Unlock()
	lines := bufio.NewReaderSize(events, maxEventBytes)
	for {
		event, err := lines.ReadSlice('\n')
		at := time.Now()
		if ctx.Err() != nil {
			return
		}
		kind := watch.EventType(firstString(event, "type"))
		name := firstString(event, "name")
		version := firstString(event, "resourceVersion")
		w.mu.Lock()
		switch {
		case err != nil || kind == watch.Error:
			w.failures++
		case versions[version]:
			w.duplicates++
		case kind == watch.Modified:
			versions[version] = true
			seen[name] = append(seen[name], at)
			w.count++
			if w.count == w.want {
				close(w.allReceived)
			}
		}
		w.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// summarize compares the arrival of the events with the start of the writes.
func (w *eventTimes) summarize(written map[string][]time.Time) (delivery, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var delays []time.Duration
	lost := 0
	for name, writes := range written {
		for i := range w.seen {
			seen := w.seen[i][name]
			lost += max(0, len(writes)-len(seen))
			for n := range min(len(writes), len(seen)) {
				delays = append(delays, seen[n].Sub(writes[n]))
			}
		}
	}
	if len(delays) == 0 {
		return delivery{}, errors.New("no event reached any watcher")
	}
	p99 := percentile(delays, 0.99)
	logf("  %d events, %d lost, %d duplicated, %d errors; delay after the start of the write: median %s, p99 %s, maximum %s",
		w.count, lost, w.duplicates, w.failures, median(delays).Round(time.Microsecond), p99.Round(time.Microsecond), percentile(delays, 1).Round(time.Microsecond))
	return delivery{p99: p99, faults: lost + w.duplicates + w.failures}, nil
}
