package election

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// noRegistry discards registrations, so that every Election in a test can have its own metrics.
type noRegistry struct{}

func (noRegistry) Register(prometheus.Collector) error  { return nil }
func (noRegistry) MustRegister(...prometheus.Collector) {}
func (noRegistry) Unregister(prometheus.Collector) bool { return true }

const (
	electionLeaseName = "web-leader"
	retainedLeaseName = "web-retained-state"
)

func settings(identity string) Settings {
	return Settings{
		Namespace: "ns", Template: fencing.TemplateRef{Name: "web", UID: "t-uid"}, LeaseName: electionLeaseName, Identity: identity,
		LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
	}
}

// process is one simulated controller process that runs an Election.
type process struct {
	*fakeLeader
	store *leaseStore
	stop  context.CancelFunc
	done  chan error
}

// startProcess runs an Election until the test stops it. Call it inside a synctest bubble.
func startProcess(t *testing.T, s Settings, store *leaseStore, l *fakeLeader, existing templates) *process {
	t.Helper()
	ctx, stop := context.WithCancel(klog.NewContext(context.Background(), logr.Discard()))
	p := &process{fakeLeader: l, store: store, stop: stop, done: make(chan error, 1)}
	e := mustNew(t, s, store, existing, l)
	go func() { p.done <- e.Run(ctx) }()
	return p
}

func (p *process) shutDown(t *testing.T) {
	t.Helper()
	p.stop()
	if err := <-p.done; err != nil {
		t.Errorf("Run() = %v after a graceful stop", err)
	}
}

// waitForTerm waits until the process has started n terms and returns the latest.
func (p *process) waitForTerm(t *testing.T, n int, limit time.Duration) *Term {
	t.Helper()
	synctest.Wait()
	polling.Pace{Delay: 100 * time.Millisecond, Synctest: true}.Eventually(t, "waiting for a term", limit, func() error {
		return polling.Expect(p.termCount() >= n, "started %d terms, want %d", p.termCount(), n)
	})
	return p.current()
}

func storedElection(s *leaseStore) fencing.ElectionLease {
	return convert.ElectionLease(s.read(electionLeaseName))
}
func storedRetained(s *leaseStore) fencing.RetainedLease {
	return convert.RetainedLease(s.read(retainedLeaseName))
}

func runSynctest(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func TestElection_ClaimsRecordsAndReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		if term.Epoch() != 1 {
			t.Errorf("Epoch() = %d, want 1", term.Epoch())
		}
		store.takeCalls()
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); err != nil {
			t.Fatal(err)
		}
		want := []call{
			{Process: "pod-1_a", Verb: "get", Name: electionLeaseName},
			{Process: "pod-1_a", Verb: "get", Name: retainedLeaseName},
			{Process: "pod-1_a", Verb: "update", Name: retainedLeaseName},
			{Process: "pod-1_a", Verb: "get", Name: electionLeaseName},
		}
		if diff := cmp.Diff(want, store.takeCalls()); diff != "" {
			t.Errorf("requests made by Record() (-want +got):\n%s", diff)
		}
		if intent, err := term.Intent(t.Context()); err != nil || !intent.Matches("p1", "s1") {
			t.Errorf("Intent() = %+v, %v, want the recorded output", intent, err)
		}
		p.shutDown(t)

		released := storedElection(store)
		if released.Holder != "" || released.Epoch != 1 || released.LegacyIntent.Present {
			t.Errorf("released lease = %+v, want no holder, epoch 1 and no legacy intent", released)
		}
		got := storedRetained(store).Intent.Value
		wantIntent := fencing.Intent{
			UID: "t-uid", Epoch: 1, Claim: got.Claim, PlanID: "p1", Checksum: "s1", Holder: "pod-1_a",
			History: fencing.History{{PlanID: "p1", Checksum: "s1", Epoch: 1, Change: &fencing.Change{Number: 1, Checksum: "s1"}}},
		}
		if diff := cmp.Diff(wantIntent, got); diff != "" || len(got.Claim) != 26 {
			t.Errorf("intent (-want +got):\n%s", diff)
		}
	})
}

// ADR-0033 specifies this test (HAPTIC issue #413). The real elector runs against a fake that
// enforces resource versions, and an intent is recorded before every renewal.
func TestDeploymentIntentWritesNeverFailALeaseRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const renewals = 500
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		store.takeCalls()
		recorded := 0
		store.setHooks(func(c call) error {
			if c.Verb != "update" || c.Name != electionLeaseName {
				return nil
			}
			recorded++
			return term.Record(context.Background(), fencing.IntentUpdate{PlanID: fmt.Sprintf("p%d", recorded), Checksum: "s"})
		}, nil)
		time.Sleep(renewals*2*time.Second + time.Second)
		store.setHooks(nil, nil)

		calls := store.takeCalls()
		if n := count(calls, call{Process: "pod-1_a", Verb: "update", Name: electionLeaseName, Failed: true}); n != 0 {
			t.Errorf("%d renewals failed, want none", n)
		}
		renewed := count(calls, call{Process: "pod-1_a", Verb: "update", Name: electionLeaseName})
		if renewed < renewals || renewed != recorded {
			t.Errorf("%d renewals and %d records, want both %d or a few more", renewed, recorded, renewals)
		}
		if got := storedElection(store); got.Epoch != 1 || p.termCount() != 1 {
			t.Errorf("epoch %d after %d terms, want 1 and 1", got.Epoch, p.termCount())
		}
		p.shutDown(t)
	})
}

func TestClaim_CausesNoRenewalConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		p.waitForTerm(t, 1, 5*time.Second)
		time.Sleep(time.Minute)
		for _, c := range store.takeCalls() {
			if c.Verb == "update" && c.Failed {
				t.Errorf("a write failed: %+v", c)
			}
		}
		p.shutDown(t)
	})
}

// Another client that updates the Lease must not cost the leader its term. See
// kubernetes/client-go#1155 and jcmoraisjr/haproxy-ingress#47.
func TestElection_SurvivesForeignLeaseUpdates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		for i := range 120 {
			store.edit(electionLeaseName, func(lease *coordinationv1.Lease) {
				lease.Labels = map[string]string{"tracked": fmt.Sprint(i)}
			})
			time.Sleep(time.Second)
		}
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); err != nil {
			t.Errorf("Record() = %v", err)
		}
		if got := storedElection(store); p.termCount() != 1 || got.Epoch != 1 || store.read(electionLeaseName).Labels["tracked"] != "119" {
			t.Errorf("%d terms, epoch %d, labels %v, want one term, epoch 1 and the last label", p.termCount(), got.Epoch, store.read(electionLeaseName).Labels)
		}
		p.shutDown(t)
	})
}

// The other client's write lands between the read and the write of a renewal.
func TestElection_SurvivesForeignUpdateDuringRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		p.waitForTerm(t, 1, 5*time.Second)

		addLabel := func() {
			store.edit(electionLeaseName, func(lease *coordinationv1.Lease) { lease.Labels = map[string]string{"tracked": "yes"} })
		}
		var lastEdit time.Time
		addLabel()
		store.setHooks(nil, func(c call) error {
			if c.Verb == "get" && c.Name == electionLeaseName && time.Since(lastEdit) >= time.Second {
				lastEdit = time.Now()
				addLabel()
			}
			return nil
		})
		time.Sleep(time.Minute)

		if age := time.Since(store.read(electionLeaseName).Spec.RenewTime.Time); age > 5*time.Second || p.termCount() != 1 {
			t.Errorf("the Lease was renewed %s ago, after %d terms; want a recent renewal by the first term", age, p.termCount())
		}
		p.shutDown(t)
	})
}

func TestTerm_EndsWhenElectionLeaseChanges(t *testing.T) {
	changes := map[string]func(*leaseStore){
		"the epoch was removed": func(s *leaseStore) {
			s.edit(electionLeaseName, func(lease *coordinationv1.Lease) { lease.Annotations = nil })
		},
		"the epoch was changed": func(s *leaseStore) {
			s.edit(electionLeaseName, func(lease *coordinationv1.Lease) { lease.Annotations["haptic.io/leader-epoch"] = "1" })
		},
		"the lease was deleted": func(s *leaseStore) { s.remove(electionLeaseName) },
		"the lease changed hands and came back": func(s *leaseStore) {
			s.edit(electionLeaseName, func(lease *coordinationv1.Lease) { *lease.Spec.LeaseTransitions += 2 })
		},
	}
	for name, change := range changes {
		runSynctest(t, name, func(t *testing.T) {
			store := newLeaseStore()
			// Start from epoch 6, so that the term under test gets epoch 7.
			store.put(convert.WithEpoch(&coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: electionLeaseName}}, 6,
				fencing.TemplateRef{Name: "web", UID: "t-uid"}))
			p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
			term := p.waitForTerm(t, 1, 20*time.Second)
			change(store)
			if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); !errors.Is(err, fencing.ErrFenced) {
				t.Errorf("Record() = %v, want ErrFenced", err)
			}
			next := p.waitForTerm(t, 2, 20*time.Second)
			if next.Epoch() <= term.Epoch() {
				t.Errorf("the next term has epoch %d, want more than the previous epoch %d", next.Epoch(), term.Epoch())
			}
			if err := next.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); err != nil {
				t.Errorf("Record() of the next term = %v", err)
			}
			p.shutDown(t)
		})
	}
}

func TestTerm_EndsWhenElectorSeesAnotherHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		ended := make(chan time.Time, 1)
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{lead: func(ctx context.Context, _ *Term) {
			<-ctx.Done()
			ended <- time.Now()
		}}, nil)
		p.waitForTerm(t, 1, 5*time.Second)
		other := "pod-2_b"
		store.edit(electionLeaseName, func(lease *coordinationv1.Lease) { lease.Spec.HolderIdentity = &other })
		changed := time.Now()
		if took := (<-ended).Sub(changed); took > 2*time.Second+500*time.Millisecond {
			t.Errorf("the term ended after %s, want within one retry period", took)
		}
		p.shutDown(t)
		if got := storedElection(store).Holder; got != other {
			t.Errorf("holder = %q, want the new holder to be kept", got)
		}
	})
}

// The Lease must not be released while the leader's work is still running. See
// kubernetes/kubernetes#71490 and kubernetes/client-go#728.
func TestShutdown_DrainsBeforeReleasingLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		p := &fakeLeader{}
		p.lead = func(ctx context.Context, _ *Term) {
			<-ctx.Done()
			time.Sleep(3 * time.Second) // an apply that cannot be cancelled
			p.note("work ended, holder " + storedElection(store).Holder)
		}
		p.drain = func(ctx context.Context, term *Term) {
			time.Sleep(12 * time.Second) // longer than the renew deadline
			err := term.Check(ctx)
			p.note(fmt.Sprintf("drained, check %v, holder %s", err, storedElection(store).Holder))
		}
		run := startProcess(t, settings("pod-1_a"), store, p, nil)
		run.waitForTerm(t, 1, 5*time.Second)
		run.shutDown(t)
		want := []string{"drained, check <nil>, holder pod-1_a", "work ended, holder pod-1_a"}
		if diff := cmp.Diff(want, p.noted()); diff != "" {
			t.Errorf("order (-want +got):\n%s", diff)
		}
		if got := storedElection(store).Holder; got != "" {
			t.Errorf("holder = %q after the stop, want none", got)
		}
	})
}

func TestShutdown_CancelsDrainAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		var took time.Duration
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{drain: func(ctx context.Context, _ *Term) {
			began := time.Now()
			<-ctx.Done()
			took = time.Since(began)
		}}, nil)
		p.waitForTerm(t, 1, 5*time.Second)
		p.shutDown(t)
		if took != DrainTimeout {
			t.Errorf("drain took %s, want %s", took, DrainTimeout)
		}
	})
}

func TestElection_ResumesAfterEveryOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		p.waitForTerm(t, 1, 5*time.Second)
		for round := 2; round <= 50; round++ {
			store.setHooks(func(call) error { return apierrors.NewInternalError(errors.New("down")) }, nil)
			time.Sleep(30 * time.Second)
			store.setHooks(nil, nil)
			term := p.waitForTerm(t, round, 15*time.Second)
			if term.Epoch() != uint64(round) {
				t.Fatalf("term %d has epoch %d, want them to be equal", round, term.Epoch())
			}
		}
		p.shutDown(t) // synctest fails the test if a goroutine leaks
	})
}
