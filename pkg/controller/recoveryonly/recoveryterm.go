package recoveryonly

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
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/pin"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
)

// recoveryTerm is a term of the recovery controller. It starts pods from the checkpoint, or applies the pin. It renders
// and publishes nothing. It implements election.Leader, recovery.Sink and pin.Sink.
type recoveryTerm struct {
	discardSink
	replica  *replica.Replica
	template *v1alpha1.HAProxyTemplateConfig
	clients  publish.Clients
	pin      *pinWatch
	// end cancels active, which drains the term and releases the Lease.
	active context.Context
	end    context.CancelFunc
	// fleet is nil until the term has started.
	fleet atomic.Pointer[fleet.Fleet]
	// applierDone is closed when the term will deploy nothing more. pinBlocked is the last value of pin.Result.Blocked.
	applierDone chan struct{}
	pinBlocked  atomic.Bool
}

// Announce implements election.Leader.
func (r *recoveryTerm) Announce(ctx context.Context, term *election.Term) (floors []uint64) {
	return r.replica.Announce(ctx, r.template, term)
}

// Lead applies the pin, or else configures waiting pods from the checkpoint. It makes the same checks as a leader that cannot render.
func (r *recoveryTerm) Lead(ctx context.Context, term *election.Term) {
	defer r.end()
	f, recoverer := r.replica.NewFleet(r.template, term, r, r.clients, nil)
	r.fleet.Store(f)
	var background sync.WaitGroup
	defer background.Wait()
	if r.template.Pin() == "" {
		recoverer.Activate(string(fleetstatus.ReasonNoLeader), "no controller leads")
		close(r.applierDone)
	} else {
		applier := &pin.Applier{
			Replica: r.replica, Template: r.template, Term: term, Fleet: f, Recovery: recoverer, Sink: r,
			Store: inputstore.New(r.replica.Kubernetes.CoreV1().Secrets(r.template.Namespace), r.template, term),
		}
		background.Go(func() { r.applyPin(ctx, applier) })
	}

	// The pod informer wakes only the fleets of terms that render, so this term polls.
	background.Go(func() { wait.Until(f.Wake, recoveryPollInterval, ctx.Done()) })
	recoverer.Run(ctx)
}

// applyPin runs the applier until the term is drained or lost.
func (r *recoveryTerm) applyPin(ctx context.Context, applier *pin.Applier) {
	defer close(r.applierDone)
	driverCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(r.active, cancel)
	defer stop()
	applier.Run(ctx, driverCtx)
}

// isApplyingPin reports whether the term is needed even if no bootstrap pod waits.
func (r *recoveryTerm) isApplyingPin() bool { return r.template.Pin() != "" && !r.pinBlocked.Load() }

// OnPinRecorded does nothing. The next controller moves the checkpoint's pointer.
func (r *recoveryTerm) OnPinRecorded(*fleet.Prepared) {}

// OnPinResult ends the term when all pods have answered.
func (r *recoveryTerm) OnPinResult(result pin.Result) {
	r.pin.setResult(result)
	r.pinBlocked.Store(result.Blocked)
	if result.Settled {
		r.end()
	}
}

// Drain waits for a write of the intent that has begun, and for the pods that are loading a checkpoint.
func (r *recoveryTerm) Drain(ctx context.Context, _ *election.Term) {
	f := r.fleet.Load()
	if f == nil {
		return
	}

	select {
	case <-r.applierDone:
	case <-ctx.Done():
	}

	if err := f.Drain(ctx); err != nil {
		klog.FromContext(ctx).Info("Stopped waiting for pods to load the checkpoint", "err", err)
	}
}

// Event emits a Warning event on the template and its DeploymentIntent. EventUnavailable, a lasting refusal to
// recover, also ends the term, because a controller that renders may still start the pods.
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

func (discardSink) OnReport(fleet.ApplyReport)    {}
func (discardSink) OnPodsChanged([]fleet.Pod)     {}
func (discardSink) Event(_, _ string)             {}
func (discardSink) Health(string)                 {}
func (discardSink) OnStoredOutputChecked(string)  {}
func (discardSink) OnRehearsal(fencing.Rehearsal) {}
