package publish

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// promote inserts a verified checkpoint into the pointer list in render order, with one status
// update of the ordinary output. It then garbage collects unreferenced checkpoints and files.
//
// The periodic verification also calls it, so earlier checkpoints expire without new outputs.
//
// changed means that the pointer list was written.
func (p *Publisher) promote(ctx context.Context, pub *checkpointPublication) (changed bool, err error) {
	cfg := pub.checkpoint
	previous, entries := convert.PointersAndPods(pub.ordinary)
	ownPointers, err := p.dropInherited(ctx, previous)
	if err != nil {
		return false, fmt.Errorf("promote checkpoint %s: %w", cfg.Name, err)
	}

	// Reading the intent also verifies that this term still leads, which must precede the status update below.
	intent, err := p.fence.Intent(ctx)
	if err != nil {
		return false, fmt.Errorf("promote checkpoint %s: read the intent: %w", cfg.Name, err)
	}

	// 1. Build the list of all pointers, newest first.
	policy := p.retentionPolicy(intent, entries)
	dated := slices.Clone(ownPointers)
	if len(dated) > 0 && p.clients.Mode().KeepsHistory() {
		dated[0].ReplacedAt = policy.Now // NextPointers clears it if the pointer stays first.
	}

	pointer, others := takePointer(dated, cfg)
	p.mu.Lock()
	position := p.receipts.position(others, pub.receipt.sequence)

	// Once this checkpoint has been the newest one for retiredSecretGrace, its predecessor may be dropped for its secrets.
	graceHasPassed := position == 0 && p.receipts.newest == pub.receipt.key && time.Since(p.promotedAt) >= retiredSecretGrace
	p.mu.Unlock()

	replacesNewest := position == 0 && len(previous) > 0 && previous[0].Name != pointer.Name
	if replacesNewest && p.clients.Mode().KeepsHistory() {
		pointer.Change = intent.History.DescribePromotion(previous[0], pointer)
	}

	all := slices.Insert(others, position, pointer)

	// 2. Apply the retention policy, and write the list if it has changed.
	policy.DropPredecessor = graceHasPassed && p.hasRetiredSecrets(pub)
	kept, dropped := checkpoint.NextPointers(all[0], all[1:], policy)
	changed = !slices.Equal(kept, previous)
	if changed {
		if err := p.writePointers(ctx, pub.ordinary, kept); err != nil {
			return false, fmt.Errorf("promote checkpoint %s: %w", cfg.Name, err)
		}

		p.metrics.DroppedPointers.Add(float64(len(dropped)))
		klog.FromContext(ctx).Info("Promoted a checkpoint", "checkpoint", klog.KObj(cfg), "checksum", cfg.Spec.Checksum,
			"pointers", len(kept))
		p.gcPending = true
		p.Promoted.Raise()
	}

	p.notePromoted(pub.receipt, pointer, kept)
	p.reportRepair(ctx, pub)

	// 3. Delete what is no longer listed. After a failure, gcPending makes the next call try again.
	if !p.gcPending {
		return changed, nil
	}
	if err := p.collectGarbage(ctx, kept, intent.Checksum, pub.files); err != nil {
		return changed, fmt.Errorf("collect checkpoints: %w", err)
	}

	p.gcPending = false
	return changed, nil
}

func (p *Publisher) retentionPolicy(intent fencing.Intent, entries []checkpoint.PodEntry) checkpoint.RetentionPolicy {
	policy := checkpoint.RetentionPolicy{
		IntendedChecksum: intent.Checksum,
		Reported:         p.reportedChecksums(entries),
		// Strict mode records no deltas, but the intent can still have one from before the mode changed.
		Parents: p.parentChecksums(intent),
	}
	if p.clients.Mode().KeepsHistory() {
		policy.Pinned = p.clients.Pinned
		policy.History = p.settings.History
		policy.Now = time.Now().UTC().Truncate(time.Second)
	}
	return policy
}

// takePointer returns the pointer to cfg, and the pointers with other names. A pointer that is already listed keeps its
// ReplacedAt and Change, even if a repair has recreated the checkpoint. It modifies the list.
func takePointer(list []checkpoint.Pointer, cfg *v1alpha1.HAProxyCfg) (pointer checkpoint.Pointer, others []checkpoint.Pointer) {
	hasName := func(p checkpoint.Pointer) bool { return p.Name == cfg.Name }
	pointer = checkpoint.Pointer{Name: cfg.Name, UID: string(cfg.UID), Checksum: cfg.Spec.Checksum}
	if i := slices.IndexFunc(list, hasName); i >= 0 {
		pointer.ReplacedAt = list[i].ReplacedAt
		pointer.Change = list[i].Change
	}
	return pointer, slices.DeleteFunc(list, hasName)
}

// dropInherited omits the pointers to checkpoints of an earlier template with the same name, which arrive with an
// adopted ordinary output. No reader accepts these checkpoints, and the operator deletes them. Pointers to missing or
// modified checkpoints of this template stay, because they are the evidence of that damage.
//
// Only a term's first promotion can find such pointers.
func (p *Publisher) dropInherited(ctx context.Context, pointers []checkpoint.Pointer) ([]checkpoint.Pointer, error) {
	p.mu.Lock()
	hasPromoted := len(p.pointers) > 0
	p.mu.Unlock()
	if hasPromoted || len(pointers) == 0 {
		return pointers, nil
	}

	listed, err := p.listCheckpoints(ctx)
	if err != nil {
		return nil, err
	}

	var own []checkpoint.Pointer
	for _, pointer := range pointers {
		if !slices.ContainsFunc(listed, func(cfg *v1alpha1.HAProxyCfg) bool { return cfg.Name == pointer.Name }) {
			cfg, err := p.clients.GetOutput(ctx, pointer.Name)
			if err != nil {
				return nil, err
			}
			if cfg != nil && !isControlledBy(cfg, templateOwner(p.settings.Template)) {
				continue // it has neither this template's label nor its owner reference
			}
		}

		own = append(own, pointer)
	}
	return own, nil
}

// notePromoted updates the Publisher's state after the promotion of a receipt's checkpoint. kept is the stored pointer list.
func (p *Publisher) notePromoted(r receipt, pointer checkpoint.Pointer, kept []checkpoint.Pointer) {
	p.metrics.Pointers.Set(float64(len(kept)))
	p.mu.Lock()
	if kept[0].SameTarget(pointer) && p.receipts.newest != r.key {
		p.promotedAt = time.Now()
		p.nextParent = &Parent{ID: r.key, Output: r.output}
	}
	p.receipts.markPromoted(r, pointer.Name, kept)
	p.pointers = kept
	p.mu.Unlock()
}

// retiredSecretGrace is how long the previous checkpoint is kept although it has a private key that is no longer served.
// Readers such as the change log need some time to compare it with the newest checkpoint.
const retiredSecretGrace = verifyInterval / 2

// hasRetiredSecrets reports whether older checkpoints store keys or other secret files that this one does not.
func (p *Publisher) hasRetiredSecrets(pub *checkpointPublication) bool {
	current := referencedObjects(pub.checkpoint)
	return slices.ContainsFunc(pub.files, func(c *storedObject) bool {
		return c.kind.name == v1alpha1.KindSecret && p.isShared(c) && !current.Has(c.key()) && c.GetDeletionTimestamp() == nil
	})
}

// reportedChecksums returns the checksums that pods report, both in the stored entries and in
// entries that have not been written yet.
func (p *Publisher) reportedChecksums(entries []checkpoint.PodEntry) map[string]bool {
	reported := map[string]bool{}
	for _, entry := range entries {
		reported[entry.Checksum] = true
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, entry := range p.statuses.entries {
		reported[entry.Checksum] = true
	}

	for _, queued := range p.entries {
		reported[queued.Checksum] = true
	}
	return reported
}

func (p *Publisher) writePointers(ctx context.Context, ordinary *v1alpha1.HAProxyCfg, kept []checkpoint.Pointer) error {
	changed := ordinary.DeepCopy()
	changed.Status.RetainedConfigs = make([]v1alpha1.RetainedConfigReference, 0, len(kept))
	for _, pointer := range kept {
		reference := v1alpha1.RetainedConfigReference{
			Name: pointer.Name, UID: types.UID(pointer.UID), Checksum: pointer.Checksum, Change: pointer.Change,
		}
		if !pointer.ReplacedAt.IsZero() {
			reference.ReplacedAt = &metav1.Time{Time: pointer.ReplacedAt}
		}

		changed.Status.RetainedConfigs = append(changed.Status.RetainedConfigs, reference)
	}

	if isCommitted(changed) {
		changed.Status.ObservedGeneration = changed.Generation
	}

	c, err := p.clients.outputs.updateStatus(ctx, changed)
	if err != nil {
		return wrapWriteError(err, "write the pointers of HAProxyCfg %s", ordinary.Name)
	}

	// An outdated CRD prunes replacedAt and change. Recovery needs neither, so the comparison ignores them.
	stored, _ := convert.PointersAndPods(c.haproxyCfg())
	if !slices.EqualFunc(stored, kept, checkpoint.Pointer.SameTarget) {
		return fmt.Errorf("%w: HAProxyCfg/%s: the API server did not store status.retainedConfigs as written; check that the HAProxyCfg CRD has this field", errNotVerified, ordinary.Name)
	}
	return nil
}

// collectGarbage deletes the checkpoints that no pointer names, and then the shared files that no
// remaining checkpoint references.
//
// A committed checkpoint of the intended output is kept even without a pointer, for example after
// the pointer list was deleted. Files that a checkpoint from HAPTIC 0.5 or 0.6 owns are left to
// the Kubernetes garbage collector.
//
// files are the candidates for deletion. They must have been listed before this call, so that a file created since
// is not considered for deletion until the next collection.
func (p *Publisher) collectGarbage(ctx context.Context, pointers []checkpoint.Pointer, intended string, files []*storedObject) error {
	stored, err := p.listCheckpoints(ctx)
	if err != nil {
		return err
	}
	if stored, err = p.templateCheckpoints(ctx, stored, pointers); err != nil {
		return err
	}

	// 1. Delete the checkpoints.
	var remaining []*v1alpha1.HAProxyCfg
	for _, cfg := range stored {
		holdsIntended := cfg.Spec.Checksum == intended && isCommitted(cfg)
		if !isPromoted(pointers, cfg) && !holdsIntended {
			if err := p.fence.Check(ctx); err != nil {
				return err
			}

			gone, err := p.deleteChild(ctx, p.clients.outputs.wrap(cfg))
			if err != nil {
				return err
			}
			if gone {
				continue
			}
		}

		remaining = append(remaining, cfg)
	}

	// 2. Delete the files.
	referenced := sets.New[objectKey]()
	for _, cfg := range remaining {
		if !isCommitted(cfg) {
			// It is not yet known which files the uncommitted checkpoint will reference.
			klog.FromContext(ctx).V(2).Info("Skipped garbage collection of shared files because a checkpoint is not committed")
			return nil
		}

		maps.Copy(referenced, referencedObjects(cfg))
	}
	return p.deleteChildren(ctx, files, func(c *storedObject) bool {
		return !referenced.Has(c.key()) && p.isShared(c)
	})
}

// templateCheckpoints returns the listed checkpoints that are promoted or that the template
// controls. It adds promoted checkpoints that the list missed because they lost their label, so
// that their files are not garbage collected.
func (p *Publisher) templateCheckpoints(
	ctx context.Context, listed []*v1alpha1.HAProxyCfg, pointers []checkpoint.Pointer,
) ([]*v1alpha1.HAProxyCfg, error) {
	var all []*v1alpha1.HAProxyCfg
	known := map[string]bool{}
	for _, cfg := range listed {
		known[cfg.Name] = true
		if isControlledBy(cfg, templateOwner(p.settings.Template)) || isPromoted(pointers, cfg) {
			all = append(all, cfg)
		}
	}

	for _, pointer := range pointers {
		if known[pointer.Name] {
			continue
		}

		cfg, err := p.clients.GetOutput(ctx, pointer.Name)
		if err != nil {
			return nil, err
		}
		if cfg != nil && isPromoted(pointers, cfg) {
			all = append(all, cfg)
		}
	}
	return all, nil
}

// isCommitted reports whether all references of cfg are known. They are not if the status has a
// reference list from a later release, which could name any file.
func isCommitted(cfg *v1alpha1.HAProxyCfg) bool {
	refs := cfg.Status.AuxiliaryFiles
	return refs != nil && refs.SetID == cfg.Annotations[v1alpha1.AnnotationAuxiliarySetID] && len(refs.Unsupported) == 0
}

// isShared reports whether c is a file that this template's checkpoints share. Such a file has the
// template's label, and the template is its only owner.
func (p *Publisher) isShared(c *storedObject) bool {
	owners := c.GetOwnerReferences()
	return len(owners) == 1 && isSameOwner(&owners[0], templateOwner(p.settings.Template)) &&
		c.GetLabels()[v1alpha1.LabelRetainedFor] == p.settings.Template.UID
}
