package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// History lists the outputs that were deployed to one template's fleet, newest first.
type History struct {
	Namespace string       `json:"namespace"`
	Template  string       `json:"template"`
	Entries   []HistoryRow `json:"history"`
	// Canaries lists the running canary and the last rejected ones, newest first. Their outputs are
	// not among the entries, because they never became the intent.
	Canaries []views.Canary `json:"canaries,omitempty"`
	// Unknown explains why the history could not be read. It is empty otherwise.
	Unknown string `json:"unknown,omitempty"`
}

// HistoryRow is a history entry together with its changes from the previous entry.
type HistoryRow struct {
	views.HistoryEntry
	Changes string `json:"changes,omitempty"`
}

// Histories returns the history of the named template, or of all templates if the name is empty.
// If patch is true, each entry includes its changes. It returns an error if the named template is
// not in the report.
func Histories(ctx context.Context, report *Report, template string, patch bool) ([]History, error) {
	found := []History{}
	for _, intent := range report.Intents {
		if template != "" && intent.Name != template {
			continue
		}
		h := History{Namespace: intent.Namespace, Template: intent.Name, Entries: []HistoryRow{}, Canaries: canariesOf(intent)}
		c := intentCondition(intent, views.ConditionRecoverable)
		if intent.Status.Intent == nil && (c.Status == metav1.ConditionUnknown || c.Reason == string(checkpoint.ReasonIntentUnreadable)) {
			h.Unknown = c.Reason + ": " + c.Message
		}
		for _, e := range intent.Status.History {
			h.Entries = append(h.Entries, HistoryRow{HistoryEntry: e})
		}
		if patch {
			if err := h.addChanges(ctx, report); err != nil {
				return nil, err
			}
		}
		found = append(found, h)
	}
	if template != "" && len(found) == 0 {
		return nil, fmt.Errorf("HAProxyTemplateConfig %q not found", template)
	}
	return found, nil
}

// addChanges compares each entry with the previous one and sets its Changes field.
func (h *History) addChanges(ctx context.Context, report *Report) error {
	restored := make([]*Restored, len(h.Entries))
	for i := range h.Entries {
		c := slices.IndexFunc(report.Checkpoints, func(c Checkpoint) bool {
			return c.View.Namespace == h.Namespace && c.View.Status.Template.Name == h.Template && c.View.Status.Checksum == h.Entries[i].Checksum
		})
		// Damaged checkpoints get no diff. The verify command reports the damage.
		if c >= 0 && isRestorable(report.Checkpoints[c].View) {
			var err error
			restored[i], err = report.Restore(ctx, h.Namespace+"/"+report.Checkpoints[c].View.Name)
			if err != nil {
				return err
			}
		}
	}
	for i := range len(h.Entries) - 1 {
		is := &h.Entries[i]
		was := &h.Entries[i+1]
		if is.Outcome == views.OutcomeRecovery {
			continue // a recovery does not change the output
		}
		if restored[i] != nil && restored[i+1] != nil {
			is.Changes = Diff(restored[i+1], restored[i])
			continue
		}
		is.Changes = fmt.Sprintf("  routes %+d, backends %+d (no diff: a checkpoint is unavailable)\n", is.Routes-was.Routes, is.Backends-was.Backends)
	}
	return nil
}

// PrintHistories prints the histories in one of ScreenFormats.
func PrintHistories(out io.Writer, histories []History, format string) error {
	if format == "json" {
		return printJSON(out, histories)
	}
	var text strings.Builder
	if len(histories) == 0 {
		text.WriteString("No HAProxyTemplateConfig was found.\n")
	}
	for _, h := range histories {
		fmt.Fprintf(&text, "%s/%s\n", printable(h.Namespace), printable(h.Template))
		if len(h.Entries) == 0 && h.Unknown != "" {
			wrap(&text, "unknown", printable(h.Unknown))
			continue
		}
		if len(h.Entries) == 0 && len(h.Canaries) == 0 {
			text.WriteString("  No history: nothing was deployed yet, or the controller does not record it.\n")
			continue
		}
		fmt.Fprintf(&text, "  %-20s  %-8s  %6s  %8s  %5s  %s\n", "SINCE", "OUTPUT", "ROUTES", "BACKENDS", "EPOCH", "OUTCOME")
		canaries := h.Canaries
		for i := range h.Entries {
			e := &h.Entries[i]
			canaries = printCanaries(&text, canaries, e.FirstTime.Time)
			fmt.Fprintf(&text, "  %-20s  %-8.8s  %6d  %8d  %5d  %s\n", e.FirstTime.UTC().Format(time.RFC3339),
				printable(e.Checksum), e.Routes, e.Backends, e.Epoch, printable(string(e.Outcome))+recoveryDuration(&e.HistoryEntry))
			if e.Message != "" {
				wrap(&text, "", printable(e.Message))
			}
			if e.Changes != "" {
				text.WriteString(e.Changes + "\n")
			}
		}
		printCanaries(&text, canaries, time.Time{})
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// printCanaries prints a table row for each leading canary that did not start before the given
// time, and returns the remaining ones.
func printCanaries(text *strings.Builder, canaries []views.Canary, notBefore time.Time) []views.Canary {
	for ; len(canaries) > 0 && !canaries[0].Since.Time.Before(notBefore); canaries = canaries[1:] {
		c := &canaries[0]
		fmt.Fprintf(text, "  %-20s  %-8s  %6s  %8s  %5s  Canary%s\n", c.Since.UTC().Format(time.RFC3339), "-", "-", "-", "-", printable(string(c.State)))
		wrap(text, "", printable(c.Message))
	}
	return canaries
}

// recoveryDuration returns a suffix such as " for 2m" for a recovery entry, or "" if the duration
// is unknown.
func recoveryDuration(e *views.HistoryEntry) string {
	if e.Outcome != views.OutcomeRecovery || !e.LastTime.After(e.FirstTime.Time) {
		return ""
	}
	return " for " + duration.HumanDuration(e.LastTime.Sub(e.FirstTime.Time))
}

// canariesOf returns the running canary, if there is one, followed by the last rejected ones.
func canariesOf(intent *views.DeploymentIntent) []views.Canary {
	if c := intent.Status.Canary; c != nil && c.State == views.CanaryRunning {
		return append([]views.Canary{*c}, intent.Status.RejectedCanaries...)
	}
	return intent.Status.RejectedCanaries
}
