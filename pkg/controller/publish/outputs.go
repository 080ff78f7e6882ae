package publish

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"reflect"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// getOutput reads an output live; nil does not exist.
func (p *Publisher) getOutput(ctx context.Context, name string) (*v1alpha1.HAProxyCfg, error) {
	c, err := p.clients.outputs.get(ctx, name)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read output %s: %w", name, err)
	}
	return c.output(), nil
}

// usable requires an output to be the template's and not to be on its way out.
func (p *Publisher) usable(cfg *v1alpha1.HAProxyCfg) error {
	if cfg.DeletionTimestamp != nil {
		return fmt.Errorf("output %s: %w", cfg.Name, errTerminating)
	}
	if !isControlledBy(cfg, templateOwner(p.settings.Template)) {
		return fmt.Errorf("output %s: %w", cfg.Name, errForeign)
	}
	return nil
}

// ensureOutput makes the output's object what it should be, without its
// status. current is what was read of it, nil if it does not exist.
func (p *Publisher) ensureOutput(ctx context.Context, current, want *v1alpha1.HAProxyCfg) (stored *v1alpha1.HAProxyCfg, wrote bool, err error) {
	c := &wantedObject{key: objectKey{kind: v1alpha1.KindCfg, name: want.Name}, want: want}
	if current != nil {
		c.stored = p.clients.outputs.child(current)
	}
	if wrote, err = c.due(); err != nil || !wrote {
		return current, false, err
	}
	if err := p.writeTogether(ctx, 1, func(int) error { return p.writeObject(ctx, c) }); err != nil {
		return nil, true, err
	}
	return c.stored.output(), true, nil
}

// changedField is the first field of the spec that differs, by decoded bytes.
func changedField(current, want *v1alpha1.HAProxyCfg) string {
	switch {
	case current.Spec.Path != want.Spec.Path:
		return "spec.path"
	case current.Spec.Checksum != want.Spec.Checksum:
		return "spec.checksum"
	case current.Spec.RetainedPlan != want.Spec.RetainedPlan:
		return "spec.retainedPlan"
	}
	stored, err := checkpoint.Load(current.Spec.Content, current.Spec.Compressed, nil)
	wanted, wantedErr := checkpoint.Load(want.Spec.Content, want.Spec.Compressed, nil)
	if err != nil || wantedErr != nil || !bytes.Equal(stored, wanted) {
		return "spec.content"
	}
	return ""
}

// updateStatus changes an output's status with the resourceVersion it was read
// with: status written over another one's spec would bind the wrong set.
func (p *Publisher) updateStatus(ctx context.Context, current *v1alpha1.HAProxyCfg, change func(*v1alpha1.HAProxyCfg) bool) (stored *v1alpha1.HAProxyCfg, wrote bool, err error) {
	changed := current.DeepCopy()
	if !change(changed) {
		return current, false, nil
	}
	if err := p.fence.Check(ctx); err != nil {
		return nil, false, err
	}
	updated, err := p.clients.outputs.updateStatus(ctx, changed)
	if err != nil {
		return nil, false, explain(err, "write the status of output %s", current.Name)
	}
	return updated.output(), true, nil
}

// publishOrdinary stores an accepted output as the view of what is rendered:
// one list per kind, then the object, its files, one status update that commits
// the references, and only then the deletion of files that nothing names.
func (p *Publisher) publishOrdinary(ctx context.Context, e *encoded) (changed bool, err error) {
	want := buildOrdinary(e, p.settings.Template)
	current, err := p.getOutput(ctx, want.Name)
	if err != nil {
		return false, err
	}
	found, err := list(ctx, p.clients.files, ordinaryLabels(want.Name).String())
	if err != nil {
		return false, err
	}
	before := map[objectKey]bool{}
	if current != nil {
		before = referenced(current)
	}
	cfg, wrote, err := p.ensureOutput(ctx, current, want)
	if err != nil {
		return wrote, err
	}
	name := func(f *file) string {
		return checkpoint.OrdinaryChildName(f.Descriptor, f.checksum, cfg.Name, string(cfg.UID))
	}
	files, changed, err := p.ensureChildren(ctx, e, childSet{
		owner: outputOwner(cfg), labels: ordinaryLabels(cfg.Name), claim: rand.Text(),
		name: name, committed: before, listed: found,
	})
	if err != nil {
		return true, err
	}
	refs := e.references(cfg.Namespace, name)
	// An output that changed without its files has its references already. Its
	// generation is written by the promotion, or by the next look at it.
	if changed = changed || wrote; !wrote || !reflect.DeepEqual(cfg.Status.AuxiliaryFiles, refs) {
		cfg, wrote, err = p.updateStatus(ctx, cfg, func(c *v1alpha1.HAProxyCfg) bool {
			return setReferences(c, refs)
		})
		if changed = changed || wrote; err != nil {
			return changed, err
		}
	}
	p.statuses.published(e, files)
	// The output's own files that were listed before the first write and that the
	// committed references do not name go, those of older forms included.
	want.Status.AuxiliaryFiles = refs // cfg may lack some that its definition does not know
	named, self := referenced(want), outputOwner(cfg)
	if err := p.deleteChildren(ctx, found, func(c *child) bool {
		return !named[c.key()] && isControlledBy(c, self)
	}); err != nil {
		return changed, fmt.Errorf("delete files of earlier outputs: %w", err)
	}
	return changed, nil
}

// setReferences commits references, unless they are committed already.
func setReferences(cfg *v1alpha1.HAProxyCfg, refs *v1alpha1.AuxiliaryFileReferences) bool {
	if reflect.DeepEqual(cfg.Status.AuxiliaryFiles, refs) && cfg.Status.ObservedGeneration == cfg.Generation {
		return false
	}
	cfg.Status.AuxiliaryFiles = refs.DeepCopy()
	cfg.Status.ObservedGeneration = cfg.Generation
	return true
}

// referenced are the objects that an output's committed references name.
func referenced(cfg *v1alpha1.HAProxyCfg) map[objectKey]bool {
	named := map[objectKey]bool{}
	if refs := record.Checkpoint(cfg).References; refs != nil {
		for _, ref := range refs.Lists {
			named[objectKey{kind: ref.Kind, name: ref.Name}] = true
		}
	}
	return named
}
