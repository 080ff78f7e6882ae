package fencing

import (
	"errors"
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestClaimEpoch(t *testing.T) {
	tests := []struct {
		name     string
		lease    ElectionLease
		existing ExistingTemplates
		want     uint64
		err      error
	}{
		{name: "the stored epoch is incremented", lease: electionLease(), want: 8},
		{name: "an absent epoch counts as 0", lease: electionLease(noEpoch), want: 1},
		{
			name: "an unreadable epoch is an error",
			lease: electionLease(func(l *ElectionLease) {
				l.EpochErr = ErrUnreadable
			}), err: ErrUnreadable,
		},
		{
			name: "the epoch does not wrap around",
			lease: electionLease(func(l *ElectionLease) {
				l.Epoch = math.MaxUint64
			}), err: ErrEpochExhausted,
		},
		{
			name:     "the lease of another existing template is rejected",
			lease:    electionLease(func(l *ElectionLease) { l.Template = TemplateRef{Name: "shop", UID: "shop-uid"} }),
			existing: ExistingTemplates{"shop-uid": "shop"}, err: ErrForeignTemplate,
		},
		{
			name:  "the lease of a deleted template is taken over",
			lease: electionLease(func(l *ElectionLease) { l.Template = TemplateRef{Name: "shop", UID: "shop-uid"} }),
			want:  8,
		},
		{
			name:     "the legacy intent of another existing template is rejected",
			lease:    electionLease(withLegacyIntent(`{"uid":"shop-uid","epoch":1,"claim":"x"}`)),
			existing: ExistingTemplates{"shop-uid": "shop"}, err: ErrForeignTemplate,
		},
		{
			name:  "the legacy intent of a deleted template is ignored",
			lease: electionLease(withLegacyIntent(`{"uid":"shop-uid","epoch":1,"claim":"x"}`)),
			want:  8,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := ClaimEpoch(tc.lease, term(), tc.existing)
			wantError(t, "ClaimEpoch()", err, tc.err)
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("ClaimEpoch() (-want +got):\n%s", diff)
			}
		})
	}
	for name, lose := range lostLeadership() {
		t.Run(name, func(t *testing.T) {
			_, err := ClaimEpoch(electionLease(lose), term(), nil)
			wantError(t, "ClaimEpoch()", err, ErrFenced)
		})
	}
}

func TestClaimEpoch_ErrorNamesForeignTemplate(t *testing.T) {
	l := electionLease(func(l *ElectionLease) { l.Template = TemplateRef{Name: "old-name", UID: "shop-uid"} })
	_, err := ClaimEpoch(l, term(), ExistingTemplates{"shop-uid": "shop"})
	var foreign *ForeignError
	if !errors.As(err, &foreign) {
		t.Fatalf("ClaimEpoch() error = %v, want a ForeignError", err)
	}
	want := ForeignError{Lease: "leader-election lease", Template: TemplateRef{Name: "shop", UID: "shop-uid"}}
	if diff := cmp.Diff(want, *foreign); diff != "" {
		t.Errorf("ForeignError (-want +got):\n%s", diff)
	}
}

func TestReclaim(t *testing.T) {
	tests := []struct {
		name  string
		floor uint64
		want  uint64
		err   error
	}{
		{name: "the epoch goes above the floor", floor: 20, want: 21},
		{name: "a floor equal to the epoch increments it", floor: 7, want: 8},
		{name: "a lower floor changes nothing", floor: 6, want: 7},
		{name: "the maximum raise is allowed", floor: 6 + MaxEpochRaise, want: 7 + MaxEpochRaise},
		{name: "a raise beyond the maximum is rejected", floor: 7 + MaxEpochRaise, err: ErrEpochJump},
		{name: "the largest uint64 is rejected", floor: math.MaxUint64, err: ErrEpochJump},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := Reclaim(electionLease(), term(), tc.floor)
			wantError(t, "Reclaim()", err, tc.err)
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("Reclaim() (-want +got):\n%s", diff)
			}
		})
	}
	for name, lose := range lostEpoch() {
		t.Run(name, func(t *testing.T) {
			_, err := Reclaim(electionLease(lose), term(), 20)
			wantError(t, "Reclaim()", err, ErrFenced)
		})
	}
}

// A pod that repeatedly reports higher floors cannot raise the epoch further than a single report
// could.
func TestReclaim_LimitIsRelativeToFirstEpoch(t *testing.T) {
	lifted := term()
	lifted.Epoch = 7 + MaxEpochRaise
	l := electionLease(func(l *ElectionLease) { l.Epoch = lifted.Epoch })
	_, err := Reclaim(l, lifted, lifted.Epoch)
	wantError(t, "Reclaim()", err, ErrEpochJump)
}

func TestReclaimAboveHighest(t *testing.T) {
	lost := errors.New("lost")
	tests := []struct {
		name   string
		floors []uint64
		err    error
		asked  []uint64
		want   error
	}{
		{name: "no floors"},
		{name: "only the highest floor is used", floors: []uint64{8, 30, 12}, asked: []uint64{30}},
		{name: "an excessive floor does not hide a valid one", floors: []uint64{8, 1 << 40, 12}, asked: []uint64{1 << 40, 12}},
		{name: "only excessive floors return ErrEpochJump", floors: []uint64{1 << 40}, asked: []uint64{1 << 40}, want: ErrEpochJump},
		{name: "any other error stops the search", floors: []uint64{8, 12}, err: lost, asked: []uint64{12}, want: lost},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var asked []uint64
			err := ReclaimAboveHighest(tc.floors, func(floor uint64) error {
				asked = append(asked, floor)
				if floor > MaxEpochRaise {
					return ErrEpochJump
				}
				return tc.err
			})
			wantError(t, "ReclaimAboveHighest()", err, tc.want)
			if diff := cmp.Diff(tc.asked, asked); diff != "" {
				t.Errorf("floors that were tried (-want +got):\n%s", diff)
			}
		})
	}
}

func TestReclaim_NoLimitBeforeTermStarts(t *testing.T) {
	claiming := term()
	claiming.FirstEpoch = 0
	got, err := Reclaim(electionLease(), claiming, 1<<40)
	wantError(t, "Reclaim()", err, nil)
	if got != 1<<40+1 {
		t.Errorf("Reclaim() = %d, want %d", got, uint64(1<<40+1))
	}
	_, err = Reclaim(electionLease(), claiming, math.MaxUint64)
	wantError(t, "Reclaim()", err, ErrEpochExhausted)
}
