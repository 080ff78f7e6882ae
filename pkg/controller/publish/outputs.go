package publish

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// checkUsable returns an error if cfg is being deleted or the template is not its controller.
func (p *Publisher) checkUsable(cfg *v1alpha1.HAProxyCfg) error {
	if cfg.DeletionTimestamp != nil {
		return fmt.Errorf("HAProxyCfg %s: %w", cfg.Name, errTerminating)
	}
	if !isControlledBy(cfg, templateOwner(p.settings.Template)) {
		return fmt.Errorf("HAProxyCfg %s: %w", cfg.Name, errForeignOwner)
	}
	return nil
}

// ensureOutput creates or updates a HAProxyCfg, except for its status. current is the stored
// object, or nil if there is none. wrote is true if a write was needed, even if it failed.
func (p *Publisher) ensureOutput(
	ctx context.Context, current, want *v1alpha1.HAProxyCfg,
) (stored *v1alpha1.HAProxyCfg, wrote bool, err error) {
	c := &desiredObject{key: objectKey{kind: v1alpha1.KindCfg, name: want.Name}, want: want}
	if current != nil {
		c.stored = p.clients.outputs.wrap(current)
	}
	if needsWrite, err := c.needsWrite(); err != nil || !needsWrite {
		return current, false, err
	}

	if err := p.writeInBatches(ctx, 1, func(int) error { return p.writeObject(ctx, c) }); err != nil {
		return nil, true, err
	}
	return c.stored.haproxyCfg(), true, nil
}

// changedField returns the path of the first spec field that differs, or "". Content is compared
// after decompression.
func changedField(current, want *v1alpha1.HAProxyCfg) string {
	switch {
	case current.Spec.Path != want.Spec.Path:
		return "spec.path"
	case current.Spec.Checksum != want.Spec.Checksum:
		return "spec.checksum"
	case current.Spec.RetainedPlan != want.Spec.RetainedPlan:
		return "spec.retainedPlan"
	case current.Spec.Compressed == want.Spec.Compressed && current.Spec.Content == want.Spec.Content:
		return ""
	}

	stored, err := checkpoint.DecodeContent(current.Spec.Content, current.Spec.Compressed, nil)
	wanted, wantedErr := checkpoint.DecodeContent(want.Spec.Content, want.Spec.Compressed, nil)
	if err != nil || wantedErr != nil || !bytes.Equal(stored, wanted) {
		return "spec.content"
	}
	return ""
}

// updateStatus applies change to a copy of current and writes the status if change returns true.
// The write carries the resourceVersion of current, so references are never committed to a spec
// that another writer has replaced.
func (p *Publisher) updateStatus(
	ctx context.Context, current *v1alpha1.HAProxyCfg, change func(*v1alpha1.HAProxyCfg) bool,
) (stored *v1alpha1.HAProxyCfg, wrote bool, err error) {
	changed := current.DeepCopy()
	if !change(changed) {
		return current, false, nil
	}

	if err := p.fence.Check(ctx); err != nil {
		return nil, false, err
	}

	updated, err := p.clients.outputs.updateStatus(ctx, changed)
	if err != nil {
		return nil, false, wrapWriteError(err, "write the status of HAProxyCfg %s", current.Name)
	}
	return updated.haproxyCfg(), true, nil
}

// publishOrdinary stores an accepted output as the ordinary output. It lists the files of each
// kind, writes the HAProxyCfg, writes its files, and commits the references in one status update.
// Only then does it delete unreferenced files.
func (p *Publisher) publishOrdinary(ctx context.Context, e *encodedOutput) (changed bool, err error) {
	want := buildOrdinary(e, p.settings.Template)
	current, err := p.clients.GetOutput(ctx, want.Name)
	if err != nil {
		return false, err
	}

	committed := sets.New[objectKey]()
	if current != nil {
		committed = referencedObjects(current)
	}

	listed, err := p.clients.listFiles(ctx, ordinaryLabels(want.Name).String(), nil)
	if err != nil {
		return false, err
	}

	cfg, wroteSpec, err := p.ensureOutput(ctx, current, want)
	if err != nil {
		return wroteSpec, err
	}

	name := ordinaryNames(cfg)
	files, wroteFiles, err := p.ensureChildren(ctx, e, childSet{
		owner: outputOwner(cfg), labels: ordinaryLabels(cfg.Name), claim: rand.Text(),
		name: name, committed: committed, listed: listed,
	})
	if err != nil {
		return true, err
	}

	refs := e.references(cfg.Namespace, name)
	changed = wroteSpec || wroteFiles

	// If only the spec changed, the references are already correct and the status update is skipped. The next
	// promotion, update of status.deployedToPods or periodic verification sets observedGeneration.
	onlySpecChanged := wroteSpec && reflect.DeepEqual(cfg.Status.AuxiliaryFiles, refs)
	if !onlySpecChanged {
		p.statuses.budget = e.podEntryBudget // status.deployedToPods must fit into the object beside the new spec.
		var wroteStatus bool
		cfg, wroteStatus, err = p.commitReferences(ctx, cfg, refs)
		changed = changed || wroteStatus
		if err != nil {
			return changed, err
		}
	}

	p.statuses.setPublished(e, cfg.UID, files)

	// Delete the files that this HAProxyCfg owns but no longer references, including files in
	// older formats. Only files that were listed before the first write are candidates.
	want.Status.AuxiliaryFiles = refs // cfg may lack lists that an outdated CRD pruned.
	referenced := referencedObjects(want)
	self := outputOwner(cfg)
	if err := p.deleteChildren(ctx, listed, func(c *storedObject) bool {
		return !referenced.Has(c.key()) && isControlledBy(c, self)
	}); err != nil {
		return changed, fmt.Errorf("delete files of earlier configurations: %w", err)
	}
	return changed, nil
}

// commitReferences writes the references of the ordinary output. Each write stores the whole object again, so outside
// strict mode it also carries the pending entries of status.deployedToPods, unless the API server rejects them.
func (p *Publisher) commitReferences(
	ctx context.Context, cfg *v1alpha1.HAProxyCfg, refs *v1alpha1.AuxiliaryFileReferences,
) (stored *v1alpha1.HAProxyCfg, wrote bool, err error) {
	if p.clients.Mode().BatchesPodEntries() {
		p.collectEntries(time.Now())
		stored, wrote, err = p.updateStatus(ctx, cfg, func(c *v1alpha1.HAProxyCfg) bool {
			c.Status.DeployedToPods = p.statuses.mergedInto(c.Status.DeployedToPods, p.statuses.visiblePods())
			return setReferences(c, refs)
		})
		if !errors.Is(err, errRejected) || len(p.statuses.entries) == 0 {
			return stored, wrote, err
		}
	}
	return p.updateStatus(ctx, cfg, func(c *v1alpha1.HAProxyCfg) bool {
		return setReferences(c, refs)
	})
}

// ordinaryNames returns the function that names the file objects of an ordinary output.
func ordinaryNames(cfg *v1alpha1.HAProxyCfg) func(*encodedFile) string {
	return func(f *encodedFile) string {
		return checkpoint.OrdinaryChildName(f.Descriptor, f.checksum, cfg.Name, string(cfg.UID))
	}
}

// setReferences sets the references and observedGeneration in cfg's status, and reports whether
// that changed anything.
func setReferences(cfg *v1alpha1.HAProxyCfg, refs *v1alpha1.AuxiliaryFileReferences) bool {
	if reflect.DeepEqual(cfg.Status.AuxiliaryFiles, refs) && cfg.Status.ObservedGeneration == cfg.Generation {
		return false
	}
	cfg.Status.AuxiliaryFiles = refs.DeepCopy()
	cfg.Status.ObservedGeneration = cfg.Generation
	return true
}

// referencedObjects returns the objects that the references in cfg's status name.
func referencedObjects(cfg *v1alpha1.HAProxyCfg) sets.Set[objectKey] {
	referenced := sets.New[objectKey]()
	if refs := convert.Checkpoint(cfg).References; refs != nil {
		for _, ref := range refs.Lists {
			referenced.Insert(objectKey{kind: ref.Kind, name: ref.Name})
		}
	}
	return referenced
}
