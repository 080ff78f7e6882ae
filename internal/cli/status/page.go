package status

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/content"
	"github.com/holdfast-project/holdfast/internal/cli/diff"
	"github.com/holdfast-project/holdfast/internal/cli/history"
	"github.com/holdfast-project/holdfast/internal/cli/ingresses"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

//go:embed page.html
var pageText string

// page is the data for the page.html template.
type page struct {
	Written   time.Time
	Live      bool
	Title     string
	Templates []pageTemplate
	// NoTemplate is shown if Templates is empty.
	NoTemplate string
	Elsewhere  []string
	Notices    []cli.Notice
	// IngressesForbidden means that the user may not list the ServedIngresses of all namespaces.
	IngressesForbidden bool
}

type pageTemplate struct {
	Name     string
	Health   Health
	Screen   *screen
	Timeline []timelineEntry
	// Records is the size of the change log, of which the timeline shows the newest ShownRecords.
	Records, ShownRecords int
	Checkpoints           []pageCheckpoint
	Ingresses             map[string]views.IngressSummary
}

type pageCheckpoint struct {
	View       *views.RetainedCheckpoint
	State      checkpoint.State
	Files      int
	Unverified int
	// Before is the checksum of the older checkpoint that Changes is relative to, if any.
	Before  string
	Changes []diff.Change
	// Unknown explains why the changes could not be computed.
	Unknown error
}

// WriteHTML writes the status, a timeline and all checkpoints as a single HTML page. The page
// loads no external resources and contains no file content.
func (s *Status) WriteHTML(out io.Writer, now time.Time) error {
	p := page{Written: now, Live: s.Report.Input.Live || s.Report.ViewSource != nil, Elsewhere: s.otherTemplates, Notices: s.Report.Notices}
	p.NoTemplate = noTemplateText(s.Report)
	all, err := ingresses.Of(s.Report) // the page already shows unverified checkpoints
	p.IngressesForbidden = apierrors.IsForbidden(err)
	var names []string
	for _, intent := range s.Intents {
		checkpoints := s.Report.CheckpointsOf(intent)
		records, total := timelineRecords(s.Report.Input, intent)
		shown := pageTemplate{
			Name: intent.Namespace + "/" + intent.Name, Health: healthOf(intent), Screen: newScreen(s, intent),
			Timeline: timeline(s.Report.Input, intent, records, checkpoints), Records: total, ShownRecords: len(records),
		}
		names = append(names, shown.Name)
		shown.Ingresses = map[string]views.IngressSummary{}
		for _, v := range all {
			if at := slices.IndexFunc(v.Status.Fleets, func(f views.IngressFleet) bool { return f.Namespace+"/"+f.Name == shown.Name }); at >= 0 {
				shown.Ingresses[v.Namespace+"/"+v.Name] = v.Status.Fleets[at].IngressSummary
			}
		}
		for k, c := range checkpoints {
			shown.Checkpoints = append(shown.Checkpoints, newPageCheckpoint(s.Report.Input, c, checkpoints[k+1:]))
		}
		p.Templates = append(p.Templates, shown)
	}
	p.Title = cmp.Or(strings.Join(names, ", "), "no template")
	// Hide file digests. The page may be shared, and a digest lets a reader confirm a guess at a
	// short secret.
	shorten := s.Report.Shorten("…", func(string) string { return "does not have the expected value" })
	plain := func(text string) string { return shorten(withoutCommands(text)) }
	parsed, err := template.New("page").Funcs(template.FuncMap{"plain": plain, "about": func(path, text string) string {
		return strings.TrimPrefix(plain(text), path+": ")
	}}).Parse(pageText)
	if err != nil {
		return fmt.Errorf("parsing the HTML template: %w", err)
	}
	return parsed.Execute(out, p)
}

// newPageCheckpoint returns the page data for a checkpoint, including its changes from the next older
// one.
func newPageCheckpoint(in *cli.Input, v *views.RetainedCheckpoint, older []*views.RetainedCheckpoint) pageCheckpoint {
	shown := pageCheckpoint{View: v, State: inventory.StateOf(v), Files: inventory.CountFiles(v), Unverified: inventory.CountUnverified(v)}
	if len(older) == 0 {
		return shown
	}
	shown.Before = older[0].Status.Checksum
	from, fromErr := content.Plan(in, older[0])
	to, err := content.Plan(in, v)
	shown.Unknown = cmp.Or(fromErr, err)
	if shown.Unknown == nil {
		shown.Changes = diff.Plans(from, to)
	}
	return shown
}

// timelineEntry is one row of the report's timeline.
type timelineEntry struct {
	Time       time.Time
	What, Text string
	// Bad highlights an entry that may need attention.
	Bad bool
}

// maxTimelineRecords limits the records of each chain in the timeline, to keep the page readable.
const maxTimelineRecords = 100

// timelineRecords returns a fleet's newest records, newest first, and the number of all its records.
func timelineRecords(in *cli.Input, intent *views.DeploymentIntent) (records []*views.ChangeRecord, total int) {
	for _, l := range history.LogsIn(in, intent.Name) {
		if l.Namespace != intent.Namespace {
			continue
		}
		total += len(l.Records)
		count := map[views.Chain]int{}
		for _, r := range slices.Backward(l.Records) {
			count[r.Status.Link.Chain]++
			if count[r.Status.Link.Chain] <= maxTimelineRecords {
				records = append(records, r)
			}
		}
	}
	return records, total
}

// needsAttention reports whether a record is about a problem.
func needsAttention(s *views.ChangeRecordStatus) bool {
	problemTypes := []views.ChangeType{views.ChangeWeakened, views.ChangeTampered, views.ChangeGap, views.ChangeUnverified}
	badOutcome := s.Outcome == views.OutcomeRefused || s.Outcome == views.OutcomeRecovery
	badCondition := s.Condition != nil && s.Condition.Status != metav1.ConditionTrue
	return slices.Contains(problemTypes, s.Type) || badOutcome || badCondition
}

// canariesOf returns the running canary, if there is one, followed by the last rejected ones.
func canariesOf(intent *views.DeploymentIntent) []views.Canary {
	if c := intent.Status.Canary; c != nil && c.State == views.CanaryRunning {
		return append([]views.Canary{*c}, intent.Status.RejectedCanaries...)
	}
	return intent.Status.RejectedCanaries
}

// timeline returns the history of a fleet, newest first. It combines the change records with the
// False conditions, the canaries, and Events, which a cluster keeps for an hour.
func timeline(in *cli.Input, intent *views.DeploymentIntent, records []*views.ChangeRecord, checkpoints []*views.RetainedCheckpoint) []timelineEntry {
	var found []timelineEntry
	add := func(at time.Time, bad bool, what, format string, args ...any) {
		found = append(found, timelineEntry{at, what, fmt.Sprintf(format, args...), bad})
	}
	known := map[string]bool{}
	for _, r := range records {
		s := &r.Status
		if s.Content != nil {
			known[s.Content.Checksum] = true
		}
		add(s.Time.Time, needsAttention(s), string(s.Type), "%s", strings.Join(append([]string{s.Summary}, history.RecordDetails(s)...), "; "))
	}
	for _, v := range checkpoints {
		if !known[v.Status.Checksum] {
			add(v.CreationTimestamp.Time, false, "Checkpoint", "%.8s was stored", v.Status.Checksum)
		}
	}
	for _, conditionType := range shownConditions {
		if c := intentCondition(intent, conditionType); c.Status == metav1.ConditionFalse && !isPending(intent, c) {
			add(c.LastTransitionTime.Time, true, c.Reason, "%s", c.Message)
		}
	}
	for _, e := range cli.ObjectsOf[*corev1.Event](in, intent.Namespace) {
		if e.InvolvedObject.Kind == v1alpha1.KindTemplateConfig && e.InvolvedObject.Name == intent.Name {
			add(e.FirstTimestamp.Time, e.Type == corev1.EventTypeWarning, e.Reason, "%s", e.Message)
		}
	}
	for _, c := range canariesOf(intent) {
		switch {
		case c.State == views.CanaryRunning:
			add(c.Since.Time, false, "Canary", "%s", c.Message)
		case !slices.ContainsFunc(found, func(e timelineEntry) bool { return quotes(e.Text, c.Message) }): // add the rejection unless a condition or Event already reports it
			add(c.Since.Time, true, string(fleetstatus.ReasonCanaryFailed), "%s", c.Message)
		}
	}
	slices.SortStableFunc(found, func(a, b timelineEntry) int { return b.Time.Compare(a.Time) })
	// Merge a condition with the Event that reports the same transition.
	return slices.CompactFunc(found, func(a, b timelineEntry) bool {
		return a.What == b.What && a.Text == b.Text && a.Time.Sub(b.Time) < time.Minute
	})
}
