package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/changelog"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	noRecordsText = "No change records were found.\n"
	unknownAuthor = "author unknown"
	// detailsIndent is the column in which the details of a record start.
	detailsIndent = 24
	// reportingDelay is how long a report normally takes at most. Its time has only whole seconds.
	reportingDelay = 3 * time.Second
)

// HistoryOptions selects what PrintHistory shows.
type HistoryOptions struct {
	// Since and Until are inclusive. The zero value means no limit.
	Since, Until time.Time
	// Patch adds a diff to each record that has content.
	Patch bool
	// Weakened selects the access chain, and all gaps.
	Weakened bool
	// Format is one of ScreenFormats.
	Format string
}

// includes reports whether a record concerns the selected period. A gap is recorded after its end,
// and the time of an unverified record is unknown.
func (o *HistoryOptions) includes(r *views.ChangeRecord) bool {
	if o.Weakened && r.Status.Link.Chain != views.ChainAccess && r.Status.Type != views.ChangeGap {
		return false
	}
	begun := o.Until.IsZero() || !isAfter(r, o.Until) || r.Status.Gap != nil && !r.Status.Gap.From.After(o.Until)
	begun = begun || isLate(&r.Status) && !r.Status.Reported.Time.After(o.Until)
	return begun && !r.Status.Time.Time.Before(o.Since) || r.Status.Type == views.ChangeUnverified
}

// isLate reports whether the controller dates a change well before the API server saw it.
func isLate(s *views.ChangeRecordStatus) bool {
	return s.Reported != nil && s.Time.Sub(s.Reported.Time.Time) > reportingDelay
}

// PrintHistory prints the records of each log, newest first.
func PrintHistory(ctx context.Context, out io.Writer, logs []*Log, o HistoryOptions) error {
	var text strings.Builder
	var selected []*views.ChangeRecord
	for _, l := range logs {
		fmt.Fprintf(&text, "%s\n  %-20s  %-8s  %-8s  %s\n", l, "TIME", "TYPE", "OUTPUT", "SUMMARY")
		patches := patchReader{log: l}
		for i, r := range slices.Backward(l.Records) {
			if !o.includes(r) {
				continue
			}
			selected = append(selected, r)
			printRecord(&text, &r.Status)
			if !o.Patch || r.Status.Content == nil {
				continue
			}
			patch, err := patches.read(ctx, i)
			if errors.Is(err, errNoContent) {
				wrapAt(&text, detailsIndent, "", "no diff: "+err.Error())
			} else if err != nil {
				return err
			}
			text.WriteString(patch)
		}
	}
	if o.Format == "json" {
		return printJSON(out, recordList(selected))
	}
	if len(selected) == 0 {
		text.Reset()
		text.WriteString(noRecordsText)
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func printRecord(text *strings.Builder, s *views.ChangeRecordStatus) {
	fmt.Fprintf(text, "  %-20s  %-8s  %-8.8s  %s\n", formatTime(s.Time.Time), printable(string(s.Type)), printable(s.Checksum), printable(s.Summary))
	for _, line := range detailsOf(s) {
		wrapAt(text, detailsIndent, "", printable(longDigest.ReplaceAllString(line, "$2…")))
	}
}

// detailsOf returns what a record states beyond its summary.
func detailsOf(s *views.ChangeRecordStatus) []string {
	var lines []string
	add := func(label, text string) {
		if text != "" {
			lines = append(lines, label+text)
		}
	}
	if r := s.Reported; r != nil {
		if isLate(s) {
			add("reported time: ", formatTime(r.Time.Time))
		}
		if s.Gap != nil {
			add("namespace: ", r.Namespace)
		}
		for _, w := range r.Weakened {
			add("", fmt.Sprintf("Ingress %s/%s (%s): %s", r.Namespace, w.Name, cmp.Or(w.FieldManager, unknownAuthor), w.Reason))
			add("", w.Before+" -> "+w.After)
		}
		for _, cause := range r.Causes {
			cause.FieldManager = cmp.Or(cause.FieldManager, unknownAuthor)
			add("cause: ", describeObject(&cause))
		}
		if r.OmittedCauses > 0 {
			add("cause: ", fmt.Sprintf("%d more objects", r.OmittedCauses))
		}
		if r.Incomplete && s.Type == views.ChangeWeakened {
			add("", "further Ingresses are not listed")
		} else if r.Incomplete {
			add("", "the controller may not know all causes")
		}
		if r.Diff != nil {
			add("backends: ", strings.Join(r.Diff.BackendNames, ", "))
			add("certificates: ", strings.Join(r.Diff.Certificates, ", "))
		}
	}
	if s.Object != nil {
		add("object: ", describeObject(s.Object))
	}
	if s.Gap != nil {
		add("", describeGap(s.Gap))
	}
	if s.Outcome != views.OutcomeRetained {
		add("outcome: ", string(s.Outcome))
	}
	add("no content: ", s.NoContent)
	add("", s.Message)
	add("", s.Problem)
	return lines
}

func describeObject(o *views.ChangedObject) string {
	text := o.Kind + " " + path.Join(o.Namespace, o.Name)
	switch {
	case o.Deleted:
		return text + " was removed"
	case o.FieldManager != "":
		return text + " (" + o.FieldManager + ")"
	}
	return text
}

func describeGap(gap *views.Period) string {
	if gap.From.IsZero() {
		return "before " + formatTime(gap.To.Time)
	}
	return "from " + formatTime(gap.From.Time) + " to " + formatTime(gap.To.Time)
}

// patchReader compares records with their predecessors. If it is called from newest to oldest, it
// fetches each content once.
type patchReader struct {
	log  *Log
	last *Revision
}

// read returns the diff between record i and the last record before it that has content.
func (p *patchReader) read(ctx context.Context, i int) (string, error) {
	to, err := p.load(ctx, p.log.Records[i])
	if err != nil {
		return "", err
	}
	note := ""
	for _, r := range slices.Backward(p.log.Records[:i]) {
		if r.Status.NoContent != "" {
			note = "This diff includes the earlier changes that have no content.\n"
		}
		if r.Status.Content == nil {
			continue
		}
		from, err := p.load(ctx, r)
		if err != nil {
			return "", err
		}
		return note + DiffRevisions(from, to) + "\n", nil
	}
	return "", nil
}

func (p *patchReader) load(ctx context.Context, r *views.ChangeRecord) (*Revision, error) {
	if p.last == nil || p.last.Record != r {
		content, err := p.log.content(ctx, r)
		if err != nil {
			return nil, err
		}
		p.last = &Revision{Record: r, content: content}
	}
	return p.last, nil
}

// VerifyLogs checks the signatures and links of the logs, and prints their heads or problems. last
// is the head of an earlier verification, or nil. It can be used with only one log.
func VerifyLogs(out io.Writer, logs []*Log, keys changelog.Keys, last changelog.Head) (Result, error) {
	if len(logs) > 1 && last != nil {
		_, err := OnlyLog(logs)
		return ResultUnknown, err
	}
	var text strings.Builder
	result := ResultVerified
	switch {
	case len(logs) == 0 && last != nil:
		result = ResultDamaged
		text.WriteString("The change log is empty, but it had records at the last audit.\n")
	case len(logs) == 0:
		result = ResultUnknown
		text.WriteString(noRecordsText)
	}
	for _, l := range logs {
		if r := l.verify(&text, keys, last); r != ResultVerified {
			result = r
		}
	}
	_, err := io.WriteString(out, text.String())
	return result, err
}

func (l *Log) verify(text *strings.Builder, keys changelog.Keys, last changelog.Head) Result {
	checked := changelog.Verify(keys, l.Records, last)
	fmt.Fprintln(text, l)
	for _, p := range checked.Problems {
		wrap(text, "damaged", printable(p.String()))
	}
	if len(checked.Problems) > 0 {
		return ResultDamaged
	}
	wrap(text, "verified", fmt.Sprintf("%d records from %s to %s", len(l.Records),
		formatTime(l.Records[0].Status.Time.Time), formatTime(l.Records[len(l.Records)-1].Status.Time.Time)))
	for _, r := range checked.Records {
		if r.Status.Gap != nil {
			wrap(text, "gap", printable(describeGap(r.Status.Gap)+": "+r.Status.Reason))
		}
		if r.Status.Type == views.ChangePruned && r.Status.Reason != "" {
			wrap(text, "pruned", printable(formatTime(r.Status.Time.Time)+": "+r.Status.Reason+": "+r.Status.Summary))
		}
	}
	result := ResultVerified
	for _, message := range checked.Unchecked {
		wrap(text, "unknown", printable(message))
		result = ResultUnknown
	}
	// The head is still printed, so that the next audit can begin after the loss.
	for _, r := range checked.Records {
		if link := r.Status.Link; isRollback(r) && link.Sequence > last[link.Chain].Sequence {
			wrap(text, "damaged", printable(fmt.Sprintf("records were removed from the %s chain before %s", link.Chain, formatTime(r.Status.Time.Time))))
			result = ResultDamaged
		}
	}
	wrap(text, "head", checked.Head.String())
	return result
}
