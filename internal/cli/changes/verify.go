package changes

import (
	"fmt"
	"io"
	"strings"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// NoRecordsText says that a log or a selection is empty.
const NoRecordsText = "No change records were found.\n"

// VerifyLogs checks the signatures and links of the logs, and prints their heads or problems. A head is the position
// of the newest record in each chain. last is the head of an earlier verification, or nil. It can be used with only one log.
func VerifyLogs(out io.Writer, logs []*Log, keys record.Keys, last record.Head) (source.Result, error) {
	if len(logs) > 1 && last != nil {
		return source.ResultUnknown, severalLogsError(logs)
	}

	var text strings.Builder
	result := source.ResultVerified
	switch {
	case len(logs) == 0 && last != nil:
		result = source.ResultDamaged
		text.WriteString("The change log is empty, but it had records at the last audit.\n")
	case len(logs) == 0:
		result = source.ResultUnknown
		text.WriteString(NoRecordsText)
	}

	for _, l := range logs {
		result = source.Worse(result, verifyLog(l, &text, keys, last))
	}

	_, err := io.WriteString(out, text.String())
	return result, err
}

// verifyLog writes the findings about one log to text. It returns ResultUnknown if the log cannot be compared with last.
func verifyLog(l *Log, text *strings.Builder, keys record.Keys, last record.Head) source.Result {
	checked := record.Verify(keys, l.Records, last)
	fmt.Fprintln(text, l)
	for _, p := range checked.Problems {
		display.Wrap(text, "damaged", display.Printable(p.String()))
	}

	if len(checked.Problems) > 0 {
		return source.ResultDamaged
	}

	display.Wrap(text, "verified", fmt.Sprintf("%d records from %s to %s", len(l.Records),
		display.FormatTime(l.Records[0].Status.Time.Time), display.FormatTime(l.Records[len(l.Records)-1].Status.Time.Time)))
	for _, r := range checked.Records {
		if r.Status.Gap != nil {
			display.Wrap(text, "gap", display.Printable(describeGap(r.Status.Gap)+": "+r.Status.Reason))
		}
		if r.Status.Type == views.ChangePruned && r.Status.Reason != "" {
			display.Wrap(text, "pruned",
				display.Printable(display.FormatTime(r.Status.Time.Time)+": "+r.Status.Reason+": "+r.Status.Summary))
		}
	}

	result := source.ResultVerified
	for _, message := range checked.Unchecked {
		display.Wrap(text, "unknown", display.Printable(message))
		result = source.ResultUnknown
	}

	// Report the losses of records since the last audit. Print the head anyway, so that the next audit can begin after them.
	for _, r := range checked.Records {
		if link := r.Status.Link; reportsLostRecords(r) && link.Sequence > last[link.Chain].Sequence {
			display.Wrap(text, "damaged",
				display.Printable(fmt.Sprintf("records were removed from the %s chain before %s", link.Chain,
					display.FormatTime(r.Status.Time.Time))))
			result = source.ResultDamaged
		}
	}

	display.Wrap(text, "head", checked.Head.String())
	return result
}
