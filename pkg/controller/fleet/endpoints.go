package fleet

import (
	"errors"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// The fleet sends no endpoints. This file handles pods that cannot get them from a sender.

// EndpointsRetryDelay is the retry delay for a pod that lacks endpoints. It does not grow, because nothing tells the
// fleet when a sender is back.
const EndpointsRetryDelay = 2 * time.Second

// eventCanaryPostponed means that a canary is retried later, because its pod lacks endpoints.
const eventCanaryPostponed = "CanaryPostponed"

// RemedyEndpoints is the advice for pods that get no endpoints.
const RemedyEndpoints = "Check that a controller reaches the pods, and that it may list and watch Services and EndpointSlices"

// lacksEndpoints reports whether an agent postponed an apply until it has endpoints. That says nothing about the output.
func lacksEndpoints(err error) bool {
	refused, ok := errors.AsType[*client.StatusError](err)
	return ok && refused.Detail.Stage == api.StageEndpoints
}

// postponeCanary returns the result for a canary whose pod lacks endpoints. It also emits an event, because the pod
// looks healthy in the fleet's status if its current output needs no endpoints.
func (f *Fleet) postponeCanary(pod Pod, err error) fencing.CanaryResult {
	result := notStarted(err)
	f.deps.Sink.Event(eventCanaryPostponed, "The canary cannot start on pod "+pod.Name+": "+result.Detail)
	return result
}
