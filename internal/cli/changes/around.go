package changes

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/fields"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// ReadLogsAround is like ReadLogs, but omits the Weakened records, and most Deployed records outside a period. Each log
// keeps the deployments just before and after the period. fleets lists those that exist now, and may be incomplete.
func ReadLogsAround(ctx context.Context, c *source.Cluster, template string, fleets []*views.DeploymentIntent, period Period, now time.Time) ([]*Log, error) {
	// A gap or a change of health matters for an unlimited time, but such records are rare.
	others, err := c.SelectRecords(ctx, template,
		fields.OneTermNotEqualSelector(views.FieldType, string(views.ChangeDeployed)),
		fields.OneTermNotEqualSelector(views.FieldType, string(views.ChangeWeakened)))
	if err != nil {
		return nil, err
	}

	// Each end of the selection moves outward until it is far enough. Beyond the last margin, it is open.
	margins := []time.Duration{time.Hour, 24 * time.Hour, 7 * 24 * time.Hour}
	before, after := margins, margins
	for {
		terms := []fields.Selector{fields.OneTermEqualSelector(views.FieldType, string(views.ChangeDeployed))}
		if len(before) > 0 {
			terms = append(terms, fields.OneTermEqualSelector(views.FieldTime, views.Since(period.From.Add(-before[0]))))
		}
		hasEnd := len(after) > 0 && period.Until.Add(after[0]).Before(now)
		if hasEnd {
			terms = append(terms, fields.OneTermNotEqualSelector(views.FieldTime, views.Since(period.Until.Add(after[0]))))
		}

		deployed, err := c.SelectRecords(ctx, template, terms...)
		if err != nil {
			return nil, err
		}

		logs := logsOf(slices.Concat(others, deployed), template, c)
		lacksFleet := len(logs) == 0 || lacksLog(logs, fleets, template)
		lacksEarlier := len(before) > 0 && (lacksFleet || lacksDeployment(logs, func(r *views.ChangeRecord) bool {
			return r.Status.Time.Time.Before(period.From)
		}))
		lacksLater := hasEnd && (lacksFleet || lacksDeployment(logs, func(r *views.ChangeRecord) bool {
			return isLater(beginningOf(r), period.Until)
		}))
		if !lacksEarlier && !lacksLater {
			return logs, nil
		}

		if lacksEarlier {
			before = before[1:]
		}
		if lacksLater {
			after = after[1:]
		}
	}
}

// lacksLog reports whether one of the fleets has no log. Unless template is empty, only fleets with that name count.
func lacksLog(logs []*Log, fleets []*views.DeploymentIntent, template string) bool {
	return slices.ContainsFunc(fleets, func(f *views.DeploymentIntent) bool {
		isItsLog := func(l *Log) bool { return l.Namespace == f.Namespace && l.Template == f.Name }
		return (template == "" || f.Name == template) && !slices.ContainsFunc(logs, isItsLog)
	})
}

// lacksDeployment reports whether one of the logs has no matching Deployed record.
func lacksDeployment(logs []*Log, matches func(*views.ChangeRecord) bool) bool {
	return slices.ContainsFunc(logs, func(l *Log) bool {
		return !slices.ContainsFunc(l.Records, func(r *views.ChangeRecord) bool { return r.Status.Type == views.ChangeDeployed && matches(r) })
	})
}
