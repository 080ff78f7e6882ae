package source

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/delta"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// readDeltas adds the deltas that the intents reference to the input. The list of Secrets does not select them.
func (c *Cluster) readDeltas(ctx context.Context, in *Input) error {
	for _, lease := range ObjectsOf[*coordinationv1.Lease](in, "") {
		intent := convert.RetainedLease(lease).Intent.Value
		if intent.Origin.Delta == "" {
			continue
		}

		id := ObjectKey{v1alpha1.KindSecret, lease.Namespace, convert.InputSecretName(intent.UID, intent.Origin.Delta)}
		if in.forbiddenKinds[id.Kind] {
			in.forbiddenObjects[id] = true // a request would only add a denied read of a Secret to the audit log
		}
		if err := c.readFile(ctx, in, id); err != nil {
			return err
		}
		if in.objects[id] != nil || in.forbiddenObjects[id] {
			continue
		}

		// The delta is missing only if the intent still references it.
		raw, err := c.GetRaw(ctx, coordinationv1.SchemeGroupVersion, lease.Namespace, "leases", lease.Name)
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("reading Lease %s: %w", lease.Name, err)
		}

		in.replacedFiles[id] = !bytes.Contains(raw, []byte(intent.Origin.Delta))
	}
	return nil
}

// verifyDelta adds a notice about the delta on which an intent relies, if any, and tells the inventory about a problem.
func (r *Report) verifyDelta(inv *inventory.Namespace, intent *views.DeploymentIntent) {
	d := inv.NeededDelta(intent.Name)
	if d == nil {
		return
	}

	template := checkpoint.TemplateRef{Namespace: intent.Namespace, Name: intent.Name, UID: string(intent.Status.Template.UID)}
	id := ObjectKey{v1alpha1.KindSecret, template.Namespace, convert.InputSecretName(template.UID, d.Reference)}
	state, reason, message := r.Input.checkDelta(template, id, d)
	severity := state
	if state == checkpoint.Unknown && len(r.Input.Exports) > 0 {
		severity = checkpoint.Note // An export never has the delta, and its checkpoint is complete without it.
	}

	r.AddNotice(template.Namespace, severity, reason, "the stored difference of template %s in %s: %s", template.Name, id, message)
	switch state {
	case checkpoint.Damaged:
		inv.SetDeltaProblem(template.Name, fleetstatus.False(reason, "%s: %s", id, message))
	case checkpoint.Unknown:
		inv.SetDeltaProblem(template.Name, fleetstatus.Unknown(reason, "%s: %s", id, message))
	}
}

// checkDelta rebuilds the intended output. It does not verify the intent's signature, because the plugin never reads the
// signing key. The message never quotes the delta.
func (in *Input) checkDelta(
	template checkpoint.TemplateRef, id ObjectKey, d *inventory.Delta,
) (checkpoint.State, checkpoint.Reason, string) {
	entry := in.objects[id]
	if entry == nil || (!in.Live && isStripped(entry.object)) {
		return in.explainAbsentDelta(id)
	}

	parent := in.restore(template, d.Parent)
	if parent == nil {
		return checkpoint.Unknown, fleetstatus.ReasonNotVerified, "unchecked, because its parent is not verified"
	}

	content, err := convert.InputContent(entry.object.(*corev1.Secret), d.Reference, delta.MaxBytes)
	if err == nil {
		_, err = delta.Rebuild(parent, content, d.Output)
	}
	if err != nil {
		return checkpoint.Damaged, checkpoint.ReasonContentModified, err.Error()
	}
	return checkpoint.Note, fleetstatus.ReasonDeltaStored, "it rebuilds the intended configuration from checkpoint " + d.Parent.Name
}

func (in *Input) explainAbsentDelta(id ObjectKey) (checkpoint.State, checkpoint.Reason, string) {
	if in.replacedFiles[id] {
		return checkpoint.Note, fleetstatus.ReasonRetrying, "unchecked, because the intent changed while it was read"
	}

	presence := in.absence(id.Namespace)(id.Kind, id.Name, &checkpoint.Meta{})
	storesInputs := func(other ObjectKey) bool { return strings.HasPrefix(other.Name, convert.InputSecretPrefix) }
	if !in.Live && !slices.ContainsFunc(in.keysIn(id.Namespace), storesInputs) {
		presence = checkpoint.NotInInput // the backup may have selected only the Secrets of checkpoints
	}
	if presence == checkpoint.Missing && !in.Live {
		return checkpoint.Damaged, checkpoint.ReasonObjectMissing, "the Secret does not exist in the backup; if the fleet was changing, take the backup again"
	}
	if presence == checkpoint.Missing {
		return checkpoint.Damaged, checkpoint.ReasonObjectMissing, "the Secret does not exist"
	}

	reason, message := presence.Reason()
	return checkpoint.Unknown, reason, "unchecked: " + message
}

// restore returns the stored form of a checkpoint's output, or nil unless the checkpoint is verified.
func (in *Input) restore(template checkpoint.TemplateRef, v *views.RetainedCheckpoint) *checkpoint.Output {
	if inventory.StateOf(v) != checkpoint.Verified {
		return nil
	}

	cfg := in.CheckpointIn(v.Namespace, v.Status.StoredName)
	bundle := checkpoint.Bundle{Template: template, Checkpoint: convert.Checkpoint(cfg)}
	for _, id := range ReferencesOf(cfg) {
		if entry := in.objects[id]; entry != nil {
			_, child := inventory.Child(entry.object)
			bundle.Children = append(bundle.Children, child)
		}
	}

	_, output := bundle.Verify()
	return output
}
