package pin

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const pollInterval = 500 * time.Millisecond

// awaitResult polls until the fleet has a result for wantPin, which is empty after resuming. It prints each new
// reason for waiting.
func (c *Command) awaitResult(ctx context.Context, wantPin string) error {
	var last fleetstatus.Verdict
	err := wait.PollUntilContextTimeout(ctx, pollInterval, c.Timeout, true, func(ctx context.Context) (bool, error) {
		next := c.readResult(ctx, wantPin)
		isFinal := next.IsTrue() || next.IsFalse()
		if !isFinal && next.Message != last.Message && ctx.Err() == nil {
			c.printf("  ... %s", next.Message)
		}

		last = next
		return isFinal, nil
	})
	switch {
	case err != nil:
		return fmt.Errorf("%w; the request stays in force, and the status command shows its progress", ErrUnconfirmed)
	case last.IsFalse():
		return fmt.Errorf("%w: %s", ErrFailed, display.Printable(last.Message))
	}

	c.printf("Done: %s.", last.Message)
	return nil
}

// readResult returns Unknown while there is a reason to wait.
func (c *Command) readResult(ctx context.Context, wantPin string) fleetstatus.Verdict {
	f, err := c.read(ctx)
	switch {
	case err != nil:
		return fleetstatus.Unknown("", "%v", err)
	case f.pin() != wantPin:
		return fleetstatus.False("", "someone else has changed the pin to %.253q", f.pin())
	case wantPin == "":
		return resumeResult(f.intent.Status.Conditions)
	case f.intent.Status.Pin == nil:
		return fleetstatus.False("", "someone has turned on strict mode, which ignores the pin")
	}
	return pinResult(f.intent.Status.Pin)
}

func pinResult(p *views.Pin) fleetstatus.Verdict {
	switch p.State {
	case views.PinApplied:
		return fleetstatus.True("", "all Ready proxies run the pinned checkpoint")
	case views.PinUnusable:
		return fleetstatus.False("", "%s", p.Message)
	}
	return fleetstatus.Unknown("", "%s", p.Message)
}

// resumeResult is Unknown while the fleet can become Ready by itself, and False if someone has to repair it.
func resumeResult(conditions []metav1.Condition) fleetstatus.Verdict {
	rendering := inventory.FindCondition(conditions, views.ConditionRendering)
	switch checkpoint.Reason(rendering.Reason) {
	case fleetstatus.ReasonPinned, fleetstatus.ReasonPinUnusable, fleetstatus.ReasonNoLeader:
		return fleetstatus.Unknown("", "waiting for a controller to start rendering")
	case fleetstatus.ReasonInputsLoading, fleetstatus.ReasonCheckUnfinished, fleetstatus.ReasonChangeWaiting:
		return fleetstatus.Unknown("", "%s", rendering.Message)
	}

	ready := inventory.FindCondition(conditions, views.ConditionReady)

	// Proxies that are not serving may only be waiting for the new output.
	proxiesLag := inventory.FindCondition(conditions, views.ConditionServing).Status == metav1.ConditionFalse

	// Ready is only Unknown if the previous template renders, while the newest one watches a forbidden resource.
	lacksInput := ready.Reason == string(fleetstatus.ReasonInputUnavailable)
	switch {
	case ready.Status == metav1.ConditionTrue:
		return fleetstatus.True("", "%s", ready.Message)
	case rendering.Status == metav1.ConditionFalse:
		return fleetstatus.False("", "%s: %s", rendering.Reason, rendering.Message)
	case ready.Status == metav1.ConditionFalse && !proxiesLag, lacksInput:
		return fleetstatus.False("", "%s: %s", ready.Reason, ready.Message)
	}
	return fleetstatus.Unknown("", "%s", ready.Message)
}
