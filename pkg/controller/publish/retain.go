package publish

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// retention is one receipt on its way to a pointer.
type retention struct {
	receipt receipt
	encoded *encoded
	// ordinary is as it was read before anything was written. Its version makes
	// the promotion lose against any other since.
	ordinary *v1alpha1.HAProxyCfg
	pointers []checkpoint.Pointer
	// checkpoint is what is stored, nil without one, and found are the files by
	// which it is verified.
	checkpoint *v1alpha1.HAProxyCfg
	found      []*child
	// cause is what was found wrong with the checkpoint, and wrong the object that it is
	// about, nil if that is gone.
	cause string
	wrong metav1.Object
}

// publishCheckpoint stores an acknowledged output completely, reads it back,
// verifies it, and only then lets the pointer list name it. Interrupted
// anywhere, the pointers that were there stay usable.
func (p *Publisher) publishCheckpoint(ctx context.Context, receipt receipt, e *encoded) (changed bool, err error) {
	r := &retention{receipt: receipt, encoded: e}
	r.ordinary, err = p.readOrdinary(ctx)
	if errors.Is(err, errNoOrdinary) {
		// The pointers live there. It is published from the acknowledged output when it
		// was deleted behind our back.
		if _, err := p.publishOrdinary(ctx, e); err != nil {
			return true, err
		}
		r.ordinary, err = p.readOrdinary(ctx)
	}
	if err != nil {
		return false, err
	}
	r.pointers, _ = record.Ordinary(r.ordinary)
	want := buildCheckpoint(e, p.settings.Template, checkpoint.CheckpointName(p.settings.Template.Name, e.checksum, e.payload))
	if r.checkpoint, err = p.findCheckpoint(ctx, r.pointers, want); err != nil {
		return false, err
	}
	if r.checkpoint != nil && isPromoted(r.pointers, r.checkpoint) {
		// Most receipts are for what is stored already: verifying it is enough.
		err := p.verify(ctx, r)
		if err == nil {
			return p.promote(ctx, r)
		}
		if !errors.Is(err, errNotVerified) {
			return false, err
		}
		p.damaged(ctx, r)
	} else {
		if r.displaced(want.Name) {
			p.damaged(ctx, r)
		}
		if r.found, err = list(ctx, p.clients.files, ""); err != nil {
			return false, err
		}
	}
	if err := p.storeCheckpoint(ctx, r, want); err != nil {
		return true, err
	}
	// Read back live: what counts is what is stored, not what was sent.
	if r.checkpoint, err = p.getOutput(ctx, want.Name); err != nil {
		return true, err
	}
	if r.checkpoint == nil {
		return true, fmt.Errorf("%w: it is gone", errNotVerified)
	}
	if err := p.verify(ctx, r); err != nil {
		return true, err
	}
	_, err = p.promote(ctx, r)
	return true, err
}

func (p *Publisher) readOrdinary(ctx context.Context) (*v1alpha1.HAProxyCfg, error) {
	ordinary, err := p.getOutput(ctx, checkpoint.OrdinaryName(p.settings.Template.Name))
	if err != nil {
		return nil, err
	}
	if ordinary == nil {
		return nil, errNoOrdinary
	}
	return ordinary, p.usable(ordinary)
}

// findCheckpoint looks for a checkpoint of the output that exists: under the
// name that want has, or promoted under one that another compressor gave it.
// want then takes that one's name and payload.
func (p *Publisher) findCheckpoint(ctx context.Context, pointers []checkpoint.Pointer, want *v1alpha1.HAProxyCfg) (*v1alpha1.HAProxyCfg, error) {
	for _, pointer := range pointers {
		if pointer.Checksum != want.Spec.Checksum || pointer.Name == want.Name {
			continue
		}
		cfg, err := p.getOutput(ctx, pointer.Name)
		if err != nil {
			return nil, err
		}
		if cfg == nil || string(cfg.UID) != pointer.UID || p.usable(cfg) != nil ||
			cfg.Name != checkpoint.CheckpointName(p.settings.Template.Name, want.Spec.Checksum, cfg.Spec.RetainedPlan) {
			continue
		}
		// An unreadable payload is no equal one, and falls to collection.
		if checkpoint.EqualPayload(cfg.Spec.RetainedPlan, want.Spec.RetainedPlan) {
			want.Name, want.Spec.RetainedPlan = cfg.Name, cfg.Spec.RetainedPlan
			return cfg, nil
		}
	}
	return p.getOutput(ctx, want.Name)
}

// storeCheckpoint writes the object, its files, and in one status write the
// references and the receipt.
func (p *Publisher) storeCheckpoint(ctx context.Context, r *retention, want *v1alpha1.HAProxyCfg) error {
	template, claim := p.settings.Template, rand.Text()
	// No deletion can be under way for the files that promoted checkpoints name.
	committed := map[objectKey]bool{}
	if len(r.pointers) > 0 {
		stored, err := p.listCheckpoints(ctx)
		if err != nil {
			return err
		}
		for _, cfg := range stored {
			if isPromoted(r.pointers, cfg) && p.usable(cfg) == nil {
				maps.Copy(committed, referenced(cfg))
			}
		}
	}
	if r.checkpoint != nil && !isPromoted(r.pointers, r.checkpoint) {
		// It may be about to be collected; a fresh claim makes that deletion lose.
		want.Annotations[v1alpha1.AnnotationAuxiliaryClaim] = claim
	}
	cfg, _, err := p.ensureOutput(ctx, r.checkpoint, want)
	if err != nil {
		return err
	}
	if field := changedField(cfg, want); field != "" {
		return fmt.Errorf("%w: HAProxyCfg/%s: %s was not stored as it was written; see whether the definition of HAProxyCfg lacks it", errNotVerified, cfg.Name, field)
	}
	if _, _, err := p.ensureChildren(ctx, r.encoded, childSet{
		owner: templateOwner(template), labels: sharedLabels(template), claim: claim,
		name: (*file).sharedName, committed: committed, listed: r.found,
	}); err != nil {
		return err
	}
	refs := r.encoded.references(cfg.Namespace, (*file).sharedName)
	_, _, err = p.updateStatus(ctx, cfg, func(c *v1alpha1.HAProxyCfg) bool {
		changed := setReferences(c, refs)
		return setReceipt(c, r.receipt, r.encoded) || changed
	})
	return err
}

// setReceipt gives a checkpoint exactly one entry. One that already proves the
// output stays: it is history, its pod may be gone.
func setReceipt(cfg *v1alpha1.HAProxyCfg, r receipt, e *encoded) bool {
	stored := record.Checkpoint(cfg).Receipts
	if len(stored) == 1 && stored[0].Confirms(e.checksum, e.output.Plan.ID) {
		return false
	}
	// A receipt that proves the output carries no error.
	cfg.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{record.PodStatus(r.entry)}
	return true
}

func isPromoted(pointers []checkpoint.Pointer, cfg *v1alpha1.HAProxyCfg) bool {
	return slices.ContainsFunc(pointers, func(p checkpoint.Pointer) bool { return p.Name == cfg.Name && p.UID == string(cfg.UID) })
}

func (p *Publisher) listCheckpoints(ctx context.Context) ([]*v1alpha1.HAProxyCfg, error) {
	found, err := p.clients.outputs.list(ctx, sharedLabels(p.settings.Template).String())
	if err != nil {
		return nil, fmt.Errorf("list checkpoints: %w", err)
	}
	checkpoints := make([]*v1alpha1.HAProxyCfg, len(found))
	for i, c := range found {
		checkpoints[i] = c.output()
	}
	return checkpoints, nil
}

// verify lists the files live and requires the checkpoint to be complete, sound
// and acknowledged, as a reader that saw it promoted would judge.
func (p *Publisher) verify(ctx context.Context, r *retention) (err error) {
	if r.found, err = list(ctx, p.clients.files, ""); err != nil {
		return err
	}
	var files []*checkpoint.StoredChild
	for _, c := range r.found {
		files = append(files, c.stored)
	}
	cfg := r.checkpoint
	pointer := checkpoint.Pointer{Name: cfg.Name, UID: string(cfg.UID), Checksum: cfg.Spec.Checksum}
	verdict, output := checkpoint.Verify(p.settings.Template, record.Checkpoint(cfg), files, &pointer)
	if verdict.State != checkpoint.Verified || !verdict.Acknowledged || output == nil {
		r.blame(&verdict)
		return fmt.Errorf("%w: %s", errNotVerified, r.cause)
	}
	return nil
}

// runCheckpoints stores the wanted receipts in render order, so that each
// finds its predecessor. A refused one gives way to the one before it.
func (p *Publisher) runCheckpoints(ctx context.Context) error {
	var refused error
	for again := true; again; {
		p.mu.Lock()
		wanted := p.receipts.wanted()
		p.mu.Unlock()
		again = false
		for _, r := range wanted {
			if err := p.runCheckpoint(ctx, r); errors.Is(err, errRefused) {
				refused, again = err, true
			} else if err != nil {
				return err
			}
		}
	}
	return refused
}

func (p *Publisher) runCheckpoint(ctx context.Context, r receipt) error {
	err := p.attempt(ctx, whatCheckpoint, r.output, func(ctx context.Context, e *encoded) (changed bool, err error) {
		return p.publishCheckpoint(ctx, r, e)
	})
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.receipts.failed(r.key, errors.Is(err, errRefused))
	}
	return err
}
