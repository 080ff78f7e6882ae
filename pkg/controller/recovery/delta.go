package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/delta"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
)

// intentWithDelta is an intent with what was read to act on it.
type intentWithDelta struct {
	// Intent has a canary and an origin only if they are authentic, and never in strict mode.
	fencing.Intent
	// deltaSecret is nil if there is none. readErr says why it or the signing key could not be read.
	deltaSecret *corev1.Secret
	readErr     error
}

// authenticate verifies the signatures of an intent, and reads its delta. It does so before the checkpoints are read,
// because the next change deletes the delta. A failure does not matter to a recovery that needs neither.
func (r *Recovery) authenticate(ctx context.Context, intent fencing.Intent) (s intentWithDelta) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var keys fencing.Keys
	var keyErr, err error
	needsKeys := (intent.Canary != nil || intent.Origin.HMAC != "") && r.config.Mode().UsesDeltas()
	if needsKeys {
		keys, keyErr = r.config.Keys(ctx)
	}

	s.Intent, err = intent.Authenticate(keys)
	if needsKeys && (err != nil || s.Origin != intent.Origin) {
		klog.FromContext(ctx).V(2).Info("Ignoring the fields of the intent that are not authentic", "err", errors.Join(err, keyErr))
	}
	if s.Origin.Delta != "" {
		s.deltaSecret, s.readErr = r.readDeltaSecret(ctx, s.Origin.Delta)
	} else if intent.Origin.Delta != "" {
		s.readErr = keyErr
	}
	return s
}

// readDeltaSecret returns nil if the Secret does not exist. The recovery controller may list Secrets, but not get them.
func (r *Recovery) readDeltaSecret(ctx context.Context, reference string) (*corev1.Secret, error) {
	byName := fields.OneTermEqualSelector(metav1.ObjectNameField, convert.InputSecretName(r.config.Template.UID, reference))
	list, err := r.config.Core.CoreV1().Secrets(r.config.Template.Namespace).List(ctx, metav1.ListOptions{FieldSelector: byName.String()})
	if err != nil || len(list.Items) == 0 {
		return nil, err
	}
	return &list.Items[0], nil
}

// chooseOrRebuild is like chooseStored, but rebuilds the output from its delta if no checkpoint of it is listed. A listed
// checkpoint that is damaged still refuses the recovery.
func (r *Recovery) chooseOrRebuild(
	ctx context.Context, intent intentWithDelta, others int, cache Cache,
) (*selection.Choice, *selection.Refusal) {
	choice, refusal := r.chooseStored(ctx, intent.Intent, others, cache)
	isUnlisted := refusal != nil && refusal.Cause == selection.CauseIntentOutranCheckpoint
	if isUnlisted && intent.readErr != nil {
		return nil, readFailure(ctx, selection.Refusal{Cause: selection.CauseStoreUnreadable, Checksum: intent.Checksum,
			Message: "cannot read the stored difference or the signing key"}, intent.readErr)
	}
	if !isUnlisted || intent.Origin.Delta == "" {
		return choice, refusal
	}

	choice, refusal = r.rebuild(ctx, intent, cache)
	if refusal == nil {
		return choice, nil
	}

	// A rehearsal runs beside deployments, which delete the deltas and parents of earlier intents. That is no damage.
	if current, err := r.readIntent(ctx, ""); err == nil && current.Origin != intent.Origin {
		refusal = &selection.Refusal{Cause: selection.CauseSnapshotChanged,
			Message: "the intent changed while its stored difference was being read", Remedy: "Recovery is retried automatically"}
	}

	refusal.Checksum = intent.Checksum
	return nil, refusal
}

// rebuild verifies the parent and the delta, and returns the intended output.
func (r *Recovery) rebuild(ctx context.Context, intent intentWithDelta, cache Cache) (*selection.Choice, *selection.Refusal) {
	origin := intent.Origin
	damaged := func(err error) *selection.Refusal {
		return &selection.Refusal{
			Cause:        selection.CauseDeltaDamaged,
			Unrestorable: true,
			Remedy:       "Fix rendering, or roll back to a checkpoint",
			Message: fmt.Sprintf("the intended configuration has no checkpoint, and its stored difference in Secret/%s is unusable: %v",
				convert.InputSecretName(r.config.Template.UID, origin.Delta), err),
		}
	}
	if intent.deltaSecret == nil {
		return nil, damaged(errors.New("the Secret does not exist"))
	}

	content, err := convert.InputContent(intent.deltaSecret, origin.Delta, delta.MaxBytes)
	if err != nil {
		return nil, damaged(err)
	}

	parent, refusal := r.chooseStored(ctx, fencing.Intent{PlanID: origin.Parent.PlanID, Checksum: origin.Parent.Checksum}, 0, cache)
	if refusal != nil {
		refusal.Message = "the base of the stored difference: " + refusal.Message
		return nil, refusal
	}

	output, err := delta.Rebuild(parent.Output, content, intent.Output())
	if err != nil {
		return nil, damaged(err)
	}
	return &selection.Choice{Name: parent.Name, Output: output, Rebuilt: true}, nil
}

// checkRebuiltLoads returns a refusal if a pod has rejected a rebuilt output, and no pod runs it. Unlike a checkpoint,
// it has no receipt that would outweigh the rejection. All observations must have a state.
func (d *decision) checkRebuiltLoads(observed []observation) *selection.Refusal {
	runsOutput := func(o observation) bool { return d.PlanIdentity().RunsOn(o.state) }
	if !d.choice.Rebuilt || slices.ContainsFunc(observed, runsOutput) {
		return nil
	}

	for _, o := range observed {
		if refusal := d.CheckNotRejected(o.pod, o.state); refusal != nil {
			refusal.Remedy = "No pod has loaded the intended configuration. Fix rendering, or roll back to a checkpoint"
			return refusal
		}
	}
	return nil
}
