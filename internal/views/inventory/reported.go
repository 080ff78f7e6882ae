package inventory

import (
	"fmt"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// These tables convert the values in a controller's report. Anyone who may write the Lease controls them, so a value
// that the API does not list counts as not reported.
var (
	outputSources = map[fleetstatus.Source]views.OutputSource{
		fleetstatus.SourceFreshRender:  views.SourceFreshRender,
		fleetstatus.SourceProvenInputs: views.SourceProvenInputs,
		fleetstatus.SourceLastOutput:   views.SourceLastOutput,
		fleetstatus.SourceCheckpoint:   views.SourceCheckpoint,
	}
	proxyStates = map[fleetstatus.PodState]views.ProxyState{
		fleetstatus.PodCurrent:    views.ProxyCurrent,
		fleetstatus.PodOverdue:    views.ProxyOverdue,
		fleetstatus.PodCanary:     views.ProxyCanary,
		fleetstatus.PodUnverified: views.ProxyUnverified,
	}
	pinStates = map[fleetstatus.PinState]views.PinState{
		fleetstatus.PinPending:  views.PinPending,
		fleetstatus.PinApplied:  views.PinApplied,
		fleetstatus.PinUnusable: views.PinUnusable,
	}
)

// parseInput converts fleetstatus.HeldChange.Input, such as "ingresses shop/web". It is the inverse of InputReference.String.
func parseInput(text string) views.InputReference {
	if text == "template" {
		return views.InputReference{Type: views.InputTemplate}
	}

	resource, key, _ := strings.Cut(text, " ")
	if resource == "httpResource" {
		return views.InputReference{Type: views.InputHTTPResource, Name: key}
	}
	if namespace, name, found := strings.Cut(key, "/"); found {
		return views.InputReference{Type: views.InputObject, Resource: resource, Namespace: namespace, Name: name}
	}
	return views.InputReference{Type: views.InputObject, Resource: resource, Name: key}
}

// parseIgnoredPods converts fencing.Rehearsal.Ignored, such as ["proxy-1 (behind the intent)", "and 3 more"].
func parseIgnoredPods(entries []string) (pods []views.IgnoredPod, omitted int32) {
	for _, entry := range entries {
		var count int32
		if _, err := fmt.Sscanf(entry, "and %d more", &count); err == nil {
			omitted = max(0, count)
			continue
		}
		name, message, _ := strings.Cut(entry, " (")
		pods = append(pods, views.IgnoredPod{Name: name, Message: strings.TrimSuffix(message, ")")})
	}
	return pods, omitted
}
