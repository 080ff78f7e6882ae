package changes

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	unknownClient = "client unknown"
	// reportingDelay is the normal maximum between the controller's time for a change and the API server's.
	// It allows for the controller's time being rounded to whole seconds.
	reportingDelay = 3 * time.Second
)

// IsLate reports whether the controller dates a change well before the API server saw it.
func IsLate(s *views.ChangeRecordStatus) bool {
	return s.Reported != nil && s.Time.Sub(s.Reported.Time.Time) > reportingDelay
}

// IsRollback reports whether a pin caused a change, which may be nil.
func IsRollback(r *views.ReportedChange) bool {
	return r != nil && len(r.Causes) > 0 && r.Causes[0].Kind == fencing.KindPinned
}

// endsRollback reports whether next is the resume that followed the rollback previous. Either may be nil.
//
// A leader that resumes after a rollback reports an incomplete change, and names the template even if
// nobody has edited it. If resuming leaves the output as it was, next is a later edit, whose causes are complete.
func endsRollback(previous, next *views.ReportedChange) bool {
	if previous == nil || next == nil || next.Number != previous.Number+1 {
		return false
	}
	isUpgrade := len(next.Causes) == 2 && next.Causes[1].Kind == fencing.KindRelease
	namesNoObjects := len(next.Causes) == 1 || isUpgrade
	namesOnlyTemplate := namesNoObjects && next.Causes[0].Kind == v1alpha1.KindTemplateConfig
	return IsRollback(previous) && namesOnlyTemplate && next.Incomplete
}

// IsResume reports whether s is the deployment that ended a rollback.
func IsResume(s *views.ChangeRecordStatus, earlier []*views.ChangeRecord) bool {
	if s.Type != views.ChangeDeployed {
		return false
	}
	for _, r := range slices.Backward(earlier) {
		if r.Status.Type == views.ChangeDeployed && r.Status.Reported != nil {
			return endsRollback(r.Status.Reported, s.Reported)
		}
	}
	return false
}

// RecordDetails returns what a record states beyond its summary. earlier has the records before it, oldest first.
func RecordDetails(s *views.ChangeRecordStatus, earlier []*views.ChangeRecord, names CheckpointNames) []string {
	var lines detailLines
	if s.Reported != nil {
		lines = reportedDetails(s, earlier, names)
	}
	if s.Object != nil {
		lines.add("object: ", describeObject(s.Object))
	}
	if s.Gap != nil {
		lines.add("", describeGap(s.Gap))
	}
	if s.Outcome != views.OutcomeRetained {
		lines.add("outcome: ", string(s.Outcome))
	}

	lines.add("no content: ", s.NoContent)
	lines.add("", s.Message)
	lines.add("", s.Problem)
	return lines
}

// reportedDetails describes s.Reported, which is what the controller says about a change.
func reportedDetails(s *views.ChangeRecordStatus, earlier []*views.ChangeRecord, names CheckpointNames) (lines detailLines) {
	r := s.Reported
	if IsLate(s) {
		lines.add("reported time: ", display.FormatTime(r.Time.Time))
	}
	if s.Gap != nil {
		lines.add("namespace: ", r.Namespace)
	}

	for _, w := range r.Weakened {
		lines.add("", fmt.Sprintf("%s (%s): %s", model.ParseRowName(r.Namespace, w.Name), cmp.Or(w.FieldManager, unknownClient), w.Reason))
		lines.add("", w.Before+" -> "+w.After)
	}

	causes := r.Causes
	if IsResume(s, earlier) {
		lines.add("cause: ", "resume after a rollback ("+unknownClient+")")
		causes = causes[1:] // a new release stays
	}

	for _, cause := range causes {
		if cause.Kind != fencing.KindRelease {
			cause.FieldManager = cmp.Or(cause.FieldManager, unknownClient)
		}
		if cause.Kind == fencing.KindPinned {
			lines.add("cause: ", "rollback to "+names.Describe(s.Checksum))
			continue
		}

		lines.add("cause: ", describeObject(&cause))
	}

	if r.OmittedCauses > 0 {
		lines.add("cause: ", textutil.AndMore(int(r.OmittedCauses))+" objects")
	}
	if r.Incomplete && s.Type == views.ChangeWeakened {
		lines.add("", "further Ingresses or routes are not listed")
	} else if r.Incomplete {
		lines.add("", "the controller may not know all causes")
	}
	if r.Diff != nil {
		lines.addDiff(r.Diff)
	}
	return lines
}

type detailLines []string

// add appends a line, unless text is empty.
func (d *detailLines) add(label, text string) {
	if text != "" {
		*d = append(*d, label+text)
	}
}

// addDiff appends the names in a diff. It does not repeat the hosts as certificates, because the summary counts those.
func (d *detailLines) addDiff(diff *views.RoutingDiff) {
	hosts := strings.Join(diff.Hosts, ", ")
	if diff.HasMoreHosts {
		hosts += " and more"
	}

	d.add("hosts: ", hosts)
	d.add("backends: ", strings.Join(diff.BackendNames, ", "))
	if !slices.Equal(diff.Certificates, diff.Hosts) {
		d.add("certificates: ", strings.Join(diff.Certificates, ", "))
	}
}

func describeObject(o *views.ChangedObject) string {
	text := o.Kind + " " + path.Join(o.Namespace, o.Name)
	switch {
	case o.Deleted:
		return text + " was removed"
	case o.FieldManager != "":
		return text + " (" + o.FieldManager + ")"
	}
	return text
}

// describeGap says when a gap began and ended.
func describeGap(gap *views.Period) string {
	if gap.From.IsZero() {
		return "before " + display.FormatTime(gap.To.Time)
	}
	return "from " + display.FormatTime(gap.From.Time) + " to " + display.FormatTime(gap.To.Time)
}

// ObjectOf identifies the object that a record names.
func ObjectOf(o views.ChangedObject) model.Object {
	return model.Object{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name}
}
