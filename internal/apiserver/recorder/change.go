package recorder

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The reasons of records.
const (
	// reasonNotReported means that a new checkpoint differs in more than its servers, and no reported change explains it.
	reasonNotReported = "NotReported"
	// reasonContentAdded means that the content of the current configuration was recorded later than its
	// deployment.
	reasonContentAdded = "ContentAdded"
	// reasonDrift means that the controller reported that a pod differed from its configuration.
	reasonDrift = "DriftDetected"
	// reasonReplaced means that no promoted checkpoint uses a damaged version of the object anymore.
	reasonReplaced = "Replaced"
	// reasonTemplateDeleted means that the template was deleted.
	reasonTemplateDeleted = "TemplateDeleted"
	// reasonLeaderElected means that a new term has claimed the intent, which fences out all earlier leaders.
	reasonLeaderElected = "LeaderElected"
	// reasonNotRecorded means that changes in the period of a Gap may have no record. The summary has the cause, such as
	// a restart, a failed watch or write, or more than 200 drifts in a day.
	reasonNotRecorded = "NotRecorded"
)

var summaries = map[string]string{
	reasonNotReported:     "new checkpoint",
	reasonContentAdded:    "content of the current configuration was recorded",
	reasonTemplateDeleted: "the template was deleted",
}

// gapCause is the reason and the summary of a Gap record.
type gapCause struct{ reason, summary string }

var (
	gapRecorderStarted   = gapCause{reasonNotRecorded, record.GapRecorderStarted}
	gapHistoryIncomplete = gapCause{reasonNotRecorded, "the controller's history does not continue the log"}
	gapWatchFailed       = gapCause{reasonNotRecorded, record.GapWatchFailed}
	gapCheckpointUnread  = gapCause{reasonNotRecorded, record.GapCheckpointUnread}
	gapWriteFailed       = gapCause{reasonNotRecorded, "the log could not be written"}
	gapOverloaded        = gapCause{reasonNotRecorded, record.GapOverloaded}
	gapTooMuchDrift      = gapCause{reasonNotRecorded, record.GapTooMuchDrift}

	gapAccessNotCompared = gapCause{record.ReasonAccessNotCompared, "access could not be compared with the previous configuration"}
	gapWeakeningsDropped = gapCause{record.ReasonWeakeningsDropped, "some losses of protection have no record"}
)

// maxTextBytes bounds each text in a record.
const maxTextBytes = 512

// clean bounds text that somebody else has chosen, and makes it safe to print in a terminal.
func clean(text string) string {
	return textutil.Printable(strings.ToValidUTF8(text[:min(len(text), maxTextBytes)], ""))
}

// reportedTime truncates a time to seconds. It returns the Unix epoch for a year that clients might not decode.
func reportedTime(t time.Time) metav1.Time {
	if year := t.UTC().Year(); year < 1970 || year > 9998 {
		t = time.Unix(0, 0)
	}
	return metav1.NewTime(t.UTC().Truncate(time.Second))
}

func newChange(kind views.ChangeType, at time.Time, reason, summary string) views.Change {
	return views.Change{
		Type:    kind,
		Time:    metav1.NewMicroTime(at.UTC().Truncate(time.Microsecond)),
		Reason:  clean(reason),
		Summary: clean(summary),
	}
}

// newGap returns a Gap record. Its period is widened to whole seconds.
func newGap(cause gapCause, from, to time.Time) views.Change {
	if from.After(to) {
		from = to // the clocks of two replicas differ
	}
	c := newChange(views.ChangeGap, to, cause.reason, cause.summary)
	c.Gap = &views.Period{From: reportedTime(from), To: reportedTime(to.Add(time.Second - 1))}
	return c
}

// reportedChange returns the Deployed record for a history entry.
func reportedChange(now time.Time, e *fencing.HistoryEntry) views.Change {
	in := e.Change
	diff := &views.RoutingDiff{
		Routes:       views.ChangeCounts(in.Routes),
		Backends:     views.ChangeCounts(in.Backends),
		TLSNames:     views.ChangeCounts(in.TLSNames),
		Hosts:        cleanNames(in.Hosts),
		HasMoreHosts: in.HasMoreHosts || len(in.Hosts) > fencing.MaxChangeNames,
		BackendNames: cleanNames(in.BackendNames),
		Certificates: cleanNames(in.Certificates),
	}

	c := newChange(views.ChangeDeployed, now, "", summarize(diff))
	onlyServices := len(in.Causes) > 0 &&
		!slices.ContainsFunc(in.Causes, func(cause fencing.ChangeCause) bool { return cause.Kind != "Service" })
	if onlyServices && c.Summary == otherChange {
		c.Summary = "a Service changed"
	}

	c.Checksum = clean(in.Checksum)
	c.Outcome = outcomeOf(e)
	c.Reported = &views.ReportedChange{
		Time: reportedTime(e.First), Number: int64(in.Number), Epoch: int64(e.Epoch), Diff: diff, Incomplete: in.Incomplete,
		OmittedCauses: int32(min(max(0, in.OmittedCauses+len(in.Causes)-len(listed(in.Causes))), math.MaxInt32)),
	}
	for _, cause := range listed(in.Causes) {
		c.Reported.Causes = append(c.Reported.Causes, changedObject(cause))
	}

	if isRollback(c.Reported) {
		c.Summary = "rollback: " + c.Summary
	}
	return c
}

func changedObject(cause fencing.ChangeCause) views.ChangedObject {
	return views.ChangedObject{
		Kind: clean(cause.Kind), Namespace: clean(cause.Namespace), Name: clean(cause.Name),
		ResourceVersion: clean(cause.ResourceVersion), FieldManager: clean(cause.FieldManager), Deleted: cause.Deleted,
	}
}

func isRollback(r *views.ReportedChange) bool {
	return slices.ContainsFunc(r.Causes, func(cause views.ChangedObject) bool { return cause.Kind == fencing.KindPinned })
}

// listed returns the first elements, as many as a record may list.
func listed[T any](all []T) []T { return all[:min(len(all), fencing.MaxChangeNames)] }

// cleanNames returns as many names as a record may list, and cleans them.
func cleanNames(all []string) (names []string) {
	for _, name := range listed(all) {
		names = append(names, clean(name))
	}
	return names
}

func outcomeOf(e *fencing.HistoryEntry) views.HistoryOutcome {
	switch e.Outcome {
	case fencing.OutcomeRetained:
		return views.OutcomeRetained
	case fencing.OutcomeAcknowledged:
		return views.OutcomeAcknowledged
	case fencing.OutcomeRefused:
		return views.OutcomeRefused
	}
	return views.OutcomePending
}

const otherChange = "configuration changed"

// summarize mentions backends only if no route has changed, because most of them come and go with their routes.
func summarize(d *views.RoutingDiff) string {
	parts := describeCounts("route", d.Routes)
	if parts == nil {
		parts = describeCounts("backend", d.Backends)
	}
	parts = append(parts, describeCounts("certificate", d.TLSNames)...)
	return cmp.Or(strings.Join(parts, ", "), otherChange)
}

func describeCounts(noun string, c views.ChangeCounts) (parts []string) {
	describe := func(count int32, verb string) {
		if count == 1 {
			parts = append(parts, fmt.Sprintf("1 %s %s", noun, verb))
		} else if count > 1 {
			parts = append(parts, fmt.Sprintf("%d %ss %s", count, noun, verb))
		}
	}
	describe(c.Changed, "changed")
	describe(c.Added, "added")
	describe(c.Removed, "removed")
	return parts
}

// diffContent counts the routes and certificates that differ.
func diffContent(before, after *record.Content) *views.RoutingDiff {
	backends := func(c *record.Content) map[[2]string]string {
		byRow := make(map[[2]string]string, len(c.Routes))
		for _, r := range c.Routes {
			byRow[[2]string{r.Map, r.Key}] = r.Backend
		}
		return byRow
	}
	return &views.RoutingDiff{
		Routes:   countChanges(backends(before), backends(after)),
		TLSNames: countChanges(before.Certificates, after.Certificates),
	}
}

func countChanges[K comparable](before, after map[K]string) (c views.ChangeCounts) {
	for key, value := range after {
		if was, existed := before[key]; !existed {
			c.Added++
		} else if was != value {
			c.Changed++
		}
	}
	c.Removed = int32(len(before)-len(after)) + c.Added
	return c
}
