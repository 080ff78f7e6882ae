package inventory

import (
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxObservedEntries bounds the history of an Observation, which anyone who may write the Lease can extend.
const maxObservedEntries = 64

// Observation is the state of a fleet at one moment, as far as the change log and ServedRoutes need it.
// It is immutable.
type Observation struct {
	Status *views.DeploymentIntentStatus
	Intent fencing.Intent
	// Report is the leader's last report, even if it has expired. It may be nil.
	Report        *fleetstatus.LeaderReport
	ReportExpired bool
	// Unconfirmed means that the Leases cannot be read, so everything here may be outdated.
	Unconfirmed bool
	// Pods says what the proxies run. It omits those of which nothing is known yet.
	Pods []PodOutput
	// Template must not be modified.
	Template *Template
	// Created is when the template was created.
	Created time.Time
	// Changes holds the history entries that have a Change, oldest first. Their outcomes include what the pods report.
	Changes []fencing.HistoryEntry
	Drift   []fleetstatus.Drift
	// Weakenings is ordered oldest first.
	Weakenings []fencing.Weakening
	// Checkpoints holds the promoted checkpoints whose content is intact, oldest first.
	Checkpoints []*views.RetainedCheckpoint
	// Damage lists the damaged objects. A shared file is listed once for each HAProxyCfg.
	Damage []Damage
	// Intact has an entry for the ordinary HAProxyCfg and for each promoted checkpoint. It is false if that
	// HAProxyCfg is damaged or still being verified.
	Intact map[string]bool
	// Ordinary is nil if the template has no ordinary HAProxyCfg.
	Ordinary *Ordinary
}

// Ordinary describes one version of the ordinary HAProxyCfg.
type Ordinary struct {
	Object File
	// Checksum is spec.checksum, and Writers names the last field managers.
	Checksum, Writers string
}

// Damage describes an object that fails verification.
type Damage struct {
	Object File
	// Path is the path of the stored file, if that is known.
	Path string
	// Within names the HAProxyCfg whose verification found the damage.
	Within          string
	Reason, Message string
	// Writers names the object's last field managers.
	Writers string
	Deleted bool
}

// Observe returns the Observation for a view that Update has just computed. It returns nil if v is nil.
func (n *Namespace) Observe(v *views.DeploymentIntent) *Observation {
	if v == nil {
		return nil
	}

	t := n.templates[v.Name]
	in := n.leadershipOf(v.Name)
	leases := &in.Leases
	output, _ := n.outputOf(checkpoint.TemplateRef{Namespace: n.name, Name: t.Name, UID: t.UID})
	if output == nil {
		output = &OrdinaryCfg{}
	}

	o := &Observation{Status: &v.Status, Template: t, Created: t.Created, Intact: map[string]bool{}}
	o.Report = leases.Report
	o.ReportExpired = !leases.ReportExpired.IsZero()
	o.Unconfirmed = leases.Unconfirmed
	o.Pods = in.podOutputs(output.Pods)
	if leases.Report != nil {
		o.Drift = leases.Report.Drift
	}

	intent := in.Intent.Value
	o.Intent = intent
	o.Weakenings = intent.Weakenings[max(0, len(intent.Weakenings)-fencing.MaxWeakenings):]
	o.Changes = changesOf(intent.History, output.Pods)
	for _, pointer := range slices.Backward(output.Pointers) {
		n.observeCheckpoint(o, pointer.Name)
	}

	n.observeOrdinary(o, checkpoint.OrdinaryName(t.Name), output)
	return o
}

// changesOf returns the newest entries that have a Change, oldest first. An entry that a pod confirms is at least Acknowledged.
func changesOf(history []fencing.HistoryEntry, pods []checkpoint.PodEntry) (changes []fencing.HistoryEntry) {
	for _, e := range slices.Backward(history[:min(len(history), maxObservedEntries)]) {
		if e.Change == nil {
			continue
		}
		if slices.ContainsFunc(pods, func(p checkpoint.PodEntry) bool { return p.Confirms(e.Checksum, e.PlanID) }) {
			e.Outcome = max(e.Outcome, fencing.OutcomeAcknowledged)
		}
		changes = append(changes, e)
	}
	return changes
}

// observeCheckpoint adds a promoted checkpoint to o. Its HAProxyCfg counts as the damaged object only if no file does.
func (n *Namespace) observeCheckpoint(o *Observation, name string) {
	self := File{v1alpha1.KindCfg, name}
	o.Intact[name] = false
	entry := n.checkpoints[name]
	if entry == nil || entry.view == nil {
		const message = "the checkpoint is listed as complete, but does not exist"
		o.Damage = append(o.Damage, n.damage(self, name, string(checkpoint.ReasonObjectMissing), message))
		return
	}

	before := len(o.Damage)
	readable := entry.view.Status.Configuration != nil
	for i := range entry.view.Status.StoredFiles {
		f := &entry.view.Status.StoredFiles[i]
		if f.Verdict == views.FileVerified {
			continue
		}

		// An unverified file makes the checkpoint unreadable only if its content can be viewed. The change log does not
		// need the other files, which a server without permission for Secrets can never verify.
		readable = readable && !checkpoint.IsContentViewable(string(f.Family))
		if f.Verdict == views.FileDamaged && f.Object != nil {
			d := n.damage(File{f.Object.Kind, f.Object.Name}, name, f.Reason, f.Message)
			d.Path = f.Path
			o.Damage = append(o.Damage, d)
		}
	}

	verified := FindCondition(entry.view.Status.Conditions, views.ConditionVerified)
	hasDamagedFile := len(o.Damage) > before
	if verified.Status == metav1.ConditionFalse && !hasDamagedFile {
		o.Damage = append(o.Damage, n.damage(self, name, verified.Reason, verified.Message))
	}
	if readable && isIntact(verified) {
		o.Intact[name] = true
		o.Checkpoints = append(o.Checkpoints, entry.view)
	}
}

// observeOrdinary adds the ordinary HAProxyCfg to o, with the damage that the Published condition reports.
func (n *Namespace) observeOrdinary(o *Observation, name string, output *OrdinaryCfg) {
	published := FindCondition(o.Status.Conditions, views.ConditionPublished)
	o.Intact[name] = isIntact(published)
	object := File{v1alpha1.KindCfg, name}
	if output == n.outputs[name] { // false for the empty placeholder that Observe passes
		o.Ordinary = &Ordinary{Object: object, Checksum: output.content.checksum, Writers: output.writers}
	}
	if published.Status != metav1.ConditionFalse {
		return
	}

	for f := range output.files {
		// The message of every finding begins with its object.
		if strings.HasPrefix(published.Message, f.Kind+"/"+f.Name+": ") {
			object = f
		}
	}

	o.Damage = append(o.Damage, n.damage(object, name, published.Reason, published.Message))
}

// isIntact reports whether a verification has found no damage in everything that it is permitted to read.
func isIntact(c metav1.Condition) bool {
	forbidden, _ := checkpoint.Forbidden.Reason()
	lacksOnlyPermission := c.Status == metav1.ConditionUnknown && c.Reason == string(forbidden)
	return c.Status == metav1.ConditionTrue || lacksOnlyPermission
}

func (n *Namespace) damage(object File, within, reason, message string) Damage {
	d := Damage{Object: object, Within: within, Reason: reason, Message: message}
	switch isCfg := object.Kind == v1alpha1.KindCfg; {
	case n.IsKnown(object):
		d.Writers = n.files[object].stored.writers
	case isCfg && n.checkpoints[object.Name] != nil:
		d.Writers = n.checkpoints[object.Name].writers
	case isCfg && n.outputs[object.Name] != nil:
		d.Writers = n.outputs[object.Name].writers
	default:
		d.Deleted = true
	}
	return d
}
