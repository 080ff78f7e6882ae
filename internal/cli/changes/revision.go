package changes

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aymanbagabas/go-udiff"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// recordingDelay is how long the API server may wait for a checkpoint before it writes a record.
const recordingDelay = 30 * time.Second

// PastOutput is a past output, read from the change log.
type PastOutput struct {
	Log    *Log
	Record *views.ChangeRecord
	// Time is the requested time, or that of the named record.
	Time time.Time
	// Warnings say why the fleet may have served something else at the requested time.
	Warnings []string
	content  *record.Content
	side     *compare.Side
}

// ParseTime parses an RFC 3339 time, a duration before now, "now", or a time of day. 14:02 is the most recent such
// time in the zone of now, and 14:02Z in UTC.
func ParseTime(text string, now time.Time) (time.Time, error) {
	if text == "now" {
		return now, nil
	}
	if ago, err := timeutil.ParseDuration(text); err == nil && ago > 0 {
		return now.Add(-ago), nil
	}

	for _, layout := range []string{"15:04", "15:04:05", "15:04Z", "15:04:05Z"} {
		clock, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		if strings.HasSuffix(layout, "Z") {
			now = now.UTC()
		}

		at := time.Date(now.Year(), now.Month(), now.Day(), clock.Hour(), clock.Minute(), clock.Second(), 0, now.Location())
		if at.After(now) {
			at = at.AddDate(0, 0, -1)
		}
		return at, nil
	}

	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, fmt.Errorf("time %q is invalid: use a time such as 14:02 or 2026-03-01T12:00:00Z, a duration such as 90m or 7d, or now", text)
	}
	return at, nil
}

// IsAfter reports whether a record is newer than t. A time without a fraction includes that whole
// second, so the time that is printed for a record selects it.
func IsAfter(r *views.ChangeRecord, t time.Time) bool { return isLater(r.Status.Time.Time, t) }

// isLater is like IsAfter, for any recorded time.
func isLater(recorded, t time.Time) bool {
	if t.Nanosecond() == 0 {
		return recorded.Truncate(time.Second).After(t)
	}
	return recorded.After(t)
}

// recordName matches the end of a record's name: the date, the time, the chain's initial and the sequence number.
// An example is "-20260301-120000-d42".
var recordName = regexp.MustCompile(`-\d{8}-\d{6}-[a-z]\d{1,12}$`)

// IsRecordName reports whether ref has the form of a record's name.
func IsRecordName(ref string) bool { return recordName.MatchString(ref) }

// IsRevision reports whether ref is a time or the name of a record, as opposed to a checkpoint.
func IsRevision(ref string) bool {
	_, err := ParseTime(ref, time.Time{})
	return err == nil || IsRecordName(ref)
}

// ReadRevision returns the output of the named record, or the output that was intended at a time. If
// that record has no content, it returns an error and never the content of an older record.
func ReadRevision(ctx context.Context, l *Log, ref string, now time.Time) (*PastOutput, error) {
	revision, err := findRevision(l, ref, now)
	if err != nil {
		return nil, err
	}
	revision.Log = l
	revision.content, err = l.Content(ctx, revision.Record)
	return revision, err
}

// RevisionOf returns the output that a record of the log holds.
func (l *Log) RevisionOf(ctx context.Context, r *views.ChangeRecord) (*PastOutput, error) {
	content, err := l.Content(ctx, r)
	if err != nil {
		return nil, err
	}
	return &PastOutput{Log: l, Record: r, Time: r.Status.Time.Time, content: content}, nil
}

// findRevision selects the record for a name or a time, without reading its content.
func findRevision(l *Log, ref string, now time.Time) (*PastOutput, error) {
	if IsRecordName(ref) {
		i := slices.IndexFunc(l.Records, func(r *views.ChangeRecord) bool { return r.Name == ref })
		if i < 0 {
			return nil, fmt.Errorf("the change log of %s has no record %s", l, ref)
		}
		return &PastOutput{Record: l.Records[i], Time: l.Records[i].Status.Time.Time}, nil
	}

	at, err := ParseTime(ref, now)
	if err != nil {
		return nil, err
	}
	return revisionAt(l, at, now)
}

// revisionAt selects the last Deployed record up to a time. Records are written after the change, so the next Deployed
// record matters too. The first of these cases applies:
//  1. There is no next record. A very recent change may not be recorded yet, which causes a warning.
//  2. The next record has the same output, and the earlier record has no content. The next record is selected instead.
//  3. The controller dates the next change before the requested time. That causes a warning, or an error if the log has a gap then.
func revisionAt(l *Log, at, now time.Time) (*PastOutput, error) {
	current, next, err := deploymentsAround(l, at)
	if err != nil {
		return nil, err
	}

	found := &PastOutput{Record: current, Time: at}
	switch {
	case next == nil:
		found.Warnings = delayWarnings(l, current, at, now)
	case current.Status.Content == nil && next.Status.Checksum == current.Status.Checksum:
		found.Record = next // the content arrived late
		if outcome := current.Status.Outcome; outcome == views.OutcomePending || outcome == views.OutcomeRefused {
			found.Warnings = append(found.Warnings, fmt.Sprintf("this configuration was %s, and the log does not show that a proxy ran it before %s",
				outcome, display.FormatTime(next.Status.Time.Time)))
		}
	case next.Status.Reported != nil && at.Sub(next.Status.Reported.Time.Time) > time.Second:
		// The next change was recorded after the requested time, but the controller made it earlier.
		reported := next.Status.Reported.Time.Time
		text := fmt.Sprintf("the controller reports that the next change, %s, had already happened at %s", display.Printable(next.Name),
			display.FormatTime(reported))
		if isInGap(l, at) {
			return nil, fmt.Errorf("the change log of %s has a gap at %s, and %s; select a record by its name", l, display.FormatTime(at), text)
		}

		found.Warnings = append(found.Warnings, text)
	}

	found.Warnings = append(found.Warnings, gapWarnings(l, current, at, at)...)
	return found, nil
}

// delayWarnings has a warning if a time is so recent that the newest Deployed record may not describe it.
func delayWarnings(l *Log, newest *views.ChangeRecord, at, now time.Time) []string {
	isUpToDate := l.Intended != "" && l.Intended == newest.Status.Checksum
	if now.Sub(at) >= recordingDelay || isUpToDate {
		return nil
	}
	return []string{fmt.Sprintf("a change in the last %s may not be recorded yet", recordingDelay)}
}

// gapWarnings describes each gap that may hide what was served in a period. current is the first Deployed record for that period.
func gapWarnings(l *Log, current *views.ChangeRecord, from, until time.Time) (warnings []string) {
	for _, r := range l.Records {
		if !mayHideDeployments(r) {
			continue
		}

		gap := r.Status.Gap
		isSuperseded := IsAfter(current, gap.To.Time) && from.After(gap.To.Time)
		hasCaughtUp := record.CatchesUp(&r.Status.Change) && from.Sub(gap.To.Time) > recordingDelay
		if !gap.From.After(until) && !isSuperseded && !hasCaughtUp {
			warnings = append(warnings, "changes may be missing "+describeGap(gap))
		}
	}
	return warnings
}

// mayHideDeployments reports whether r records a gap outside the access chain, whose gaps concern only lost protections.
func mayHideDeployments(r *views.ChangeRecord) bool {
	return r.Status.Gap != nil && r.Status.Link.Chain != views.ChainAccess
}

func isInGap(l *Log, at time.Time) bool {
	return slices.ContainsFunc(l.Records, func(r *views.ChangeRecord) bool {
		gap := r.Status.Gap
		return mayHideDeployments(r) && !gap.From.After(at) && !at.After(gap.To.Time)
	})
}

// reportsLostRecords reports whether a record states that the records before it were lost.
func reportsLostRecords(r *views.ChangeRecord) bool {
	return r.Status.Type == views.ChangeGap && r.Status.Reason == record.ReasonRecordsLost
}

// deploymentsChain returns the records of that chain, sorted by their sequence numbers.
func (l *Log) deploymentsChain() []*views.ChangeRecord {
	chain := slices.DeleteFunc(slices.Clone(l.Records), func(r *views.ChangeRecord) bool {
		return r.Status.Link.Chain != views.ChainDeployments
	})
	slices.SortFunc(chain, compareLinks)
	return chain
}

// isBrokenAt reports whether a record of a chain has failed verification, or follows missing records.
func isBrokenAt(chain []*views.ChangeRecord, i int) bool {
	r := chain[i]
	followsMissing := i > 0 && r.Status.Link.Sequence != chain[i-1].Status.Link.Sequence+1
	return reportsLostRecords(r) || r.Status.Type == views.ChangeUnverified || followsMissing
}

// deploymentsAround returns the last Deployed record up to a time, and the next one if there is
// one. It returns an error if a record between them is missing or has failed verification.
func deploymentsAround(l *Log, at time.Time) (current, next *views.ChangeRecord, err error) {
	chain := l.deploymentsChain()
	broken := false // whether the chain is damaged after current
	for i, r := range chain {
		broken = broken || isBrokenAt(chain, i)
		if r.Status.Type != views.ChangeDeployed {
			continue
		}
		if IsAfter(r, at) {
			next = r
			break
		}

		current = r
		broken = false
	}

	wasPruned := len(chain) > 0 && chain[len(chain)-1].Status.Link.Pruned > 0
	switch {
	case broken:
		return nil, nil, fmt.Errorf("the change log of %s is damaged around %s; run history --verify for details", l, display.FormatTime(at))
	case current == nil && wasPruned:
		return nil, nil, fmt.Errorf("the deployments of %s before %s were pruned from the change log", l,
			display.FormatTime(cmp.Or(next, chain[0]).Status.Time.Time))
	case current == nil && next != nil:
		return nil, nil, fmt.Errorf("the change log of %s has no deployment at or before %s; the first is at %s",
			l, display.FormatTime(at), display.FormatTime(next.Status.Time.Time))
	case current == nil:
		return nil, nil, fmt.Errorf("the change log of %s has no deployment at or before %s", l, display.FormatTime(at))
	}
	return current, next, nil
}

func (r *PastOutput) String() string {
	return display.Printable(fmt.Sprintf("record %s, checksum %.8s", r.Record.Name, r.content.Checksum))
}

// Content returns the recorded content, which must not be modified.
func (r *PastOutput) Content() *record.Content { return r.content }

// File returns the file at path, or the configuration if path is empty.
func (r *PastOutput) File(path string) ([]byte, error) {
	text, found := r.content.Files[cmp.Or(path, plan.ConfigPath)]
	if !found {
		return nil, fmt.Errorf("record %s has no file %s; certificates, keys and CA bundles are never recorded", display.Printable(r.Record.Name), path)
	}
	return text, nil
}

// DiffRevisions returns the comparison of two revisions, followed by a unified diff of
// their files. It returns "" if there is no difference.
func DiffRevisions(from, to *PastOutput) string {
	fromContent := from.content
	toContent := to.content
	var out strings.Builder
	for _, path := range source.KeysOf(fromContent.Files, toContent.Files) {
		if bytes.Equal(fromContent.Files[path], toContent.Files[path]) {
			continue
		}

		before := rows.WithoutValues(path, fromContent.Files[path])
		after := rows.WithoutValues(path, toContent.Files[path])
		out.WriteString(udiff.Unified(display.Printable(from.Record.Name)+":"+path, display.Printable(to.Record.Name)+":"+path, before,
			after))
	}
	return compare.WithPatch(compare.Outputs(from.Output(), to.Output()), out.String())
}

// Output returns the revision as one side of a comparison.
func (r *PastOutput) Output() *compare.Side {
	if r.side == nil {
		r.side = &compare.Side{Files: r.content.Files, Versions: r.content.Versions, Fingerprints: r.content.Certificates}
	}
	return r.side
}
