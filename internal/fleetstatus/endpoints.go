package fleetstatus

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

// EndpointState says how current the streamed endpoints of a pod are. It is empty if the pod's output names no Service.
type EndpointState string

// Values of EndpointState.
const (
	// EndpointsCurrent means that a sender confirms the endpoints, and that HAProxy follows them.
	EndpointsCurrent EndpointState = "Current"
	// EndpointsUnconfirmed means that no sender has confirmed the endpoints for longer than Deadline.
	EndpointsUnconfirmed EndpointState = "Unconfirmed"
	// EndpointsUnapplied means that a sender confirms the endpoints, but HAProxy has lacked a change for longer than Deadline.
	EndpointsUnapplied EndpointState = "Unapplied"
	// EndpointsUnverified means that the leader has no fresh status from the pod.
	EndpointsUnverified EndpointState = "Unverified"
)

// EndpointStateOf evaluates a fresh status of an agent.
func EndpointStateOf(status endpoints.Status) EndpointState {
	switch {
	case status.Subscribed == 0:
		return ""
	case status.UnconfirmedFor > Deadline:
		return EndpointsUnconfirmed
	case status.UnappliedFor > Deadline:
		return EndpointsUnapplied
	}
	return EndpointsCurrent
}

// IsStale reports whether the pod may be sending requests to outdated addresses.
func (s EndpointState) IsStale() bool { return s == EndpointsUnconfirmed || s == EndpointsUnapplied }

// firstNamespaces returns the first endpoints.MaxListedNamespaces distinct names in alphabetical order.
func firstNamespaces(names []string) []string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	return names[:min(len(names), endpoints.MaxListedNamespaces)]
}
