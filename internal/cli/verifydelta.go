package cli

import (
	"slices"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// checkServerDelta rebuilds the intended output from the intent's server delta and its base, and
// adds a notice with the result. It does not check the delta's HMAC, because only the controller
// reads the key.
func (r *Report) checkServerDelta(view *views.DeploymentIntent) {
	stored := r.input.objects[objectKey{inventory.KindLease, view.Namespace, checkpoint.RetainedStateLeaseName(view.Name)}]
	if stored == nil || view.Status.Source == nil || view.Status.Source.Role != inventory.RoleRetained {
		return
	}
	lease, ok := stored.object.(*coordinationv1.Lease)
	if !ok {
		return
	}
	intent := convert.RetainedLease(lease).Intent.Intent
	delta := intent.Delta
	if delta == nil {
		return
	}
	notice := func(state checkpoint.State, reason checkpoint.Reason, message string) {
		r.addNotice(view.Namespace, state, reason, "DeploymentIntent/%s: %s", view.Name, message)
	}
	if problem := delta.Check(intent.DeltaTarget()); problem != nil {
		notice(checkpoint.Damaged, problem.Reason, problem.Message)
		return
	}
	i := slices.IndexFunc(r.Checkpoints, func(c Checkpoint) bool {
		return c.View.Namespace == view.Namespace && c.View.Status.Template.Name == view.Name && c.Verdict.State == checkpoint.Verified &&
			checkpoint.OutputID{PlanID: c.Verdict.PlanID, Checksum: c.Verdict.Checksum} == delta.Base
	})
	if i < 0 {
		// The base checkpoint is missing or not verified. Its verdict and the intent's conditions
		// report the cause.
		notice(checkpoint.Note, checkpoint.ReasonNotVerified, "the server delta matches its digest, but the intended output was not rebuilt, because that needs every file of its base")
		return
	}
	base, err := r.input.output(r.Checkpoints[i].View)
	if err != nil {
		notice(checkpoint.Unknown, checkpoint.ReasonNotVerified, err.Error())
		return
	}
	if _, problem := checkpoint.NewBase(base, delta.Base).Apply(delta, intent.DeltaTarget()); problem != nil {
		notice(checkpoint.Damaged, problem.Reason, problem.Message)
		return
	}
	notice(checkpoint.Note, checkpoint.ReasonIntended, "checkpoint "+r.Checkpoints[i].View.Name+" and the server delta give exactly the intended output")
}

// withoutDeltaNotes returns the notices except those that only say how far an intact server delta
// was checked. Only the verify command prints those.
func withoutDeltaNotes(notices []Notice) []Notice {
	return slices.DeleteFunc(slices.Clone(notices), func(n Notice) bool {
		return n.State == checkpoint.Note && (n.Reason == checkpoint.ReasonIntended || n.Reason == checkpoint.ReasonNotVerified)
	})
}
