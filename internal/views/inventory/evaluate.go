package inventory

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The inventory performs no I/O and keeps no content, so verifying a checkpoint can take several calls of Update:
//
//  1. If referenced files have not been seen, the Evaluation lists them in UnreadFiles, and the caller fetches them.
//  2. If the content checksum is not cached, the Evaluation has a PendingChecksum, and the caller computes it.
//     The cache key is the evidence digest, which can be computed from the files' digests without their content.
//  3. With both, the verdict is final until an object changes.
//
// Each result that the caller supplies marks the checkpoint as stale, so the next Update continues.

// Evaluation is the result of verifying one checkpoint. It also lists the data that the caller
// must supply to complete the verification.
type Evaluation struct {
	// Name is the name of the stored checkpoint, not of its view.
	Name string
	// View is nil if the checkpoint was removed. In that case only Name is set.
	View *views.RetainedCheckpoint
	// ShortView is the result of Shorten for View.
	ShortView *views.RetainedCheckpoint
	Verdict   checkpoint.Verification
	// UnreadFiles are referenced files that the inventory has not seen. The caller should fetch
	// each one and then call PutFetched or Remove.
	UnreadFiles []File
	// PendingChecksum is set if the content checksum is not yet known. The caller should call its
	// Compute method and pass the result to SetContentChecksum.
	PendingChecksum *ChecksumRequest
	// MayBePruned means that the checkpoint has lost a file. Watches are not ordered, so the checkpoint may have been
	// deleted first. The caller should fetch it, and call ConfirmExists if it exists. Until then, the file is not verified.
	MayBePruned bool
	// KeepsView means that View is the previous view, and that no other field but Name and MayBePruned is set.
	KeepsView bool
}

// Update evaluates everything that changed since the last call, and passes the results to the
// callbacks. Checkpoints are evaluated first, because intents depend on them. When the verdict of
// a checkpoint written by HAPTIC changes, the template's other checkpoints are evaluated again,
// because HAPTIC loads either all of them or none.
//
// A checkpoint that becomes the intended one is evaluated before the others, so that a watch shows it before its
// predecessor steps back.
//
// setCheckpoint returns the complete view that the inventory should keep. setIntent receives a nil
// view if the template does not exist.
func (n *Namespace) Update(
	setCheckpoint func(*Evaluation) *views.RetainedCheckpoint, setIntent func(template string, view *views.DeploymentIntent),
) {
	for len(n.staleCheckpoints) > 0 {
		stale := n.staleCheckpoints
		n.staleCheckpoints = sets.Set[string]{}
		for _, name := range n.intendedFirst(stale) {
			n.updateCheckpoint(name, setCheckpoint)
		}
	}

	for name := range n.staleTemplates {
		n.updateDeltaBase(name, setCheckpoint)
		setIntent(name, n.intent(name))
	}

	clear(n.staleTemplates)
}

// intendedFirst returns the names of checkpoints, beginning with those that have the checksum of their template's intent.
func (n *Namespace) intendedFirst(names sets.Set[string]) []string {
	var intended, others []string
	for name := range names {
		if entry := n.checkpoints[name]; entry != nil && entry.Checksum == n.intentOf(entry.templateName).Checksum {
			intended = append(intended, name)
		} else {
			others = append(others, name)
		}
	}
	return append(intended, others...)
}

// intentOf returns the effective intent of a template, or the zero value.
func (n *Namespace) intentOf(template string) fencing.Intent {
	t := n.templates[template]
	if t == nil {
		return fencing.Intent{}
	}

	leases := leasesOf(t, n.leases)
	return fencing.Effective(leases.Election, leases.Retained, t.UID).Value
}

// updateCheckpoint evaluates one checkpoint, and marks the views that depend on its verdict as stale.
func (n *Namespace) updateCheckpoint(name string, setCheckpoint func(*Evaluation) *views.RetainedCheckpoint) {
	entry := n.checkpoints[name]
	if entry == nil {
		setCheckpoint(&Evaluation{Name: name})
		return
	}

	n.staleTemplates.Insert(entry.templateName)
	result := n.evaluate(entry)
	result.MayBePruned = len(entry.missingFiles) > 0 && !entry.confirmedToExist
	if result.MayBePruned && entry.view != nil && !mayServeRecovery(result.View) {
		setCheckpoint(&Evaluation{Name: name, View: entry.view, MayBePruned: true, KeepsView: true})
		return
	}

	entry.view = setCheckpoint(result)
	v := &result.Verdict
	summary := verdictSummary{v.State, v.SetIDForm, v.SetIDs, v.Acknowledged}
	writtenByHAPTIC := entry.StoredEvidence == ""
	if writtenByHAPTIC && !reflect.DeepEqual(summary, entry.summary) {
		maps.Copy(n.staleCheckpoints, n.checkpointsByTemplate[entry.templateName])
	}

	entry.summary = summary
}

// mayServeRecovery reports whether a new pod might start from a checkpoint. Such a checkpoint must not keep a healthy
// view after it has lost a file.
func mayServeRecovery(v *views.RetainedCheckpoint) bool {
	return v.Status.Position == views.PositionNewest || v.Status.Recoverable != metav1.ConditionFalse
}

// evaluate computes the verdict and view of one checkpoint.
func (n *Namespace) evaluate(entry *checkpointEntry) *Evaluation {
	result := &Evaluation{Name: entry.Name}

	// 1. Find the template, and its pointer to the checkpoint.
	in := checkpointInput{storedCheckpoint: entry.storedCheckpoint, leadership: n.leadershipOf(entry.templateName), Now: n.now}
	template := checkpoint.TemplateRef{Namespace: n.name, Name: entry.templateName, UID: entry.templateUID}
	if in.Template != nil {
		template.UID = in.Template.UID
	} else {
		in.TemplateAbsence = n.absence(v1alpha1.KindTemplateConfig, entry.templateName, nil)
	}

	in.Output, in.OutputAbsence = n.outputOf(template)
	pointer := in.Output.pointerTo(entry.Name, entry.UID, entry.Checksum)

	// 2. Verify the checkpoint, unless the cached verification still applies.
	v := entry.verification
	if v == nil || v.template != template || !ptr.Equal(v.pointer, pointer) {
		v = n.verify(entry, template, pointer, result)
	}

	// 3. Compute the view.
	in.Verdict = v.verdict
	in.StoredFiles = v.storedFiles
	in.Modified = v.modified
	in.Load = n.loadInput(entry, template, in.Leases.Acquired)
	result.Verdict = in.Verdict
	result.View = in.view()
	result.View.Status.Certificates = v.certificates
	if n.keepsFleetRecoverable(&in.leadership, result.View) {
		result.View.Status.Reason = string(fleetstatus.ReasonFleetRecoverable)
	}
	if entry.view != nil {
		keepTransitionTimes(result.View.Status.Conditions, entry.view.Status.Conditions, n.now)
	}

	delete(n.newUntil, entry.Name)
	if in.isNew() {
		n.newUntil[entry.Name] = in.Meta.Created.Add(in.publishTimeout())
	}

	// 4. Share memory with the previous view, and shorten the lists.
	reuseUnchanged(result.View, entry.view)

	// reuseUnchanged may have substituted the previous view's lists. Cache those, so that the duplicates can be freed.
	v.storedFiles = result.View.Status.StoredFiles
	v.certificates = result.View.Status.Certificates
	if v.short == nil {
		v.short = newShortLists(&result.View.Status)
	}

	result.ShortView = v.short.apply(result.View)
	return result
}

// maxKeptUnpromoted bounds the memory for cached verifications. If a template has more checkpoints than this, only
// the verifications of promoted checkpoints are cached.
const maxKeptUnpromoted = 8

// verification is the result of checking a checkpoint against its files, its template and the
// pointer to it. It does not depend on the Leases.
type verification struct {
	template checkpoint.TemplateRef
	pointer  *checkpoint.Pointer

	verdict      checkpoint.Verification
	storedFiles  []views.ArtifactStatus
	certificates *views.Certificates
	short        *shortLists
	// modified is when the checkpoint or one of its files was last written.
	modified time.Time
}

// verify verifies a checkpoint, and lists in result the data that the caller must still supply.
//
// Every write of a Lease evaluates the checkpoints again, and a checkpoint can have thousands of files. A complete
// verification is therefore kept until one of its inputs changes. For unpromoted checkpoints, see maxKeptUnpromoted.
func (n *Namespace) verify(
	entry *checkpointEntry, template checkpoint.TemplateRef, pointer *checkpoint.Pointer, result *Evaluation,
) *verification {
	v := &verification{template: template, modified: entry.modified}
	pendingEvidence := "" // the evidence digest, if its content checksum is not yet known
	v.verdict = checkpoint.VerifySummary(checkpoint.VerifyInput{
		Template:   template,
		Checkpoint: entry.CheckpointSummary,
		Pointer:    pointer,
		Child: func(kind, name string) (*checkpoint.ChildSummary, checkpoint.Presence) {
			file, presence := n.lookUpFile(entry, File{kind, name})
			if file != nil {
				v.modified = timeutil.Latest(v.modified, file.modified)
				return &file.ChildSummary, presence
			}
			if presence == checkpoint.Pending && !entry.missingFiles[File{kind, name}] {
				// The watch for this kind may be lagging, or its selector may exclude the object.
				result.UnreadFiles = append(result.UnreadFiles, File{kind, name})
			}
			return nil, presence
		},
		ContentChecksum: func(evidence string) (checksum string, known bool) {
			checksum, known = entry.checksumOf(evidence)
			if !known {
				pendingEvidence = evidence
			}
			return checksum, known
		},
	})
	v.storedFiles = artifactStatuses(v.verdict.Artifacts)
	v.certificates = n.checkpointCertificates(&v.verdict)
	entry.pendingChecksum = nil
	entry.verification = nil
	if len(result.UnreadFiles) > 0 {
		return v
	}

	switch {
	case pendingEvidence != "":
		entry.pendingChecksum = &ChecksumRequest{
			summary:   entry.CheckpointSummary,
			artifacts: v.verdict.Artifacts,
			evidence:  pendingEvidence,
		}
	case pointer != nil:
		entry.verification = v
		v.pointer = new(*pointer)
	case len(n.checkpointsByTemplate[entry.templateName]) <= maxKeptUnpromoted:
		entry.verification = v
	}

	result.PendingChecksum = entry.pendingChecksum
	return v
}

// lookUpFile returns a file that a checkpoint references. A file that has not been seen is Pending until it is known
// to be unreadable, or to be missing from a checkpoint that still exists.
func (n *Namespace) lookUpFile(entry *checkpointEntry, key File) (*storedFile, checkpoint.Presence) {
	if f := n.files[key]; f != nil && f.stored != nil {
		return f.stored, checkpoint.Present
	}
	presence := n.absence(key.Kind, key.Name, &entry.Meta)
	isConfirmedMissing := entry.missingFiles[key] && entry.confirmedToExist
	if presence == checkpoint.Pending && isConfirmedMissing {
		presence = checkpoint.Missing
	}
	return nil, presence
}

// loadInput collects the verdicts of all promoted checkpoints of the template, which decide whether HAPTIC would load entry.
func (n *Namespace) loadInput(entry *checkpointEntry, t checkpoint.TemplateRef, acquired time.Time) loadInput {
	in := loadInput{writtenByHoldfast: entry.StoredEvidence != ""}
	output := n.outputs[checkpoint.OrdinaryName(t.Name)]
	if in.writtenByHoldfast || output == nil {
		return in
	}

	in.setID = output.setID
	in.setIDFromLeader = !acquired.IsZero() && !output.written.Before(acquired.Truncate(time.Second))
	for i := range output.Pointers {
		if other := n.checkpoints[output.Pointers[i].Name]; other != nil {
			in.pointers = append(in.pointers, other.summary)
			continue
		}

		missing := verdictSummary{state: checkpoint.Unknown}
		if n.absence(v1alpha1.KindCfg, output.Pointers[i].Name, nil) == checkpoint.Missing {
			missing.state = checkpoint.Damaged
		}

		in.pointers = append(in.pointers, missing)
	}
	return in
}

// outputOf returns the ordinary (non-checkpoint) HAProxyCfg of a template. An object that has the
// right name but is not owned by the template counts as missing.
func (n *Namespace) outputOf(t checkpoint.TemplateRef) (*OrdinaryCfg, checkpoint.Presence) {
	name := checkpoint.OrdinaryName(t.Name)
	output := n.outputs[name]
	switch {
	case output == nil:
		return nil, n.absence(v1alpha1.KindCfg, name, nil)
	case t.OwnerProblem(output.owner, n.name) != "":
		return nil, checkpoint.Missing
	}
	return output, checkpoint.Present
}

// leadershipOf returns a template together with its Leases, its effective intent and its pods.
func (n *Namespace) leadershipOf(template string) leadership {
	t := n.templates[template]
	l := leadership{Template: t}
	if t != nil {
		l.Leases = leasesOf(t, n.leases)
		l.Intent = fencing.Effective(l.Leases.Election, l.Leases.Retained, t.UID)
		output, _ := n.outputOf(checkpoint.TemplateRef{Namespace: n.name, Name: t.Name, UID: t.UID})
		l.Proxies = n.proxiesOf(&l, output)
		if l.controller() == views.ControllerHAPTIC {
			l.RecoveryEvent = n.currentRecoveryEvent(t, output)
		}
	}

	l.Leases.Unreadable = n.unreadableLeases(&l.Leases)
	return l
}

// intent computes the DeploymentIntent of a template. It returns nil if the template does not exist.
func (n *Namespace) intent(name string) *views.DeploymentIntent {
	t := n.templates[name]
	if t == nil {
		return nil
	}

	in := n.intentInputOf(new(n.leadershipOf(name)), nil)
	published, set := n.published(t)
	in.Published = published
	v := in.view()
	v.Status.Published = set
	v.Status.Certificates = fleetCertificates(in.Checkpoints, v.Status.Checkpoint)

	if before := n.intents[name]; before.templateUID == t.UID {
		keepTransitionTimes(v.Status.Conditions, before.conditions, n.now)
	}

	entry := intentEntry{templateUID: t.UID, conditions: v.Status.Conditions, neededDelta: in.neededDelta()}
	isPending := v.Status.Recovery == views.IntentPending
	hasRecentDelta := entry.neededDelta != nil && in.isBeforeCheckpointDue()
	entry.awaitsCheckpoint = isPending || (hasRecentDelta && in.isLeaderOnSchedule())
	if isPending || hasRecentDelta {
		entry.deadline = in.checkpointDueAt()
	}

	n.intents[name] = entry
	return v
}

// intentInputOf collects the input of a template's DeploymentIntent, except for Published. newer may be nil. Otherwise
// it replaces the last view of its checkpoint.
func (n *Namespace) intentInputOf(l *leadership, newer *views.RetainedCheckpoint) *intentInput {
	t := l.Template
	in := &intentInput{leadership: *l, Now: n.now, DeltaProblem: n.deltaProblems[t.Name]}
	in.Output, _ = n.outputOf(checkpoint.TemplateRef{Namespace: n.name, Name: t.Name, UID: t.UID})
	in.CheckpointsUnreadable = unreadable(n.absence(v1alpha1.KindCfg, checkpoint.OrdinaryName(t.Name), nil), "checkpoints")
	for storedName := range n.checkpointsByTemplate[t.Name] {
		v := n.checkpoints[storedName].view
		if newer != nil && newer.Status.StoredName == storedName {
			v = newer
		}
		if v == nil {
			continue
		}

		in.CheckpointsUnreadable = nil // this one has been read
		// The intent is evaluated at every event, so pass on only the checkpoints that are promoted or intended.
		if v.Status.Position != views.PositionUnpromoted || v.Status.Checksum == in.Intent.Value.Checksum {
			in.Checkpoints = append(in.Checkpoints, v)
		}
	}

	slices.SortFunc(in.Checkpoints, func(a, b *views.RetainedCheckpoint) int { return strings.Compare(a.Name, b.Name) })
	return in
}

// ChecksumRequest asks the caller to compute a checkpoint's content checksum. That checksum covers
// the bytes of all files, which the inventory does not keep. The request holds the digests that
// those bytes must match.
type ChecksumRequest struct {
	summary   *checkpoint.CheckpointSummary
	artifacts []checkpoint.ArtifactVerdict
	evidence  string
}

// ErrChanged is returned when the content that was read does not match the digests in a
// ChecksumRequest.
var ErrChanged = errors.New("the stored content changed while it was read")

// Files returns the objects whose content Compute loads.
func (r *ChecksumRequest) Files() []File {
	files := make([]File, 0, len(r.artifacts))
	for i := range r.artifacts {
		if a := &r.artifacts[i]; a.Object != "" && !a.Family.IsSealed() {
			files = append(files, File{a.Kind, a.Object})
		}
	}
	return files
}

// Compute returns the content checksum of the configuration and the files. It calls load for one
// file at a time. The error wraps ErrChanged if any content differs from the content that was
// evaluated.
func (r *ChecksumRequest) Compute(load func(File) ([]byte, error)) (string, error) {
	stored := make(map[checkpoint.Descriptor]*checkpoint.ArtifactVerdict, len(r.artifacts))
	for i := range r.artifacts {
		stored[r.artifacts[i].Descriptor] = &r.artifacts[i]
	}
	return checkpoint.StreamContentChecksum(r.summary, func(d checkpoint.Descriptor) ([]byte, error) {
		artifact := stored[d]
		content, err := load(File{artifact.Kind, artifact.Object})
		if err == nil && checkpoint.FileChecksum(content) != artifact.Checksum {
			err = ErrChanged
		}
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", artifact.Kind, artifact.Object, err)
		}
		return content, nil
	})
}

// PendingChecksum returns the open ChecksumRequest of a checkpoint, or nil if there is none.
func (n *Namespace) PendingChecksum(name string) *ChecksumRequest {
	if entry := n.checkpoints[name]; entry != nil {
		return entry.pendingChecksum
	}
	return nil
}

// SetContentChecksum caches the result of request.Compute. The result is keyed by the evidence
// digest of the content, so it remains valid even if objects changed in the meantime.
func (n *Namespace) SetContentChecksum(name string, request *ChecksumRequest, checksum string) {
	entry := n.checkpoints[name]
	if entry == nil || entry.UID != request.summary.UID {
		return
	}
	if _, known := entry.checksumOf(request.evidence); !known {
		kept := entry.checksums[max(0, len(entry.checksums)+1-maxCachedChecksums):]
		// Append to a copy. The backing array may be shared with the checkpoint's previous entry.
		entry.checksums = append(slices.Clip(kept), checksumEntry{request.evidence, checksum})
	}
	n.markForVerification(name)
}
