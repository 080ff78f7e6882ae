package inventory

import (
	"maps"
	"reflect"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Namespace is the inventory of one Kubernetes namespace. Objects never reference other
// namespaces. It is not safe for concurrent use.
type Namespace struct {
	name        string
	absence     AbsenceFunc
	templates   map[string]*Template
	outputs     map[string]*OrdinaryCfg
	leases      map[string]*Lease
	pods        map[string]*storedPod
	events      map[string]*recoveryEvent
	files       map[File]*fileEntry
	checkpoints map[string]*checkpointEntry
	// checkpointsByTemplate maps a template name to the names of its checkpoints.
	checkpointsByTemplate map[string]sets.Set[string]
	// publications maps a template name to the history of its ordinary output.
	publications map[string]*publication
	// intents maps a template name to the state of its last view.
	intents map[string]intentEntry
	// deltaProblems holds the arguments of SetDeltaProblem.
	deltaProblems map[string]*fleetstatus.Verdict
	// newUntil holds, for each checkpoint that may still be Pending, the time at which its publication is overdue.
	newUntil map[string]time.Time
	// now is the time from SetTime.
	now time.Time
	// staleCheckpoints and staleTemplates hold the names that the next Update evaluates.
	staleCheckpoints, staleTemplates sets.Set[string]
}

// AbsenceFunc explains why an object is not in the inventory. It returns Missing if the object
// does not exist, or another Presence if that cannot be determined. referencedBy is the checkpoint
// that references the object, or nil.
type AbsenceFunc func(kind, name string, referencedBy *checkpoint.Meta) checkpoint.Presence

// New returns an empty inventory for the named namespace.
func New(name string, absence AbsenceFunc) *Namespace {
	return &Namespace{
		name:                  name,
		absence:               absence,
		templates:             map[string]*Template{},
		outputs:               map[string]*OrdinaryCfg{},
		leases:                map[string]*Lease{},
		pods:                  map[string]*storedPod{},
		events:                map[string]*recoveryEvent{},
		intents:               map[string]intentEntry{},
		deltaProblems:         map[string]*fleetstatus.Verdict{},
		files:                 map[File]*fileEntry{},
		checkpoints:           map[string]*checkpointEntry{},
		checkpointsByTemplate: map[string]sets.Set[string]{},
		publications:          map[string]*publication{},
		newUntil:              map[string]time.Time{},
		staleCheckpoints:      sets.Set[string]{},
		staleTemplates:        sets.Set[string]{},
	}
}

// intentEntry is what the inventory remembers about a DeploymentIntent.
type intentEntry struct {
	templateUID string
	conditions  []metav1.Condition
	// deadline is when the view changes even if no object does. It is zero if there is no such time.
	deadline time.Time
	// neededDelta and awaitsCheckpoint are the results of Namespace.NeededDelta and Namespace.AwaitsCheckpoint.
	neededDelta      *Delta
	awaitsCheckpoint bool
}

// SetTime sets the time of the next Update. For a backup, pass its newest timestamp.
func (n *Namespace) SetTime(now time.Time) {
	n.now = now
	for name, entry := range n.intents {
		if !entry.deadline.IsZero() && !now.Before(entry.deadline) {
			n.staleTemplates.Insert(name)
		}
	}

	for name, deadline := range n.newUntil {
		if !now.Before(deadline) {
			n.staleCheckpoints.Insert(name)
		}
	}
}

// Deadline returns when the view of a template, or of one of its checkpoints, changes even if no object does. The
// caller should then call SetTime and Update.
func (n *Namespace) Deadline(template string) (deadline time.Time, found bool) {
	deadline = n.intents[template].deadline
	for name, until := range n.newUntil {
		isEarlier := deadline.IsZero() || until.Before(deadline)
		if isEarlier && n.checkpointsByTemplate[template].Has(name) {
			deadline = until
		}
	}
	return deadline, !deadline.IsZero()
}

// maxCachedChecksums limits the content checksums cached per checkpoint. It leaves room for the
// original content and a few modified versions.
const maxCachedChecksums = 4

// checkpointEntry is a stored checkpoint together with its evaluation state.
type checkpointEntry struct {
	*storedCheckpoint
	// missingFiles are referenced files that are known not to exist.
	missingFiles map[File]bool
	// confirmedToExist means that ConfirmExists was called after the first of missingFiles was deleted.
	confirmedToExist bool
	// checksums caches the most recently computed content checksums, oldest first.
	checksums []checksumEntry
	// pendingChecksum is set while the content checksum needs to be computed.
	pendingChecksum *ChecksumRequest
	// verification is nil if the next evaluation must verify the checkpoint again.
	verification *verification
	// summary is derived from the latest verdict.
	summary verdictSummary
	// view is the latest computed view.
	view *views.RetainedCheckpoint
}

// checksumEntry caches the content checksum of an output. The key is the output's evidence digest
// (see checkpoint.Evidence), which can be computed without reading the files again.
type checksumEntry struct{ evidence, checksum string }

// checksumOf returns the cached content checksum of the output whose checkpoint.Evidence digest is
// evidence.
func (entry *checkpointEntry) checksumOf(evidence string) (checksum string, known bool) {
	for _, c := range entry.checksums {
		if c.evidence == evidence {
			return c.checksum, true
		}
	}
	return "", false
}

// HasViews reports whether the namespace has a template or a checkpoint.
func (n *Namespace) HasViews() bool { return len(n.templates) > 0 || len(n.checkpoints) > 0 }

// markTemplate marks a template's intent and all its checkpoints as stale.
func (n *Namespace) markTemplate(name string) {
	n.staleTemplates.Insert(name)
	maps.Copy(n.staleCheckpoints, n.checkpointsByTemplate[name])
}

// markForVerification makes the next Update verify the named checkpoints, which must exist.
func (n *Namespace) markForVerification(names ...string) {
	for _, name := range names {
		n.checkpoints[name].verification = nil
		n.staleCheckpoints.Insert(name)
	}
}

// MarkAll makes the next Update evaluate everything. Call it when the results of the AbsenceFunc
// change, for example when a kind becomes readable.
func (n *Namespace) MarkAll() {
	for name := range n.templates {
		n.markPublication(name)
	}
	n.markForVerification(slices.Collect(maps.Keys(n.checkpoints))...)
}

// Put adds or updates an object from a list or watch. It does nothing if the fields that views depend on are unchanged.
func (n *Namespace) Put(o *Object) {
	if reflect.DeepEqual(o.fact, n.Previous(o.Kind, o.Name).fact) {
		return
	}

	switch fact := o.fact.(type) {
	case *Template:
		n.templates[o.Name] = fact
		n.markTemplate(o.Name)
	case *OrdinaryCfg:
		n.removeCheckpoint(o.Name)
		n.removeOutput(o.Name) // the previous version may belong to another template
		n.outputs[o.Name] = fact
		n.markTemplate(fact.owner.Name)
	case *storedCheckpoint:
		n.removeOutput(o.Name)
		n.putCheckpoint(o.Name, fact)
	case *storedFile:
		n.putFile(fact, false)
	case *Lease:
		if before := n.leases[o.Name]; before != nil && reflect.DeepEqual(before, fact) {
			return // the Lease was only renewed
		}

		n.leases[o.Name] = fact
		n.markLease(o.Name)
	case *storedPod:
		n.setPod(o.Name, fact)
	case *recoveryEvent:
		n.setEvent(o.Name, fact)
	}
}

// MarkUnconfirmed records that a Lease was not renewed in time, and cannot be read. The next Put of the Lease replaces the mark.
func (n *Namespace) MarkUnconfirmed(lease string) {
	if l := n.leases[lease]; l != nil {
		n.leases[lease] = l.asUnconfirmed()
		n.markLease(lease)
	}
}

// Remove removes an object that was deleted.
func (n *Namespace) Remove(kind, name string) {
	switch kind {
	case v1alpha1.KindTemplateConfig:
		n.markTemplate(name)
		delete(n.templates, name)
		delete(n.publications, name)
		delete(n.intents, name)
	case v1alpha1.KindCfg:
		n.removeCheckpoint(name)
		n.removeOutput(name)
	case KindLease:
		n.markLease(name)
		delete(n.leases, name)
	case KindPod:
		n.setPod(name, nil)
	case KindEvent:
		n.setEvent(name, nil)
	default:
		n.removeFile(File{kind, name})
	}
}

// RemoveUnreadable removes an object that can no longer be read. Unlike Remove, it does not record
// a file as missing, so the file is requested again once its kind is readable.
func (n *Namespace) RemoveUnreadable(kind, name string) {
	f := n.files[File{kind, name}]
	if f == nil || f.stored == nil {
		n.Remove(kind, name)
		return
	}
	n.markForVerification(f.referencedBy...)
	n.clearFile(f)
}

// Names returns the names of the objects of a kind that were added with Put, in no particular
// order.
func (n *Namespace) Names(kind string) []string {
	switch kind {
	case v1alpha1.KindTemplateConfig:
		return slices.Collect(maps.Keys(n.templates))
	case v1alpha1.KindCfg:
		return slices.AppendSeq(slices.Collect(maps.Keys(n.outputs)), maps.Keys(n.checkpoints))
	case KindLease:
		return slices.Collect(maps.Keys(n.leases))
	case KindPod:
		return slices.Collect(maps.Keys(n.pods))
	case KindEvent:
		return slices.Collect(maps.Keys(n.events))
	}

	var found []string
	for key, f := range n.files {
		if key.Kind == kind && f.listed() {
			found = append(found, key.Name)
		}
	}
	return found
}

func (n *Namespace) removeOutput(name string) {
	if before := n.outputs[name]; before != nil {
		delete(n.outputs, name)
		n.markTemplate(before.owner.Name)
		n.markPublication(before.owner.Name)
	}
}

func (n *Namespace) putCheckpoint(name string, fact *storedCheckpoint) {
	entry := &checkpointEntry{storedCheckpoint: fact, missingFiles: map[File]bool{}}
	before := n.checkpoints[name]
	n.removeCheckpoint(name) // the previous version may belong to another template
	if before != nil && before.UID == fact.UID {
		// Cached checksums are keyed by content and stay valid. The set of missing files is reset
		// if the references changed, because the files may have been created since.
		entry.checksums = before.checksums
		entry.view = before.view
		entry.summary = before.summary
		if slices.Equal(before.references(), fact.references()) {
			entry.missingFiles = before.missingFiles
			entry.confirmedToExist = before.confirmedToExist
		}
	}

	n.deduplicate(fact)
	n.checkpoints[name] = entry
	for i, ref := range fact.references() {
		f := n.ensureFile(File{ref.Kind, ref.Name})
		fact.References.Lists[i].Name = f.Name // an equal string, shared to save memory
		if !slices.Contains(f.referencedBy, name) {
			f.referencedBy = append(f.referencedBy, name)
		}
	}

	if n.checkpointsByTemplate[fact.templateName] == nil {
		n.checkpointsByTemplate[fact.templateName] = sets.Set[string]{}
	}

	n.checkpointsByTemplate[fact.templateName].Insert(name)
	n.staleCheckpoints.Insert(name)
	n.staleTemplates.Insert(fact.templateName)
}

// deduplicate saves memory by sharing labels, owners and file descriptors with another checkpoint
// of the same template when they are equal, which they usually are.
func (n *Namespace) deduplicate(fact *storedCheckpoint) {
	for name := range n.checkpointsByTemplate[fact.templateName] {
		other := n.checkpoints[name]
		if maps.Equal(other.labels, fact.labels) {
			fact.labels = other.labels
		}
		if slices.Equal(other.Owners, fact.Owners) {
			fact.Owners = other.Owners
		}
		if slices.Equal(other.Descriptors, fact.Descriptors) {
			fact.Descriptors = other.Descriptors
		}
		return // compare with only one checkpoint
	}
}

// removeCheckpoint removes a checkpoint. It also removes the files that are no longer referenced and did not
// come from a list or watch, because no watch event would ever remove them.
func (n *Namespace) removeCheckpoint(name string) {
	before := n.checkpoints[name]
	if before == nil {
		return
	}

	delete(n.checkpoints, name)
	delete(n.newUntil, name)
	n.staleCheckpoints.Insert(name)
	n.staleTemplates.Insert(before.templateName)
	for _, ref := range before.references() {
		f := n.files[File{ref.Kind, ref.Name}]
		if f == nil {
			continue // the file was referenced twice and is already removed
		}

		f.referencedBy = slices.DeleteFunc(f.referencedBy, func(by string) bool { return by == name })
		if !f.referenced() && !f.listed() {
			delete(n.files, f.File)
		}
	}

	delete(n.checkpointsByTemplate[before.templateName], name)
	if len(n.checkpointsByTemplate[before.templateName]) == 0 {
		delete(n.checkpointsByTemplate, before.templateName)
	}
}

// markLease marks the templates that use the named Lease as stale.
func (n *Namespace) markLease(name string) {
	for _, t := range n.templates {
		if slices.Contains(t.leaseNames(), name) {
			n.markTemplate(t.Name)
		}
	}
}

// setPod stores a pod, or removes it if pod is nil.
func (n *Namespace) setPod(name string, pod *storedPod) {
	before := n.pods[name]
	if reflect.DeepEqual(before, pod) {
		return
	}

	delete(n.pods, name)
	if pod != nil {
		n.pods[name] = pod
	}

	for _, t := range n.templates {
		if t.selects(before) || t.selects(pod) {
			n.markTemplate(t.Name)
		}
	}
}

// setEvent stores an event, or removes it if event is nil.
func (n *Namespace) setEvent(name string, event *recoveryEvent) {
	if before := n.events[name]; before != nil {
		delete(n.events, name)
		n.markTemplate(before.template)
	}
	if event != nil {
		n.events[name] = event
		n.markTemplate(event.template)
	}
}
