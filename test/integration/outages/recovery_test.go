//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file has the steps for outages in which nothing can be rendered, so that new proxies must
// start from a checkpoint.

// checkRecoverable returns an error unless the aggregated API shows Recoverable=True for the
// DeploymentIntent and for a RetainedCheckpoint.
func (c *cluster) checkRecoverable(ctx context.Context) error {
	intent, err := c.views.DeploymentIntents(fleetNamespace).Get(ctx, templateName, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if found := owncluster.Condition(intent.Status.Conditions, views.ConditionRecoverable); found.Status != metav1.ConditionTrue {
		return fmt.Errorf("the DeploymentIntent has Recoverable=%s (%s)", found.Status, found.Reason)
	}
	list, err := c.views.RetainedCheckpoints(fleetNamespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for i := range list.Items {
		if meta.IsStatusConditionTrue(list.Items[i].Status.Conditions, views.ConditionRecoverable) {
			return nil
		}
	}
	return errors.New("no RetainedCheckpoint has Recoverable=True")
}

// awaitRecoverable waits until the views, and the gauge of the alert HAProxyRecoveryNotReady, say
// that a replacement pod would start.
func (s *scenario) awaitRecoverable() {
	s.t.Helper()
	s.await("the fleet is recoverable", func(ctx context.Context) error {
		metrics, err := s.controllerMetrics(ctx)
		if err != nil {
			return err
		}
		if metrics[recoveryReady] != 1 {
			return fmt.Errorf("%s is not 1", recoveryReady)
		}
		return s.checkRecoverable(ctx)
	})
}

// unretainedHTTPResource is a template edit. A controller that starts while the resource is off
// cannot render anything.
func (s *scenario) unretainedHTTPResource(spec *v1alpha1.HAProxyTemplateConfigSpec) {
	s.addHTTPResource(spec, new(false))
}

// dependOnHTTPResource applies unretainedHTTPResource and waits until the result is recoverable.
func (s *scenario) dependOnHTTPResource() {
	s.t.Helper()
	s.switchHTTPResource("on")
	s.editTemplate(s.unretainedHTTPResource)
	s.serve(&site{app: s.newApplication(s.t, bystander, "guarded"), name: "guarded", deniedPath: "/denied"})
	s.awaitRecoverable()
}

func (s *scenario) leaseHolder() owncluster.Holder {
	s.t.Helper()
	holder, err := owncluster.LeaseHolder(s.t.Context(), s.leases, fleetNamespace, leaderLease)
	must(s.t, err)
	return holder
}

// killPods deletes pods without letting them shut down. The development cluster kills the processes
// of a pod that is deleted without a grace period. A kubelet first sends them SIGTERM and waits 2 s,
// so they are frozen on their nodes beforehand.
func (s *scenario) killPods(selector string) {
	s.t.Helper()
	if *kubeContext != "" {
		s.requireOwnNodes()
		pods, err := s.readyPods(s.t.Context(), selector)
		must(s.t, err)
		for _, pod := range pods {
			for _, c := range pod.Status.ContainerStatuses {
				must(s.t, controlNode("on", pod.Spec.NodeName, "ctr", "-n", "k8s.io", "tasks", "kill", "--signal=SIGSTOP", strings.TrimPrefix(c.ContainerID, "containerd://")))
			}
		}
	}
	must(s.t, s.core.Pods(fleetNamespace).DeleteCollection(s.t.Context(),
		metav1.DeleteOptions{GracePeriodSeconds: new(int64)}, metav1.ListOptions{LabelSelector: selector}))
}

// killControllers kills the leader. It also kills the standby, which has the HTTP resources in
// memory.
func (s *scenario) killControllers() {
	s.t.Helper()
	leader := s.leaseHolder()
	s.killPods(controllerSelector)
	// A leader that had time to drain would release its Lease.
	time.Sleep(time.Second)
	if s.leaseHolder() != leader {
		s.t.Errorf("%s released its Lease, so it did not crash", leader)
	}
}

// servedRevisions returns the newest endpoint revision that any proxy serves for each watched site.
func (s *scenario) servedRevisions() map[*site]int {
	s.t.Helper()
	revisions := map[*site]int{}
	must(s.t, s.client.everyProxy(s.t.Context(), func(proxy *corev1.Pod) error {
		for _, site := range s.traffic.watched() {
			revision, err := s.client.servedRevision(s.t.Context(), proxy, site)
			if err != nil {
				return err
			}
			revisions[site] = max(revisions[site], revision)
		}
		return nil
	}))
	return revisions
}

// addProxy adds one proxy while rendering is blocked. See recoverProxies.
func (s *scenario) addProxy() bool {
	s.t.Helper()
	return s.recoverProxies(proxyReplicas+1, s.servedRevisions())
}

// recoverProxies scales the proxies up while rendering is blocked, and reports whether the new pods
// serve the intended endpoints: they must run the plan that the intent names, and must not respond
// from an endpoint that is older than the one in served.
func (s *scenario) recoverProxies(replicas int, served map[*site]int) bool {
	s.t.Helper()
	old, err := s.pods(s.t.Context(), proxySelector)
	must(s.t, err)
	must(s.t, s.scale(s.t.Context(), proxyDeployment, replicas))
	if !s.await("the new proxies are Ready", func(ctx context.Context) error { return s.checkRolledOut(ctx, proxyDeployment) }) {
		return false
	}
	return s.awaitGauge(renderBlocked) && s.awaitGauge(checkpointActive) && s.await("the new proxies serve the intended endpoints", func(ctx context.Context) error {
		added, err := s.readyPods(ctx, proxySelector)
		if err != nil {
			return err
		}
		added = slices.DeleteFunc(added, func(pod corev1.Pod) bool {
			return slices.ContainsFunc(old, func(o corev1.Pod) bool { return o.UID == pod.UID })
		})
		if len(added) == 0 {
			return errors.New("no new proxy is Ready")
		}
		for i := range added {
			for site, revision := range served {
				if err := s.client.check(ctx, &added[i], site, revision); err != nil {
					return err
				}
			}
			if err := s.checkAppliedIntent(ctx, &added[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// checkAppliedIntent returns an error unless the agent has applied the intended plan and no other.
// Requests cannot show this, because only the intent says which changes the last leader recorded.
func (c *cluster) checkAppliedIntent(ctx context.Context, proxy *corev1.Pod) error {
	intent, err := c.views.DeploymentIntents(fleetNamespace).Get(ctx, templateName, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if intent.Status.Intent == nil {
		return errors.New("no intent is recorded")
	}
	log, err := owncluster.Log(ctx, c.core, proxy, corev1.PodLogOptions{Container: "agent"})
	if err != nil {
		return err
	}
	// The rest of the message differs between releases.
	applies := slices.DeleteFunc(strings.Split(log, "\n"), func(line string) bool { return !strings.Contains(line, `"Applied `) })
	plan := intent.Status.Intent.PlanID
	if len(applies) == 0 || slices.ContainsFunc(applies, func(line string) bool { return !strings.Contains(line, plan) }) {
		return fmt.Errorf("%s logged the applies %q, want only plan %s", proxy.Name, applies, plan)
	}
	return nil
}

// addStuckProxy creates a proxy pod whose HAProxy container never starts. The returned function
// deletes it.
func (s *scenario) addStuckProxy() (remove func()) {
	s.t.Helper()
	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	stuck := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "proxy-stuck", Labels: proxies[0].Labels}, Spec: proxies[0].Spec}
	delete(stuck.Labels, "pod-template-hash") // keeps the ReplicaSet from adopting the pod
	stuck.Spec.NodeName = ""
	// The development cluster ignores images, so the container also needs a missing ConfigMap.
	haproxy := &stuck.Spec.Containers[0]
	haproxy.Image = "registry.invalid/haproxy:missing"
	haproxy.EnvFrom = []corev1.EnvFromSource{{ConfigMapRef: &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "missing"}}}}
	pods := s.core.Pods(fleetNamespace)
	_, err = pods.Create(s.t.Context(), stuck, metav1.CreateOptions{})
	must(s.t, err)
	remove = sync.OnceFunc(func() {
		if err := pods.Delete(context.Background(), stuck.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64)}); err != nil {
			s.t.Error(err)
		}
	})
	s.t.Cleanup(remove)
	s.await("the pod's HAProxy container is stuck", func(ctx context.Context) error {
		pod, err := pods.Get(ctx, stuck.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if waiting := owncluster.ContainerStatus(pod, haproxy.Name).State.Waiting; waiting != nil && waiting.Message != "" {
			return nil
		}
		return fmt.Errorf("the containers are %+v", pod.Status.ContainerStatuses)
	})
	return remove
}
