package pin

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/history"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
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
	c.printf("%s is the newest usable checkpoint from before %s. It is %s older than that.", f.report.ID(v.Name), moment, duration.HumanDuration(at.Sub(since)))
	if f.isIntended(v) {
		c.printf("It is the current checkpoint, so this undoes nothing. You may need an earlier time.")
	} else if replaced := v.Status.ReplacedAt; replaced != nil && replaced.Time.Before(at) {
		c.printf("It had already been replaced for %s, so the changes of that period are undone too.", duration.HumanDuration(at.Sub(replaced.Time)))
	}
	return c.Rollback(ctx, v.Name)
}

// inUseBefore returns the usable checkpoint that last came into use before a time, and when it did. It returns nil if there is none.
//
// For example, A is deployed at 10:00, B at 11:00, and A again at 13:00. The result is B for 12:00, and A for 14:00.
// The intent's history has only the recent returns. The end of the next older checkpoint stands in for an earlier one.
func (f *fleet) inUseBefore(at time.Time) (found *views.RetainedCheckpoint, since time.Time) {
	all := f.promoted()
	for i, v := range all {
		if checkUsable(v) != nil || !v.CreationTimestamp.Time.Before(at) {
			continue
		}
		starts := []time.Time{v.CreationTimestamp.Time}
		if i+1 < len(all) && all[i+1].Status.ReplacedAt != nil {
			starts = append(starts, all[i+1].Status.ReplacedAt.Time)
		}
		for _, e := range f.report.Leases[f.intent].Intent.History {
			if e.Checksum == v.Status.Checksum && e.Outcome == fencing.OutcomeRetained {
				starts = append(starts, e.Last)
			}
		}
		for _, start := range starts {
			if start.Before(at) && start.After(since) {
				found = v
				since = start
			}
		}
	}
	return found, since
}
