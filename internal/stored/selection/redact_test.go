package selection

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

func TestRedact_RemovesOnlyCredentials(t *testing.T) {
	output := &checkpoint.Output{Configuration: []byte("filter spoe engine auth config auth.spoe\nserver auth /spoe.sock\n" +
		"http-request send-spoe-group auth auth\nstats auth ann:hunter2\nuser bob password hunter3\n")}
	const want = "configuration: auth /spoe.sock stats [redacted] [redacted]"
	if got := Redact(output, "configuration: auth /spoe.sock stats ann:hunter2 hunter3"); got != want {
		t.Errorf("Redact() = %q, want %q", got, want)
	}
}
