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
	"unicode"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
)

//go:embed page.html
var pageText string

//go:embed page.css
var pageStyle string

// These limits keep the page readable. It says how many entries it omits.
const (
	maxRoutineEntries = 200
	maxListedChanges  = 50
)

// page is the data for the page.html template.
type page struct {
	Written   time.Time
	Live      bool
	Context   string
	Version   string
	Title     string
	Templates []pageTemplate
	// NoTemplate is shown if Templates is empty.
	NoTemplate string
	// Elsewhere lists the templates in other namespaces if the selected one has none.
	Elsewhere []string
	Notices   []source.Notice
	// FleetsUnknown is true if fleets may exist that the page does not include.
	FleetsUnknown bool
	ExpiryDays    int
	Style         template.CSS
}

// pageTemplate is the page's data for one HAProxyTemplateConfig and its fleet.
type pageTemplate struct {
	Name         string
	Health       Health
	Screen       *screen
	Access       accessAudit
	Openings     openingAudit
	Certificates certificateAudit
	Timeline     *axis
	Pin          *views.Pin
	// PinnedTo is the checkpoint that Pin names.
	PinnedTo string
	Pins     []pinPeriod
	// Records is the size of the change log.
	Records int
	// Notable and Routine are the history, newest first. Only Routine is limited.
	Notable, Routine []historyEntry
	RoutineTotal     int
	Checkpoints      []pageCheckpoint
}

// Headline returns the fleet's status in one word. A pin replaces Healthy, but never hides a problem.
func (t pageTemplate) Headline() string {
	if t.Pin != nil && t.Health == Healthy {
		return "Pinned"
	}
	return string(t.Health)
}

type pageCheckpoint struct {
	View *views.RetainedCheckpoint
	// Index identifies the checkpoint in links.
	Index      int
	Stored     time.Time
	Intended   bool
	Verified   bool
	Files      int
	Unverified int
	// Before is the name of the older checkpoint that Changes is relative to, if any.
	Before         string
	Changes        []compare.PartChange
	OmittedChanges int
	// Unknown explains why the changes could not be computed.
	Unknown error
}

// State returns the checkpoint's state, as in the table of kubectl get.
func (c pageCheckpoint) State() string { return columns.State(c.View) }

// WriteHTML writes the audit, the status, the history and the checkpoints of each fleet as a single HTML page. The page
// loads no external resources and contains no file content.
func (s *Status) WriteHTML(out io.Writer, now time.Time) error {
	p := page{Written: now, Live: s.Report.Input.Live || s.Report.ViewSource != nil, Elsewhere: s.otherTemplates, Notices: s.Report.Notices}
	p.Context = s.Context
	p.Version = s.Version
	p.NoTemplate = s.noTemplateText()
	p.FleetsUnknown = s.Report.TemplatesUnknown
	p.ExpiryDays = expiryDays
	p.Style = template.CSS(pageStyle)
	all, incompleteErr := source.ServedRoutesOf(s.Report)
	fromViews := s.Report.ViewSource != nil && s.Report.ServedSource == nil
	withRoutes := *s
	if s.NotServedCaveat != "" { // the checkpoints may know more than the aggregated API has told this user
		withRoutes.setNotServed(all, incompleteErr)
	}

	var names []string
	for _, intent := range s.Intents {
		shown := newPageTemplate(&withRoutes, intent, auditAccess(intent, all, incompleteErr, fromViews), now)
		names = append(names, shown.Name)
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

	var text strings.Builder
	if err := parsed.Execute(&text, p); err != nil {
		return fmt.Errorf("executing the HTML template: %w", err)
	}

	_, err = io.WriteString(out, strings.Map(replaceInvisible, text.String()))
	return err
}

// replaceInvisible replaces control and formatting characters, which HTML escaping keeps. For example,
// a right-to-left override in a field manager's name would reverse the text after it.
func replaceInvisible(r rune) rune {
	if r == '\n' || r == '\t' || unicode.IsGraphic(r) {
		return r
	}
	return unicode.ReplacementChar
}

func newPageTemplate(s *Status, intent *views.DeploymentIntent, access accessAudit, now time.Time) pageTemplate {
	in := s.Report.Input
	checkpoints := s.Report.CheckpointsOf(intent)
	logs := slices.DeleteFunc(changes.LogsIn(in, intent.Name), func(l *changes.Log) bool { return l.Namespace != intent.Namespace })
	var records []*views.ChangeRecord
	for _, l := range logs {
		records = append(records, l.Records...)
	}

	current := s.Report.CurrentCheckpoint(intent)
	t := pageTemplate{
		Name:         intent.Namespace + "/" + intent.Name,
		Health:       healthOf(intent),
		Screen:       newScreen(s, intent),
		Access:       access,
		Openings:     auditOpenings(logs, usesBuiltInTemplate(current)),
		Certificates: auditCertificates(intent, current, access.byCertificate, now),
		Pin:          intent.Status.Pin,
		Pins:         pinPeriods(records),
		Records:      len(records),
	}
	if t.Pin != nil {
		t.PinnedTo = source.DescribePin(t.Pin.Value, intent)
	}

	t.Openings.checkAgainstLease(s.Report.Leases[intent].Intent, records)
	for i, v := range checkpoints {
		c := newPageCheckpoint(in, v, checkpoints[i+1:])
		c.Index = i
		c.Intended = v.Name == intent.Status.Checkpoint
		t.Checkpoints = append(t.Checkpoints, c)
	}

	t.Timeline = drawTimeline(t.Checkpoints, t.Pins, cmp.Or(in.TimeOf(intent.Namespace), now))
	for _, e := range historyOf(s.Report, intent, records) {
		if e.Severity == routine {
			t.Routine = append(t.Routine, e)
		} else {
			t.Notable = append(t.Notable, e)
		}
	}

	t.RoutineTotal = len(t.Routine)
	t.Routine = t.Routine[:min(len(t.Routine), maxRoutineEntries)]
	return t
}

// newPageCheckpoint returns the page data for a checkpoint, including its changes from the next older
// one.
func newPageCheckpoint(in *source.Input, v *views.RetainedCheckpoint, older []*views.RetainedCheckpoint) pageCheckpoint {
	shown := pageCheckpoint{View: v, Stored: v.CreationTimestamp.UTC()}
	shown.Files = inventory.CountFiles(v)
	shown.Unverified = inventory.CountUnverified(v)
	shown.Verified = inventory.StateOf(v) == checkpoint.Verified
	if len(older) == 0 {
		return shown
	}

	shown.Before = older[0].Name
	from, fromErr := content.Plan(in, older[0])
	to, err := content.Plan(in, v)
	shown.Unknown = cmp.Or(fromErr, err)
	if shown.Unknown == nil {
		changes := compare.Plans(from, to)
		shown.Changes = changes[:min(len(changes), maxListedChanges)]
		shown.OmittedChanges = len(changes) - len(shown.Changes)
	}
	return shown
}
