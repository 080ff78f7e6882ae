package fleetstatus

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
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

// IsStale reports whether the pod may be sending requests to outdated addresses.
func (s EndpointState) IsStale() bool { return s == EndpointsUnconfirmed || s == EndpointsUnapplied }

// MaxListedNamespaces limits each list of namespaces in a LeaderReport. It equals the limit of an agent's lists, so a
// shorter list is complete.
const MaxListedNamespaces = 10

// firstNamespaces returns the first MaxListedNamespaces distinct names in alphabetical order.
func firstNamespaces(names []string) []string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	return names[:min(len(names), MaxListedNamespaces)]
}

// maxBackendBytes bounds LeaderReport.EmptyBackends. It is enough for about 300 names.
const maxBackendBytes = 10 << 10

// firstBackends returns the names that fit into maxBackendBytes. Namespaces take turns, so that none displaces the others.
//
// A name starts with its namespace and "_". For example, a_x, a_y and b_x are taken in the order a_x, b_x, a_y.
func firstBackends(names []string) []string {
	names = sliceutil.TakeTurns(slices.Sorted(slices.Values(names)), func(name string) string {
		namespace, _, _ := strings.Cut(name, "_")
		return namespace
	})

	// Keep the names until their total size as JSON, with quotes and commas, exceeds the limit, and drop the rest.
	totalBytes := 0
	return slices.DeleteFunc(names, func(name string) bool {
		totalBytes += len(name) + len(`"",`)
		return totalBytes > maxBackendBytes
	})
}
