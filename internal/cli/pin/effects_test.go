package pin

import (
	"strings"
	"testing"
)

func TestWithConsequences_SaysThatResumingDeploysAHeldEdit(t *testing.T) {
	lines := withConsequences([]string{"ingresses shop/web (WouldBreakPath)", "ingresses blog/web (CheckFailed)"})
	if !strings.Contains(lines[0], "is deployed when you resume") || !strings.Contains(lines[1], "is not served after you resume") {
		t.Errorf("got %q", lines)
	}
}
