package election

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

func standaloneSettings(identity string) Settings {
	s := settings(identity)
	s.Standalone = true
	return s
}

// Agents remember the highest epoch even after the retained-state Lease, which counts standalone
// terms, is deleted.
func TestStandalone_RaisesEpochAboveAgentFloors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		var announced []uint64
		p := startProcess(t, standaloneSettings("pod-1_a"), store, &fakeLeader{announce: func(_ context.Context, epoch uint64) []uint64 {
			announced = append(announced, epoch)
			if epoch < 30 {
				return []uint64{30, fencing.MaxEpochRaise * 10}
			}
			return nil
		}}, nil)
		term := p.waitForTerm(t, 1, 5*time.Second)
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); err != nil {
			t.Fatal(err)
		}
		if err := term.Reclaim(t.Context(), 40); err != nil || term.Epoch() != 41 {
			t.Errorf("Reclaim(40) = %v, epoch %d, want 41", err, term.Epoch())
		}
		if err := term.Reclaim(t.Context(), 5_000_000); !errors.Is(err, fencing.ErrEpochJump) {
			t.Errorf("Reclaim() beyond the limit = %v, want ErrEpochJump", err)
		}
		if diff := cmp.Diff([]uint64{1, 31}, announced); diff != "" {
			t.Errorf("announced epochs (-want +got):\n%s", diff)
		}
		want := fencing.Intent{
			UID: "t-uid", Epoch: 41, Claim: term.snapshot().Claim, PlanID: "p1", Checksum: "s1", Holder: "pod-1_a",
			History: fencing.History{{PlanID: "p1", Checksum: "s1", Epoch: 31, Change: &fencing.Change{Number: 1, Checksum: "s1"}}},
		}
		if diff := cmp.Diff(want, storedRetained(store).Intent.Value); diff != "" {
			t.Errorf("intent (-want +got):\n%s", diff)
		}
		second := startProcess(t, standaloneSettings("pod-2_b"), store, &fakeLeader{}, nil)
		if next := second.waitForTerm(t, 1, time.Second); next.Epoch() != 42 {
			t.Errorf("the next term has epoch %d, want 42", next.Epoch())
		}
		if err := term.Reclaim(t.Context(), 50); !errors.Is(err, fencing.ErrFenced) {
			t.Errorf("Reclaim() of the first process = %v, want ErrFenced", err)
		}
		if err := <-p.done; !errors.Is(err, fencing.ErrFenced) {
			t.Errorf("Run() of the first process = %v, want ErrFenced", err)
		}
		second.shutDown(t)
	})
}

func TestStandalone_ExitsAfterLosingClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		first := startProcess(t, standaloneSettings("pod-1_a"), store, &fakeLeader{}, nil)
		term := first.waitForTerm(t, 1, time.Second)
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p1", Checksum: "s1"}); err != nil {
			t.Fatal(err)
		}
		second := startProcess(t, standaloneSettings("pod-2_b"), store, &fakeLeader{}, nil)
		next := second.waitForTerm(t, 1, time.Second)
		if term.Epoch() != 1 || next.Epoch() != 2 {
			t.Errorf("epochs %d and %d, want 1 and 2", term.Epoch(), next.Epoch())
		}
		if err := term.Record(t.Context(), fencing.IntentUpdate{PlanID: "p2", Checksum: "s2"}); !errors.Is(err, fencing.ErrFenced) {
			t.Errorf("Record() of the first process = %v, want ErrFenced", err)
		}
		if err := <-first.done; !errors.Is(err, fencing.ErrFenced) {
			t.Errorf("Run() of the first process = %v, want ErrFenced", err)
		}
		if intent, err := next.Intent(t.Context()); err != nil || intent.PlanID != "p1" {
			t.Errorf("Intent() of the second process = %+v, %v, want the first process's plan", intent, err)
		}
		if store.read(electionLeaseName) != nil {
			t.Error("a leader-election lease was written")
		}
		second.shutDown(t)
	})
}
