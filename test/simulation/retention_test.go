package simulation

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

func TestRetention_OnlyARenderMayOvertakeAPromotion(t *testing.T) {
	intent := func(claim, checksum string) fencing.Intent {
		var i fencing.Intent
		i.Claim = claim
		i.Checksum = checksum
		return i
	}
	for name, test := range map[string]struct {
		later []recordedIntent
		want  bool
	}{
		"render":               {[]recordedIntent{{intent: intent("a", "new")}}, true},
		"render, then a claim": {[]recordedIntent{{intent: intent("a", "new")}, {intent: intent("b", "new")}}, true},
		"rollback":             {[]recordedIntent{{intent: intent("a", "new"), rollback: true}, {intent: intent("a", "new")}}, false},
		"restore":              {[]recordedIntent{{intent: intent("a", "new"), restored: true}}, false},
		"legacy intent":        {[]recordedIntent{{intent: intent("b", "new")}}, false},
	} {
		versions := append([]recordedIntent{{intent: intent("a", "old")}}, test.later...)
		if got := isRendered(versions); got != test.want {
			t.Errorf("%s: isRendered is %t, want %t", name, got, test.want)
		}
	}
}
