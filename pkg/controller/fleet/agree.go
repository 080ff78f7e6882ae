package fleet

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/selection"
)

// startGrace is how long a pod that was just discovered may fail to answer
// before that is reported. Its containers start one after another.
const startGrace = 10 * time.Second

// observation is one pod and what it said of itself.
type observation struct {
	pod Pod
	// state is nil when the pod did not answer, and err is why.
	state *api.State
	err   error
	// age is how long the pod has been discovered in this term.
	age time.Duration
	// starting says that the pod is being given the checkpoint right now.
	starting bool
}

// doubt is nil when the pod either is a bootstrap pod or a configured one whose
// account can be compared; else it is why recovery must not go on.
func (o observation) doubt(templateUID string) *selection.Refusal {
	if o.state == nil {
		if c := conflictIn(o.err); c.Reason == api.ReasonWrongTemplate {
			return o.foreign(templateUID, c.TemplateUID)
		}
		return o.silence()
	}
	st, replace := o.state, fmt.Sprintf("Delete pod %s once the other pods carry its load", o.pod.Name)
	switch {
	case st.TemplateUID != "" && st.TemplateUID != templateUID:
		return o.foreign(templateUID, st.TemplateUID)
	case !st.Verified:
		return o.pod.refusal(checkpoint.ReasonPodUnverified, "Look at the agent's log",
			"expected a state verified against files and worker, found one that is not")
	case st.InvariantViolation != "":
		return o.pod.refusal(checkpoint.ReasonPodViolating, replace,
			"expected no invariant violation, found %q", brief(st.InvariantViolation))
	case st.Phase == api.PhaseDisowned:
		return o.pod.refusal(checkpoint.ReasonPodDisowned, fmt.Sprintf("Fix rendering, or delete pod %s once the other pods carry its load", o.pod.Name),
			"phase: expected %q or %q, found %q, so that what its worker serves is not known", api.PhaseBootstrap, api.PhaseConfigured, st.Phase)
	case st.ReloadPendingAt != nil:
		return o.pod.refusal(checkpoint.ReasonPodPending, "It passes when the reload is through", "expected no pending reload, found one")
	case st.WorkerStatus != api.WorkerOwned || !st.HAProxy.HasWorker():
		r := o.pod.refusal(checkpoint.ReasonPodWorkerUnknown, fmt.Sprintf("See why HAProxy does not run in pod %s, or delete it", o.pod.Name),
			"worker: expected %q with an identity, found %q", api.WorkerOwned, st.WorkerStatus)
		r.Quiet = o.age < startGrace
		return r
	case st.Phase == api.PhaseConfigured && st.AppliedPlanID != "", st.IsBootstrap():
		return nil
	}
	return o.pod.refusal(checkpoint.ReasonPodContradictory, replace,
		"phase %q goes with no or one plan, found applied plan %q, running plan %q, token %d/%d",
		st.Phase, st.AppliedPlanID, st.RunningPlanID, st.AppliedToken.LeaderEpoch, st.AppliedToken.RenderSeq)
}

// refusal is one about the pod.
func (p Pod) refusal(reason checkpoint.Reason, do, format string, args ...any) *selection.Refusal {
	return &selection.Refusal{Reason: reason, Do: do, Message: "pod " + p.Name + ": " + fmt.Sprintf(format, args...)}
}

// foreign is the refusal for a pod of another template. Its agent does not even
// report its state to this one's controller.
func (o observation) foreign(expected, found string) *selection.Refusal {
	return o.pod.refusal(checkpoint.ReasonPodForeign, "Delete the pod, or make the selector of one template leave it out",
		"template UID: expected %q, found %q", expected, found)
}

// silence is the refusal for a pod that does not answer.
func (o observation) silence() *selection.Refusal {
	f := &selection.Refusal{Reason: checkpoint.ReasonPodUnreachable,
		Message: fmt.Sprintf("pod %s at %s: expected its state, found %s", o.pod.Name, o.pod.Address, describe(o.err)),
		Do: fmt.Sprintf("If its node is dead, delete it: kubectl delete pod %s --force --grace-period=0; else look at its agent's log",
			o.pod.Name)}
	switch {
	case o.starting:
		// Its agent answers when the apply is through. Advice to delete it would
		// undo the recovery.
		f.Reason, f.Do = checkpoint.ReasonPodStarting, "It is being started from the checkpoint"
	case o.age < startGrace:
		f.Reason, f.Quiet, f.Do = checkpoint.ReasonPodStarting, true, "It passes when the pod's agent has started"
	}
	return f
}

// describe tells an error without what differs from one try to the next, such
// as the local port of a connection.
func describe(err error) string {
	var refused *client.RefusedError
	var operation *net.OpError
	var timeout net.Error
	switch {
	case err == nil:
		return "no answer"
	case errors.As(err, &refused):
		return fmt.Sprintf("status %d at stage %q: %s", refused.Status, refused.Detail.Stage, brief(refused.Detail.Message))
	case errors.As(err, &timeout) && timeout.Timeout():
		return "no answer in time"
	case errors.As(err, &operation):
		return brief(operation.Op + ": " + operation.Err.Error())
	}
	// The cause at the end of the chain is without the values that callers added.
	for next := err; next != nil; next = errors.Unwrap(next) {
		err = next
	}
	return brief(err.Error())
}

// brief bounds what the text of another program may take of a message.
func brief(text string) string { return Cut(text, 200) }

// disagreement is why a configured pod is not exactly on the checkpoint, or nil.
func (o *Prepared) disagreement(pod Pod, s *api.State) *selection.Refusal {
	if what := o.planDifference(s); what != "" {
		return pod.refusal(checkpoint.ReasonPodOnAnotherPlan,
			fmt.Sprintf("Fix rendering. Only if pod %s is known to be wrong, delete it", pod.Name), "%s", what)
	}
	if what := o.fileDifference(s.Files); what != "" {
		return pod.refusal(checkpoint.ReasonPodFilesDiffer,
			fmt.Sprintf("Fix rendering, or delete pod %s once the other pods carry its load", pod.Name), "%s", what)
	}
	return nil
}

// agreement decides whether the whole fleet agrees on the checkpoint. It parts the
// bootstrap pods, which may be started, from the refusals of all others, by reason
// and then by name. With no configured pod in it, the checkpoint's receipt stands
// in for agreement. A nil target judges only whether the pods can be relied on.
func agreement(fleet []observation, templateUID string, target *Prepared) (bootstrap []observation, refusals []*selection.Refusal) {
	sorted := slices.SortedFunc(slices.Values(fleet), func(a, b observation) int { return cmp.Compare(a.pod.Name, b.pod.Name) })
	for _, o := range sorted {
		refusal := o.doubt(templateUID)
		switch {
		case refusal == nil && o.state.IsBootstrap():
			bootstrap = append(bootstrap, o)
		case refusal == nil && target != nil:
			refusal = target.disagreement(o.pod, o.state)
		}
		if refusal != nil {
			if target != nil {
				refusal.Checksum = target.Checksum()
			}
			refusal.Quiet, refusal.Pods = refusal.Quiet || o.starting, []string{o.pod.Name}
			refusals = append(refusals, refusal)
		}
	}
	slices.SortStableFunc(refusals, func(a, b *selection.Refusal) int { return rank(a) - rank(b) })
	return bootstrap, refusals
}

// podReasons are in the order in which they are reported: first what hides what a
// pod runs, then what it runs. What passes by itself comes last.
var podReasons = []checkpoint.Reason{
	checkpoint.ReasonPodUnreachable, checkpoint.ReasonPodForeign, checkpoint.ReasonPodUnverified, checkpoint.ReasonPodViolating, checkpoint.ReasonPodDisowned,
	checkpoint.ReasonPodContradictory, checkpoint.ReasonPodOnAnotherPlan, checkpoint.ReasonPodFilesDiffer, checkpoint.ReasonPodWorkerUnknown, checkpoint.ReasonPodPending,
	checkpoint.ReasonPodStarting,
}

func rank(f *selection.Refusal) int {
	position := slices.Index(podReasons, f.Reason)
	if f.Quiet {
		position += len(podReasons)
	}
	return position
}

// joined is the first refusal, naming the pods of the others too; nil without
// any.
func joined(refusals []*selection.Refusal) *selection.Refusal {
	if len(refusals) == 0 {
		return nil
	}
	first := *refusals[0]
	for i, f := range refusals[1:] {
		if !f.Quiet && len(first.Pods) < maxPods {
			first.Pods = append(first.Pods, f.Pods...)
		}
		if i < maxNamed {
			first.Also = append(first.Also, fmt.Sprintf("%s: %s", f.Reason, f.Message))
		}
	}
	if more := len(refusals) - 1 - maxNamed; more > 0 {
		first.Also = append(first.Also, fmt.Sprintf("and %d more", more))
	}
	return &first
}

const (
	// maxNamed bounds the pods of which one refusal says more beside the first.
	maxNamed = 8
	// maxPods bounds those that it names.
	maxPods = 10
)
