package controller

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/selection"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// reasonControllerCrashed means that a controller whose previous container crashed starts waiting
// pods from the checkpoint before it tries to render. It is the cause in the recovery's events.
const reasonControllerCrashed = "ControllerCrashed"

const (
	// crashRecoveryTimeout limits the time in which a process tries to start pods after a crash, and crashDrainTimeout
	// the wait for the starts that are then in flight. With the first requests to the agents and the release of the
	// Lease, the watches open within a minute.
	crashRecoveryTimeout = 40 * time.Second
	crashDrainTimeout    = 5 * time.Second
	// waitingPodsInterval is how often the agents are asked whether they still wait for an output, and
	// waitingPodsTimeout limits one round of those requests.
	waitingPodsInterval = time.Second
	waitingPodsTimeout  = 3 * time.Second
)

// recoverAfterCrash starts waiting bootstrap pods from the checkpoint if the previous container of this pod crashed.
// Call it before the template's resources are watched: listing or rendering them may be what crashes the process, for
// example by exhausting its memory. Without this step, a controller in such a loop would never start a pod.
//
// It takes part in the ordinary leader election, so it acts only if nobody else leads. Another leader does not end
// the wait, because that leader may be about to crash too. It returns when no pod waits any longer, when the recovery
// is refused, or after crashRecoveryTimeout. An error means that the process must exit.
func (c *Controller) recoverAfterCrash(ctx context.Context) error {
	// 1. Do nothing unless this controller crashed and a pod is waiting.
	template := c.templates.current()
	crash := c.previousCrash()
	if crash == "" || template == nil || template.Spec.Recovery.Strict {
		return nil
	}
	r := &crashRecovery{candidate: &candidate{controller: c, template: template}, crash: crash}
	waiting := r.waitingPods(ctx, nil)
	if len(waiting) == 0 {
		return nil
	}
	logger := klog.FromContext(ctx)
	logger.Info("Starting waiting pods from the checkpoint before watching the template's resources", "cause", crash, "pods", len(waiting))
	c.health.set(componentStart, "starting waiting pods from the checkpoint, because "+crash)

	// 2. Stop when nothing is left to do, or when the template no longer permits it.
	var background sync.WaitGroup
	defer background.Wait()
	ctx, r.stop = context.WithTimeout(ctx, crashRecoveryTimeout)
	defer r.stop()
	background.Go(func() {
		wait.UntilWithContext(ctx, func(ctx context.Context) {
			waiting = r.waitingPods(ctx, waiting)
			newest := c.templates.current()
			if len(waiting) == 0 || !r.hasSettingsOf(newest) || newest.Spec.Recovery.Strict {
				r.stop()
			}
		}, waitingPodsInterval)
	})

	// 3. Lead one term that only recovers, and release the Lease.
	if err := c.checkLeaseHolder(ctx, template); err != nil {
		return err
	}
	leases := c.kubernetes.CoordinationV1().Leases(c.options.Namespace)
	e, err := election.New(election.SettingsFor(template, c.identity), leases, c.templateClient, r, c.electionMetrics)
	if err != nil {
		logger.V(2).Info("Skipped starting pods because the election settings are invalid", "err", err)
		return nil // the ordinary election reports this
	}
	return e.Run(ctx)
}

// previousCrash describes how the previous container of the controller's own pod crashed. It returns "" if there was
// none, if it exited normally, or if the process does not run in a pod of the template's namespace.
func (c *Controller) previousCrash() string {
	pod, err := c.pods.Lister.Get(c.options.Identity)
	if err != nil {
		return ""
	}
	for _, container := range pod.Status.ContainerStatuses {
		// The kubelet may not have reported this container's start yet. State then still describes its predecessor.
		exit := container.State.Terminated
		if exit == nil {
			exit = container.LastTerminationState.Terminated
		}
		if exit != nil && exit.ExitCode != 0 {
			return fmt.Sprintf("container %s of pod %s exited with code %d (%s)", container.Name, pod.Name, exit.ExitCode, exit.Reason)
		}
	}
	return ""
}

// crashRecovery leads terms that only start pods from the checkpoint. They render nothing, record no output and publish
// nothing. It implements election.Leader and fleet.Sink.
type crashRecovery struct {
	*candidate
	// crash is the result of previousCrash.
	crash string
	// stop ends the recovery.
	stop context.CancelFunc

	fleetMu sync.Mutex
	// fleet belongs to the latest term. It is nil before the first one.
	fleet *fleet.Fleet
}

// waitingPods returns the UIDs of the bootstrap pods. A pod in before keeps waiting while its agent does not respond,
// as is the case while it loads the checkpoint.
func (r *crashRecovery) waitingPods(ctx context.Context, before []string) []string {
	ctx, cancel := context.WithTimeout(ctx, waitingPodsTimeout)
	defer cancel()
	pods, _ := r.controller.pods.Pods()
	pods = slices.DeleteFunc(pods, func(pod fleet.Pod) bool { return pod.Terminating })
	waiting := make([]string, len(pods))
	var requests sync.WaitGroup
	for i, pod := range pods {
		requests.Go(func() {
			target := client.Target{
				PodName: pod.Name, PodUID: pod.UID, Address: pod.Address, TemplateName: r.template.Name, TemplateUID: string(r.template.UID),
			}
			state, err := r.controller.agents.State(ctx, target, client.StateOptions{WithoutPlan: true})
			if err == nil && state.IsBootstrap() || err != nil && slices.Contains(before, pod.UID) {
				waiting[i] = pod.UID
			}
		})
	}
	requests.Wait()
	return slices.DeleteFunc(waiting, func(uid string) bool { return uid == "" })
}

// Lead configures waiting pods from the checkpoint. It makes the same checks as a leader that cannot render.
func (r *crashRecovery) Lead(ctx context.Context, term *election.Term) {
	f := r.controller.newFleet(r.template, term, r, nil)
	r.fleetMu.Lock()
	r.fleet = f
	r.fleetMu.Unlock()
	f.SetRenderError(reasonControllerCrashed, r.crash)
	var background sync.WaitGroup
	defer background.Wait()
	// The pod informer wakes only the fleets of ordinary terms.
	background.Go(func() { wait.Until(f.Wake, waitingPodsInterval, ctx.Done()) })
	f.Run(ctx)
}

// Drain waits for the pods that are being started.
func (r *crashRecovery) Drain(ctx context.Context, _ *election.Term) {
	r.fleetMu.Lock()
	f := r.fleet
	r.fleetMu.Unlock()
	if f == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, crashDrainTimeout)
	defer cancel()
	if err := f.Drain(ctx); err != nil {
		klog.FromContext(ctx).Info("Stopped waiting for pods to load the checkpoint", "err", err)
	}
}

// Event emits a Warning event on the template and its DeploymentIntent. A lasting refusal also ends the recovery,
// because only a render can then start the pods.
func (r *crashRecovery) Event(reason, note string) {
	t := r.template
	r.controller.events.Event(t, corev1.EventTypeWarning, reason, note)
	r.controller.events.Event(convert.IntentViewReference(t.Namespace, t.Name, string(t.UID)), corev1.EventTypeWarning, reason, note)
	if reason == selection.EventUnavailable {
		r.stop()
	}
}

// Health sets the recovery component of /healthz.
func (r *crashRecovery) Health(text string) { r.controller.health.set(componentRecovery, text) }

// OnReport does nothing, because the term deploys no output.
func (*crashRecovery) OnReport(fleet.Report) {}

// OnPodsChanged does nothing, because the term publishes no status of pods.
func (*crashRecovery) OnPodsChanged([]fleet.Pod) {}

// OnStoredOutputChecked does nothing, because the term does not rehearse.
func (*crashRecovery) OnStoredOutputChecked(string) {}

// OnRehearsal implements fleet.Sink. This term runs no rehearsal.
func (*crashRecovery) OnRehearsal(fencing.Rehearsal) {}
