package recovery

import (
	"context"
	"fmt"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// Pinned is a verified checkpoint that a pin names. Its output keeps the stored content, checksum and plan ID.
type Pinned struct {
	*fleet.Prepared
	// Name is the name of the RetainedCheckpoint.
	Name   string
	choice *selection.Choice
}

// LoadPinned reads and verifies the checkpoint that a pin names. The error is a *selection.Refusal unless a request failed.
func (r *Recovery) LoadPinned(ctx context.Context, pin string, intended checkpoint.OutputID) (*Pinned, error) {
	getCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	ordinary, err := r.getHAProxyCfg(getCtx, checkpoint.OrdinaryName(r.config.Template.Name))
	if err != nil {
		return nil, err
	}

	pointer, refusal := selection.PinnedPointer(r.config.Template, ordinary, pin, intended)
	if refusal != nil {
		return nil, refusal
	}

	// readSnapshot selects checkpoints by an intent, so pass one that has only the pinned checksum.
	snapshot, err := r.readSnapshot(ctx, fencing.Intent{Checksum: pointer.Checksum}, 0, nil)
	if err != nil {
		return nil, err
	}

	snapshot.Before = ordinary // makes ChoosePinned refuse if the pointers have changed since the pin was resolved
	choice, refusal := selection.ChoosePinned(r.config.Template, snapshot, pin, intended)
	if refusal != nil {
		return nil, refusal
	}

	prepared, err := prepareCheckpoint(choice.Output, nil)
	if err != nil {
		return nil, &selection.Refusal{
			Cause:   selection.CauseCheckpointUnknown,
			Message: fmt.Sprintf("%s/%s: %v", v1alpha1.KindCfg, choice.Name, err),
		}
	}
	return &Pinned{Prepared: prepared, Name: checkpoint.ViewName(choice.Name), choice: choice}, nil
}

// CheckPinned validates a checkpoint with the current HAProxy binary. The error is a *selection.Refusal.
func (r *Recovery) CheckPinned(ctx context.Context, p *Pinned, priority check.Priority) error {
	verdict, err := r.config.Check(ctx, p.Output, priority)
	if refusal := haproxyRefusal(p.choice, p.Prepared, verdict, err); refusal != nil {
		return refusal
	}
	r.OnValidated(verdict)
	return nil
}
