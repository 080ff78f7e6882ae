// Package pin deploys the checkpoint that the template's pin names. The controller and the recovery controller both
// use it, because it needs no watches and no working template.
//
// A term has one pin for its whole life. Setting, changing or removing the pin ends the term.
//
// The pin "current" resolves to the checkpoint of the intended output, provided that this checkpoint is first in the
// pointer list. The plugin stores --reason in the annotation haproxy-haptic.org/pin-reason, which resume removes.
//
// # Steps
//
// The leader of a pinned term, which can be the recovery controller, takes these steps:
//
//  1. It verifies the checkpoint, and validates it with its own HAProxy binary. A controller skips the certificates
//     that this binary has already accepted.
//  2. It reads the template without a cache, and waits if the pin has changed.
//  3. If the intent names another output, it records the checkpoint as the intent. Of the stored inputs, it keeps only
//     the watched objects, which are no longer a base.
//  4. It deploys the checkpoint to all pods. Unless it is the recovery controller, it then moves the checkpoint's
//     pointer to the front of the list.
//
// The next leader is usually the same process. It remembers its last output, so it sends the pods only the difference.
//
// A rollback can bring back a deleted Secret's certificate. Later outputs are compared with the pinned one. Resuming
// never returns to an undone revision that the cluster no longer has.
//
// If reading the checkpoint hangs, a new leader waits for 30 seconds before it renders, and again once a minute until
// it has deployed.
//
// For the limits that users notice, see docs/reference/limits.md#during-and-after-a-rollback.
package pin

import (
	"context"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
)

const (
	// sequence numbers the only output of a pinned term. Sequence 0 would mark a recovery.
	sequence = 1
	// requestTimeout bounds a read of the template or the intent.
	requestTimeout = 10 * time.Second
	// compareTimeout bounds how long a rollback waits for the replaced checkpoint, which only the change log needs.
	compareTimeout = 5 * time.Second
)

// RetryBackoff paces the attempts to use a pin.
var RetryBackoff = backoff.Exponential{Initial: time.Second, Max: time.Minute}

// Sink receives the results of an Applier. Only Run calls it.
type Sink interface {
	// OnPinRecorded is called once, when the intent names the output, and before any pod receives it.
	OnPinRecorded(output *fleet.Prepared)
	// OnPinResult is called whenever the result may have changed.
	OnPinResult(result Result)
	// Event emits a Warning event.
	Event(reason, note string)
}

// Applier applies the pin of one term.
type Applier struct {
	Replica *replica.Replica
	// Template is the version that the term started with.
	Template *v1alpha1.HAProxyTemplateConfig
	Term     *election.Term
	Fleet    *fleet.Fleet
	Recovery *recovery.Recovery
	Store    *inputstore.Store
	Sink     Sink
	// Wake makes Run report its result again. It may be nil.
	Wake wakeup.Signal
	// Priority is that of the HAProxy check. The zero value loads every certificate.
	Priority check.Priority
	// Previous is the output that this process has just deployed and stored as a checkpoint, or nil.
	Previous *fleet.Prepared

	// inherited is the authentic part of the predecessor's intent, and pinned the checked checkpoint. They are nil
	// until they have been read.
	inherited *fencing.Intent
	pinned    *recovery.Pinned
	// reported is the message of the last event about an unusable pin.
	reported string
}

// Run deploys the pinned checkpoint and follows the pods, until driverCtx ends. ctx is the term's context, which outlasts
// driverCtx during a drain: a write of the intent that has begun is completed, and its output is deployed.
//
// Deleting the template deletes its checkpoints, so a recreated template with a pin is blocked until the pin is removed.
func (a *Applier) Run(ctx, driverCtx context.Context) {
	var err error
	attempts := 0
	attempt := time.NewTimer(0)
	defer attempt.Stop()
	for {
		select {
		case <-driverCtx.Done():
		case <-a.Wake:
		case <-a.Fleet.ResultsChanged:
		case <-attempt.C:
			attempts++
			err = a.deploy(ctx, driverCtx)
			a.Previous = nil // it is large, and an unusable pin can stay for long
			if err != nil {
				klog.FromContext(ctx).Info("Could not apply the pin, will retry", "err", err)
				attempt.Reset(RetryBackoff.Delay(attempts))
			}
		}

		if driverCtx.Err() != nil {
			return
		}
		if attempts > 0 {
			a.report(err)
		}
	}
}

// deploy makes one attempt. It must not be called again after it has succeeded.
func (a *Applier) deploy(ctx, driverCtx context.Context) error {
	// 1. Verify the checkpoint, and validate it with HAProxy.
	if err := a.inherit(driverCtx); err != nil {
		return err
	}
	if err := a.load(driverCtx); err != nil {
		return err
	}

	output := a.pinned.WithSequence(sequence)
	var rollback *fencing.IntentUpdate
	if a.inherited.Output() != output.OutputID() {
		rollback = describeRollback(a.Template, *a.inherited, a.loadReplaced(driverCtx), a.pinned)
		output.Replaces = a.inherited.Origin.Position
	}

	// 2. Confirm the pin, because the cached template may be outdated. For example, a predecessor may already have resumed.
	if err := a.checkPinIsCurrent(driverCtx); err != nil {
		return err
	}

	// 3. Record the intent. No pod may be starting from another checkpoint at that time.
	if err := a.Fleet.StopRecovery(driverCtx); err != nil {
		return err
	}
	if err := a.record(ctx, rollback); err != nil {
		return err
	}

	// 4. Deploy.
	if a.Previous != nil {
		a.Fleet.Inherit(a.Previous)
	}

	a.Sink.OnPinRecorded(output)
	a.Fleet.Deploy(output)
	klog.FromContext(ctx).Info("Deployed the pinned checkpoint", "checkpoint", a.pinned.Name, "plan", output.PlanID(),
		"rollback", rollback != nil)
	note := fmt.Sprintf("The fleet is pinned to checkpoint %s. No change is deployed until the pin is removed", a.pinned.Name)
	a.Sink.Event(string(fleetstatus.ReasonPinned), note)
	return nil
}

// inherit reads the predecessor's intent and the signing key, unless that has been done.
func (a *Applier) inherit(ctx context.Context) error {
	if a.inherited != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	intent, err := a.Term.Intent(ctx)
	if err != nil {
		return err
	}

	intent, err = a.Store.LoadKey(ctx, intent)
	if err != nil {
		return err
	}

	a.inherited = &intent
	return nil
}

// InheritedOrigin returns the authentic origin of the predecessor's intent. It may be called after Sink.OnPinRecorded.
func (a *Applier) InheritedOrigin() fencing.Origin { return a.inherited.Origin }

// load reads and checks the pinned checkpoint, unless that has been done.
func (a *Applier) load(ctx context.Context) error {
	if a.pinned != nil {
		return nil
	}

	pinned, err := a.Recovery.LoadPinned(ctx, a.Template.Pin(), a.inherited.Output())
	if err != nil {
		return err
	}
	if err := a.Recovery.CheckPinned(ctx, pinned, a.Priority); err != nil {
		return err
	}

	a.pinned = pinned
	return nil
}

// loadReplaced returns the checkpoint of the inherited intent, or nil.
func (a *Applier) loadReplaced(ctx context.Context) *checkpoint.Output {
	if a.Previous != nil && a.Previous.OutputID() == a.inherited.Output() {
		return a.Previous.Output
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	output, err := a.Recovery.LoadCheckpoint(ctx, *a.inherited)
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Could not load the checkpoint that the rollback replaces", "err", err)
	}
	return output
}

// checkPinIsCurrent reads the template without a cache. It uses a list, because the recovery controller has no
// permission to get templates.
func (a *Applier) checkPinIsCurrent(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	byName := fields.OneTermEqualSelector(metav1.ObjectNameField, a.Template.Name)
	list, err := a.Replica.TemplateClient.List(ctx, metav1.ListOptions{FieldSelector: byName.String()})
	if err != nil {
		return fmt.Errorf("reading the template: %w", err)
	}

	for i := range list.Items {
		if stored := &list.Items[i]; stored.UID == a.Template.UID && stored.Pin() == a.Template.Pin() {
			return nil
		}
	}
	return errors.New("the watch of the template is out of date")
}

// record writes rollback as the new intent. rollback is nil if the intent already names the pinned output. Either way,
// a running canary is removed from the intent, and the rejected canary of a template stays. If there is nothing to
// write, record only checks that the term still leads.
func (a *Applier) record(ctx context.Context, rollback *fencing.IntentUpdate) error {
	canary := a.inherited.Canary.LastRejected()
	switch {
	case rollback != nil:
		rollback.Canary = canary
		rollback.Position = fencing.Position{Epoch: a.Term.Epoch(), Sequence: sequence}
		rollback.Origin = fencing.Origin{Position: rollback.Position}
		rollback.Time = time.Now()
		return a.Term.Record(ctx, *rollback)
	case !canary.Equal(a.inherited.Canary):
		return a.Term.SetCanary(ctx, canary)
	}
	return a.Term.Check(ctx)
}

// report passes on the result of the last attempt. After a failure, the term acts as a blocked leader.
func (a *Applier) report(err error) {
	var result Result
	if err == nil {
		pods, _ := a.Replica.Pods.Pods()
		result = deploymentResult(a.Template.Pin(), a.pinned, pods, a.Fleet.Results())
	} else {
		result = Result{Pin: Failed(a.Template.Pin(), err), Blocked: true}
		if a.inherited != nil {
			result.Intended = a.inherited.Output()
		}

		rendering, _ := result.Verdicts()
		a.Recovery.Activate(string(rendering.Reason), result.Message)
	}

	a.Recovery.SetBlocked(result.Blocked)
	if result.State == fleetstatus.PinUnusable && result.Message != a.reported {
		a.reported = result.Message
		a.Sink.Event(string(fleetstatus.ReasonPinUnusable), result.Message)
	}

	a.Sink.OnPinResult(result)
}
