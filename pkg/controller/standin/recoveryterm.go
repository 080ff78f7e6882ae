package standin

import (
	"context"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
)

// recoveryTerm is a term of the recovery controller. It only starts pods from the checkpoint: it renders nothing,
// records no output and publishes nothing. It implements election.Leader and recovery.Sink.
type recoveryTerm struct {
	discardSink
	replica  *replica.Replica
	template *v1alpha1.HAProxyTemplateConfig
	// end drains the term and releases the Lease.
	end context.CancelFunc
	// fleet is nil until the term has started.
	fleet atomic.Pointer[fleet.Fleet]
}

// Announce implements election.Leader.
func (r *recoveryTerm) Announce(ctx context.Context, term *election.Term) (floors []uint64) {
	return r.replica.Announce(ctx, r.template, term)
}

// Lead configures waiting pods from the checkpoint. It makes the same checks as a leader that cannot render.
func (r *recoveryTerm) Lead(ctx context.Context, term *election.Term) {
	defer r.end()
	f, recoverer := r.replica.NewFleet(r.template, term, r, r.replica.NewPublishClients(r.template), nil)
	r.fleet.Store(f)
	recoverer.SetRenderError(string(fleetstatus.ReasonNoLeader), "no controller leads")
	var background sync.WaitGroup
	defer background.Wait()
	// The pod informer wakes only the fleets of ordinary terms.
	background.Go(func() { wait.Until(f.Wake, recoveryPollInterval, ctx.Done()) })
	recoverer.Run(ctx)
}

// Drain waits for the pods that are being started.
func (r *recoveryTerm) Drain(ctx context.Context, _ *election.Term) {
	f := r.fleet.Load()
	if f == nil {
		return
	}
	if err := f.Drain(ctx); err != nil {
		klog.FromContext(ctx).Info("Stopped waiting for pods to load the checkpoint", "err", err)
	}
}

// Event emits a Warning event on the template and its DeploymentIntent. A lasting refusal also ends the term,
// because a controller that renders may still start the pods.
func (r *recoveryTerm) Event(reason, note string) {
	t := r.template
	r.replica.Events.Event(t, corev1.EventTypeWarning, reason, note)
	r.replica.Events.Event(convert.IntentViewReference(t.Namespace, t.Name, string(t.UID)), corev1.EventTypeWarning, reason, note)
	if reason == selection.EventUnavailable {
		r.end()
	}
}

// Health sets the recovery component of /healthz.
func (r *recoveryTerm) Health(text string) { r.replica.Health.Set(health.ComponentRecovery, text) }

// discardSink is a recovery.Sink that ignores every result.
type discardSink struct{}

func (discardSink) OnReport(fleet.Report)         {}
func (discardSink) OnPodsChanged([]fleet.Pod)     {}
func (discardSink) Event(_, _ string)             {}
func (discardSink) Health(string)                 {}
func (discardSink) OnStoredOutputChecked(string)  {}
func (discardSink) OnRehearsal(fencing.Rehearsal) {}
