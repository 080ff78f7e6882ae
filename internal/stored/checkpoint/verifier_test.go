package checkpoint

import (
	"testing"
	"time"
)

func TestVerifySummary_PendingOrForbiddenChildIsUnknown(t *testing.T) {
	tests := []struct {
		name     string
		presence Presence
		reason   Reason
	}{
		{name: "object not read yet", presence: Pending, reason: ReasonVerifying},
		{name: "permission denied", presence: Forbidden, reason: ReasonNotPermitted},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			f := newFixture(t, fixtureOptions{})
			certificate := f.child(t, certificateRow)
			in := f.input()
			known := in.Child
			in.Child = func(kind, name string) (*ChildSummary, Presence) {
				if kind == "Secret" && name == certificate.Name {
					return nil, tc.presence
				}
				return known(kind, name)
			}
			v := VerifySummary(in)
			(&fault{state: Unknown, reasons: []Reason{tc.reason}, row: certificateRow}).check(t, f, v)
			if v.Evidence != "" {
				t.Errorf("evidence = %q, want none", v.Evidence)
			}
		})
	}
}

func TestVerifySummary_UnknownWithoutContentChecksum(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	in := f.input()
	in.ContentChecksum = nil
	(&fault{state: Unknown, reasons: []Reason{ReasonVerifying}}).check(t, f, VerifySummary(in))

	// Other damage must still be reported.
	f.checkpoint.Created = time.Unix(1, 0)
	f.checkpoint.Terminating = true
	in.Checkpoint = SummarizeCheckpoint(f.checkpoint)
	in.ContentChecksum = func(string) (string, bool) { return "", false }
	(&fault{state: Damaged, reasons: []Reason{ReasonVerifying, ReasonTerminating}}).check(t, f, VerifySummary(in))
}
