package compare

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/haproxy/redact"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestChangedLines_BoundsRedaction(t *testing.T) {
	calls := 0
	filter := redact.ForOutput(&checkpoint.Output{})
	c := changesBetween(&Side{}, &Side{filter: func() *redact.Filter {
		calls++
		return filter
	}})
	for i := range 1000 {
		if lines := c.changedLines("", fmt.Sprintf("retries 1\nmaxconn %d\n", i)); len(lines) != 2 {
			t.Fatalf("got %q, want the repeated line, and the other or its count", lines)
		}
	}
	if calls > 2*maxChangedLines {
		t.Errorf("%d lines were redacted", calls)
	}
}

func TestOutputs_DoesNotJudgeAccessOfLaterRelease(t *testing.T) {
	newer := &Side{Files: map[string][]byte{plan.OutcomesPath: []byte(`{"MinReaderVersion":1000}`)}}
	for _, c := range []*Comparison{Outputs(newer, &Side{}), Outputs(&Side{}, newer)} {
		if !strings.Contains(fmt.Sprint(c.NotChecked), "later release") {
			t.Errorf("not checked: %q, want the access", c.NotChecked)
		}
	}
}
