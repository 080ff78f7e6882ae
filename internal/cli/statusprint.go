package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
)

// ScreenFormats are the output formats of a status or history.
var ScreenFormats = []string{"table", "json"}

// screenWidth is the column at which text is wrapped.
const screenWidth = 80

// The columns at which the text after a label starts. The status has longer labels than other screens.
const defaultIndent, statusIndent = 13, 15

// Print prints the status in one of ScreenFormats.
func (s *Status) Print(out io.Writer, format string) error {
	if format == "json" {
		return printJSON(out, s)
	}
	var text strings.Builder
	if len(s.Intents) == 0 {
		text.WriteString(s.report.noTemplateText() + "\n")
		if len(s.report.otherTemplates) > 0 {
			wrapAt(&text, statusIndent, "there is", printable(strings.Join(s.report.otherTemplates, ", ")))
		}
	}
	short := s.report.terminalText()
	for _, intent := range s.Intents {
		fmt.Fprintf(&text, "%s/%s\n", printable(intent.Namespace), printable(intent.Name))
		shown := s.report.screenOf(intent)
		for _, v := range shown.Verdicts {
			wrapAt(&text, statusIndent, v.Type, printable(v.Status+v.Detail))
		}
		for _, r := range shown.Rows {
			if r.Label != commandLabel {
				r.Text = abbreviate(short(r.Text))
			}
			wrapAt(&text, statusIndent, r.Label, r.Text)
		}
	}
	for _, n := range s.report.Notices {
		if n.Reason != checkpoint.ReasonNothingFound { // already covered by the message above
			wrapAt(&text, statusIndent, strings.ToLower(string(n.State)), short(string(n.Reason)+": "+n.Message))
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

// commandLabel marks a row that holds a command. It is not wrapped, so that it can be pasted.
const commandLabel = "run"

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

// wrap writes a label followed by text that is wrapped at screenWidth. Long words are not split,
// so that they can be copied.
func wrap(out *strings.Builder, label, text string) { wrapAt(out, defaultIndent, label, text) }

// wrapAt is like wrap, but starts the text in the given column.
func wrapAt(out *strings.Builder, indent int, label, text string) {
	fmt.Fprintf(out, "  %-*s", indent-2, label)
	column := indent
	for i, word := range strings.Fields(text) {
		if i > 0 && label != commandLabel && column+1+len(word) > screenWidth {
			out.WriteString("\n" + strings.Repeat(" ", indent))
			column = indent
		} else if i > 0 {
			out.WriteByte(' ')
			column++
		}
		out.WriteString(word)
		column += len(word)
	}
	out.WriteByte('\n')
}
