package viewfeed

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// publishTimeout is the default publish interval plus ten seconds.
const publishTimeout = 20 * time.Second

// nextFixture returns a later output of the fixture's template, with a map of its own.
func nextFixture(t *testing.T, number int) *fixture {
	artifacts := fixtureArtifacts()
	artifacts[0].Content = fmt.Appendf(nil, "%d.example web\n", number)
	return fixtureWith(t, fmt.Sprint(number), artifacts)
}

// store writes a checkpoint as the publisher does, without promoting it. Its map arrives last, as if that watch lagged.
func (p *pipeline) store(f *fixture) {
	p.cluster.mu.Lock()
	p.cluster.now = time.Now().Add(-time.Second) // the next write gets the current time
	p.cluster.hold = make(chan struct{})
	p.cluster.mu.Unlock()

	p.put(altered(f.checkpoint, func(c *v1alpha1.HAProxyCfg) { c.Status = v1alpha1.HAProxyCfgStatus{} }))
	p.put(f.checkpoint)
	p.put(f.hosts)
}

// finishReads lets the live reads that store has blocked continue.
func (p *pipeline) finishReads() {
	close(p.cluster.hold)
	synctest.Wait()
}

// promote writes the pointers to the checkpoints of kept, which is sorted newest first.
func (p *pipeline) promote(kept []*fixture) {
	ordinary := p.fixture.ordinary.DeepCopy()
	ordinary.Status.RetainedConfigs = nil
	for _, f := range kept {
		ordinary.Status.RetainedConfigs = append(ordinary.Status.RetainedConfigs, f.ordinary.Status.RetainedConfigs[0])
	}
	ordinary.Status.DeployedToPods = kept[0].checkpoint.Status.DeployedToPods
	p.put(ordinary)
}

func (f *fixture) viewName() string { return checkpoint.ViewName(f.checkpoint.Name) }

func (p *pipeline) expectState(f *fixture, want views.CheckpointState) {
	p.Helper()
	if got := p.views.Checkpoints.Get(namespace, f.viewName()).Status; got.State != want {
		p.Errorf("the checkpoint is %s (%s), want %s", got.State, got.Reason, want)
	}
}

// takeEvents returns the views in the events that are waiting.
func takeEvents(w watch.Interface) (changed []*views.RetainedCheckpoint) {
	for {
		synctest.Wait()
		select {
		case event := <-w.ResultChan():
			changed = append(changed, event.Object.(runtime.CacheableObject).GetObject().(*views.RetainedCheckpoint))
		default:
			return changed
		}
	}
}

func TestFeed_HealthyChangesShowNoAlarmingState(t *testing.T) {
	const changes, maxKept = 50, 8
	var outputs []*fixture
	for i := range changes + 1 {
		outputs = append(outputs, nextFixture(t, i))
	}
	healthy := sets.New(views.CheckpointPending, views.CheckpointRecoverable, views.CheckpointSuperseded)

	withFeed(t, nil, func(p *pipeline) {
		_, version := listed(p.views.Checkpoints, nil)
		w, err := p.views.Checkpoints.Watch(p.Context(), namespace, &listOptions{ResourceVersion: version}, func() error { return nil })
		if err != nil {
			p.Fatal(err)
		}
		defer w.Stop()

		kept := []*fixture{p.fixture}
		for i, next := range outputs[:changes] {
			inBurst := i >= 20 && i < 40
			p.put(next.retained)
			if inBurst {
				p.put(outputs[i+1].retained) // the intent is already ahead of the checkpoint
			}
			p.store(next)
			kept = slices.Insert(kept, 0, next)
			mayChange := sets.New[string]()
			for _, f := range kept[:min(len(kept), 3)] {
				mayChange.Insert(f.viewName())
			}

			p.promote(kept[:min(len(kept), maxKept)])
			p.finishReads()
			if len(kept) > maxKept {
				p.pruneWithLaggingWatch(kept[maxKept])
				mayChange.Insert(kept[maxKept].viewName())
			}
			changed := takeEvents(w)
			if !inBurst {
				advance(time.Minute)
				p.expectState(next, views.CheckpointRecoverable)
			}

			for _, v := range append(changed, takeEvents(w)...) {
				if !healthy.Has(v.Status.State) {
					p.Errorf("change %d: %s is %s (%s)", i, v.Name, v.Status.State, v.Status.Reason)
				}
				if !mayChange.Has(v.Name) {
					p.Errorf("change %d: the view of the older checkpoint %s has changed", i, v.Name)
				}
			}
		}
	})
}

// pruneWithLaggingWatch deletes a checkpoint and then its map, but delivers the two events in the opposite order.
func (p *pipeline) pruneWithLaggingWatch(f *fixture) {
	c := p.cluster
	c.mu.Lock()
	deleted := c.objects[v1alpha1.KindCfg][keyOf(f.checkpoint)]
	delete(c.objects[v1alpha1.KindCfg], keyOf(f.checkpoint))
	c.mu.Unlock()
	p.remove(f.hosts)

	c.mu.Lock()
	c.send(v1alpha1.KindCfg, deleted, nil)
	c.mu.Unlock()
	synctest.Wait()
}

// After a stall, the watch of a file can be ahead of the watch that delivers the pointers and the checkpoints.
func TestFeed_PrunedCheckpointIsNotDamagedWhileItsWatchLags(t *testing.T) {
	outputs := []*fixture{nextFixture(t, 1), nextFixture(t, 2), nextFixture(t, 3)}
	for _, tc := range []struct {
		name     string
		position int
		// want are the states until the view disappears.
		want []views.CheckpointState
	}{
		{"newest", 0, []views.CheckpointState{views.CheckpointUnknown, views.CheckpointUnknown}},
		{"predecessor", 1, []views.CheckpointState{views.CheckpointSuperseded}},
		{"retained", 2, []views.CheckpointState{views.CheckpointSuperseded}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withFeed(t, nil, func(p *pipeline) {
				for i, f := range slices.Backward(outputs) {
					p.storeUnpromoted(f)
					p.promote(outputs[i:])
				}
				advance(time.Minute)
				_, version := listed(p.views.Checkpoints, nil)
				w, err := p.views.Checkpoints.Watch(p.Context(), namespace, &listOptions{ResourceVersion: version}, func() error { return nil })
				if err != nil {
					p.Fatal(err)
				}
				defer w.Stop()

				p.pruneWithLaggingWatch(outputs[tc.position])

				var got []views.CheckpointState
				for _, v := range takeEvents(w) {
					got = append(got, v.Status.State)
				}
				if diff := cmp.Diff(tc.want, got); diff != "" {
					p.Errorf("states (-want +got):\n%s", diff)
				}
			})
		})
	}
}

func TestFeed_CheckpointWithDeletedFileIsNeverRecoverable(t *testing.T) {
	next := nextFixture(t, 1)
	for name, isNewest := range map[string]bool{"newest": true, "after a rollback": false} {
		t.Run(name, func(t *testing.T) {
			withFeed(t, nil, func(p *pipeline) {
				if !isNewest {
					p.store(next)
					p.finishReads()
					p.promote([]*fixture{next, p.fixture})
				}
				p.expectState(p.fixture, views.CheckpointRecoverable)

				p.cluster.hold = make(chan struct{})
				p.remove(p.fixture.hosts)
				p.expectState(p.fixture, views.CheckpointUnknown)

				p.finishReads()
				p.expectState(p.fixture, views.CheckpointDamaged)
			})
		})
	}
}

// storeUnpromoted records an output as the intent, and stores its checkpoint without promoting it.
func (p *pipeline) storeUnpromoted(f *fixture) {
	p.put(f.retained)
	p.store(f)
	p.finishReads()
}

func TestFeed_CheckpointThatIsNeverPromotedBecomesUnrecoverable(t *testing.T) {
	next := nextFixture(t, 1)
	withFeed(t, nil, func(p *pipeline) {
		p.storeUnpromoted(next)
		advance(publishTimeout - time.Second)
		p.expectState(next, views.CheckpointPending)
		// The alerts use this series.
		if got := conditionSeries(p.T, p.feed.config.Metrics, views.ConditionRecoverable, string(metav1.ConditionFalse)); got != 1 {
			p.Errorf("%v series report that the intent is not recoverable, want 1", got)
		}

		advance(time.Second)
		p.expectState(next, views.CheckpointUnrecoverable)
	})
}

func TestFeed_NewCheckpointShowsDamage(t *testing.T) {
	next := nextFixture(t, 1)
	withFeed(t, nil, func(p *pipeline) {
		p.storeUnpromoted(next)
		p.put(next.tampered())
		p.expectState(next, views.CheckpointDamaged)

		// Each loss of a file needs its own confirmation that the unpromoted checkpoint exists.
		for range 2 {
			p.put(next.hosts)
			p.cluster.hold = make(chan struct{})
			p.remove(next.hosts)
			p.expectState(next, views.CheckpointPending)
			p.finishReads()
			p.expectState(next, views.CheckpointDamaged)
		}
	})
}
