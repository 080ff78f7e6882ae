package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/display"
)

// ScreenFormats are the output formats of a status or history.
var ScreenFormats = []string{"table", "json"}

// statusIndent leaves room for the labels of the status, which are longer than those of other screens.
const statusIndent = 15

// Print prints the status in one of ScreenFormats.
func (s *Status) Print(out io.Writer, format string) error {
	if format == "json" {
		return display.PrintJSON(out, s)
	}
	var text strings.Builder
	if len(s.Intents) == 0 {
		text.WriteString(s.report.noTemplateText() + "\n")
		if len(s.report.otherTemplates) > 0 {
			display.WrapAt(&text, statusIndent, "there is", display.Printable(strings.Join(s.report.otherTemplates, ", ")))
		}
	}
	short := s.report.terminalText()
	for _, intent := range s.Intents {
		fmt.Fprintf(&text, "%s/%s\n", display.Printable(intent.Namespace), display.Printable(intent.Name))
		shown := s.report.screenOf(intent)
		for _, v := range shown.Verdicts {
			display.WrapAt(&text, statusIndent, v.Type, display.Printable(v.Status+v.Detail))
		}
		for _, r := range shown.Rows {
			if r.Label != display.CommandLabel {
				r.Text = abbreviate(short(r.Text))
			}
			display.WrapAt(&text, statusIndent, r.Label, r.Text)
		}
	}
	for _, n := range s.report.Notices {
		if n.Reason != checkpoint.ReasonNothingFound { // already covered by the message above
			display.WrapAt(&text, statusIndent, strings.ToLower(string(n.State)), short(string(n.Reason)+": "+n.Message))
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// noTemplateText explains a status that has no templates.
func (r *Report) noTemplateText() string {
	switch {
	case r.templatesUnknown:
		return "The status is UNKNOWN: no template is visible to you."
	case len(r.Checkpoints) > 0:
		return "Checkpoints exist, but no HAProxyTemplateConfig was found for them."
	}
	return "No HAProxyTemplateConfig was found, so nothing is retained."
}

// screenTime is the layout of timestamps. The time must be in UTC.
const screenTime = "2006-01-02 15:04Z"

const (
	// maxMessageRunes limits a row to about six lines, and
	// maxListedNames the names in a list, so that the status fits on one screen.
	maxMessageRunes = 360
	maxListedNames  = 3
)

// listNames joins the first maxListedNames names, and says how many of the total are left.
func listNames(names []string, total int) string {
	listed := names[:min(len(names), maxListedNames)]
	if more := total - len(listed); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(listed, ", "), more)
	}
	return strings.Join(listed, ", ")
}

// abbreviate cuts a message to maxMessageRunes. It removes the middle, because errors tend to end with
// their cause or with a suggestion.
func abbreviate(message string) string {
	const half = maxMessageRunes / 2
	if runes := []rune(message); len(runes) > maxMessageRunes {
		return string(runes[:half]) + " … " + string(runes[len(runes)-half:])
	}
	return message
}

// podOf returns the pod name from a Lease holder identity, which has the form POD_RANDOM.
func podOf(holder string) string {
	name, _, _ := strings.Cut(holder, "_")
	return name
}
