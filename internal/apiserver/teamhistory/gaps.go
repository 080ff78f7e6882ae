package teamhistory

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// maxGaps bounds a response. The oldest gaps are merged into one.
	maxGaps = 50
	// unlistedPrecision is the unit to which the periods of notListed are widened. Other tenants cause most of them, so
	// exact times would count their changes.
	unlistedPrecision = time.Hour
)

// gapCause is the reason and the message of a gap. The text of a record is never copied.
type gapCause struct{ reason, message string }

var (
	fleetChanged       = &gapCause{"FleetChanged", "the fleet's settings or release changed, which can affect every site"}
	rolledBack         = &gapCause{"RolledBack", "the fleet was rolled back, which can undo earlier changes"}
	pinned             = &gapCause{"Pinned", "the fleet was pinned, so edits of Services applied without a record, and other edits waited"}
	otherObjectChanged = &gapCause{"OtherObjectChanged", "another object of the namespace changed, such as a Secret, and the site may use it"}
	notListed          = &gapCause{"NotListed", "the log does not name every object that changed"}
	notRecorded        = &gapCause{"NotRecorded", "changes may not have been recorded"}
	pruned             = &gapCause{"Pruned", "older changes are no longer listed"}
	damaged            = &gapCause{"Damaged", "the change log fails verification; tell the operator"}
)

// gap is a period in which the history may lack changes. from is zero if it is unknown.
type gap struct {
	cause    *gapCause
	from, to time.Time
}

// summarize limits the gaps to the namespace's lifetime, and merges those that have the same cause and touch. It returns the newest first.
func (q *Query) summarize(gaps []gap) (summary []views.RouteHistoryGap) {
	gaps = slices.DeleteFunc(gaps, func(g gap) bool { return g.to.Before(q.Created) })
	for i, g := range gaps {
		if g.cause == notListed {
			g.from = g.from.Truncate(unlistedPrecision)
			g.to = earlier(g.to.Truncate(unlistedPrecision).Add(unlistedPrecision), q.Now)
		}

		g.from = later(g.from, q.Created)
		g.to = later(g.to, g.from) // the clocks of the servers can differ
		gaps[i] = g
	}

	merged := merge(gaps)
	slices.SortFunc(merged, func(a, b gap) int { return cmp.Or(b.to.Compare(a.to), cmp.Compare(a.cause.reason, b.cause.reason)) })
	if len(merged) > maxGaps {
		merged = append(merged[:maxGaps-1], gap{notListed, q.Created, merged[maxGaps-1].to})
	}

	for _, g := range merged {
		period := views.Period{From: metav1.NewTime(g.from), To: metav1.NewTime(g.to)}
		summary = append(summary, views.RouteHistoryGap{Period: period, Reason: g.cause.reason, Message: g.cause.message})
	}
	return summary
}

// merge joins the gaps that have the same cause, and touch or overlap. It reorders its argument.
func merge(gaps []gap) (merged []gap) {
	slices.SortFunc(gaps, func(a, b gap) int { return cmp.Or(cmp.Compare(a.cause.reason, b.cause.reason), a.from.Compare(b.from)) })
	for _, g := range gaps {
		if last := len(merged) - 1; last >= 0 && merged[last].cause == g.cause && !g.from.After(merged[last].to) {
			merged[last].to = later(merged[last].to, g.to)
		} else {
			merged = append(merged, g)
		}
	}
	return merged
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
func later(a, b time.Time) time.Time   { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
