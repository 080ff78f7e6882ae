package fleetstatus

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// The API server watches only the pods that have this label. Holdfast's and HAPTIC's charts both set it.
const (
	ProxyLabel      = "app.kubernetes.io/component"
	ProxyLabelValue = "loadbalancer"
)

// maxNamedPods bounds the pods that a message names.
const maxNamedPods = 3

const (
	// authContainer is the container of a proxy pod that runs holdfast-auth.
	authContainer = "auth"
	// restartMemory is how long a restart of that container is reported.
	restartMemory = 15 * time.Minute
)

// PodState says whether a pod follows the intent. It is empty if that has not been reported.
type PodState string

// Values of PodState.
const (
	// PodCurrent means that the pod runs the intended output, or has not been behind it for longer than Deadline.
	PodCurrent PodState = "Current"
	// PodOverdue means that the pod has not met an intent that is older than Deadline.
	PodOverdue PodState = "Overdue"
	// PodUnverified means that it is not known what the pod runs.
	PodUnverified PodState = "Unverified"
	// PodCanary means that the pod is testing another output than the intended one.
	PodCanary PodState = "Canary"
)

// Pod describes one proxy pod.
type Pod struct {
	Name string `json:"name"`
	UID  string `json:"uid"`
	// Ready is false for a terminating pod, because it receives no new connections.
	Ready       bool      `json:"ready,omitempty"`
	Terminating bool      `json:"terminating,omitempty"`
	Created     time.Time `json:"created"`
	// Revision identifies the pod template that the pod was created from. It may be empty.
	Revision string `json:"revision,omitempty"`
	// StartError says why Kubernetes cannot start the pod. DependsOnNode means that the pod has no node or keeps
	// crashing, which need not happen to a pod that replaces a running one.
	StartError    string `json:"startError,omitempty"`
	DependsOnNode bool   `json:"dependsOnNode,omitempty"`
	// AuthRestarted is when the container authContainer last ended. A report omits it after restartMemory.
	AuthRestarted time.Time `json:"authRestarted,omitzero"`
	// Behind is the time of the oldest deployment or canary after which the pod has not confirmed its output, or zero.
	Behind time.Time `json:"behind,omitzero"`

	Progress
}

// Evidence summarizes which outputs a group of pods could be running: one of Checksums, or any output
// that was intended or tested at or after Since.
type Evidence struct {
	Since time.Time `json:"since"`
	// Checksums has at most MaxListed entries. "" stands for any output.
	Checksums []string `json:"checksums,omitempty"`
}

// With returns evidence that also covers a pod. It does not modify e.
//
// It widens the evidence by adding a checksum, by moving Since back, or both. The first matching rule applies:
//
//  1. A terminating pod is ignored.
//  2. A pod that is overdue, unverified or a canary could run any output, so it adds "". So does any pod if the list is full.
//  3. A NotReady pod without a known output only moves Since back to its creation.
//  4. Any other pod adds its Checksum. If it is Behind, it may have loaded a later output, so Since moves back to that time.
func (e Evidence) With(p *Pod) Evidence {
	checksum := p.Checksum
	mayRunAnyOutput := p.State != PodCurrent && p.State != ""
	listIsFull := len(e.Checksums) >= MaxListed-1 // the last entry is reserved for ""
	switch {
	case p.Terminating:
		return e
	case mayRunAnyOutput, listIsFull:
		checksum = ""
	case checksum == "" && !p.Ready && !p.Created.IsZero():
		return e.from(p.Created) // a new pod cannot get an output that was replaced before its creation
	}

	if !slices.Contains(e.Checksums, checksum) {
		e.Checksums = append(slices.Clip(e.Checksums), checksum)
	}
	return e.from(p.Behind)
}

// from moves Since back to t, unless t is zero or later.
func (e Evidence) from(t time.Time) Evidence {
	if !t.IsZero() && t.Before(e.Since) {
		e.Since = t
	}
	return e
}

// Progress is what a controller knows about the output and the endpoints of a pod.
type Progress struct {
	State     PodState      `json:"state,omitempty"`
	Endpoints EndpointState `json:"endpoints,omitempty"`
	// Checksum identifies the output that the pod runs. It is empty if that is not known.
	Checksum string `json:"checksum,omitempty"`
	// LastChecksum is set only while Checksum is empty. It is the last one that a report had for the pod, so it tells
	// which changes a frozen pod lacks even after the leader has changed.
	LastChecksum string `json:"lastChecksum,omitempty"`
	// Recovered means that the pod was started from a checkpoint and still runs it.
	Recovered bool `json:"recovered,omitempty"`
	// Error is the redacted error of the last attempt to apply an output, if that failed.
	Error string `json:"error,omitempty"`
}

// PodOf converts a pod, without its Progress. ok is false if the pod has terminated.
func PodOf(pod *corev1.Pod) (_ Pod, ok bool) {
	p := Pod{
		Name: pod.Name, UID: string(pod.UID), Terminating: pod.DeletionTimestamp != nil, Created: pod.CreationTimestamp.UTC(),
		Revision: cmp.Or(pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey], pod.Labels[appsv1.ControllerRevisionHashLabelKey]),
	}
	for _, c := range pod.Status.Conditions {
		switch {
		case c.Type == corev1.PodReady:
			p.Ready = c.Status == corev1.ConditionTrue && !p.Terminating
		case c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse:
			p.DependsOnNode = true
			p.StartError = "not scheduled: " + c.Message
		}
	}

	for _, c := range pod.Status.ContainerStatuses {
		last := c.LastTerminationState.Terminated
		if c.Name == authContainer && last != nil && !endedWithNode(last) {
			p.AuthRestarted = last.FinishedAt.UTC()
		}
	}

	if !p.Ready && p.StartError == "" {
		p.StartError, p.DependsOnNode = containerError(pod)
	}

	p.StartError = textutil.Truncate(p.StartError, maxDetailBytes)
	return p, pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed
}

// endedWithNode reports whether nothing saw a container exit, which is how the kubelet describes it after a reboot.
func endedWithNode(state *corev1.ContainerStateTerminated) bool {
	return state.Reason == "Unknown" || state.Reason == "ContainerStatusUnknown"
}

// containerError describes the first container that waits because of an error, or returns "".
func containerError(pod *corev1.Pod) (text string, crashes bool) {
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		waiting := c.State.Waiting
		if waiting == nil || slices.Contains([]string{"", "ContainerCreating", "PodInitializing"}, waiting.Reason) {
			continue
		}

		// Other messages can quote the container's command or environment.
		if waiting.Reason == "CreateContainerConfigError" && waiting.Message != "" {
			return fmt.Sprintf("container %s is in %s: %s", c.Name, waiting.Reason, waiting.Message), false
		}
		return fmt.Sprintf("container %s is in %s with image %s", c.Name, waiting.Reason, c.Image), waiting.Reason == "CrashLoopBackOff"
	}
	return "", false
}

// Serving is True if a pod is Ready, and all Ready pods follow the intent and their endpoints. Other pods receive no
// traffic, so their state does not matter. A Ready pod without a state counts as current: it is newer than the report, and
// a pod becomes Ready only after a leader has configured it.
func Serving(pods []Pod) Verdict {
	ready := filter(pods, func(p Pod) bool { return p.Ready })
	overdue := filter(ready, func(p Pod) bool { return p.State == PodOverdue })
	unverified := filter(ready, func(p Pod) bool { return p.State == PodUnverified })
	unconfirmed := filter(ready, func(p Pod) bool { return p.Endpoints == EndpointsUnconfirmed })
	unapplied := filter(ready, func(p Pod) bool { return p.Endpoints == EndpointsUnapplied })
	unreported := filter(ready, func(p Pod) bool { return p.Endpoints == EndpointsUnverified })
	stuck := filter(pods, isStuck)
	switch {
	case len(pods) == 0:
		return False(ReasonNoReadyProxy, "the template's podSelector matches no pod")
	case len(ready) == 0 && len(stuck) > 0:
		return False(ReasonNoReadyProxy, "no proxy is Ready; pod %s: %s", stuck[0].Name, stuck[0].StartError)
	case len(ready) == 0:
		return False(ReasonNoReadyProxy, "no proxy is Ready")
	case len(unconfirmed) > 0:
		return False(ReasonEndpointsStale, "for more than %s, no controller has confirmed the endpoints of these Ready proxies: %s", Deadline, describePods(unconfirmed))
	case len(unapplied) > 0:
		return False(ReasonEndpointsStale, "for more than %s, these Ready proxies have not applied an endpoint change: %s", Deadline, describePods(unapplied))
	case len(overdue) > 0:
		return False(ReasonProxiesOverdue, "these Ready proxies do not run the intended configuration: %s", describePods(overdue))
	case len(unverified) > 0:
		return Unknown(ReasonProxiesUnverified, "waiting for these Ready proxies to report their configuration: %s", describePods(unverified))
	case len(unreported) > 0:
		return Unknown(ReasonProxiesUnverified, "waiting for these Ready proxies to report their endpoints: %s", describePods(unreported))
	}
	return True(ReasonAsExpected, "all Ready proxies follow the intent")
}

// StartFailure returns a False verdict if Kubernetes cannot start pods of the current pod template. found is false if
// the pods do not show such a failure.
//
// A pod is stuck if it has a StartError and is not terminating. That is such a failure, unless a Ready pod shows that
// a replacement would start. The Ready pod must have:
//
//   - a newer revision, or
//   - the same revision, and be no older than the stuck pod, or
//   - the same revision and any age, if the failure depends on the node.
func StartFailure(pods []Pod) (_ Verdict, found bool) {
	// The age of a revision is that of its oldest pod.
	revisions := map[string]time.Time{}
	for _, p := range pods {
		if oldest, found := revisions[p.Revision]; !found || p.Created.Before(oldest) {
			revisions[p.Revision] = p.Created
		}
	}

	for _, stuck := range filter(pods, isStuck) {
		disproved := slices.ContainsFunc(pods, func(p Pod) bool {
			if p.Revision != stuck.Revision {
				return p.Ready && revisions[p.Revision].After(revisions[stuck.Revision])
			}

			// An older pod does not show that the image or the Secrets still exist.
			return p.Ready && (stuck.DependsOnNode || !p.Created.Before(stuck.Created))
		})
		if !disproved {
			return False(ReasonPodsCannotStart, "Kubernetes cannot start pod %s: %s", stuck.Name, stuck.StartError).At(stuck.Created), true
		}
	}
	return Verdict{}, false
}

func isStuck(p Pod) bool { return p.StartError != "" && !p.Terminating }

// Count returns the number of Ready pods, and the number of pods that are not terminating.
func Count(pods []Pod) (ready, total int) {
	for _, p := range pods {
		if p.Ready {
			ready++
		}
		if !p.Terminating {
			total++
		}
	}
	return ready, total
}

// SortPods sorts pods so that a bounded list keeps those that decide the verdicts, and then by name.
func SortPods(pods []Pod) {
	rank := func(p Pod) int {
		outdated := p.State == PodOverdue || p.Endpoints.IsStale()
		unverified := p.State == PodUnverified || p.Endpoints == EndpointsUnverified
		switch {
		case p.Ready && outdated:
			return 0
		case p.Ready && unverified:
			return 1
		case isStuck(p):
			return 2
		case !p.Terminating:
			return 3
		}
		return 4
	}
	slices.SortFunc(pods, func(a, b Pod) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name)) })
}

// describePods names the first pods, and adds the error of the first one.
func describePods(pods []Pod) string {
	var names []string
	for _, p := range pods {
		names = append(names, p.Name)
	}
	text := textutil.List(names, maxNamedPods)
	if first := pods[0]; first.Error != "" {
		text += fmt.Sprintf("; the last error of %s is: %s", first.Name, first.Error)
	}
	return text
}

func filter(pods []Pod, keep func(Pod) bool) []Pod {
	return slices.DeleteFunc(slices.Clone(pods), func(p Pod) bool { return !keep(p) })
}
