package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// tamperBoundMillis is the target for the p99 delay between a change to a stored file and the
// update of its view.
const tamperBoundMillis = 50

// tamperTimeout limits one round.
const tamperTimeout = 30 * time.Second

// arrival is a watch event and the time at which it was received.
type arrival struct {
	watch.Event
	at time.Time
}

// measureTamper changes one byte of a stored map and then repairs it. It measures the delay
// between the watch event for the map and the one for the view.
func measureTamper(ctx context.Context, c *cluster, s settings, r *report) error {
	if err := c.prepareNamespace(ctx, largeNamespace, largeShape); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t, err := c.newTampering(ctx)
	if err != nil {
		return err
	}
	var tampered, repaired []time.Duration
	p := progress{what: "rounds of tampering", total: s.rounds}
	for round := range s.rounds {
		victim := &t.checkpoints[round*len(t.checkpoints)/s.rounds]
		object, original, err := t.mapOf(ctx, victim)
		if err != nil {
			return err
		}
		changed := []byte(original)
		changed[len(changed)/2] ^= 1
		lag, err := t.change(ctx, victim.Name, object, string(changed), metav1.ConditionFalse)
		if err != nil {
			return fmt.Errorf("round %d, tampering with %s: %w", round, object, err)
		}
		tampered = append(tampered, lag)
		lag, err = t.change(ctx, victim.Name, object, original, metav1.ConditionTrue)
		if err != nil {
			return fmt.Errorf("round %d, repairing %s: %w", round, object, err)
		}
		repaired = append(repaired, lag)
		p.update(round + 1)
	}
	logf("  tampering: median %s, p90 %s, p99 %s, maximum %s after the map event", median(tampered), percentile(tampered, 0.9), percentile(tampered, 0.99), percentile(tampered, 1))
	logf("  repairing: median %s, p90 %s, p99 %s, maximum %s after the map event", median(repaired), percentile(repaired, 0.9), percentile(repaired, 0.99), percentile(repaired, 1))
	r.add(target{name: "tamper-to-view-p99", value: percentile(tampered, 0.99).Seconds() * 1e3, bound: tamperBoundMillis, unit: "ms", relation: ceiling})
	return nil
}

// tampering holds the watches on maps and views, and the initial list of checkpoints.
type tampering struct {
	c           *cluster
	checkpoints []views.RetainedCheckpoint
	maps, views <-chan arrival
}

func (c *cluster) newTampering(ctx context.Context) (*tampering, error) {
	list, err := c.stored.RetainedV1alpha1().RetainedCheckpoints(largeNamespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing the views: %w", err)
	}
	maps, err := c.stored.HapticV1alpha1().HAProxyMapFiles(largeNamespace).List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return nil, fmt.Errorf("listing the maps: %w", err)
	}
	t := &tampering{c: c, checkpoints: list.Items}
	rawWatch, err := c.stored.HapticV1alpha1().HAProxyMapFiles(largeNamespace).
		Watch(ctx, metav1.ListOptions{ResourceVersion: maps.ResourceVersion})
	if err != nil {
		return nil, fmt.Errorf("watching the maps: %w", err)
	}
	viewWatch, err := c.stored.RetainedV1alpha1().RetainedCheckpoints(largeNamespace).
		Watch(ctx, metav1.ListOptions{ResourceVersion: list.ResourceVersion})
	if err != nil {
		rawWatch.Stop()
		return nil, fmt.Errorf("watching the views: %w", err)
	}
	t.maps = timestampEvents(ctx, rawWatch)
	t.views = timestampEvents(ctx, viewWatch)
	return t, nil
}

// timestampEvents records the arrival time of each watch event, independent of when the caller
// reads it. The channel is closed when ctx is done or the watch ends.
func timestampEvents(ctx context.Context, w watch.Interface) <-chan arrival {
	out := make(chan arrival, 64)
	go func() {
		defer close(out)
		defer w.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case event, open := <-w.ResultChan():
				if !open {
					return
				}
				select {
				case out <- arrival{event, time.Now()}:
				case <-ctx.Done():
					return
				}
			}
		}
	}()
	return out
}

// mapOf returns the object name and content of a checkpoint's first map.
func (t *tampering) mapOf(ctx context.Context, v *views.RetainedCheckpoint) (name, content string, err error) {
	complete := &views.RetainedCheckpoint{}
	err = t.c.stored.RetainedV1alpha1().RESTClient().Get().
		Namespace(v.Namespace).Resource("retainedcheckpoints").Name(v.Name).SubResource("files").Do(ctx).Into(complete)
	if err != nil {
		return "", "", fmt.Errorf("listing the files of checkpoint %s: %w", v.Name, err)
	}

	for i := range complete.Status.StoredFiles {
		a := &complete.Status.StoredFiles[i]
		if a.Object == nil || a.Object.Kind != stored.KindMapFile {
			continue
		}
		object, err := t.c.stored.HapticV1alpha1().HAProxyMapFiles(largeNamespace).Get(ctx, a.Object.Name, metav1.GetOptions{})
		if err != nil {
			return "", "", fmt.Errorf("reading map %s: %w", a.Object.Name, err)
		}
		return object.Name, object.Spec.Entries, nil
	}
	return "", "", fmt.Errorf("checkpoint %s has no map", v.Name)
}

// change writes a map and returns the delay between the map's watch event and the view's.
func (t *tampering) change(ctx context.Context, checkpoint, object, entries string, want metav1.ConditionStatus) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, tamperTimeout)
	defer cancel()
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"entries": entries}})
	if err != nil {
		return 0, fmt.Errorf("encoding the patch: %w", err)
	}
	_, err = t.c.stored.HapticV1alpha1().HAProxyMapFiles(largeNamespace).
		Patch(ctx, object, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return 0, fmt.Errorf("writing the map: %w", err)
	}
	raw, err := await(ctx, t.maps, func(o *stored.HAProxyMapFile) bool {
		return o.Name == object && o.Spec.Entries == entries
	})
	if err != nil {
		return 0, fmt.Errorf("waiting for the map event: %w", err)
	}
	seen, err := await(ctx, t.views, func(o *views.RetainedCheckpoint) bool {
		return o.Name == checkpoint && meta.IsStatusConditionPresentAndEqual(o.Status.Conditions, views.ConditionVerified, want)
	})
	if err != nil {
		return 0, fmt.Errorf("waiting for the view: %w", err)
	}
	return seen.Sub(raw), nil
}

var errWatchEnded = errors.New("the watch ended")

// await discards events until one matches, and returns its arrival time.
func await[O any](ctx context.Context, events <-chan arrival, matches func(O) bool) (time.Time, error) {
	for {
		select {
		case <-ctx.Done():
			return time.Time{}, ctx.Err()
		case event, open := <-events:
			if !open {
				return time.Time{}, errWatchEnded
			}
			if event.Type == watch.Error {
				return time.Time{}, fmt.Errorf("%w: %v", errWatchEnded, event.Object)
			}
			if object, ok := any(event.Object).(O); ok && matches(object) {
				return event.at, nil
			}
		}
	}
}
