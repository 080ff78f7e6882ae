package status

import (
	"cmp"
	"fmt"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
)

// EndpointSender is the part of this process's sender that the report needs. Agents send their status to every
// sender, whichever one they follow.
type EndpointSender interface {
	PodStatus(podUID string) (_ endpoints.Status, fresh bool)
	Problem() error
}

// reportEndpoints adds the status of a pod's endpoints to the pod and to the report. namesServices means that the pod
// is known to depend on endpoint streams.
func reportEndpoints(report *fleetstatus.LeaderReport, pod *fleetstatus.Pod, namesServices bool, sender EndpointSender) {
	status, fresh := sender.PodStatus(pod.UID)
	state := endpointStateOf(status)
	switch {
	case !pod.Ready:
		// The API server can see the pod become Ready before the next report. A new pod has its endpoints by then, so only a
		// pod whose endpoints are stale is marked.
		if namesServices && state.IsStale() {
			pod.Endpoints = fleetstatus.EndpointsUnverified
		}
	case fresh:
		pod.Endpoints = state
		report.UnknownNamespaces = append(report.UnknownNamespaces, status.UnknownNamespaces...)
		report.LimitedNamespaces = append(report.LimitedNamespaces, status.LimitedNamespaces...)
	case namesServices:
		pod.Endpoints = fleetstatus.EndpointsUnverified
	}
}

// reportFailures sums the fresh lists of unreachable and failing backends of the Ready pods.
func reportFailures(report *fleetstatus.LeaderReport, pods []fleetstatus.Pod, sender EndpointSender) {
	var unreached, failing []unreachable.List
	for _, pod := range pods {
		if status, fresh := sender.PodStatus(pod.UID); fresh && pod.Ready {
			unreached = append(unreached, status.Unreachable)
			failing = append(failing, status.Failing)
		}
	}

	report.Unreachable = unreachable.Sum(unreached)
	report.Failing = unreachable.Sum(failing)
}

// endpointStateOf evaluates a fresh status of an agent.
//
// If no controller can read a namespace's endpoints, its backends keep their servers, including authentication servers. The
// alert HAProxyEndpointsUnreadable fires, but the fleet's conditions do not change.
func endpointStateOf(status endpoints.Status) fleetstatus.EndpointState {
	switch {
	case status.Subscribed == 0:
		return ""
	case status.UnconfirmedFor > fleetstatus.Deadline:
		return fleetstatus.EndpointsUnconfirmed
	case status.UnappliedFor > fleetstatus.Deadline:
		return fleetstatus.EndpointsUnapplied
	}
	return fleetstatus.EndpointsCurrent
}

// endpointsProblem returns why a new pod would get no endpoints, or nil. The other senders are known only through the
// pods: confirmed endpoints prove that some sender works.
func endpointsProblem(pods []fleetstatus.Pod, sender EndpointSender) error {
	problem := sender.Problem()
	for _, pod := range pods {
		switch pod.Endpoints {
		case fleetstatus.EndpointsCurrent, fleetstatus.EndpointsUnapplied:
			return nil
		case fleetstatus.EndpointsUnconfirmed:
			problem = cmp.Or(problem, fmt.Errorf("none has confirmed those of pod %s for more than %s", pod.Name, fleetstatus.Deadline))
		}
	}
	return problem
}
