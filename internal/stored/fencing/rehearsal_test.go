package fencing

import "testing"

func TestRehearsal_SupersedesResultOfAnotherTermOrAnswer(t *testing.T) {
	stored := &Rehearsal{Answer: RehearsalTrue, Checksum: "a", Epoch: 1}
	for _, tc := range []struct {
		next Rehearsal
		want bool
	}{
		{Rehearsal{Answer: RehearsalTrue, Checksum: "a", Epoch: 1, Message: "other"}, false},
		{Rehearsal{Answer: RehearsalTrue, Checksum: "b", Epoch: 1}, false},
		{Rehearsal{Answer: RehearsalTrue, Checksum: "a", Epoch: 2}, true},
		{Rehearsal{Answer: RehearsalFalse, Checksum: "a", Epoch: 1}, true},
	} {
		if got := tc.next.Supersedes(stored); got != tc.want {
			t.Errorf("%+v: Supersedes = %t, want %t", tc.next, got, tc.want)
		}
	}
}
