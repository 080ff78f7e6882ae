//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// No controller of either kind runs. A proxy keeps its configuration when its containers restart, but serves nothing
// after its node has rebooted, because an Ingress may have been deleted meanwhile. See kubernetes #53423.
func nodeRebooted(s *scenario) (repair func()) {
	s.requireOwnNodes()
	s.spread()
	shop := s.newHTTPSSite(bystander, "shop")
	s.serve(shop)
	deleted := s.newSite(tenant, "deleted")
	s.put(ingresses, deleted.manifest())
	s.awaitStatus(deleted, http.StatusOK)
	enforced := s.enforces(s.protectSites())
	s.await("the sites are protected", enforced)

	proxy := s.firstProxy()
	node := proxy.Spec.NodeName
	mount := fmt.Sprintf("%s/volumes/kubernetes.io~empty-dir/state tmpfs ", proxy.UID)
	if err := controlNode("on", node, "grep", "-qF", mount, "/proc/mounts"); err != nil {
		s.t.Errorf("the volume state is not a tmpfs: %v", err)
	}
	s.withoutSenders(func() {
		s.stopTraffic() // requests through the killed HAProxy would fail
		for _, container := range []string{"agent", "haproxy"} {
			awaitRestart := s.killContainer(proxy, container)
			awaitRestart()
			must(s.t, s.client.check(s.t.Context(), proxy, shop, shop.app.revision()))
			must(s.t, enforced(s.t.Context()))
		}

		must(s.t, controlNode("lose", node))
		lost := time.Now()
		s.remove(ingresses, tenant, deleted.name)
		must(s.t, controlNode("boot", node))
		proxy = s.awaitStartedAfter(proxy, lost)
		time.Sleep(reloadPause) // leaves HAProxy time to listen, and the kubelet time to probe it
		proxy = s.awaitStartedAfter(proxy, lost)
		if got, err := s.client.get(s.t.Context(), proxy, deleted, "/"); err == nil {
			s.t.Errorf("the rebooted proxy responds with %d for the deleted Ingress", got.Status)
		}
		if owncluster.IsReady(proxy) {
			s.t.Error("the rebooted proxy is Ready without a controller")
		}
		s.startTraffic()
	})
	s.await("the rebooted proxy serves again", func(ctx context.Context) error { return s.client.check(ctx, proxy, shop, shop.app.revision()) })
	s.await("node "+node+" is back", func(ctx context.Context) error { return s.checkNodeIsBack(ctx, node) })
	s.awaitNotServed(deleted)
	return func() {}
}

// awaitStartedAfter waits until all containers of a pod have started after the given time. It returns the pod's new state.
func (s *scenario) awaitStartedAfter(pod *corev1.Pod, after time.Time) *corev1.Pod {
	s.t.Helper()
	s.await("the containers of "+pod.Name+" run again", func(ctx context.Context) error {
		current, err := s.core.Pods(pod.Namespace).Get(ctx, pod.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		pod = current
		for _, c := range pod.Status.ContainerStatuses {
			if c.State.Running == nil || c.State.Running.StartedAt.Time.Before(after) {
				return errors.New(c.Name + " has not restarted")
			}
		}
		return nil
	})
	return pod
}
