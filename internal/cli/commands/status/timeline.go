package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The geometry of the timeline, in the units of the SVG viewBox in page.html.
const (
	minAxisWidth = 1000
	// slotWidth is the room for one label. An axis with many labels is wider than minAxisWidth.
	slotWidth = 90
	// minBandWidth keeps a brief pin visible.
	minBandWidth = 4
)

// axis is the timeline. Its dots are drawn to scale. Their labels are spaced evenly,
// because checkpoints can be seconds or weeks apart.
type axis struct {
	From, To time.Time
	Width    int
	Marks    []mark
	Pins     []band
}

// mark is a checkpoint on an axis.
type mark struct {
	pageCheckpoint
	X, LabelX int
	// Hash is the start of the hash in the checkpoint's name, such as "b2628941".
	Hash string
	// Elapsed is the time since the previous checkpoint, if there is one.
	Elapsed string
}

type band struct{ X, Width int }

// pinPeriod is a time during which the fleet was pinned. To is zero if no removal is recorded.
type pinPeriod struct {
	From, To time.Time
	// Message is that of the period's last record, and has the operator's reason. It may be empty.
	Message string
}

// pinPeriods returns the pins in records, which are sorted from oldest to newest.
func pinPeriods(records []*views.ChangeRecord) (periods []pinPeriod) {
	pinned := false
	for _, r := range records {
		c := r.Status.Condition
		if c == nil || c.Type != record.ConditionPinned {
			continue
		}

		wasPinned := pinned
		pinned = c.Status == metav1.ConditionTrue
		if pinned && !wasPinned {
			periods = append(periods, pinPeriod{From: r.Status.Time.Time})
		} else if wasPinned && !pinned {
			periods[len(periods)-1].To = r.Status.Time.Time
		}

		if pinned {
			periods[len(periods)-1].Message = r.Status.Message
		}
	}
	return periods
}

// drawTimeline lays out the period from the oldest checkpoint until end. The checkpoints are given newest first.
// It returns nil if there are none.
func drawTimeline(checkpoints []pageCheckpoint, pins []pinPeriod, end time.Time) *axis {
	marks := marksOf(checkpoints)
	if len(marks) == 0 {
		return nil
	}

	end = timeutil.Latest(end, marks[len(marks)-1].Stored) // the local clock may be behind
	a := &axis{From: marks[0].Stored, To: end, Width: max(minAxisWidth, len(marks)*slotWidth), Marks: marks}
	a.placeMarks()
	for _, pin := range pins {
		a.addPin(pin.From, cmp.Or(pin.To, end))
	}
	return a
}

// marksOf returns the marks from oldest to newest, without coordinates.
func marksOf(checkpoints []pageCheckpoint) []mark {
	var marks []mark
	for _, c := range slices.Backward(checkpoints) {
		hashStart := strings.LastIndex(c.View.Name, "-") + 1
		marks = append(marks, mark{pageCheckpoint: c, Hash: fmt.Sprintf("%.8s", c.View.Name[hashStart:])})
	}
	slices.SortStableFunc(marks, func(a, b mark) int { return a.Stored.Compare(b.Stored) })
	for i := 1; i < len(marks); i++ {
		marks[i].Elapsed = duration.HumanDuration(marks[i].Stored.Sub(marks[i-1].Stored))
	}
	return marks
}

func (a *axis) placeMarks() {
	slot := a.Width / len(a.Marks)
	for i := range a.Marks {
		a.Marks[i].X = a.position(a.Marks[i].Stored)
		a.Marks[i].LabelX = i*slot + slot/2
	}
}

// addPin adds a band for the part of a period that lies on the axis, if any does.
func (a *axis) addPin(from, to time.Time) {
	if to.Before(a.From) || from.After(a.To) {
		return
	}
	x := a.position(from)
	a.Pins = append(a.Pins, band{X: x, Width: max(minBandWidth, a.position(to)-x)})
}

// position returns the coordinate of a time, limited to the axis.
func (a *axis) position(t time.Time) int {
	share := t.Sub(a.From).Seconds() / max(1, a.To.Sub(a.From).Seconds())
	return int(float64(a.Width) * min(max(share, 0), 1))
}
