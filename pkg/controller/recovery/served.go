package recovery

import (
	"cmp"
	"context"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
)

// RoutingTable is what a leader can find out about the fleet before it has deployed anything.
type RoutingTable struct {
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
func (r *Recovery) Served(ctx context.Context, canary *fencing.CanaryRecord, stored Checkpoints) (served RoutingTable, _ error) {
	p, isCanary, podErr := r.fleet.ServedPlan(ctx, canary)
	switch {
	case ctx.Err() != nil:
		return RoutingTable{}, ctx.Err()
	case p != nil && (!isCanary || stored.newest == nil):
		served.Table = contents.New(p.Plan, nil, contents.Of(stored.Served(), nil))
		served.PlanID = p.ID
	case stored.newest != nil:
		served.Table = contents.Of(stored.newest, nil)
		served.PlanID = stored.newest.PlanID()
	default:
		return RoutingTable{}, podErr
	}
	return served, nil
}

// Checkpoints holds the newest checkpoint that passes verification, and the one that the intent can be recovered
// from. Either may be nil.
type Checkpoints struct {
	newest, Intended *checkpoint.Output
	// rebuilt is the intent's output if that has no checkpoint yet, but an intact delta.
	rebuilt *checkpoint.Output
}

// Served returns the intent's checkpoint, or else the newest one, or nil.
func (s Checkpoints) Served() *checkpoint.Output { return cmp.Or(s.Intended, s.newest) }

// OfIntent returns the intended output, or nil. If only a delta stores it, no pod may have loaded it.
func (s Checkpoints) OfIntent() *checkpoint.Output { return cmp.Or(s.Intended, s.rebuilt) }

// ReadCheckpoints reads and verifies the newest checkpoint and the one that the intent names, or else the intent's delta.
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

		output, err := r.readVerified(ctx, template, pointers, pointer)
		if err != nil {
			return stored, err
		}
		if output == nil {
			continue
		}

		stored.newest = cmp.Or(stored.newest, output)
		if mayBeIntended && output.PlanID() == want.PlanID {
			stored.Intended = output
		}
	}

	if stored.Intended == nil && intent.Origin.Delta != "" {
		choice, refusal := r.rebuild(ctx, r.authenticate(ctx, intent), nil)
		if refusal != nil {
			klog.FromContext(ctx).Info("Ignoring the stored difference", "err", refusal)
			return stored, nil
		}
		stored.rebuilt = choice.Output
	}
	return stored, nil
}

// readVerified returns the output of one of the pointers, or nil if its checkpoint is missing or fails verification.
func (r *Recovery) readVerified(
	ctx context.Context, template checkpoint.TemplateRef, pointers []checkpoint.Pointer, pointer checkpoint.Pointer,
) (*checkpoint.Output, error) {
	cfg, err := r.getHAProxyCfg(ctx, pointer.Name)
	if err != nil || cfg == nil {
		return nil, err
	}

	children, err := r.readChildren(ctx, pointers, cfg)
	if err != nil {
		return nil, err
	}

	verdict, output := r.verify(checkpoint.Bundle{
		Template:   template,
		Checkpoint: convert.Checkpoint(cfg),
		Children:   children,
		Pointer:    &pointer,
	})
	if verdict.State != checkpoint.Verified {
		return nil, nil
	}
	return output, nil
}

// ReadNewest reads and verifies the newest checkpoint outside a term, and returns its name. The output is nil if there
// is no checkpoint, if it is damaged, or if its name is known. Of config, it uses Template, Haptic, Core and Mode.
func ReadNewest(ctx context.Context, config Config, known string) (name string, _ *checkpoint.Output, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 3*callTimeout)
	defer cancel()
	r := &Recovery{config: config}
	pointers, err := r.readPointers(ctx)
	if err != nil || len(pointers) == 0 || pointers[0].Name == known {
		return "", nil, err
	}

	output, err := r.readVerified(ctx, config.Template, pointers, pointers[0])
	return pointers[0].Name, output, err
}

// readPointers returns none unless the template has a valid ordinary output.
func (r *Recovery) readPointers(ctx context.Context) ([]checkpoint.Pointer, error) {
	ordinary, err := r.getHAProxyCfg(ctx, checkpoint.OrdinaryName(r.config.Template.Name))
	if err != nil || selection.ValidateOrdinaryOutput(r.config.Template, ordinary) != nil {
		return nil, err
	}

	pointers, _ := convert.PointersAndPods(ordinary)
	return pointers, nil
}
