package publish

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// promote puts a verified checkpoint where its receipt belongs among the
// pointers, in one status update of the ordinary output, and then collects what
// no pointer names.
func (p *Publisher) promote(ctx context.Context, by *retention) (changed bool, err error) {
	cfg := by.checkpoint
	// The intent is read with a check of the term, which this write needs too.
	intent, err := p.fence.Intent(ctx)
	if err != nil {
		return false, fmt.Errorf("promote checkpoint %s: read the intent: %w", cfg.Name, err)
	}
	previous, entries := record.Ordinary(by.ordinary)
	keep := checkpoint.KeepRule{IntendedChecksum: intent.Checksum, Reported: p.reported(entries)}
	pointer := checkpoint.Pointer{Name: cfg.Name, UID: string(cfg.UID), Checksum: cfg.Spec.Checksum}
	// The checkpoint takes its place in render order.
	others := slices.DeleteFunc(slices.Clone(previous), func(other checkpoint.Pointer) bool { return other.Name == pointer.Name })
	p.mu.Lock()
	all := slices.Insert(others, p.receipts.position(others, by.receipt.sequence), pointer)
	p.mu.Unlock()
	kept, dropped := checkpoint.NextPointers(all[0], all[1:], keep)
	if changed = !slices.Equal(kept, previous); changed {
		if err := p.writePointers(ctx, by.ordinary, kept); err != nil {
			return false, fmt.Errorf("promote checkpoint %s: %w", cfg.Name, err)
		}
		p.metrics.DroppedPointers.Add(float64(len(dropped)))
		klog.FromContext(ctx).Info("Promoted a checkpoint", "checkpoint", klog.KObj(cfg), "checksum", cfg.Spec.Checksum, "pointers", len(kept))
		p.collectDue = true
		select {
		case p.Promoted <- struct{}{}:
		default:
		}
	}
	p.metrics.Pointers.Set(float64(len(kept)))
	p.mu.Lock()
	p.receipts.promoted(by.receipt, cfg.Name, kept)
	p.pointers = kept
	p.mu.Unlock()
	p.repaired(ctx, by)
	if !p.collectDue {
		return changed, nil
	}
	if err := p.collect(ctx, kept, intent.Checksum, by.found); err != nil {
		return changed, fmt.Errorf("collect checkpoints: %w", err)
	}
	p.collectDue = false
	return changed, nil
}

// reported are the checksums that pods report, those that are not written yet
// included.
func (p *Publisher) reported(entries []checkpoint.PodEntry) map[string]bool {
	reported := map[string]bool{}
	for _, entry := range entries {
		reported[entry.Checksum] = true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, waiting := range []map[string]v1alpha1.PodDeploymentStatus{p.statuses.entries, p.entries} {
		for _, entry := range waiting {
			reported[entry.Checksum] = true
		}
	}
	return reported
}

func (p *Publisher) writePointers(ctx context.Context, ordinary *v1alpha1.HAProxyCfg, kept []checkpoint.Pointer) error {
	changed := ordinary.DeepCopy()
	changed.Status.RetainedConfigs = make([]v1alpha1.RetainedConfigReference, 0, len(kept))
	for _, pointer := range kept {
		changed.Status.RetainedConfigs = append(changed.Status.RetainedConfigs, v1alpha1.RetainedConfigReference{
			Name: pointer.Name, UID: types.UID(pointer.UID), Checksum: pointer.Checksum,
		})
	}
	if isCommitted(changed) {
		changed.Status.ObservedGeneration = changed.Generation
	}
	c, err := p.clients.outputs.updateStatus(ctx, changed)
	if err != nil {
		return explain(err, "write the pointers of output %s", ordinary.Name)
	}
	if !slices.Equal(c.output().Status.RetainedConfigs, changed.Status.RetainedConfigs) {
		return fmt.Errorf("%w: HAProxyCfg/%s: status.retainedConfigs was not stored as it was written; see whether the definition of HAProxyCfg lacks it", errNotVerified, ordinary.Name)
	}
	return nil
}

// collect deletes checkpoints that no pointer names, and then shared files that
// no remaining checkpoint references. A complete checkpoint of the intended
// output stays even without a pointer, as after a deletion of the list. Files
// that a checkpoint of HAPTIC 0.5 or 0.6 owns go with their owner. The files come from the list made before
// the references are read here, so that one created since is left for the next
// time.
func (p *Publisher) collect(ctx context.Context, pointers []checkpoint.Pointer, intended string, found []*child) error {
	stored, err := p.listCheckpoints(ctx)
	if err != nil {
		return err
	}
	if stored, err = p.withUnlisted(ctx, stored, pointers); err != nil {
		return err
	}
	named := map[objectKey]bool{}
	committed := true
	for _, cfg := range stored {
		if !isPromoted(pointers, cfg) && !(cfg.Spec.Checksum == intended && isCommitted(cfg)) {
			if err := p.fence.Check(ctx); err != nil {
				return err
			}
			gone, err := p.deleteChild(ctx, p.clients.outputs.child(cfg))
			if err != nil {
				return err
			}
			if gone {
				continue
			}
		}
		if !isCommitted(cfg) {
			committed = false
			continue
		}
		maps.Copy(named, referenced(cfg))
	}
	if !committed {
		// What that checkpoint will reference cannot be known yet.
		klog.FromContext(ctx).V(2).Info("Kept shared files, because a checkpoint is not committed")
		return nil
	}
	return p.deleteChildren(ctx, found, func(c *child) bool {
		return !named[c.key()] && p.isShared(c)
	})
}

// withUnlisted leaves out what is not the template's and adds promoted
// checkpoints that lost the label by which they are listed: their files must not
// be taken for garbage.
func (p *Publisher) withUnlisted(ctx context.Context, listed []*v1alpha1.HAProxyCfg, pointers []checkpoint.Pointer) ([]*v1alpha1.HAProxyCfg, error) {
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
		cfg, err := p.getOutput(ctx, pointer.Name)
		if err != nil {
			return nil, err
		}
		if cfg != nil && isPromoted(pointers, cfg) {
			all = append(all, cfg)
		}
	}
	return all, nil
}

// isCommitted tells whether a checkpoint's references are known. A list of a
// later release may reference any file, so with one they are not.
func isCommitted(cfg *v1alpha1.HAProxyCfg) bool {
	refs := cfg.Status.AuxiliaryFiles
	return refs != nil && refs.SetID == cfg.Annotations[v1alpha1.AnnotationAuxiliarySetID] && len(refs.Unsupported) == 0
}

// isShared tells whether an object is one that this template's checkpoints share:
// labelled for the template, and owned by it and by nothing else.
func (p *Publisher) isShared(c *child) bool {
	owners := c.GetOwnerReferences()
	return len(owners) == 1 && isSame(&owners[0], templateOwner(p.settings.Template)) &&
		c.GetLabels()[v1alpha1.LabelRetainedFor] == p.settings.Template.UID
}
