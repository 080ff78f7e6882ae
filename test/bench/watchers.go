package main

import (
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

	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	watcherCount     = 200
	changesPerSecond = 50
	// changesFloor is the fraction of changesPerSecond that must be achieved.
	changesFloor    = 0.95
	watchersChanges = 20 * changesPerSecond
	// watchersVictims is the number of checkpoints that are changed round-robin. It is large
	// enough for every watcher to see a change before the same object changes again.
	watchersVictims = 250
	// deliveryTimeout is how long to wait for events after the last change.
	deliveryTimeout = time.Minute
	// writers limits the concurrent writes to one second's worth.
	writers = changesPerSecond
)

// victim is a checkpoint and the map file in it that gets corrupted and repaired.
type victim struct {
	checkpoint, object, entries string
	tampered                    bool
}

// measureWatchers opens many watches on the views while files are continuously corrupted and
// repaired. Each file change updates one view, so every watcher must receive exactly one event for
// it.
func measureWatchers(ctx context.Context, c *cluster, _ settings, r *report) error {
	if err := c.prepareNamespace(ctx, largeNamespace, largeShape); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t, err := c.newTampering(ctx)
	if err != nil {
		return err
	}
	victims, err := t.victims(ctx, min(watchersVictims, len(t.checkpoints)))
	if err != nil {
		return err
	}
	times := &eventTimes{want: watchersChanges * watcherCount, allReceived: make(chan struct{})}
	var listeners sync.WaitGroup
	defer listeners.Wait()
	defer cancel()
	for i := range watcherCount {
		events, err := c.stored.RetainedV1alpha1().RESTClient().Get().Namespace(largeNamespace).Resource("retainedcheckpoints").
			VersionedParams(&metav1.ListOptions{Watch: true, ResourceVersion: t.version}, scheme.ParameterCodec).
			SetHeader("Accept", runtime.ContentTypeJSON).Stream(ctx)
		if err != nil {
			return fmt.Errorf("opening watch %d: %w", i, err)
		}
		listeners.Go(func() { times.listen(ctx, i, events) })
	}
	listeners.Go(func() { times.listenRaw(t.maps) })
	listeners.Go(func() {
		for range t.views { // drain the unused watch
		}
	})
	logf("  %d watchers, %d changes a second", watcherCount, changesPerSecond)
	rate, err := c.changeAll(ctx, victims, watchersChanges)
	if err != nil {
		return err
	}
	r.add(target{name: "watchers-200-changes", value: rate, bound: changesFloor * changesPerSecond, unit: "/s", relation: floor})
	select {
	case <-times.allReceived:
	case <-time.After(deliveryTimeout):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return times.report(victims, r)
}

// victims returns the first count checkpoints, each with its first map.
func (t *tampering) victims(ctx context.Context, count int) ([]*victim, error) {
	var found []*victim
	for i := range count {
		object, entries, err := t.mapOf(ctx, &t.checkpoints[i])
		if err != nil {
			return nil, err
		}
		found = append(found, &victim{checkpoint: t.checkpoints[i].Name, object: object, entries: entries})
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

// changeAll flips the victims round-robin at changesPerSecond, and returns the achieved rate.
func (c *cluster) changeAll(ctx context.Context, victims []*victim, changes int) (perSecond float64, err error) {
	ticker := time.NewTicker(time.Second / changesPerSecond)
	defer ticker.Stop()
	started := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(writers)
	for i := range changes {
		select {
		case <-ctx.Done():
			return 0, errors.Join(context.Cause(ctx), group.Wait())
		case <-ticker.C:
		}
		v := victims[i%len(victims)]
		group.Go(func() error { return c.flip(ctx, v) })
	}
	if err := group.Wait(); err != nil {
		return 0, err
	}
	return float64(changes) / time.Since(started).Seconds(), nil
}

// eventTimes records when the events for each object arrived, both for the map files and for the
// views at every watcher.
type eventTimes struct {
	mu          sync.Mutex
	raw         map[string][]time.Time
	seen        [watcherCount]map[string][]time.Time
	versions    [watcherCount]map[string]bool
	duplicates  int
	failures    int
	count       int
	want        int
	allReceived chan struct{}
}

func (w *eventTimes) listenRaw(events <-chan arrival) {
	for e := range events {
		if o, ok := e.Object.(*stored.HAProxyMapFile); ok && e.Type == watch.Modified {
			w.mu.Lock()
			if w.raw == nil {
				w.raw = map[string][]time.Time{}
			}
			w.raw[o.Name] = append(w.raw[o.Name], e.at)
			w.mu.Unlock()
		}
	}
}

// partialEvent decodes only the event fields that are counted. Decoding whole views in 200 clients
// would use more CPU than the servers under test.
type partialEvent struct {
	Type   watch.EventType `json:"type"`
	Object struct {
		Metadata struct {
			Name    string `json:"name"`
			Version string `json:"resourceVersion"`
		} `json:"metadata"`
	} `json:"object"`
}

func (w *eventTimes) listen(ctx context.Context, i int, events io.ReadCloser) {
	defer events.Close()
	seen, versions := map[string][]time.Time{}, map[string]bool{}
	w.mu.Lock()
	w.seen[i], w.versions[i] = seen, versions
	w.mu.Unlock()
	decoder := json.NewDecoder(events)
	for {
		var e partialEvent
		err := decoder.Decode(&e)
		at := time.Now()
		if ctx.Err() != nil {
			return
		}
		w.mu.Lock()
		view := e.Object.Metadata
		switch {
		case err != nil || e.Type == watch.Error:
			w.failures++
		case versions[view.Version]:
			w.duplicates++
		case e.Type == watch.Modified:
			versions[view.Version] = true
			seen[view.Name] = append(seen[view.Name], at)
			if w.count++; w.count == w.want {
				close(w.allReceived)
			}
		}
		w.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (w *eventTimes) report(victims []*victim, r *report) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var delays []time.Duration
	lost, changes := 0, 0
	for _, v := range victims {
		raw := w.raw[v.object]
		changes += len(raw)
		for i := range w.seen {
			seen := w.seen[i][v.checkpoint]
			lost += max(0, len(raw)-len(seen))
			for n := range min(len(raw), len(seen)) {
				delays = append(delays, seen[n].Sub(raw[n]))
			}
		}
	}
	if len(delays) == 0 {
		return errors.New("no event reached any watcher")
	}
	logf("  %d changes at %d watchers: %d events, %d lost, %d duplicated, %d errors; delay after the map event: median %s, p99 %s, maximum %s",
		changes, watcherCount, w.count, lost, w.duplicates, w.failures,
		percentile(delays, 0.5).Round(time.Microsecond), percentile(delays, 0.99).Round(time.Microsecond), percentile(delays, 1).Round(time.Microsecond))
	r.add(target{name: "watchers-200-events-lost", value: float64(lost + w.duplicates + w.failures), bound: 0, unit: "", relation: equal})
	return nil
}
