package changes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Period is a span of time that includes both ends.
type Period struct{ From, Until time.Time }

func (p Period) String() string {
	return "from " + display.FormatTime(p.From) + " to " + display.FormatTime(p.Until)
}

// within returns the part of p that is within another period.
func (p Period) within(other Period) Period {
	if p.From.Before(other.From) {
		p.From = other.From
	}
	if p.Until.After(other.Until) {
		p.Until = other.Until
	}
	return p
}

// deployment is a Deployed record, and the time in which its output was intended.
type deployment struct {
	*views.ChangeRecord
	Period
	// isLast means that no Deployed record follows. isBroken means that records are missing or unverified before the next one.
	isLast, isBroken bool
}

// ReadPeriod passes the content of each output of a period to visit, oldest first. The content has only the files and the
// kind of template, and is valid until visit returns. It was checked against its record.
//
// The warnings name the times at which the fleet may have served something else. No older content stands in for them.
func (l *Log) ReadPeriod(ctx context.Context, period Period, now time.Time, visit func(*record.Content) error) (warnings []string, err error) {
	deployments := l.deploymentsIn(period)
	if len(deployments) == 0 {
		return []string{"the log has no deployment " + period.String()}, nil
	}

	var missing missingTimes
	first := deployments[0]
	if first.From.After(period.From) {
		missing.add(Period{period.From, first.From}, "the log begins later, or its older deployments were pruned")
	}

	reader := newContentReader(l, deployments)
	for _, d := range deployments {
		if d.isBroken {
			missing.add(d.within(period), "the log is damaged; run history --verify for details")
		}
		if d.isBroken && d.From.Before(period.From) {
			continue // a lost record may have replaced it before the period
		}

		content, err := reader.read(ctx, d.ChangeRecord)
		switch {
		case errors.Is(err, ErrNoContent) && d.Status.Content == nil:
			missing.add(d.within(period), display.Printable(d.Status.NoContent))
		case errors.Is(err, ErrNoContent):
			missing.add(d.within(period), "the content was pruned or purged")
		case err != nil:
			return nil, err
		default:
			if err := visit(content); err != nil {
				return nil, fmt.Errorf("reading record %s: %w", display.Printable(d.Name), err)
			}
		}
	}

	warnings = append(missing.describe(), gapWarnings(l, first.ChangeRecord, period.From, period.Until)...)
	if last := deployments[len(deployments)-1]; last.isLast {
		warnings = append(warnings, delayWarnings(l, last.ChangeRecord, period.Until, now)...)
	}
	return warnings, nil
}

// deploymentsIn returns the deployments that overlap a period. If the content of one was recorded late, it gets the
// record with that content.
func (l *Log) deploymentsIn(period Period) []deployment {
	var all []deployment
	chain := l.deploymentsChain()
	for i, r := range chain {
		var previous *deployment
		if len(all) > 0 {
			previous = &all[len(all)-1]
			previous.isBroken = previous.isBroken || isBrokenAt(chain, i)
		}
		if r.Status.Type != views.ChangeDeployed {
			continue
		}

		if previous != nil {
			previous.Until = r.Status.Time.Time
			previous.isLast = false
			if addsContentTo(previous.ChangeRecord, r) {
				previous.ChangeRecord = r
			}
		}

		all = append(all, deployment{ChangeRecord: r, Period: Period{From: beginningOf(r), Until: period.Until}, isLast: true})
	}

	return slices.DeleteFunc(all, func(d deployment) bool {
		endsBefore := !d.isLast && !d.Until.After(period.From)
		return endsBefore || isLater(d.From, period.Until)
	})
}

// addsContentTo reports whether next has the content that a record lacks, and a proxy already ran that output.
func addsContentTo(r, next *views.ChangeRecord) bool {
	hasRun := r.Status.Outcome != views.OutcomePending && r.Status.Outcome != views.OutcomeRefused
	return hasRun && r.Status.Content == nil && next.Status.Content != nil && r.Status.Checksum == next.Status.Checksum
}

// beginningOf returns when a deployment began. That is the time of its record, unless the controller reports an earlier one,
// for example because no recorder ran then.
func beginningOf(r *views.ChangeRecord) time.Time {
	if reported := r.Status.Reported; reported != nil {
		if latest := reported.Time.Add(time.Second); latest.Before(r.Status.Time.Time) { // the controller rounds down
			return latest
		}
	}
	return r.Status.Time.Time
}

// missingTimes lists the times whose output is unknown, oldest first.
type missingTimes []missingTime

type missingTime struct {
	Period
	cause string
}

// add extends the last element if that has the same cause and no time lies between them.
func (m *missingTimes) add(p Period, cause string) {
	if last := len(*m) - 1; last >= 0 && (*m)[last].cause == cause && !p.From.After((*m)[last].Until) {
		(*m)[last].Until = p.Until
		return
	}
	*m = append(*m, missingTime{p, cause})
}

func (m missingTimes) describe() (warnings []string) {
	for _, t := range m {
		warnings = append(warnings, fmt.Sprintf("the log lacks the configuration %s: %s", t.Period, t.cause))
	}
	return warnings
}

// contentReader reads the content of consecutive records. Up to 100 of them share a group, which stores only their
// differences. It therefore downloads each group once, instead of megabytes for each record.
type contentReader struct {
	log *Log
	// lastOf has the last record that is needed from each group.
	lastOf map[string]*views.ChangeRecord
	// group names the last group that was requested, and err is the error of that request.
	group  string
	frames *record.GroupReader
	err    error
}

func newContentReader(l *Log, deployments []deployment) *contentReader {
	c := &contentReader{log: l, lastOf: map[string]*views.ChangeRecord{}}
	for _, d := range deployments {
		if d.Status.Content != nil {
			c.lastOf[d.Status.Content.Group] = d.ChangeRecord
		}
	}
	return c
}

// read returns the verified files of a record. They are valid until the next call.
func (c *contentReader) read(ctx context.Context, r *views.ChangeRecord) (*record.Content, error) {
	ref := r.Status.Content
	if ref == nil || ref.Group == "" {
		return c.log.Content(ctx, r)
	}

	if ref.Group != c.group {
		var frames []byte
		frames, c.err = c.log.download(ctx, c.lastOf[ref.Group], true)
		c.frames = record.NewGroupReader(frames)
		c.group = ref.Group
	}
	if c.err != nil {
		return nil, c.err
	}

	if version, err := c.frames.Version(int(ref.Index)); err == nil {
		if content, err := record.DecodeFiles(version, ref.Digest); err == nil {
			return content, nil
		}
	}

	// The frames do not have this version. A request for it alone either works, or says why not.
	return c.log.Content(ctx, r)
}
