package publish

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// checkpointPublication is the state of one attempt to store and promote a checkpoint.
type checkpointPublication struct {
	receipt receipt
	encoded *encodedOutput
	// ordinary is the ordinary output as read before the first write. Its resourceVersion makes
	// the promotion fail if another writer has promoted a checkpoint since.
	ordinary *v1alpha1.HAProxyCfg
	pointers []checkpoint.Pointer
	// checkpoint is the stored checkpoint, or nil if there is none. files are the listed file
	// objects against which it is verified.
	checkpoint *v1alpha1.HAProxyCfg
	files      []*storedObject
	// cause describes the damage to the checkpoint. damagedObject is the affected object, or nil
	// if it was deleted.
	cause         string
	damagedObject metav1.Object
}

// neededFiles returns the objects whose content is needed to store and verify the checkpoint.
func (r *checkpointPublication) neededFiles() sets.Set[objectKey] {
	needed := sets.New[objectKey]()
	if r.checkpoint != nil {
		needed = referencedObjects(r.checkpoint)
	}
	for i := range r.encoded.files {
		f := &r.encoded.files[i]
		needed.Insert(objectKey{kind: f.Family.Kind(), name: f.sharedName()})
	}
	return needed
}

// publishCheckpoint stores an acknowledged output with all its files, reads it back, verifies it,
// and only then adds it to the pointer list. If it is interrupted at any point, the existing
// pointers remain usable.
//
// The same steps repair a damaged checkpoint. changed means that something may have been written, even after an error.
func (p *Publisher) publishCheckpoint(ctx context.Context, receipt receipt, e *encodedOutput) (changed bool, err error) {
	// 1. Read the pointers, and any stored checkpoint of this output.
	r := &checkpointPublication{receipt: receipt, encoded: e}
	r.ordinary, err = p.readOrdinary(ctx)
	if errors.Is(err, errNoOrdinary) {
		// The ordinary output holds the pointer list. If it is missing, for example because
		// another client deleted it, publish it from the acknowledged output.
		if _, err := p.publishOrdinary(ctx, e); err != nil {
			return true, err
		}

		r.ordinary, err = p.readOrdinary(ctx)
	}
	if err != nil {
		return false, err
	}

	r.pointers, _ = convert.PointersAndPods(r.ordinary)
	want := buildCheckpoint(e, p.settings.Template, checkpoint.CheckpointName(p.settings.Template.Name, e.checksum, e.payload))
	r.checkpoint, err = p.findCheckpoint(ctx, r.pointers, want)
	if err != nil {
		return false, err
	}

	// 2. Stop early if it is promoted and intact. Otherwise report any damage. Both branches list the files.
	if r.checkpoint != nil && isPromoted(r.pointers, r.checkpoint) {
		// Most receipts are for a checkpoint that is already promoted and only needs verification.
		err := p.verify(ctx, r)
		if err == nil {
			return p.promote(ctx, r)
		}
		if !errors.Is(err, errNotVerified) {
			return false, err
		}

		p.reportDamage(ctx, r)
	} else {
		if r.detectLostPromotion(want.Name) {
			p.reportDamage(ctx, r)
		}

		r.files, err = p.clients.listFiles(ctx, "", r.neededFiles())
		if err != nil {
			return false, err
		}
	}

	// 3. Write what is missing or differs.
	if err := p.storeCheckpoint(ctx, r, want); err != nil {
		if isQuotaExceeded(err) && p.clients.Mode().KeepsHistory() {
			err = fmt.Errorf("%w; %w", err, p.makeRoom(ctx, r))
		}
		return true, err
	}

	// 4. Verify and promote what was stored.
	return true, p.readBackAndPromote(ctx, r, want.Name)
}

// readBackAndPromote reads the named checkpoint, which may differ from what was sent, and promotes it if it passes verification.
func (p *Publisher) readBackAndPromote(ctx context.Context, r *checkpointPublication, name string) (err error) {
	r.checkpoint, err = p.clients.GetOutput(ctx, name)
	if err != nil {
		return err
	}
	if r.checkpoint == nil {
		return fmt.Errorf("%w: the checkpoint no longer exists", errNotVerified)
	}
	if err := p.verify(ctx, r); err != nil {
		return err
	}

	_, err = p.promote(ctx, r)
	return err
}

func (p *Publisher) readOrdinary(ctx context.Context) (*v1alpha1.HAProxyCfg, error) {
	ordinary, err := p.clients.GetOutput(ctx, checkpoint.OrdinaryName(p.settings.Template.Name))
	if err != nil {
		return nil, err
	}
	if ordinary == nil {
		return nil, errNoOrdinary
	}
	return ordinary, p.checkUsable(ordinary)
}

// findCheckpoint returns the stored checkpoint of the output, or nil. A checkpoint's name depends
// on its compressed payload (spec.retainedPlan), so another compressor may have stored the same output under a
// different name. If such a checkpoint is promoted, it is returned, and want is changed to use its
// name and payload.
func (p *Publisher) findCheckpoint(
	ctx context.Context, pointers []checkpoint.Pointer, want *v1alpha1.HAProxyCfg,
) (*v1alpha1.HAProxyCfg, error) {
	for _, pointer := range pointers {
		if pointer.Checksum != want.Spec.Checksum || pointer.Name == want.Name {
			continue
		}

		cfg, err := p.clients.GetOutput(ctx, pointer.Name)
		if err != nil {
			return nil, err
		}

		matchesPointer := cfg != nil && string(cfg.UID) == pointer.UID
		if !matchesPointer || p.checkUsable(cfg) != nil {
			continue
		}

		nameMatchesPayload := cfg.Name == checkpoint.CheckpointName(p.settings.Template.Name, want.Spec.Checksum, cfg.Spec.RetainedPlan)
		if !nameMatchesPayload {
			continue
		}

		// An unreadable payload does not compare equal, so that checkpoint is not reused and is left to garbage
		// collection.
		if checkpoint.EqualPayload(cfg.Spec.RetainedPlan, want.Spec.RetainedPlan) {
			want.Name = cfg.Name
			want.Spec.RetainedPlan = cfg.Spec.RetainedPlan
			return cfg, nil
		}
	}
	return p.clients.GetOutput(ctx, want.Name)
}

// storeCheckpoint writes the checkpoint and its files, then commits the references and the receipt
// in one status update.
func (p *Publisher) storeCheckpoint(ctx context.Context, r *checkpointPublication, want *v1alpha1.HAProxyCfg) error {
	template := p.settings.Template
	claim := rand.Text()

	// Files of promoted checkpoints keep their claim token, because garbage collection never deletes them.
	committed, err := p.promotedFiles(ctx, r.pointers)
	if err != nil {
		return err
	}
	if r.checkpoint != nil && !isPromoted(r.pointers, r.checkpoint) {
		// An unpromoted checkpoint may be about to be garbage collected. Writing a new claim token
		// changes its resourceVersion, which makes that deletion fail.
		want.Annotations[v1alpha1.AnnotationAuxiliaryClaim] = claim
	}

	cfg, _, err := p.ensureOutput(ctx, r.checkpoint, want)
	if err != nil {
		return err
	}
	if field := changedField(cfg, want); field != "" {
		return fmt.Errorf("%w: HAProxyCfg/%s: the API server did not store %s as written; check that the HAProxyCfg CRD has this field", errNotVerified, cfg.Name, field)
	}
	if _, _, err := p.ensureChildren(ctx, r.encoded, childSet{
		owner: templateOwner(template), labels: sharedLabels(template), claim: claim,
		name: (*encodedFile).sharedName, committed: committed, listed: r.files,
	}); err != nil {
		return err
	}

	refs := r.encoded.references(cfg.Namespace, (*encodedFile).sharedName)
	_, _, err = p.updateStatus(ctx, cfg, func(c *v1alpha1.HAProxyCfg) bool {
		changed := setReferences(c, refs)
		return setReceipt(c, r.receipt, r.encoded) || changed
	})
	return err
}

// promotedFiles returns the files that the usable checkpoints in the pointer list reference.
func (p *Publisher) promotedFiles(ctx context.Context, pointers []checkpoint.Pointer) (sets.Set[objectKey], error) {
	files := sets.New[objectKey]()
	if len(pointers) == 0 {
		return files, nil
	}

	stored, err := p.listCheckpoints(ctx)
	if err != nil {
		return nil, err
	}

	for _, cfg := range stored {
		if isPromoted(pointers, cfg) && p.checkUsable(cfg) == nil {
			maps.Copy(files, referencedObjects(cfg))
		}
	}
	return files, nil
}

// setReceipt makes r the checkpoint's only pod entry and reports whether that changed cfg. An
// existing entry that proves the output is kept, even if its pod no longer exists.
func setReceipt(cfg *v1alpha1.HAProxyCfg, r receipt, e *encodedOutput) bool {
	stored := convert.Checkpoint(cfg).Receipts
	if len(stored) == 1 && stored[0].Confirms(e.checksum, e.output.PlanID()) {
		return false
	}
	// A valid receipt has no error message, so it needs no truncation.
	cfg.Status.DeployedToPods = []v1alpha1.PodDeploymentStatus{convert.PodStatus(r.entry)}
	return true
}

func isPromoted(pointers []checkpoint.Pointer, cfg *v1alpha1.HAProxyCfg) bool {
	return slices.ContainsFunc(pointers, func(p checkpoint.Pointer) bool { return p.Name == cfg.Name && p.UID == string(cfg.UID) })
}

// listCheckpoints returns the labeled checkpoints. They may lack their configuration and payload, and must not be modified.
func (p *Publisher) listCheckpoints(ctx context.Context) ([]*v1alpha1.HAProxyCfg, error) {
	found, err := p.clients.outputs.listCached(ctx, sharedLabels(p.settings.Template).String(), nil, p.clients.Mode())
	if err != nil {
		return nil, fmt.Errorf("list checkpoints: %w", err)
	}
	checkpoints := make([]*v1alpha1.HAProxyCfg, len(found))
	for i, c := range found {
		checkpoints[i] = c.haproxyCfg()
	}
	return checkpoints, nil
}

// verify lists the files from the API server and checks the checkpoint as a reader would after its
// promotion. It returns errNotVerified unless the checkpoint is complete, intact and acknowledged.
func (p *Publisher) verify(ctx context.Context, r *checkpointPublication) (err error) {
	r.files, err = p.clients.listFiles(ctx, "", r.neededFiles())
	if err != nil {
		return err
	}

	cfg := r.checkpoint
	pointer := checkpoint.Pointer{Name: cfg.Name, UID: string(cfg.UID), Checksum: cfg.Spec.Checksum}
	bundle := checkpoint.Bundle{
		Template:   p.settings.Template,
		Checkpoint: convert.Checkpoint(cfg),
		Children:   filesOf(r.files),
		Pointer:    &pointer,
	}
	verdict := p.verifyBundle(bundle, r)
	partlyUnread := verdict.Evidence == ""
	if verdict.State != checkpoint.Verified || !verdict.Acknowledged || partlyUnread {
		r.recordVerifyFailure(&verdict)
		return fmt.Errorf("%w: %s", errNotVerified, r.cause)
	}
	return nil
}

// verifyBundle unpacks the term's first checkpoint, to prove that this program can restore what it writes. It also
// unpacks a checkpoint with another program's payload.
func (p *Publisher) verifyBundle(b checkpoint.Bundle, r *checkpointPublication) checkpoint.Verification {
	hasOwnPayload := r.checkpoint.Spec.RetainedPlan == r.encoded.payload
	if !hasOwnPayload || !p.hasUnpacked {
		verdict, output := p.clients.Verify(b)
		if !hasOwnPayload || output == nil {
			return verdict
		}

		p.hasUnpacked = true
	}

	var source *checkpoint.Output
	p.mu.Lock()
	if p.accepted != nil && p.accepted.key == r.receipt.key {
		source = p.accepted.unpacked
	}

	p.mu.Unlock()
	return p.clients.verifyWithoutUnpacking(b, source)
}

// syncCheckpoints publishes the checkpoints of the queued receipts in render order, so that each
// one finds its predecessor in the pointer list. If a checkpoint is rejected permanently, it falls
// back to the previous receipt.
func (p *Publisher) syncCheckpoints(ctx context.Context) error {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.storing = nil
	}()

	var rejected error
	for again := true; again; {
		p.mu.Lock()
		wanted := p.receipts.toPublish()
		for _, r := range wanted {
			p.storing = append(p.storing, r.key.Checksum)
		}
		p.mu.Unlock()

		again = false
		for _, r := range wanted {
			if err := p.syncCheckpoint(ctx, r); errors.Is(err, errRejected) {
				rejected = err
				again = true // toPublish now skips this receipt, and may return an earlier one
			} else if err != nil {
				return err
			}
		}
	}
	return rejected
}

func (p *Publisher) syncCheckpoint(ctx context.Context, r receipt) error {
	err := p.attempt(ctx, whatCheckpoint, r.output, func(ctx context.Context, e *encodedOutput) (changed bool, err error) {
		return p.publishCheckpoint(ctx, r, e)
	})
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.receipts.markFailed(r.key, errors.Is(err, errRejected))
	}
	return err
}
