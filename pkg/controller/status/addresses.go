package status

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"

	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// maxRecentClusterIPs covers a dual-stack Service that is recreated several times before all Ingresses are updated.
const maxRecentClusterIPs = 16

type addressList = []networkingv1.IngressLoadBalancerIngress

// ingressState says whether the fleet serves an Ingress.
type ingressState int

const (
	// stateServed means that the Ingress's status must have exactly the fleet's addresses.
	stateServed ingressState = iota
	// stateUnserved means that the Ingress has the served class but gets no traffic. The fleet's addresses are removed
	// from its status.
	stateUnserved
	// stateReleased means that the Ingress has moved to another class, or is no longer watched. The fleet's addresses are
	// removed from its status only once, because its new controller may publish the same addresses.
	stateReleased
)

// target is an Ingress as it was rendered, which can be older than the cached one.
type target struct {
	rendered *networkingv1.Ingress
	state    ingressState
	// correctVersion is the last resourceVersion that needed no write, or "".
	correctVersion string
}

// addressWriter keeps status.loadBalancer of each Ingress at its desired value.
type addressWriter struct {
	config  IngressConfig
	patcher patcher
	queue   workqueue.TypedRateLimitingInterface[cache.ObjectName]
	// last is the previous argument of update, which only one goroutine calls.
	last routes.StatusReport

	mu      sync.Mutex
	targets map[cache.ObjectName]target
	// addresses are the fleet's last known addresses. publishing is false if the newest report has
	// none. Served Ingresses then keep theirs, because DNS records may depend on them.
	addresses  addressList
	publishing bool
	// clusterIPs are those of the newest report. recentClusterIPs also has the earlier ones of this term, newest first.
	clusterIPs, recentClusterIPs addressList
}

// update replaces the desired state and queues the Ingresses for which it has changed.
func (w *addressWriter) update(r routes.StatusReport) {
	clusterIPsChanged := !reflect.DeepEqual(r.ClusterIPs, w.last.ClusterIPs)
	sameIngresses := slices.Equal(r.Served, w.last.Served) && slices.Equal(r.Unserved, w.last.Unserved)
	if !clusterIPsChanged && sameIngresses && reflect.DeepEqual(r.Addresses, w.last.Addresses) {
		return
	}

	w.last = r
	targets := make(map[cache.ObjectName]target, len(r.Served))
	for _, i := range r.Served {
		targets[cache.MetaObjectToName(i)] = target{rendered: i, state: stateServed}
	}

	for _, i := range r.Unserved {
		targets[cache.MetaObjectToName(i)] = target{rendered: i, state: stateUnserved}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for name, before := range w.targets {
		if _, found := targets[name]; !found {
			targets[name] = target{rendered: before.rendered, state: stateReleased}
		}
	}

	addressesChanged := len(r.Addresses) > 0 && (!w.publishing || !reflect.DeepEqual(r.Addresses, w.addresses))
	wasPublishing := w.publishing
	w.publishing = len(r.Addresses) > 0
	if addressesChanged {
		w.addresses = r.Addresses
	}
	if clusterIPsChanged {
		w.clusterIPs = r.ClusterIPs
		recent := slices.Concat(r.ClusterIPs, w.recentClusterIPs)
		w.recentClusterIPs = recent[:min(len(recent), maxRecentClusterIPs)]
	}

	for name, t := range targets {
		before := w.targets[name]
		if addressesChanged || clusterIPsChanged || t.rendered != before.rendered || t.state != before.state {
			w.queue.Add(name)
		} else if wasPublishing == w.publishing {
			targets[name] = before
		}
	}

	w.targets = targets
}

// resync queues the Ingresses that have changed since they were correct, and are not waiting for a retry.
func (w *addressWriter) resync() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, t := range w.targets {
		isCorrect := t.correctVersion != "" && t.correctVersion == w.config.Version(name)
		if !isCorrect && w.queue.NumRequeues(name) == 0 {
			w.queue.Add(name)
		}
	}
}

func (w *addressWriter) sync(ctx context.Context, name cache.ObjectName) error {
	w.mu.Lock()
	t, found := w.targets[name]
	w.mu.Unlock()
	if !found {
		return nil
	}

	current, err := w.read(ctx, name, t.state)
	if err != nil {
		return err
	}

	synced := target{rendered: t.rendered, state: t.state}
	if current != nil {
		desired, changed := w.desiredAddresses(t, current)
		if !changed {
			synced.correctVersion = current.ResourceVersion
		} else if err := w.write(ctx, current, desired); err != nil {
			return err
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.targets[name] != t: // update has replaced it
	case t.state == stateReleased:
		delete(w.targets, name)
	default:
		w.targets[name] = synced
	}
	return nil
}

// read returns the newest revision of an Ingress, or nil if it was deleted or may no longer be read. A released Ingress
// that is not cached can still exist, for example in a namespace that was removed from spec.ingress.watch.namespaces.
func (w *addressWriter) read(ctx context.Context, name cache.ObjectName, state ingressState) (*networkingv1.Ingress, error) {
	if cached := w.config.Cached(name); cached != nil || state != stateReleased {
		return cached, nil
	}

	ctx, cancel := context.WithTimeout(ctx, WriteTimeout)
	defer cancel()
	current, err := w.config.Get(ctx, name)
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("reading the Ingress: %w", err)
	}
	return current, nil
}

// desiredAddresses returns the addresses that cached should have.
func (w *addressWriter) desiredAddresses(t target, cached *networkingv1.Ingress) (desired addressList, changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	current := cached.Status.LoadBalancer.Ingress
	switch {
	case cached.UID != t.rendered.UID:
		return nil, false
	case t.state != stateReleased && parse.ClassOf(cached) != parse.ClassOf(t.rendered):
		return nil, false // the Ingress may belong to another controller now, which the next report will show
	case t.state == stateServed && w.publishing:
		return w.addresses, !reflect.DeepEqual(current, w.addresses)
	case t.state == stateServed:
		hasOtherAddress := len(withoutAddresses(current, w.recentClusterIPs)) > 0
		if hasOtherAddress || len(w.clusterIPs) == 0 {
			return nil, false
		}
		return w.clusterIPs, !reflect.DeepEqual(current, w.clusterIPs)
	}

	desired = withoutAddresses(current, slices.Concat(w.addresses, w.recentClusterIPs))
	return desired, len(desired) < len(current)
}

func withoutAddresses(all, removed addressList) addressList {
	return slices.DeleteFunc(slices.Clone(all), func(a networkingv1.IngressLoadBalancerIngress) bool {
		return slices.ContainsFunc(removed, func(b networkingv1.IngressLoadBalancerIngress) bool {
			return a.IP == b.IP && a.Hostname == b.Hostname
		})
	})
}

func (w *addressWriter) write(ctx context.Context, cached *networkingv1.Ingress, addresses addressList) error {
	status := map[string]any{"loadBalancer": map[string]any{"ingress": addresses}}
	return w.patcher.write(ctx, cached, status, func(ctx context.Context, patch []byte) error {
		return w.config.Patch(ctx, cache.MetaObjectToName(cached), patch)
	})
}
