package recorder

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/apiserver/teamhistory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func (w *world) teamLog() teamhistory.Log {
	w.Helper()
	logs, err := w.replicas[0].TeamLogs(func(string) bool { return true })
	if err != nil || len(logs) != 1 {
		w.Fatalf("TeamLogs() = %v, %v, want one log", logs, err)
	}
	return logs[0]
}

func TestTeamLogs_ReportAStallWhileItLasts(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("shop")
		w.after(time.Hour)
		if log := w.teamLog(); !log.StalledSince.IsZero() || log.IsDamaged {
			t.Errorf("an idle log is %+v, want neither a stall nor damage", log)
		}

		failedAt := time.Now()
		w.intercept.Store(new(func(func() error) error { return errors.New("etcd is full") }))
		w.deploy("blog")
		w.after(stalledAfter)
		if since := w.teamLog().StalledSince; since.IsZero() || since.After(failedAt) {
			t.Errorf("the log is stalled since %s, want a time up to %s", since, failedAt)
		}

		w.intercept.Store(nil)
		w.after(time.Minute)
		log := w.teamLog()
		hasGap := slices.ContainsFunc(slices.Collect(log.Records), func(r *views.ChangeRecord) bool { return r.Status.Type == views.ChangeGap })
		if !log.StalledSince.IsZero() || !hasGap {
			t.Errorf("the recovered log is stalled since %s, has a gap: %t; want only a gap", log.StalledSince, hasGap)
		}
	})
}

func TestTeamLogs_ReportDamage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.deploy("shop")
		w.after(time.Minute)
		earlier := w.secrets.Snapshot()
		w.deploy("blog")
		w.after(time.Minute)

		w.intercept.Store(new(func(func() error) error { return errors.New("read-only") }))
		w.secrets.Restore(earlier)
		w.after(2 * maintenancePeriod)
		if !w.teamLog().IsDamaged {
			t.Error("a log that has lost its newest record is not damaged")
		}
	})
}
