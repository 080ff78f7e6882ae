package pin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
)

// maxListedPods bounds the names in a message.
const maxListedPods = 3

// Result says how far a term has applied its pin.
type Result struct {
	fleetstatus.Pin
	// Intended is the output that the intent names, as far as that is known.
	Intended checkpoint.OutputID
	// Blocked means that the last attempt has deployed nothing, so new pods start from the intent's checkpoint.
	Blocked bool
	// Settled means that every pod has loaded or rejected the checkpoint, or keeps failing.
	Settled bool
}

// Starting describes a pin before the first attempt has ended.
func Starting(value string) fleetstatus.Pin {
	return fleetstatus.Pin{Value: value, State: fleetstatus.PinPending, Message: "the pinned checkpoint is being verified"}
}

// Failed describes a pin after an error. It stays pending unless the error is a verdict about its checkpoint.
func Failed(value string, err error) fleetstatus.Pin {
	refusal, isRefusal := errors.AsType[*selection.Refusal](err)
	if !isRefusal {
		return retrying(value, err.Error())
	}
	switch refusal.Cause {
	case selection.CauseSnapshotChanged, selection.CauseCheckUnfinished:
		return retrying(value, refusal.Message)
	}
	return fleetstatus.Pin{Value: value, State: fleetstatus.PinUnusable, Message: unusable(refusal.Message)}
}

func retrying(value, cause string) fleetstatus.Pin {
	return fleetstatus.Pin{
		Value:   value,
		State:   fleetstatus.PinPending,
		Message: "the pin is retried after this error: " + textutil.Truncate(cause, fleet.MaxVerdictBytes),
	}
}

func unusable(cause string) string {
	return fmt.Sprintf("the annotation %s cannot be applied: %s. Roll back to another checkpoint, or resume",
		v1alpha1.AnnotationPin, strings.TrimSuffix(cause, "."))
}

// WithProgress sets the state of a pin whose checkpoint the intent names. The pin is pending until every pod runs the
// checkpoint. Terminating pods are ignored. NotReady pods are ignored too, once at least one pod runs it.
func WithProgress(pin fleetstatus.Pin, pods []fleet.Pod, runsPinned func(fleet.Pod) bool) fleetstatus.Pin {
	anyRunsPinned := slices.ContainsFunc(pods, runsPinned)
	var awaited []string
	for _, pod := range pods {
		isIgnored := pod.Terminating || (pod.Status.NotReady && anyRunsPinned)
		if !isIgnored && !runsPinned(pod) {
			awaited = append(awaited, pod.Name)
		}
	}

	pin.State = fleetstatus.PinApplied
	if len(awaited) > 0 {
		slices.Sort(awaited)
		pin.State = fleetstatus.PinPending
		pin.Message = "these pods have not loaded the pinned checkpoint yet: " + textutil.List(awaited, maxListedPods)
	}
	return pin
}

// deploymentResult describes a pin that has been handed to the fleet. A PodResult identifies outputs by their sequence
// numbers. The pinned checkpoint is the term's only output, and its number is the constant sequence.
func deploymentResult(value string, pinned *recovery.Pinned, pods []fleet.Pod, answers []fleet.PodResult) Result {
	byName := make(map[string]fleet.PodResult, len(answers))
	for _, answer := range answers {
		byName[answer.Name] = answer
	}

	identity := fleetstatus.Pin{Value: value, Checkpoint: pinned.Name, Checksum: pinned.Checksum()}
	result := Result{
		Pin:      WithProgress(identity, pods, func(pod fleet.Pod) bool { return byName[pod.Name].Loaded == sequence }),
		Intended: pinned.OutputID(),
		Settled:  !slices.ContainsFunc(pods, func(pod fleet.Pod) bool { return byName[pod.Name].Answered < sequence }),
	}
	for _, answer := range answers {
		if answer.Rejected > answer.Loaded {
			result.State = fleetstatus.PinUnusable
			result.Message = unusable(fmt.Sprintf("pod %s rejected checkpoint %s: %s", answer.Name, pinned.Name, answer.Message))
			break
		}
	}
	return result
}
