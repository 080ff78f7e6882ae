package election

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

var web = fencing.TemplateRef{Name: "web", UID: "t-uid"}

// oldElectionLease returns a leader-election Lease that a previous leader left at the given epoch.
func oldElectionLease(epoch uint64) *coordinationv1.Lease {
	return convert.WithEpoch(&coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: electionLeaseName}}, epoch, web)
}

func oldRetainedLease(owner fencing.TemplateRef, intent fencing.Intent) *coordinationv1.Lease {
	return convert.NewRetainedLease("ns", retainedLeaseName, owner, intent)
}

func oldIntent(epoch uint64) fencing.Intent {
	return fencing.Intent{UID: "t-uid", Epoch: epoch, Claim: "old", PlanID: "p1", Checksum: "s1", Holder: "pod-0_z"}
}

func TestUpgradedLeaderKeepsTheDeploymentIntentOfAnEarlierRelease(t *testing.T) {
	copied := fencing.Intent{UID: "t-uid", Epoch: 5, Claim: "old", PlanID: "p0", Checksum: "s0"}
	claimOnly := fencing.Intent{UID: "t-uid", Epoch: 5, Claim: "old"}
	tests := []struct {
		name   string
		copy   string
		stored []*coordinationv1.Lease
		plan   string
	}{
		{name: "upgrade from 0.6", copy: copied.Encode(), plan: "p0"},
		{name: "0.7, then a rollback to 0.6 that deployed", copy: copied.Encode(),
			stored: []*coordinationv1.Lease{oldRetainedLease(web, oldIntent(4))}, plan: "p0"},
		{name: "0.7, then a rollback to 0.6 that deployed nothing", copy: claimOnly.Encode(),
			stored: []*coordinationv1.Lease{oldRetainedLease(web, oldIntent(4))}, plan: "p1"},
		{name: "unreadable legacy intent", copy: "{", stored: []*coordinationv1.Lease{oldRetainedLease(web, oldIntent(4))}},
		{name: "empty legacy intent", stored: []*coordinationv1.Lease{oldRetainedLease(web, oldIntent(4))}},
	}
	for _, tc := range tests {
		runSynctest(t, tc.name, func(t *testing.T) {
			old := oldElectionLease(5)
			old.Annotations["haproxy-haptic.org/deployment-intent"] = tc.copy
			store := newLeaseStore(append(tc.stored, old)...)
			p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
			term := p.waitForTerm(t, 1, 20*time.Second)
			intent, err := term.Intent(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if intent.PlanID != tc.plan || intent.Epoch != 6 {
				t.Errorf("Intent() = %+v, want plan %q at epoch 6", intent, tc.plan)
			}
			if storedElection(store).LegacyIntent.Present {
				t.Error("the legacy intent is still on the leader-election lease")
			}
			p.shutDown(t)
		})
	}
}

func TestClaim_FailsIfLegacyIntentCannotBeRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := oldElectionLease(5)
		old.Annotations["haproxy-haptic.org/deployment-intent"] = oldIntent(5).Encode()
		store := newLeaseStore(old)
		store.setHooks(func(c call) error {
			if c.Verb == "update" && c.Name == electionLeaseName && storedElection(store).Epoch > 5 {
				return apierrors.NewForbidden(leaseResource, electionLeaseName, errors.New("no"))
			}
			return nil
		}, nil)
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		time.Sleep(10 * time.Second)
		if p.termCount() != 0 {
			t.Error("a term started before the legacy intent was removed")
		}
		if !storedElection(store).LegacyIntent.Present || storedRetained(store).Intent.Value.PlanID != "p1" {
			t.Errorf("legacy intent present: %v, intent %+v, want the legacy intent kept and adopted", storedElection(store).LegacyIntent.Present, storedRetained(store).Intent.Value)
		}
		store.setHooks(nil, nil)
		p.waitForTerm(t, 1, time.Minute)
		p.shutDown(t)
	})
}

func TestClaim_RaisesEpochAfterElectionLeaseIsRecreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore(oldRetainedLease(web, oldIntent(41)))
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		intent, err := term.Intent(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if term.Epoch() != 42 || intent.Epoch != 42 || intent.PlanID != "p1" {
			t.Errorf("epoch %d, intent %+v, want 42 and the plan kept", term.Epoch(), intent)
		}
		p.shutDown(t)
	})
}

// After etcd is restored, a new term can get the epoch of an earlier one. Agents tell them apart by their claims.
func TestClaim_DistinguishesTermsOfOneEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leadFromBackup := func() *Term {
			store := newLeaseStore(oldRetainedLease(web, oldIntent(41)))
			p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
			defer p.shutDown(t)
			return p.waitForTerm(t, 1, 5*time.Second)
		}
		first := leadFromBackup()
		second := leadFromBackup()
		if first.Epoch() != second.Epoch() {
			t.Fatalf("epochs are %d and %d, want the same", first.Epoch(), second.Epoch())
		}
		if first.Claim() == second.Claim() {
			t.Errorf("both terms have the claim %q", first.Claim())
		}
	})
}

func TestClaim_ReplacesLeaseOfDeletedTemplate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore(oldRetainedLease(fencing.TemplateRef{Name: "web", UID: "earlier"}, fencing.Intent{
			UID: "earlier", Epoch: 3, Claim: "c", PlanID: "p9", Checksum: "s9",
		}))
		old := store.read(retainedLeaseName).UID
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, templates{"t-uid": "web"})
		term := p.waitForTerm(t, 1, 5*time.Second)
		intent, err := term.Intent(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if intent.HasPlan() || intent.UID != "t-uid" || term.Epoch() != 4 || store.read(retainedLeaseName).UID == old {
			t.Errorf("intent %+v at epoch %d, want a new lease without a plan at 4", intent, term.Epoch())
		}
		p.shutDown(t)
	})
}

// Restoring a backup can drop owner references, or keep them with an older API version.
func TestClaim_AdoptsLeaseRestoredFromBackup(t *testing.T) {
	for name, change := range map[string]func(*coordinationv1.Lease){
		"no owner":                       func(lease *coordinationv1.Lease) { lease.OwnerReferences = nil },
		"owner with another API version": func(lease *coordinationv1.Lease) { lease.OwnerReferences[0].APIVersion = "haproxy-haptic.org/v1" },
	} {
		runSynctest(t, name, func(t *testing.T) {
			restored := oldRetainedLease(web, oldIntent(3))
			change(restored)
			store := newLeaseStore(restored)
			p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
			term := p.waitForTerm(t, 1, 5*time.Second)
			intent, err := term.Intent(t.Context())
			if err != nil || intent.PlanID != "p1" || storedRetained(store).Owner != web {
				t.Errorf("Intent() = %+v, %v, owner %+v, want plan p1 and the template as owner", intent, err, storedRetained(store).Owner)
			}
			p.shutDown(t)
		})
	}
}

// A leader-election Lease has no owner either, but must not be mistaken for an orphaned
// retained-state Lease.
func TestClaim_DoesNotAdoptAnElectionLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holder := "pod-9_z"
		store := newLeaseStore(&coordinationv1.Lease{
			ObjectMeta: metav1.ObjectMeta{Name: retainedLeaseName}, Spec: coordinationv1.LeaseSpec{HolderIdentity: &holder},
		})
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		time.Sleep(time.Minute)
		if p.termCount() != 0 || storedRetained(store).Intent.Present {
			t.Errorf("%d terms, intent %+v, want none", p.termCount(), storedRetained(store).Intent)
		}
		p.shutDown(t)
	})
}

func TestClaim_RejectsElectionLeaseOfAnotherTemplate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := fencing.TemplateRef{Name: "shop", UID: "shop-uid"}
		left := convert.WithEpoch(&coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: electionLeaseName}}, 3, other)
		store := newLeaseStore(left)
		existing := templates{"t-uid": "web", "shop-uid": "shop"}
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, existing)
		time.Sleep(time.Minute)
		if got := storedElection(store); p.termCount() != 0 || got.Epoch != 3 || got.Template != other {
			t.Errorf("%d terms, lease %+v, want no terms and an unchanged lease", p.termCount(), got)
		}
		p.shutDown(t)
		if got := storedElection(store).Holder; got != "" {
			t.Errorf("holder = %q, want the lease released for the other template", got)
		}
	})
}

func TestAnnounce_RaisesEpochBeforeLeading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		var announced []uint64
		p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{announce: func(_ context.Context, epoch uint64) []uint64 {
			announced = append(announced, epoch)
			if epoch < 30 {
				return []uint64{12, 30, fencing.MaxEpochRaise * 10}
			}
			return nil
		}}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		if diff := cmp.Diff([]uint64{1, 31}, announced); diff != "" {
			t.Errorf("announced epochs (-want +got):\n%s", diff)
		}
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); err != nil {
			t.Fatal(err)
		}
		if got := storedRetained(store).Intent.Value.Epoch; got != 31 {
			t.Errorf("intent at epoch %d, want 31", got)
		}
		if err := term.Reclaim(t.Context(), 40); err != nil || term.Epoch() != 41 {
			t.Errorf("Reclaim(40) = %v, epoch %d, want 41", err, term.Epoch())
		}
		if got := storedRetained(store).Intent.Value.Epoch; got != 41 {
			t.Errorf("the intent is recorded under epoch %d, want 41", got)
		}
		if err := term.Reclaim(t.Context(), 5_000_000); !errors.Is(err, fencing.ErrEpochJump) {
			t.Errorf("Reclaim() beyond the limit = %v, want ErrEpochJump", err)
		}
		time.Sleep(time.Minute)
		if p.termCount() != 1 {
			t.Errorf("%d terms, want the first term to continue", p.termCount())
		}
		p.shutDown(t)
	})
}

func TestAnnounce_RaisesEpochAboveEqualFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startProcess(t, settings("pod-1_a"), newLeaseStore(), &fakeLeader{announce: func(_ context.Context, epoch uint64) []uint64 {
			if epoch == 1 {
				return []uint64{1}
			}
			return nil
		}}, nil)
		if term := p.waitForTerm(t, 1, 5*time.Second); term.Epoch() != 2 {
			t.Errorf("the term began with epoch %d, want 2", term.Epoch())
		}
		p.shutDown(t)
	})
}

func TestRecord_PausedLeaderCannotOverwriteSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		a := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := a.waitForTerm(t, 1, 5*time.Second)
		thaw := make(chan struct{})
		store.setHooks(func(c call) error {
			if c.Process == "pod-1_a" {
				<-thaw // pause every request of this process
			}
			return nil
		}, nil)
		recorded := make(chan error, 1)
		go func() {
			recorded <- term.Record(context.Background(), fencing.IntentUpdate{PlanID: "old", Checksum: "s"})
		}()
		b := startProcess(t, settings("pod-2_b"), store, &fakeLeader{}, nil)
		next := b.waitForTerm(t, 1, time.Minute)
		if err := next.Record(t.Context(), fencing.IntentUpdate{PlanID: "new", Checksum: "s"}); err != nil {
			t.Fatal(err)
		}
		close(thaw)
		if err := <-recorded; err == nil {
			t.Error("the paused leader's record was accepted")
		}
		if got := storedRetained(store).Intent.Value; got.PlanID != "new" || got.Holder != "pod-2_b" {
			t.Errorf("intent = %+v, want the successor's", got)
		}
		time.Sleep(time.Minute)
		if a.termCount() != 1 || b.termCount() != 1 || storedElection(store).Holder != "pod-2_b" {
			t.Errorf("terms: %d and %d, holder %q, want one term each and holder pod-2_b", a.termCount(), b.termCount(), storedElection(store).Holder)
		}
		a.shutDown(t)
		b.shutDown(t)
	})
}

func TestClaim_ToleratesLostResponses(t *testing.T) {
	for n := 1; n <= 4; n++ {
		runSynctest(t, fmt.Sprintf("the response to write %d is lost", n), func(t *testing.T) {
			old := oldElectionLease(5)
			old.Annotations["haproxy-haptic.org/deployment-intent"] = oldIntent(5).Encode()
			store := newLeaseStore(old)
			// The claim and the elector's renewals write concurrently.
			var writes atomic.Int32
			store.setHooks(nil, func(c call) error {
				if c.Verb != "get" && writes.Add(1) == int32(n) {
					return apierrors.NewInternalError(errors.New("lost"))
				}
				return nil
			})
			p := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
			term := p.waitForTerm(t, 1, time.Minute)
			intent, err := term.Intent(t.Context())
			if err != nil || intent.PlanID != "p1" || storedElection(store).LegacyIntent.Present {
				t.Errorf("Intent() = %+v, %v, legacy intent present: %v, want plan p1 and no legacy intent", intent, err, storedElection(store).LegacyIntent.Present)
			}
			p.shutDown(t)
		})
	}
}
