package checkpoint

import (
	"strings"
	"testing"
)

func TestViewName_IsShortValidAndCannotBeForged(t *testing.T) {
	stored := CheckpointName("edge", "0123456789abcdef", "plan")
	name := ViewName(stored)
	if want := "edge-" + hexDigest([]byte(stored))[:16]; name != want {
		t.Errorf("ViewName(%s) = %s, want %s", stored, name, want)
	}
	seen := map[string]string{name: stored}
	for _, other := range []string{
		name, stored + "0", stored[:len(stored)-1], "edge-haproxycfg-retained-" + name[len("edge-"):], "edge", "", "-haproxycfg-retained-",
		CheckpointName("a-template-with-a-long-name", "c", "p"), CheckpointName("a-template-with-a-longer-name", "c", "p"),
		CheckpointName("twelve-chars.example", "c", "p"), CheckpointName(strings.Repeat("x", 253), "c", "p"),
	} {
		got := ViewName(other)
		if first, taken := seen[got]; taken {
			t.Errorf("%q and %q have the same view name %s", first, other, got)
		}
		seen[got] = other
		if len(got) > 30 || !isDNS1123Subdomain(got) {
			t.Errorf("ViewName(%q) = %q, want a valid name of at most 30 characters", other, got)
		}
	}
}
