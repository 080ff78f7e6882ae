package recovery

import (
	"cmp"
	"context"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// Served is what a leader can find out about the fleet before it has deployed anything.
type Served struct {
	// Table is nil, which is the empty table, if nothing is served.
	Table *contents.Table
	// PlanID identifies the output that Table describes, as an intent would.
	PlanID string
}

// Served returns the routing table of the first of these that exists:
//
//  1. The configured pod with the newest applied token, unless it runs the output of canary, which may be nil.
//  2. The newest verified checkpoint.
//  3. The pod that runs the output of canary.
//
// A pod reports only its plan, so its TLS names are taken from Checkpoints.Served, where that has the same files.
//
// It returns an error if a Ready pod does not report its plan and nothing else is
// known. The caller should retry later. Served changes nothing and does not depend on Run.
func (r *Recovery) Served(ctx context.Context, canary *fencing.CanaryRecord, stored Checkpoints) (served Served, _ error) {
	p, isCanary, podErr := r.fleet.ServedPlan(ctx, canary)
	switch {
	case ctx.Err() != nil:
		return Served{}, ctx.Err()
	case p != nil && (!isCanary || stored.newest == nil):
		served.Table = contents.New(p.Plan, nil, contents.Of(stored.Served(), nil))
		served.PlanID = p.ID
	case stored.newest != nil:
		served.Table = contents.Of(stored.newest, nil)
		served.PlanID = stored.newest.PlanID()
	default:
		return Served{}, podErr
	}
	return served, nil
}

// Checkpoints holds the newest checkpoint that passes verification, and the one that the intent can be recovered
// from. Either may be nil.
type Checkpoints struct{ newest, Intended *checkpoint.Output }

// Served returns the intent's checkpoint, or else the newest one, or nil.
func (s Checkpoints) Served() *checkpoint.Output { return cmp.Or(s.Intended, s.newest) }

// ReadCheckpoints reads and verifies the newest checkpoint and the one that the intent names.
//
// It also considers the checkpoints of a deleted template with the same name, as long as they have
// not been garbage collected. It skips damaged checkpoints, and fails if the API server cannot be read within 30 seconds.
func (r *Recovery) ReadCheckpoints(ctx context.Context) (stored Checkpoints, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	template := r.config.Template
	ordinary, err := r.getHAProxyCfg(ctx, checkpoint.OrdinaryName(template.Name))
	if err != nil || ordinary == nil {
		return stored, err
	}

	owner := convert.ControllerOwner(&ordinary.ObjectMeta)
	template.UID = owner.UID // the owner may be a deleted template with the same name
	pointers, _ := convert.PointersAndPods(ordinary)
	if len(pointers) == 0 || template.OwnerProblem(owner, ordinary.Namespace) != "" {
		return stored, nil
	}

	intent, err := r.config.Term.Intent(ctx)
	if err != nil {
		return stored, err
	}

	want := intent.Output()
	for i, pointer := range pointers {
		mayBeIntended := stored.Intended == nil && pointer.Checksum == want.Checksum
		mayBeNewest := stored.newest == nil && i < maxCheckpoints
		if !mayBeIntended && !mayBeNewest {
			continue
		}

		cfg, err := r.getHAProxyCfg(ctx, pointer.Name)
		if err != nil {
			return stored, err
		}
		if cfg == nil {
			continue
		}

		children, err := r.readChildren(ctx, pointers, cfg)
		if err != nil {
			return stored, err
		}

		verdict, output := r.verify(checkpoint.Bundle{
			Template:   template,
			Checkpoint: convert.Checkpoint(cfg),
			Children:   children,
			Pointer:    &pointer,
		})
		if verdict.State != checkpoint.Verified || output == nil {
			continue
		}

		stored.newest = cmp.Or(stored.newest, output)
		if mayBeIntended && output.PlanID() == want.PlanID {
			stored.Intended = output
		}
	}
	return stored, nil
}
