package election

import (
	"context"
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// A successor takes over before, during and after the old leader's Record call.
func TestRecord_FencedByConcurrentTakeover(t *testing.T) {
	holder := "pod-2_b"
	takeElectionLease := func(s *leaseStore) {
		s.edit(electionLeaseName, func(lease *coordinationv1.Lease) {
			lease.Spec.HolderIdentity = &holder
			*lease.Spec.LeaseTransitions++
			lease.Annotations["haptic.io/leader-epoch"] = "2"
		})
	}
	takeRetainedLease := func(s *leaseStore) {
		next := storedRetained(s).Intent.Value
		next.Epoch = 2
		next.Claim = "claim-b"
		next.Holder = holder
		s.edit(retainedLeaseName, func(lease *coordinationv1.Lease) { *lease = *convert.WithIntent(lease, next) })
	}
	tests := []struct {
		name string
		// at is the request of Record (1 to 4) before which the successor takes over.
		at     int
		take   []func(*leaseStore)
		landed bool
	}{
		{name: "before Record", at: 1, take: []func(*leaseStore){takeElectionLease, takeRetainedLease}},
		{name: "before the retained-state lease is read", at: 2, take: []func(*leaseStore){takeElectionLease, takeRetainedLease}},
		{name: "before the retained-state lease is written", at: 3, take: []func(*leaseStore){takeElectionLease, takeRetainedLease}},
		{name: "epoch raised but not yet claimed before the write", at: 3, take: []func(*leaseStore){takeElectionLease}, landed: true},
		{name: "between the write and the second leadership check", at: 4, take: []func(*leaseStore){takeElectionLease, takeRetainedLease}, landed: true},
	}
	for _, tc := range tests {
		runSynctest(t, tc.name, func(t *testing.T) {
			store := newLeaseStore()
			p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
			term := p.waitForTerm(t, 1, 5*time.Second)
			calls := 0
			store.setHooks(func(call) error {
				if calls++; calls == tc.at {
					for _, take := range tc.take {
						take(store)
					}
				}
				return nil
			}, nil)
			err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p2", Checksum: "s2"})
			store.setHooks(nil, nil)
			if !errors.Is(err, fencing.ErrFenced) {
				t.Errorf("Record() = %v, want ErrFenced", err)
			}
			if landed := storedRetained(store).Intent.Value.PlanID == "p2"; landed != tc.landed {
				t.Errorf("intent stored: %v, want %v", landed, tc.landed)
			}
			if err := term.Check(t.Context()); !errors.Is(err, fencing.ErrFenced) {
				t.Errorf("Check() = %v, want ErrFenced", err)
			}
			p.shutDown(t)
			if got := storedElection(store).Holder; got != holder {
				t.Errorf("holder = %q, want the successor to be kept", got)
			}
		})
	}
}

func TestRecord_InvalidatesUnconfirmedEarlierWrite(t *testing.T) {
	runSynctest(t, "going back to the recorded output", func(t *testing.T) {
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); err != nil {
			t.Fatal(err)
		}
		held := store.read(retainedLeaseName)
		store.setHooks(func(c call) error {
			if c.Verb == "update" && c.Name == retainedLeaseName {
				return context.DeadlineExceeded
			}
			return nil
		}, nil)
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p2", Checksum: "s2"}); err == nil {
			t.Fatal("Record() succeeded although its write timed out")
		}
		store.setHooks(nil, nil)
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); err != nil {
			t.Fatal(err)
		}
		late := convert.RetainedLease(held).Intent.Value
		late.PlanID = "p2"
		late.Checksum = "s2"
		_, err := store.clientOf("pod-1_a").Update(t.Context(), convert.WithIntent(held, late), metav1.UpdateOptions{})
		if !apierrors.IsConflict(err) {
			t.Errorf("error of the delayed write = %v, want a conflict", err)
		}
		if got := convert.RetainedLease(store.read(retainedLeaseName)).Intent.Value.PlanID; got != "p1" {
			t.Errorf("the intent is plan %q, want p1", got)
		}
		p.shutDown(t)
	})
}

func TestRecord_FailsIfSecondReadFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		gets := 0
		store.setHooks(func(c call) error {
			if c.Verb == "get" && c.Name == electionLeaseName {
				if gets++; gets == 2 {
					return apierrors.NewInternalError(errors.New("down"))
				}
			}
			return nil
		}, nil)
		err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p2", Checksum: "s2"})
		store.setHooks(nil, nil)
		if err == nil || errors.Is(err, fencing.ErrFenced) {
			t.Errorf("Record() = %v, want an error other than ErrFenced", err)
		}
		if storedRetained(store).Intent.Value.PlanID != "p2" {
			t.Error("the intent was not stored")
		}
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p2", Checksum: "s2"}); err != nil {
			t.Errorf("Record() again = %v", err)
		}
		p.shutDown(t)
	})
}

// After an etcd restore, cached inputs are stale and watches receive no events, so every process
// must exit.
func TestElection_ExitsAfterEtcdRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		a := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := a.waitForTerm(t, 1, 5*time.Second)
		b := startProcess(t, settings("pod-2_b"), store, &fakeLeader{}, nil)
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "kept", Checksum: "s"}); err != nil {
			t.Fatal(err)
		}
		store.mu.Lock()
		version := store.version
		leases := maps.Clone(store.leases)
		store.mu.Unlock()
		time.Sleep(time.Minute)
		store.restore(version, leases)
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "stale", Checksum: "s"}); !errors.Is(err, errRestored) {
			t.Errorf("Record() after a restore = %v, want %v", err, errRestored)
		}
		for _, p := range []*process{a, b} {
			if err := <-p.done; !errors.Is(err, errRestored) {
				t.Errorf("Run() after a restore = %v, want %v", err, errRestored)
			}
		}
		if got := storedRetained(store).Intent.Value.PlanID; got != "kept" {
			t.Errorf("the intent is plan %q, want the restored one", got)
		}
	})
}

func TestRecord_RequiresPlanIDAndChecksum(t *testing.T) {
	for _, output := range []fencing.IntentUpdate{{Checksum: "s"}, {PlanID: "p"}} {
		if err := (&Term{}).Record(t.Context(), output); err == nil {
			t.Errorf("Record(%+v) was accepted", output)
		}
	}
}

// A successor raises the epoch before it claims. Only this order of reads notices a takeover that
// begins between them.
func TestIntent_ReadsElectionLeaseLast(t *testing.T) {
	runSynctest(t, "takeover between the reads", func(t *testing.T) {
		store := newLeaseStore()
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		calls := 0
		store.setHooks(func(call) error {
			if calls++; calls == 2 {
				store.edit(electionLeaseName, func(lease *coordinationv1.Lease) { lease.Annotations["haptic.io/leader-epoch"] = "2" })
			}
			return nil
		}, nil)
		_, err := term.Intent(t.Context())
		store.setHooks(nil, nil)
		if !errors.Is(err, fencing.ErrFenced) {
			t.Errorf("Intent() = %v, want ErrFenced", err)
		}
		p.shutDown(t)
	})
}
