package inspect

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/selection"
)

//go:embed page.html
var pageText string

// page is a status with what led to it, as page.html shows it.
type page struct {
	Written   time.Time
	Live      bool
	Title     string
	Templates []pageTemplate
	Elsewhere []string
	Notices   []Notice
}

type pageTemplate struct {
	*TemplateStatus
	Answer      string
	Rows        []row
	Timeline    []moment
	Checkpoints []pageCheckpoint
}

type pageCheckpoint struct {
	View       *views.RetainedCheckpoint
	State      checkpoint.State
	Unverified int
	// Before is the checksum of the checkpoint that Changes begin with, if there is one.
	Before  string
	Changes []change
	// Unknown says why changes are not known.
	Unknown error
}

// WriteHTML writes the status as one HTML file, with the past that is stored and all
// checkpoints. The file loads nothing, and holds no content.
func (s *Status) WriteHTML(out io.Writer, now time.Time) error {
	p := page{Written: now, Live: s.report.in.live || s.report.served != nil, Elsewhere: s.report.elsewhere, Notices: s.report.Notices}
	var names []string
	for i := range s.Templates {
		t, intent := &s.Templates[i], s.report.Intents[i]
		names = append(names, t.Namespace+"/"+t.Template)
		checkpoints := s.report.checkpointsOf(intent)
		shown := pageTemplate{
			TemplateStatus: t, Answer: t.answerText(), Rows: t.rows(s.report.in.now),
			Timeline: s.report.in.timeline(t, intent, checkpoints),
		}
		for k, c := range checkpoints {
			shown.Checkpoints = append(shown.Checkpoints, s.report.in.pageCheckpoint(c, checkpoints[k+1:]))
		}
		p.Templates = append(p.Templates, shown)
	}
	p.Title = cmp.Or(strings.Join(names, ", "), "no template")
	// The page may be handed on, and the digest of a short secret confirms a guess.
	plain := s.report.shorten("…")
	parsed, err := template.New("page").Funcs(template.FuncMap{"plain": plain, "about": func(path, text string) string {
		return strings.TrimPrefix(plain(text), path+": ")
	}}).Parse(pageText)
	if err != nil {
		return fmt.Errorf("reading the page's template: %w", err)
	}
	return parsed.Execute(out, p)
}

// positions are in the order of a list of pointers.
var positions = []views.Position{views.PositionNewest, views.PositionPredecessor, views.PositionRetained, views.PositionUnpromoted}

// checkpointsOf are those of a template, the newest first.
func (r *Report) checkpointsOf(intent *views.DeploymentIntent) []*views.RetainedCheckpoint {
	var found []*views.RetainedCheckpoint
	for _, c := range r.Checkpoints {
		if c.View.Namespace == intent.Namespace && c.View.Status.Template.Name == intent.Name {
			found = append(found, c.View)
		}
	}
	slices.SortStableFunc(found, func(a, b *views.RetainedCheckpoint) int {
		return cmp.Or(cmp.Compare(slices.Index(positions, a.Status.Position), slices.Index(positions, b.Status.Position)),
			b.CreationTimestamp.Compare(a.CreationTimestamp.Time))
	})
	return found
}

var errViewsAlone = errors.New("views do not tell it, and you may read these alone")

// pageCheckpoint compares a checkpoint with the next older one.
func (in *Input) pageCheckpoint(v *views.RetainedCheckpoint, older []*views.RetainedCheckpoint) pageCheckpoint {
	shown := pageCheckpoint{View: v, State: inventory.StateOf(v), Unverified: inventory.Unverified(v)}
	if len(older) == 0 {
		return shown
	}
	shown.Before = older[0].Status.Checksum
	was, is := in.checkpointIn(v.Namespace, older[0].Name), in.checkpointIn(v.Namespace, v.Name)
	if was == nil || is == nil {
		shown.Unknown = errViewsAlone
		return shown
	}
	from, unread := checkpoint.PlanIn(was.Spec.RetainedPlan)
	to, err := checkpoint.PlanIn(is.Spec.RetainedPlan)
	if shown.Unknown = errors.Join(unread, err); shown.Unknown == nil {
		shown.Changes = changes(from, to)
	}
	return shown
}

// longDigest is a digest of a file, also where it is part of an object's name.
var longDigest = regexp.MustCompile(`"?([a-z0-9-]+:)?([0-9a-fA-F]{8})[0-9a-fA-F]{24,}"?`)

// shorten calls a checkpoint by eight digits of its checksum, a file by its path, and a
// digest as is said.
func (r *Report) shorten(digest string) func(string) string {
	var names []string
	for i := range r.Checkpoints {
		v := r.Checkpoints[i].View
		checksum := fmt.Sprintf("%.8s", v.Status.Checksum)
		names = append(names, v1alpha1.KindCfg+"/"+v.Name, "checkpoint "+checksum, v.Name, checksum, cmp.Or(v.Status.Checksum, v.Name), checksum)
		for _, file := range v.Status.Artifacts {
			if file.Object != nil {
				object := file.Object.Kind + "/" + file.Object.Name
				names = append(names, "file "+file.Path+": "+object, file.Path, object, file.Path)
			}
		}
	}
	short := strings.NewReplacer(names...)
	return func(text string) string { return longDigest.ReplaceAllString(short.Replace(text), digest) }
}

// short makes texts fit a screen: of digests, too, eight digits are enough.
func (r *Report) short() func(string) string {
	shorten := r.shorten("$2…")
	return func(text string) string { return printable(shorten(text)) }
}

// moment is when something began.
type moment struct {
	Time       time.Time
	What, Text string
	// Bad: it may need someone's attention.
	Bad bool
}

var outcomeWords = map[views.HistoryOutcome]string{
	views.OutcomeRetained: "retained as a checkpoint", views.OutcomeAcknowledged: "acknowledged, but not retained",
	views.OutcomeRefused: "refused by every pod that answered", views.OutcomeReplaced: "replaced before a pod had answered",
	views.OutcomePending: "no pod has answered yet",
}

// timeline is what is stored of a fleet's past, newest first: outputs, the last outage,
// repair and recovery, and events, which a cluster keeps for an hour.
func (in *Input) timeline(t *TemplateStatus, intent *views.DeploymentIntent, checkpoints []*views.RetainedCheckpoint) []moment {
	var found []moment
	add := func(at time.Time, bad bool, what, format string, args ...any) {
		found = append(found, moment{at, what, fmt.Sprintf(format, args...), bad})
	}
	known, recoveries := map[string]bool{}, []time.Time{}
	for _, e := range intent.Status.History {
		if e.Outcome == views.OutcomeRecovery {
			recoveries = append(recoveries, e.FirstTime.Time)
			add(e.FirstTime.Time, true, "Recovery", "New pods were started from checkpoint %.8s%s, because nothing could be rendered: %s", e.Checksum, lasted(&e), e.Message)
			continue
		}
		known[e.Checksum] = true
		changed := ""
		if e.LastTime.After(e.FirstTime.Time) {
			changed = fmt.Sprintf("; endpoints or routes changed until %s", e.LastTime.UTC().Format(screenTime))
		}
		add(e.FirstTime.Time, e.Outcome == views.OutcomeRefused, "Output", "%.8s of epoch %d, %d routes and %d backends: %s%s",
			e.Checksum, e.Epoch, e.Routes, e.Backends, cmp.Or(outcomeWords[e.Outcome], string(e.Outcome)), changed)
	}
	for _, v := range checkpoints {
		if !known[v.Status.Checksum] {
			add(v.CreationTimestamp.Time, false, "Checkpoint", "%.8s was stored", v.Status.Checksum)
		}
	}
	for _, c := range t.Blocked {
		add(c.LastTransitionTime.Time, true, meanings[c.Type].what, "%s", c.Message)
	}
	conditions := inventory.StoredConditions(in.templateIn(t.Namespace, t.Template))
	if c := inventory.Condition(conditions, v1alpha1.ConditionValidated); c.Status == metav1.ConditionTrue {
		add(c.LastTransitionTime.Time, false, meanings["Accepted"].what, "%s", c.Message)
	}
	switch c := inventory.Condition(intent.Status.Conditions, views.ConditionRehearsed); c.Status {
	case metav1.ConditionTrue:
		add(c.LastTransitionTime.Time, false, "Rehearsal", "Replacement pods would start from then on") // from whichever checkpoint was newest
	case metav1.ConditionFalse:
		add(c.LastTransitionTime.Time, true, "Rehearsal", "Replacement pods would not start: %s", c.Message)
	}
	if c := inventory.Condition(intent.Status.Conditions, views.ConditionFenced); c.Reason == string(checkpoint.ReasonLeaderRecorded) {
		add(c.LastTransitionTime.Time, false, "Leader", "%s leads in epoch %d", podOf(intent.Status.Intent.Holder), intent.Status.Intent.Epoch)
	}
	if l := t.Leader; l != nil && l.Expired {
		add(*l.Renewed, true, "Leader", "%s was last seen", podOf(l.Holder))
	}
	for _, e := range of[*corev1.Event](in, t.Namespace) {
		at := e.FirstTimestamp.Time
		// The history has more to say of a recovery.
		if e.InvolvedObject.Kind != v1alpha1.KindTemplateConfig || e.InvolvedObject.Name != t.Template ||
			e.Reason == selection.EventActive && slices.ContainsFunc(recoveries, func(r time.Time) bool { return at.Sub(r).Abs() < time.Minute }) {
			continue
		}
		add(at, e.Type == corev1.EventTypeWarning, cmp.Or(meanings[e.Reason].what, e.Reason), "%s", e.Message)
	}
	slices.SortStableFunc(found, func(a, b moment) int { return b.Time.Compare(a.Time) })
	// A condition and its event tell of one moment.
	return slices.CompactFunc(found, func(a, b moment) bool {
		return a.What == b.What && a.Text == b.Text && a.Time.Sub(b.Time) < time.Minute
	})
}
