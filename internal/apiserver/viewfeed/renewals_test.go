package viewfeed

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// renewLeases writes the leader-election Lease and the report, as a working leader does.
func (p *pipeline) renewLeases() {
	renewed := p.fixture.election.DeepCopy()
	renewed.Spec.RenewTime = new(metav1.NowMicro())
	renewed.Spec.LeaseDurationSeconds = new(int32(15))
	p.put(renewed)
	p.put(p.fixture.report(time.Now()))
}

// fleetState is what the views say about the fixture's fleet.
type fleetState struct {
	Ready, Recoverable, Checkpoint, Leader string
}

var (
	healthyFleet    = fleetState{Ready: "True Ready", Recoverable: "True Recoverable", Checkpoint: "Recoverable", Leader: "controller-1"}
	unreadableFleet = fleetState{Ready: "Unknown StoreUnreadable", Recoverable: "Unknown StoreUnreadable", Checkpoint: "Unknown"}
)

func (p *pipeline) expectFleet(want fleetState) {
	p.Helper()
	status := p.intent().Status
	describe := func(conditionType string) string {
		c := inventory.FindCondition(status.Conditions, conditionType)
		return fmt.Sprint(c.Status, " ", c.Reason)
	}
	got := fleetState{
		Ready: describe(views.ConditionReady), Recoverable: describe(views.ConditionRecoverable),
		Checkpoint: string(p.checkpoint().Status.State), Leader: status.Leader,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		p.Errorf("fleet (-want +got):\n%s", diff)
	}
}

// readFaults are the ways in which a request can fail.
var readFaults = map[string]func(context.Context) error{
	"hangs": func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	},
	"fails": func(context.Context) error { return errors.New("etcdserver: request timed out") },
}

// withFailingReads stores a healthy fleet. While remaining is positive, each request counts it down and gets the fault.
func withFailingReads(remaining *atomic.Int64, fault func(context.Context) error) func(*fakeCluster, *fixture, *Config) {
	return func(c *fakeCluster, f *fixture, config *Config) {
		withProxy(0)(c, f, config)
		c.intercept = func(ctx context.Context, _, _ string) error {
			if remaining.Add(-1) < 0 {
				return nil
			}
			return fault(ctx)
		}
	}
}

// While etcd hangs, the watches stay open and deliver nothing.
func TestFeed_UnreadableLeasesAreNoEvidence(t *testing.T) {
	for name, fault := range readFaults {
		t.Run("every read "+name, func(t *testing.T) {
			var failures atomic.Int64
			var unconfirmed atomic.Bool
			prepare := func(c *fakeCluster, f *fixture, config *Config) {
				withFailingReads(&failures, fault)(c, f, config)
				config.Observe = func(_, _ string, o *inventory.Observation) { unconfirmed.Store(o.Unconfirmed) }
			}
			withFeed(t, prepare, func(p *pipeline) {
				p.renewLeases()
				failures.Store(1 << 30)
				advance(fleetstatus.MaxAge - time.Second)
				p.expectFleet(healthyFleet)

				advance(5 * time.Second)
				p.expectFleet(unreadableFleet)
				if !unconfirmed.Load() {
					p.Error("the ServedRoutes are not told that the fleet's state is unknown")
				}
				if got := conditionSeries(p.T, p.feed.config.Metrics, views.ConditionRecoverable, "Unknown"); got != 1 {
					p.Errorf("%v series report that Recoverable is Unknown, want 1", got)
				}

				// etcd is back, and shows that nobody leads.
				failures.Store(0)
				advance(time.Minute)
				p.expectFleet(fleetState{Ready: "False NoLeader", Recoverable: "False NoLeader", Checkpoint: "Unrecoverable"})

				p.renewLeases()
				p.expectFleet(healthyFleet)
			})
		})
	}
}

func TestFeed_HangingReadsDelayNoVerdictAboutLeases(t *testing.T) {
	withFeed(t, withProxy(0), func(p *pipeline) {
		p.renewLeases()
		p.cluster.mu.Lock()
		p.cluster.hold = make(chan struct{})
		p.cluster.mu.Unlock()
		for i := range liveReadWorkers {
			p.feed.tasks.Add(task{fmt.Sprint("other-", i), inventory.File{Kind: kindCheckpoint, Name: "pruned"}})
		}

		advance(time.Minute)
		p.expectFleet(unreadableFleet)

		// A list from the cache of kube-apiserver is no renewal.
		p.cluster.breakWatches()
		advance(10 * time.Second)
		p.expectFleet(unreadableFleet)

		p.renewLeases()
		p.expectFleet(healthyFleet)
	})
}

func TestFeed_StalledWatchAndOneBadReadChangeNoView(t *testing.T) {
	for name, fault := range readFaults {
		t.Run("one read "+name, func(t *testing.T) {
			var failures atomic.Int64
			withFeed(t, withFailingReads(&failures, fault), func(p *pipeline) {
				p.renewLeases()
				before := []string{p.intent().ResourceVersion, p.checkpoint().ResourceVersion}

				p.cluster.mu.Lock()
				clear(p.cluster.watchers) // they stay open, and get no more events
				p.cluster.mu.Unlock()
				for range 3 {
					failures.Store(1)
					for range 12 {
						advance(5 * time.Second)
						p.renewLeases()
					}
				}

				p.expectFleet(healthyFleet)
				if diff := cmp.Diff(before, []string{p.intent().ResourceVersion, p.checkpoint().ResourceVersion}); diff != "" {
					p.Errorf("resource versions (-before +after):\n%s", diff)
				}
			})
		})
	}
}
