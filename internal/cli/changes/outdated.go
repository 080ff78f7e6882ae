package changes

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// OutdatedProxies describes the times in a period at which the proxies may have run another output than the intended one.
//
// That is whenever the condition Serving was not True. Its reason does not matter, because only a change of the status is
// recorded. For example, NoReadyProxy can turn into ProxiesOverdue without a record.
func (l *Log) OutdatedProxies(period Period) (warnings []string) {
	var since *views.ChangeRecordStatus
	warn := func(outdated Period) {
		if since.Reason == string(fleetstatus.ReasonProxiesOverdue) {
			outdated.From = outdated.From.Add(-fleetstatus.Deadline)
		}
		if !isLater(outdated.From, period.Until) && !outdated.Until.Before(period.From) {
			warnings = append(warnings, fmt.Sprintf("proxies may have run another configuration %s: %s", outdated, display.Printable(since.Summary)))
		}
	}

	for _, r := range l.Records {
		s := &r.Status
		isAboutServing := s.Type == views.ChangeHealth && s.Condition != nil && s.Condition.Type == views.ConditionServing

		// A recreated template counts as healthy until a record says otherwise.
		isRecreated := since != nil && s.Template.UID != "" && s.Template.UID != since.Template.UID
		if since != nil && (isAboutServing || isRecreated) {
			warn(Period{since.Time.Time, s.Time.Time})
			since = nil
		}
		if isAboutServing && s.Condition.Status != metav1.ConditionTrue {
			since = s
		}
	}

	if since != nil {
		warn(Period{since.Time.Time, period.Until})
	}
	return warnings
}
