package cli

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
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/display"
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
	Notices    []Notice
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
	Unverified int
	// Before is the checksum of the older checkpoint that Changes is relative to, if any.
	Before  string
	Changes []change
	// Unknown explains why the changes could not be computed.
	Unknown error
}

// WriteHTML writes the status, a timeline and all checkpoints as a single HTML page. The page
// loads no external resources and contains no file content.
func (s *Status) WriteHTML(out io.Writer, now time.Time) error {
	p := page{Written: now, Live: s.report.input.live || s.report.viewSource != nil, Elsewhere: s.report.otherTemplates, Notices: s.report.Notices}
	p.NoTemplate = s.report.noTemplateText()
	ingresses, err := s.report.Ingresses() // the page already shows unverified checkpoints
	p.IngressesForbidden = apierrors.IsForbidden(err)
	var names []string
	for _, intent := range s.Intents {
		checkpoints := s.report.checkpointsOf(intent)
		records, total := s.report.input.timelineRecords(intent)
		shown := pageTemplate{
			Name: intent.Namespace + "/" + intent.Name, Health: healthOf(intent), Screen: s.report.screenOf(intent),
			Timeline: s.report.input.timeline(intent, records, checkpoints), Records: total, ShownRecords: len(records),
		}
		names = append(names, shown.Name)
		shown.Ingresses = map[string]views.IngressSummary{}
		for _, v := range ingresses {
			if at := slices.IndexFunc(v.Status.Fleets, func(f views.IngressFleet) bool { return f.Namespace+"/"+f.Name == shown.Name }); at >= 0 {
				shown.Ingresses[v.Namespace+"/"+v.Name] = v.Status.Fleets[at].IngressSummary
			}
		}
		for k, c := range checkpoints {
			shown.Checkpoints = append(shown.Checkpoints, s.report.input.pageCheckpoint(c, checkpoints[k+1:]))
		}
		p.Templates = append(p.Templates, shown)
	}
	p.Title = cmp.Or(strings.Join(names, ", "), "no template")
	// Hide file digests. The page may be shared, and a digest lets a reader confirm a guess at a
	// short secret.
	shorten := s.report.shorten("…", func(string) string { return "does not have the expected value" })
	plain := func(text string) string { return shorten(withoutCommands(text)) }
	parsed, err := template.New("page").Funcs(template.FuncMap{"plain": plain, "about": func(path, text string) string {
		return strings.TrimPrefix(plain(text), path+": ")
	}}).Parse(pageText)
	if err != nil {
		return fmt.Errorf("parsing the HTML template: %w", err)
	}
	return parsed.Execute(out, p)
}

// positions lists the checkpoint positions from newest to oldest, with unpromoted checkpoints
// last.
var positions = []views.Position{views.PositionNewest, views.PositionPredecessor, views.PositionRetained, views.PositionUnpromoted}

// checkpointsOf returns the checkpoints of the intent's template, newest first.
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

var errOnlyViews = errors.New("comparing checkpoints requires permission to read the stored objects")

// pageCheckpoint returns the page data for a checkpoint, including its changes from the next older
// one.
func (in *Input) pageCheckpoint(v *views.RetainedCheckpoint, older []*views.RetainedCheckpoint) pageCheckpoint {
	shown := pageCheckpoint{View: v, State: inventory.StateOf(v), Unverified: inventory.CountUnverified(v)}
	if len(older) == 0 {
		return shown
	}
	shown.Before = older[0].Status.Checksum
	was := in.checkpointIn(v.Namespace, older[0].Status.StoredName)
	is := in.checkpointIn(v.Namespace, v.Status.StoredName)
	if was == nil || is == nil {
		shown.Unknown = errOnlyViews
		return shown
	}
	from, fromErr := checkpoint.DecodePlan(was.Spec.RetainedPlan)
	to, err := checkpoint.DecodePlan(is.Spec.RetainedPlan)
	shown.Unknown = errors.Join(fromErr, err)
	if shown.Unknown == nil {
		shown.Changes = changes(from, to)
	}
	return shown
}

// comparison matches the two values of a finding about a mismatch.
var comparison = regexp.MustCompile(`expected ("[^"]*")(?: from the annotation)?, found ("[^"]*")`)

// shorten returns a function that abbreviates a message. It replaces checkpoint names with the
// first eight digits of their checksum, file object names with their path, and digests with the
// given regexp replacement. If that would make the two values of a comparison look equal, the
// comparison is passed to ambiguous instead.
func (r *Report) shorten(digest string, ambiguous func(string) string) func(string) string {
	var names []string
	for i := range r.Checkpoints {
		v := r.Checkpoints[i].View
		checksum := fmt.Sprintf("%.8s", v.Status.Checksum)
		names = append(names, v1alpha1.KindCfg+"/"+v.Status.StoredName, "checkpoint "+checksum, v.Status.StoredName, checksum, v.Name, checksum, cmp.Or(v.Status.Checksum, v.Name), checksum)
		for _, file := range v.Status.StoredFiles {
			if file.Object != nil {
				object := file.Object.Kind + "/" + file.Object.Name
				names = append(names, "file "+file.Path+": "+object, file.Path, object, file.Path)
			}
		}
	}
	replacer := strings.NewReplacer(names...)
	short := func(text string) string { return display.LongDigest.ReplaceAllString(replacer.Replace(text), digest) }
	return func(text string) string {
		var out strings.Builder
		for _, match := range comparison.FindAllStringSubmatch(text, -1) {
			if short(match[1]) == short(match[2]) {
				before, after, _ := strings.Cut(text, match[0])
				out.WriteString(short(before) + ambiguous(match[0]))
				text = after
			}
		}
		return out.String() + short(text)
	}
}

// terminalText returns a function that abbreviates and sanitizes a message for a terminal. Digests
// are cut to eight digits.
func (r *Report) terminalText() func(string) string {
	shorten := r.shorten("$2…", func(whole string) string { return whole })
	return func(text string) string { return display.Printable(shorten(text)) }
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
func (in *Input) timelineRecords(intent *views.DeploymentIntent) (records []*views.ChangeRecord, total int) {
	for _, l := range in.Logs(intent.Name) {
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
	return slices.Contains([]views.ChangeType{views.ChangeWeakened, views.ChangeTampered, views.ChangeGap, views.ChangeUnverified}, s.Type) ||
		s.Outcome == views.OutcomeRefused || s.Outcome == views.OutcomeRecovery || s.Condition != nil && s.Condition.Status != metav1.ConditionTrue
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
func (in *Input) timeline(intent *views.DeploymentIntent, records []*views.ChangeRecord, checkpoints []*views.RetainedCheckpoint) []timelineEntry {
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
		add(s.Time.Time, needsAttention(s), string(s.Type), "%s", strings.Join(append([]string{s.Summary}, RecordDetails(s)...), "; "))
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
	for _, e := range objectsOf[*corev1.Event](in, intent.Namespace) {
		if e.InvolvedObject.Kind == v1alpha1.KindTemplateConfig && e.InvolvedObject.Name == intent.Name {
			add(e.FirstTimestamp.Time, e.Type == corev1.EventTypeWarning, e.Reason, "%s", e.Message)
		}
	}
	for _, c := range canariesOf(intent) {
		switch {
		case c.State == views.CanaryRunning:
			add(c.Since.Time, false, "Canary", "%s", c.Message)
		case !slices.ContainsFunc(found, func(e timelineEntry) bool { return quotes(e.Text, c.Message) }): // add the rejection unless a condition or Event already reports it
			add(c.Since.Time, true, string(checkpoint.ReasonCanaryFailed), "%s", c.Message)
		}
	}
	slices.SortStableFunc(found, func(a, b timelineEntry) int { return b.Time.Compare(a.Time) })
	// Merge a condition with the Event that reports the same transition.
	return slices.CompactFunc(found, func(a, b timelineEntry) bool {
		return a.What == b.What && a.Text == b.Text && a.Time.Sub(b.Time) < time.Minute
	})
}
