// Package history prints change logs, for the history command.
package history

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// rowFormat takes the time, the type, the width of the checkpoint, the checkpoint and the summary.
	rowFormat = "  %-20s  %-8s  %-*s  %s\n"
	// detailsIndent is the column in which the details of a record start.
	detailsIndent = 24
)

// Options selects what Print shows.
type Options struct {
	// Since and Until are inclusive. The zero value means no limit.
	Since, Until time.Time
	// Patch adds a diff to each record that has content.
	Patch bool
	// Weakened selects only the records about lost protections (the access chain), and the Gap records of all chains.
	Weakened bool
	// Site selects only the records that concern it, or may. It is nil for all sites.
	Site *Site
	// Format is "table" or "json".
	Format string
}

// includes reports whether a record concerns the selected period. A record that was written after the period
// counts if its gap or change began by Until. An unverified record matches any period, because its time is unknown.
func (o *Options) includes(r *views.ChangeRecord) bool {
	isAccessOrGap := r.Status.Link.Chain == views.ChainAccess || r.Status.Type == views.ChangeGap
	if o.Weakened && !isAccessOrGap {
		return false
	}
	if o.Site != nil && o.Site.relevanceOf(&r.Status) == unrelated {
		return false
	}
	if r.Status.Type == views.ChangeUnverified {
		return true
	}
	if r.Status.Time.Time.Before(o.Since) {
		return false
	}
	if o.Until.IsZero() || !changes.IsAfter(r, o.Until) {
		return true
	}

	gapBeganInTime := r.Status.Gap != nil && !r.Status.Gap.From.After(o.Until)
	happenedInTime := changes.IsLate(&r.Status) && !r.Status.Reported.Time.After(o.Until)
	return gapBeganInTime || happenedInTime
}

// onlyCounts reports whether an included record is counted instead of printed. JSON has no place for a count, and an audit
// of protections must see the gaps.
func (o *Options) onlyCounts(r *views.ChangeRecord) bool {
	return o.Site != nil && o.Format != "json" && !o.Weakened && o.Site.relevanceOf(&r.Status) == undecided
}

// Print prints the records of each log, newest first. Sentences about the result go to notes.
func Print(ctx context.Context, out, notes io.Writer, logs []*changes.Log, o Options) error {
	var selected []*views.ChangeRecord
	counted := 0
	adviceWithoutRecords := ""
	for _, l := range logs {
		var shown []int
		for i, r := range slices.Backward(l.Records) {
			switch {
			case !o.includes(r):
			case o.onlyCounts(r):
				counted++
			default:
				shown = append(shown, i)
				selected = append(selected, r)
			}
		}

		if err := o.printLog(ctx, out, l, shown); err != nil {
			return err
		}

		// With several fleets, the advice is only for those that have a record about the site.
		advises := o.Site != nil && o.Format != "json" && !o.Patch && !o.Weakened && l.Cluster() != nil
		if advises && len(shown) > 0 {
			fmt.Fprint(out, o.Site.advise(ctx, l, shown))
		} else if advises && len(logs) == 1 {
			adviceWithoutRecords = o.Site.advise(ctx, l, nil)
		}
	}

	if o.Format == "json" {
		return display.PrintJSON(out, changes.RecordList(selected))
	}

	switch {
	case len(selected) > 0:
	case o.Site != nil:
		fmt.Fprintf(notes, "No change records were found for %s.\n", display.Printable(o.Site.String()))
	default:
		fmt.Fprint(notes, changes.NoRecordsText)
	}
	if counted > 0 {
		fmt.Fprintf(notes, "Other records that may concern the site: %d. Omit --site to see them.\n", counted)
	}

	fmt.Fprint(notes, adviceWithoutRecords)
	return nil
}

// printLog prints the records with the given indexes, which must be descending.
// It writes each record as soon as its patch is read, so that a pager can show it. An error can follow those records.
func (o *Options) printLog(ctx context.Context, out io.Writer, l *changes.Log, indexes []int) error {
	if len(indexes) == 0 || o.Format == "json" {
		return nil
	}

	text := &strings.Builder{}
	fmt.Fprintf(text, "%s\n"+rowFormat, l, "TIME", "TYPE", l.Names.Width(), "CHECKPOINT", "SUMMARY")
	patches := patchReader{log: l, site: o.Site}
	for _, i := range indexes {
		s := &l.Records[i].Status
		if o.Site != nil && !o.Patch {
			s = withoutAuditDetails(s)
		}

		printRecord(text, s, l.Records[:i], l.Names)
		if !o.Patch || s.Content == nil {
			continue
		}

		patch, err := patches.read(ctx, i)
		if errors.Is(err, changes.ErrNoContent) {
			display.WrapAt(text, detailsIndent, "", "no diff: "+err.Error())
		} else if err != nil {
			return err
		}

		if _, err := io.WriteString(out, text.String()+patch); err != nil {
			return err
		}

		text.Reset()
	}

	_, err := io.WriteString(out, text.String())
	return err
}

func printRecord(text *strings.Builder, s *views.ChangeRecordStatus, earlier []*views.ChangeRecord, names changes.CheckpointNames) {
	fmt.Fprintf(text, rowFormat, display.FormatTime(s.Time.Time), display.Printable(string(s.Type)),
		names.Width(), display.Printable(names.Describe(s.Checksum)), display.Printable(s.Summary))
	for _, line := range changes.RecordDetails(s, earlier, names) {
		display.WrapAt(text, detailsIndent, "", display.Printable(display.LongDigest.ReplaceAllString(line, "$2…")))
	}
}

// patchReader compares records with their predecessors. If it is called from newest to oldest, it
// fetches each content once.
type patchReader struct {
	log  *changes.Log
	site *Site
	last *changes.PastOutput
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
		if p.site != nil {
			return note + compare.Selected(from.Output(), to.Output(), p.site.Selector) + "\n", nil
		}
		return note + changes.DiffRevisions(from, to) + "\n", nil
	}
	return "", nil
}

func (p *patchReader) load(ctx context.Context, r *views.ChangeRecord) (*changes.PastOutput, error) {
	if p.last == nil || p.last.Record != r {
		revision, err := p.log.RevisionOf(ctx, r)
		if err != nil {
			return nil, err
		}
		p.last = revision
	}
	return p.last, nil
}
