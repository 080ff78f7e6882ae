package recovery

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/holdfast-project/holdfast/internal/haproxy/redact"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestEventNotes_KeepEssentialsWhenTruncated(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	long := strings.Repeat("ä€𝄞", 400)
	excluded := []string{"old-1 (has ended)", "old-2 (past its deletion grace)"}
	tests := []struct {
		name, note string
		start      string
		mentions   []string
	}{
		{
			name: "a checkpoint in use",
			note: activeNote(checkpointInUse{checksum: one.Checksum()}, activation{reason: "RenderFailed", message: "line 3"}, excluded),
			start: "Checkpoint with checksum " + one.Checksum() +
				" is used to start new pods because rendering failed: RenderFailed: line 3",
			mentions: []string{"old-1 (has ended), old-2 (past its deletion grace)"},
		},
		{
			name: "a checkpoint in use, with a long render error and damage elsewhere",
			note: activeNote(checkpointInUse{checksum: one.Checksum(), damaged: []string{"web-x (ContentModified)"}},
				activation{reason: "RenderFailed", message: long}, excluded),
			start:    "Checkpoint with checksum " + one.Checksum() + " is used to start new pods because rendering failed: RenderFailed: ä€",
			mentions: []string{"web-x (ContentModified)", "old-1 (has ended)"},
		},
		{
			name: "a refusal with long texts everywhere",
			note: unavailableNote(&selection.Refusal{Cause: selection.CausePodUnreachable, Checksum: "0123456789abcdef", Message: "pod a: silent",
				Remedy: "Delete it", OtherPods: []string{long}}, activation{reason: "RenderFailed", message: long}, excluded),
			start:    "Checkpoint with checksum 0123456789abcdef: PodUnreachable: pod a: silent. Delete it",
			mentions: []string{"old-1 (has ended)", "Render error: RenderFailed: ä€"},
		},
		{
			name: "a refusal whose own message is too long",
			note: unavailableNote(&selection.Refusal{Cause: selection.CauseCheckFailed, Checksum: "0123456789abcdef", Message: long},
				activation{reason: "x"}, nil),
			start: "Checkpoint with checksum 0123456789abcdef: CheckFailed: ä€",
		},
		{
			name:  "a refusal without a checkpoint",
			note:  unavailableNote(&selection.Refusal{Cause: selection.CauseNoIntent, Message: "no intent"}, activation{reason: "x"}, nil),
			start: "NoIntent: no intent",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if len(tc.note) > 1024 || !utf8.ValidString(tc.note) {
				t.Errorf("note has %d bytes, valid %v, want at most 1024 and valid", len(tc.note), utf8.ValidString(tc.note))
			}
			if !strings.HasPrefix(tc.note, tc.start) {
				t.Errorf("note %q does not begin with %q", tc.note, tc.start)
			}
			for _, text := range tc.mentions {
				if !strings.Contains(tc.note, text) {
					t.Errorf("note %q does not mention %q", tc.note, text)
				}
			}
		})
	}
}

func TestEmitEvent_Deduplicates(t *testing.T) {
	env := newTestEnv(t)
	f := &Recovery{config: Config{Sink: env, Mode: func() fleetmode.Mode { return fleetmode.Mode(env.strict.Load()) }}}
	for _, step := range []struct {
		reason, cause, text string
		want                bool
	}{
		{selection.EventUnavailable, "a", "1", true}, {selection.EventUnavailable, "a", "2", false}, {selection.EventUnavailable, "b", "1", true},
		{selection.EventUnavailable, "a", "1", false}, {selection.EventActive, "a", "1", true},
	} {
		if got := f.emitEvent(step.reason, step.cause, step.text); got != step.want {
			t.Errorf("emitEvent(%s, %s, %s) = %v, want %v", step.reason, step.cause, step.text, got, step.want)
		}
	}
}

func TestRedact_RemovesSecretsFromHAProxyMessages(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	text := "parsing [haproxy.cfg:4]: unknown keyword 'passwd' near 'hunter22'; bad PEM " + fleettest.KeyLine + " in 'ssl/site.pem'"
	want := "parsing [haproxy.cfg:4]: unknown keyword 'passwd' near '[redacted]'; bad PEM [redacted] in 'ssl/site.pem'"
	if got := redact.ForOutput(one).Message(text); got != want {
		t.Errorf("Message() = %q, want %q", got, want)
	}
}
