package fencing

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestReadRehearsal(t *testing.T) {
	since := time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)
	tests := []struct {
		name, text string
		want       *Rehearsal
	}{
		{
			name: "all fields",
			text: `{"answer":"False","reason":"PodViolating","message":"pod web-1","pods":["web-1"],"since":"2026-05-04T03:02:01Z","epoch":7,"checksum":"aa"}`,
			want: &Rehearsal{Answer: RehearsalFalse, Reason: "PodViolating", Message: "pod web-1", Pods: []string{"web-1"}, Since: since, Epoch: 7, Checksum: "aa"},
		},
		{
			name: "unknown fields are ignored", text: `{"answer":"True","reason":"Ready","since":"2026-05-04T03:02:01Z","epoch":7,"later":[1]}`,
			want: &Rehearsal{Answer: RehearsalTrue, Reason: "Ready", Since: since, Epoch: 7},
		},
		{name: "absent annotation"},
		{name: "null", text: "null"},
		{name: "invalid answer", text: `{"answer":"Maybe","reason":"Ready"}`},
		{name: "missing reason", text: `{"answer":"True"}`},
		{name: "invalid JSON", text: "nonsense"},
		{name: "text over the size limit", text: `{"answer":"True","reason":"` + strings.Repeat("x", maxRehearsalBytes) + `"}`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := ReadRehearsal(tc.text)
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("ReadRehearsal() (-want +got):\n%s", diff)
			}
			if got == nil {
				return
			}
			if diff := cmp.Diff(got, ReadRehearsal(got.Encode())); diff != "" {
				t.Errorf("round trip (-want +got):\n%s", diff)
			}
		})
	}
}

func FuzzReadRehearsal(f *testing.F) {
	f.Add("")
	f.Add(`{"answer":"True","reason":"Ready","since":"2026-05-04T03:02:01Z","epoch":7}`)
	f.Fuzz(func(t *testing.T, text string) {
		if read := ReadRehearsal(text); read != nil && read.Differs(ReadRehearsal(read.Encode())) {
			t.Fatalf("%q changed in a round trip", read.Encode())
		}
	})
}

func TestRehearsal_SupersedesResultForAnotherOutputOrTerm(t *testing.T) {
	stored := &Rehearsal{Answer: RehearsalTrue, Checksum: "a", Epoch: 1}
	for _, tc := range []struct {
		next Rehearsal
		want bool
	}{
		{Rehearsal{Answer: RehearsalTrue, Checksum: "a", Epoch: 1, Message: "other"}, false},
		{Rehearsal{Answer: RehearsalTrue, Checksum: "b", Epoch: 1}, true},
		{Rehearsal{Answer: RehearsalTrue, Checksum: "a", Epoch: 2}, true},
		{Rehearsal{Answer: RehearsalFalse, Checksum: "a", Epoch: 1}, true},
	} {
		if got := tc.next.Supersedes(stored); got != tc.want {
			t.Errorf("%+v: Supersedes = %t, want %t", tc.next, got, tc.want)
		}
	}
}
