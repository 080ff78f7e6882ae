package checkpoint

import (
	"testing"
	"time"
)

func TestVerifySummary_PendingOrForbiddenChildIsUnknown(t *testing.T) {
	tests := []struct {
		name     string
		presence Presence
		cause    Cause
	}{
		{name: "object not read yet", presence: Pending, cause: CauseVerifying},
		{name: "permission denied", presence: Forbidden, cause: CauseNotPermitted},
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
			(&fault{state: Unknown, causes: []Cause{tc.cause}, row: certificateRow}).check(t, f, v)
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
	(&fault{state: Unknown, causes: []Cause{CauseVerifying}}).check(t, f, VerifySummary(in))

	// Other damage must still be reported.
	f.checkpoint.Created = time.Unix(1, 0)
	f.checkpoint.Terminating = true
	in.Checkpoint = summaryOf(f.checkpoint)
	in.ContentChecksum = func(string) (string, bool) { return "", false }
	(&fault{state: Damaged, causes: []Cause{CauseVerifying, CauseTerminating}}).check(t, f, VerifySummary(in))
}
