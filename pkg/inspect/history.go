package inspect

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
)

// History is what the fleet of one template was given to run, newest first.
type History struct {
	Namespace string `json:"namespace"`
	Template  string `json:"template"`
	Entries   []Step `json:"history"`
	// Unknown says why it is not known whether there are entries.
	Unknown string `json:"unknown,omitempty"`
}

// Step is an output, and how it differs from the one before it.
type Step struct {
	views.HistoryEntry
	Changes string `json:"changes,omitempty"`
}

// Histories are those of all intents, or of the template that is named, and with patch
// they say what changed.
func Histories(ctx context.Context, report *Report, template string, patch bool) ([]History, error) {
	found := []History{}
	for _, intent := range report.Intents {
		if template != "" && intent.Name != template {
			continue
		}
		h := History{Namespace: intent.Namespace, Template: intent.Name, Entries: []Step{}}
		if c := inventory.Condition(intent.Status.Conditions, views.ConditionReadable); c.Status != metav1.ConditionTrue {
			h.Unknown = c.Reason + ": " + c.Message
		}
		for _, e := range intent.Status.History {
			h.Entries = append(h.Entries, Step{HistoryEntry: e})
		}
		if patch {
			if err := h.compare(ctx, report); err != nil {
				return nil, err
			}
		}
		found = append(found, h)
	}
	if template != "" && len(found) == 0 {
		return nil, fmt.Errorf("found no HAProxyTemplateConfig %q", template)
	}
	return found, nil
}

// compare says of each entry but the oldest what it changed.
func (h *History) compare(ctx context.Context, report *Report) error {
	restored := make([]*Restored, len(h.Entries))
	for i := range h.Entries {
		c := slices.IndexFunc(report.Checkpoints, func(c Checkpoint) bool {
			return c.View.Namespace == h.Namespace && c.View.Status.Template.Name == h.Template && c.View.Status.Checksum == h.Entries[i].Checksum
		})
		// One that is damaged shows nothing; verify says why.
		if c >= 0 && inventory.StateOf(report.Checkpoints[c].View) == checkpoint.Verified {
			var err error
			if restored[i], err = report.Restore(ctx, h.Namespace+"/"+report.Checkpoints[c].View.Name); err != nil {
				return err
			}
		}
	}
	for i := range len(h.Entries) - 1 {
		is, was := &h.Entries[i], &h.Entries[i+1]
		if is.Outcome == views.OutcomeRecovery {
			continue // it changed no output
		}
		if restored[i] != nil && restored[i+1] != nil {
			is.Changes = Diff(restored[i+1], restored[i])
			continue
		}
		is.Changes = fmt.Sprintf("  routes %+d, backends %+d (no diff: not both checkpoints are retained)\n", is.Routes-was.Routes, is.Backends-was.Backends)
	}
	return nil
}

// PrintHistories prints histories in one of ScreenFormats.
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
			wrap(&text, "not known", printable(h.Unknown))
			continue
		}
		if len(h.Entries) == 0 {
			text.WriteString("  Nothing is recorded: its controller keeps no history, or has deployed nothing yet.\n")
			continue
		}
		fmt.Fprintf(&text, "  %-20s  %-8s  %6s  %8s  %5s  %s\n", "SINCE", "OUTPUT", "ROUTES", "BACKENDS", "EPOCH", "OUTCOME")
		for i := range h.Entries {
			e := &h.Entries[i]
			fmt.Fprintf(&text, "  %-20s  %-8.8s  %6d  %8d  %5d  %s\n", e.FirstTime.UTC().Format(time.RFC3339),
				printable(e.Checksum), e.Routes, e.Backends, e.Epoch, printable(string(e.Outcome))+lasted(&e.HistoryEntry))
			if e.Message != "" {
				wrap(&text, "", printable(e.Message))
			}
			if e.Changes != "" {
				text.WriteString(e.Changes + "\n")
			}
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// lasted is how long a recovery was in force, if that is known.
func lasted(e *views.HistoryEntry) string {
	if e.Outcome != views.OutcomeRecovery || !e.LastTime.After(e.FirstTime.Time) {
		return ""
	}
	return " for " + duration.HumanDuration(e.LastTime.Sub(e.FirstTime.Time))
}
