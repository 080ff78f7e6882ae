package effort

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRepresentatives_AreTheFirstAndTheRequiredTests(t *testing.T) {
	source := "func TestMain(m *testing.M) {}\n" +
		"func TestGate_First(t *testing.T) {}\n" +
		"func TestGate_Other(t *testing.T) {}\n" +
		"func TestGate_OtherRequired(t *testing.T) {}\n"
	got := representatives(source, []string{"TestGate_OtherRequired", "TestElsewhere"})
	if diff := cmp.Diff([]string{"TestGate_First", "TestGate_OtherRequired"}, got); diff != "" {
		t.Errorf("representatives (-want +got):\n%s", diff)
	}
}
