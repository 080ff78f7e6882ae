package controller

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/endpoints/sender"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// Agents connects to the agents of the proxy pods. A client.Client implements it.
type Agents interface {
	fleet.Agents
	Stream(ctx context.Context, target client.Target) (stream.SenderEnd, error)
}

// newSender returns the sender of endpoints. It may run once c.replica.Pods is set.
func (c *Controller) newSender(name string) *sender.Sender {
	targets := &streamTargets{port: c.options.AgentPort}
	return sender.New(sender.Config{
		Name: name, Client: c.replica.Kubernetes, Namespaces: c.options.EndpointNamespaces,
		Pods: func() ([]sender.Pod, addresses.Reserved) {
			all, _ := c.replica.Pods.Lister.List(labels.Everything()) // listing an informer's cache cannot fail
			proxies, reserved := targets.update(all, c.replica.Pods.Selector())
			c.setReserved(reserved)
			return proxies, reserved
		},
		Dial: func(ctx context.Context, pod sender.Pod) (stream.SenderEnd, error) {
			return c.agents.Stream(ctx, client.Target{PodName: pod.Name, PodUID: pod.UID, Address: pod.Address})
		},
	})
}

// setReserved passes the administrative ports of the fleet's pods to rendering, which must not list them as servers
// in strict mode. A change triggers a render.
func (c *Controller) setReserved(reserved addresses.Reserved) {
	before := c.rendering.Reserved.Swap(&reserved)
	if before == nil || !maps.Equal(*before, reserved) {
		c.rendering.InputsChanged.Raise()
	}
}

// controlPlaneNames are the values of the label app.kubernetes.io/name on the fleet's pods other than proxies.
var controlPlaneNames = []string{
	"holdfast-controller", "holdfast-recovery", "holdfast-fleet-issuer", "holdfast-issuer", "holdfast-apiserver",
}

// streamTargets chooses the pods that get endpoints. A deleted template or a wrong podSelector must not end their
// streams, so a pod that a template has selected once stays chosen.
type streamTargets struct {
	port   int
	chosen sets.Set[types.UID]
}

// update returns the proxies among the pods of the fleet's namespace, and the administrative ports of the fleet's pods.
// If selector matches no pod, it also returns the pods whose fleetstatus.ProxyLabel marks them as proxies.
func (t *streamTargets) update(all []*corev1.Pod, selector labels.Selector) ([]sender.Pod, addresses.Reserved) {
	selectsNothing := !t.choose(all, selector)
	var proxies []sender.Pod
	reserved := addresses.Reserved{}
	for _, pod := range all {
		finished := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
		if finished || pod.Status.PodIP == "" {
			continue
		}

		switch {
		case t.chosen.Has(pod.UID), selectsNothing && pod.Labels[fleetstatus.ProxyLabel] == fleetstatus.ProxyLabelValue:
			reserved.AddPod(pod)
			proxies = append(proxies, sender.Pod{
				Name:    pod.Name,
				UID:     string(pod.UID),
				Address: net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(t.port)),
			})
		case slices.Contains(controlPlaneNames, pod.Labels["app.kubernetes.io/name"]):
			reserved.AddPod(pod)
		}
	}
	return proxies, reserved
}

// choose adds the pods that selector matches to t.chosen, and forgets those that no longer exist.
func (t *streamTargets) choose(all []*corev1.Pod, selector labels.Selector) (matchedAny bool) {
	chosen := sets.New[types.UID]()
	for _, pod := range all {
		matches := selector.Matches(labels.Set(pod.Labels))
		matchedAny = matchedAny || matches
		if matches || t.chosen.Has(pod.UID) {
			chosen.Insert(pod.UID)
		}
	}
	t.chosen = chosen
	return matchedAny
}
