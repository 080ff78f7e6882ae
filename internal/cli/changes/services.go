package changes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxServiceEdits bounds the lines of ServiceEdits.List.
const maxServiceEdits = 5

// ServiceEdits describes the edits of Services in a period. No output has a Service's selector or targetPort, so a
// comparison misses those edits, and a rollback does not undo them.
type ServiceEdits struct {
	// List has a heading and the newest edits, with their times and authors. Caveat is a line that says why edits may be
	// missing. Either may be empty, and both are safe to print.
	List, Caveat string
}

// ReadBriefly is like ReadLogs, but returns nil if the logs cannot be read within source.ProbeTimeout.
func ReadBriefly(ctx context.Context, c *source.Cluster, template string) []*Log {
	ctx, cancel := context.WithTimeout(ctx, source.ProbeTimeout)
	defer cancel()
	logs, err := ReadLogs(ctx, c, template)
	if err != nil {
		return nil
	}
	return logs
}

// ServiceEditsBetween returns the edits of some Services from the deployment of the older checkpoint until both were
// replaced. to is nil for now. logs may lack the checkpoints' fleet.
func ServiceEditsBetween(logs []*Log, from, to *views.RetainedCheckpoint, services sets.Set[model.Object]) ServiceEdits {
	at := slices.IndexFunc(logs, func(l *Log) bool { return l.Namespace == from.Namespace && l.Template == from.Status.Template.Name })
	if at < 0 {
		return ServiceEdits{Caveat: "Edits of Services are not known, because no change log could be read.\n"}
	}

	l := logs[at]
	since := l.deploymentOf(from)
	if to != nil && l.deploymentOf(to).Before(since) {
		since = l.deploymentOf(to)
	}

	var until time.Time
	if to != nil && to.Status.ReplacedAt != nil && from.Status.ReplacedAt != nil {
		until = timeutil.Latest(from.Status.ReplacedAt.Time, to.Status.ReplacedAt.Time)
	}
	return l.ServiceEdits(since, until, services)
}

// deploymentOf returns when a checkpoint's output was deployed, which can be a while before the checkpoint was created.
// If the log has no such deployment, it returns the creation time.
//
// An edit of a Service is recorded as another deployment of the same output. For example, if the outputs A, B, A, A were
// deployed before the checkpoint of A was created, the result is the time of the third deployment.
func (l *Log) deploymentOf(v *views.RetainedCheckpoint) time.Time {
	created := v.CreationTimestamp.Time
	deployed := created
	var previousChecksum string
	for _, r := range l.Records {
		if r.Status.Type != views.ChangeDeployed || IsAfter(r, created) {
			continue
		}

		switchesToOutput := r.Status.Checksum == v.Status.Checksum && previousChecksum != v.Status.Checksum
		if switchesToOutput {
			deployed = r.Status.Time.Time
		}

		previousChecksum = r.Status.Checksum
	}
	return deployed
}

// ServiceEdits returns the edits of some Services after one time, and up to another unless that is zero.
func (l *Log) ServiceEdits(since, until time.Time, services sets.Set[model.Object]) (result ServiceEdits) {
	var edits []string
	wasPinned := false
	for _, r := range l.Records {
		s := &r.Status
		if !until.IsZero() && IsAfter(r, until) {
			break
		}

		inPeriod := IsAfter(r, since)
		if s.Condition != nil && s.Condition.Type == record.ConditionPinned {
			wasPinned = inPeriod || s.Condition.Status == metav1.ConditionTrue
		}
		if !inPeriod || s.Type != views.ChangeDeployed || s.Reported == nil {
			continue
		}

		for _, cause := range s.Reported.Causes {
			if services.Has(ObjectOf(cause)) {
				cause.FieldManager = cmp.Or(cause.FieldManager, unknownClient)
				edits = append(edits, fmt.Sprint(display.FormatTime(s.Time.Time), " ", describeObject(&cause)))
			}
		}
	}

	slices.Reverse(edits)
	if more := len(edits) - maxServiceEdits; more > 0 {
		edits = append(edits[:maxServiceEdits], textutil.AndMore(more)+"; history --site lists those of one site")
	}

	var list strings.Builder
	compare.WriteSection(&list, "WARNING: edits of Services, which a rollback cannot undo", edits, 0)
	result.List = list.String()
	if wasPinned {
		result.Caveat = "The fleet was pinned in this period, and edits of Services are not recorded during a pin.\n"
	}
	return result
}
