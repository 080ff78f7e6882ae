package pin

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/history"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// RollbackBefore pins the fleet to the newest checkpoint that was in use before a time, such as "14:02" or "15m".
func (c *Command) RollbackBefore(ctx context.Context, when string) error {
	f, err := c.readWithCheckpoints(ctx)
	if err != nil {
		return err
	}

	at, err := history.ParseTime(when, f.now().Local())
	if err != nil {
		return err
	}
	if at.After(f.now()) {
		return fmt.Errorf("%s is in the future", display.FormatTime(at))
	}

	moment := fmt.Sprintf("%s (%s ago)", display.FormatTime(at), duration.HumanDuration(f.now().Sub(at)))
	v, since := f.inUseBefore(at)
	if v == nil {
		return fmt.Errorf("%s has no usable checkpoint from before %s; omit --before to list the checkpoints", f, moment)
	}

	age := duration.HumanDuration(at.Sub(since))
	c.printf("%s is the newest usable checkpoint from before %s. It is %s older than that.", v.Name, moment, age)
	if f.isIntended(v) {
		c.printf("It is the current checkpoint, so this undoes nothing. You may need an earlier time.")
	} else if replaced := v.Status.ReplacedAt; replaced != nil && replaced.Time.Before(at) {
		c.printf("It had already been replaced for %s, so the changes of that period are undone too.", duration.HumanDuration(at.Sub(replaced.Time)))
	}
	return c.Rollback(ctx, v.Name)
}

// promotionTime allows for the time between the creation of a checkpoint and the ReplacedAt of its predecessor.
const promotionTime = time.Minute

// inUseBefore returns the usable checkpoint that was last known to be in use before a time, and its start. It returns nil if there is none.
//
// For example, A is deployed at 10:00, B at 11:00, and A again at 13:00. The result is B for 12:00, and A for 14:00.
// The end of one checkpoint is not the start of the next, because those between them may have been dropped.
func (f *fleet) inUseBefore(at time.Time) (found *views.RetainedCheckpoint, since time.Time) {
	var latest time.Time
	for _, v := range f.promoted() {
		if checkUsable(v) != nil || !v.CreationTimestamp.Time.Before(at) {
			continue
		}

		deployed := f.lastDeployed(v, at)
		start := timeutil.Latest(v.CreationTimestamp.Time, deployed)
		inUse := start
		hadEnded := v.Status.ReplacedAt != nil && v.Status.ReplacedAt.Time.Before(at)
		if hadEnded && deployed.IsZero() {
			inUse = timeutil.Latest(start, v.Status.ReplacedAt.Add(-promotionTime))
		}
		if inUse.After(latest) {
			found = v
			since = start
			latest = inUse
		}
		if hadEnded {
			break // the remaining checkpoints ended even earlier
		}
	}
	return found, since
}

// lastDeployed returns when a checkpoint was last deployed before a time, or zero if the intent's history does not say.
func (f *fleet) lastDeployed(v *views.RetainedCheckpoint, at time.Time) time.Time {
	for _, e := range f.report.Leases[f.intent].Intent.History {
		if e.Checksum == v.Status.Checksum && e.Outcome == fencing.OutcomeRetained && e.Last.Before(at) {
			return e.Last
		}
	}
	return time.Time{}
}
