//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file has the scenarios that drain or stop a node. They run only on nodes that -nodes
// created: one for the control plane and the backend pod, and two workers.

const (
	controlPlaneLabel = "node-role.kubernetes.io/control-plane"

	// The limits for the time from the loss of a node until an added proxy serves.
	renderedLimit   = 60 * time.Second
	checkpointLimit = 90 * time.Second
	// viewsLimit is the limit for the time until the aggregated API responds again.
	viewsLimit = 90 * time.Second
	// rescheduledLimit is the limit for the time from a pod being Ready until it is served.
	rescheduledLimit = 10 * time.Second
)

// controlNode runs a command of the script that created the nodes. The script refuses other nodes.
func controlNode(command, node string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), setupLimit)
	defer cancel()
	_, err := owncluster.Output(exec.CommandContext(ctx, *nodeScript, append([]string{command, node}, args...)...))
	return err
}

func (s *scenario) requireOwnNodes() {
	s.t.Helper()
	if *nodeScript == "" {
		s.t.Skip("this scenario needs nodes that make e2e created")
	}
}

func (c *cluster) nodes(t *testing.T, selector string) []corev1.Node {
	t.Helper()
	list, err := c.core.Nodes().List(t.Context(), metav1.ListOptions{LabelSelector: selector})
	must(t, err)
	if len(list.Items) == 0 {
		t.Fatalf("no node matches %s", selector)
	}
	return list.Items
}

// spread puts one replica of each workload on each worker. Kubernetes does not move pods back to a
// node that was drained or lost.
func (s *scenario) spread() {
	s.t.Helper()
	for _, w := range workloads {
		if pods := s.awaitReplicas(w); pods[0].Spec.NodeName == pods[1].Spec.NodeName {
			must(s.t, s.core.Pods(w.namespace).Delete(s.t.Context(), pods[0].Name, metav1.DeleteOptions{}))
		}
	}
	for _, w := range workloads {
		if pods := s.awaitReplicas(w); pods[0].Spec.NodeName == pods[1].Spec.NodeName {
			s.t.Fatalf("both pods of %s run on node %s", w.deployment, pods[0].Spec.NodeName)
		}
	}
}

// leaderOf returns the pod of a workload that holds a Lease, and the other pod.
func (s *scenario) leaderOf(w workload, leaseName string) (leader, standby *corev1.Pod) {
	s.t.Helper()
	pods := s.awaitReplicas(w)
	owncluster.Eventually(s.t, "a pod of "+w.deployment+" leads", *waitLimit, func(ctx context.Context) error {
		holder, err := owncluster.LeaseHolder(ctx, s.leases, w.namespace, leaseName)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(pods, func(pod corev1.Pod) bool { return strings.HasPrefix(string(holder), pod.Name) })
		if i < 0 {
			return fmt.Errorf("the holder is %q", holder)
		}
		leader = &pods[i]
		standby = &pods[1-i]
		return nil
	})
	return leader, standby
}

// replaceStandby deletes the standby controller and waits for its replacement.
func (s *scenario) replaceStandby() {
	s.t.Helper()
	_, standby := s.leaderOf(controllerWorkload, leaderLease)
	must(s.t, s.core.Pods(fleetNamespace).Delete(s.t.Context(), standby.Name, metav1.DeleteOptions{}))
	s.spread()
}

// moveLeader makes a controller on the other worker lead. Both the standby and the leader's
// replacement can win the election, so the replacement is kept off the leader's node until then.
func (s *scenario) moveLeader(leader *corev1.Pod) {
	s.t.Helper()
	uncordon := sync.OnceFunc(func() { kubectl(s.t, "", "uncordon", leader.Spec.NodeName) })
	s.t.Cleanup(uncordon)
	kubectl(s.t, "", "cordon", leader.Spec.NodeName)
	must(s.t, s.core.Pods(fleetNamespace).Delete(s.t.Context(), leader.Name, metav1.DeleteOptions{}))
	s.leaderOf(controllerWorkload, leaderLease)
	uncordon()
	owncluster.Eventually(s.t, "the node is schedulable", *waitLimit, func(ctx context.Context) error {
		node, err := s.core.Nodes().Get(ctx, leader.Spec.NodeName, metav1.GetOptions{})
		if err == nil && len(node.Spec.Taints) > 0 {
			return fmt.Errorf("it has the taint %s", node.Spec.Taints[0].Key)
		}
		return err
	})
	s.replaceStandby()
}

// loseNode cuts a node's network and power, and returns the time of that. The returned function
// starts the node again. Kubernetes keeps reporting the node's pods as Ready for almost a minute,
// but the clients avoid them at once, like a load balancer with health checks.
func (s *scenario) loseNode(node string) (lost time.Time, boot func()) {
	s.t.Helper()
	s.stopTraffic()
	boot = sync.OnceFunc(func() {
		must(s.t, controlNode("boot", node))
		must(s.t, owncluster.Poll(context.Background(), "node "+node+" is back", setupLimit, func(ctx context.Context) error { return s.checkNodeIsBack(ctx, node) }))
		s.lostNode.Store(nil)
	})
	s.lostNode.Store(&node)
	lost = time.Now()
	must(s.t, controlNode("lose", node))
	s.t.Cleanup(boot)
	s.startTraffic()
	return lost, boot
}

// checkNodeIsBack returns an error unless a node is untainted and has removed its evicted pods.
func (c *cluster) checkNodeIsBack(ctx context.Context, name string) error {
	node, err := c.core.Nodes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if len(node.Spec.Taints) > 0 {
		return fmt.Errorf("it has the taint %s", node.Spec.Taints[0].Key)
	}
	pods, err := c.core.Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + name})
	if err != nil {
		return err
	}
	for i := range pods.Items {
		if pod := &pods.Items[i]; !owncluster.IsReady(pod) {
			return fmt.Errorf("pod %s is not Ready", pod.Name)
		}
	}
	return nil
}

// addProxyAfterLoss scales the proxies up, and waits until a new one serves all watched sites. It
// adds two, because the scheduler still considers the lost node healthy and assigns one to it.
func (s *scenario) addProxyAfterLoss(lost time.Time, limit time.Duration) {
	s.t.Helper()
	old, err := s.pods(s.t.Context(), proxySelector)
	must(s.t, err)
	must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas+2))
	served := s.await("an added proxy serves", func(ctx context.Context) error {
		proxies, err := s.readyPods(ctx, proxySelector)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(proxies, func(pod corev1.Pod) bool {
			return !slices.ContainsFunc(old, func(o corev1.Pod) bool { return o.UID == pod.UID })
		})
		if i < 0 {
			return errors.New("none is Ready")
		}
		for _, site := range s.traffic.watched() {
			if err := s.client.check(ctx, &proxies[i], site, 0); err != nil {
				return err
			}
		}
		return nil
	})
	if served {
		s.reportWithin(limit, time.Since(lost), "from the loss until an added proxy served")
	}
}

// reportWithin reports a duration, and fails the test if it exceeds the limit.
func (s *scenario) reportWithin(limit, took time.Duration, what string) {
	s.t.Helper()
	s.report("%.1f s %s", took.Seconds(), what)
	if took > limit {
		s.t.Errorf("%.1f s passed %s, want at most %s", took.Seconds(), what, limit)
	}
}

// removeAddedProxies scales the proxies back, and waits until the fleet's pods no longer change.
func (s *scenario) removeAddedProxies() {
	s.t.Helper()
	must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas))
	s.awaitRolledOut(proxyDeployment, controllerDeployment)
}

// awaitEviction waits until Kubernetes has begun to replace the proxies of a lost node.
func (s *scenario) awaitEviction(node string, lost time.Time) {
	s.t.Helper()
	if s.await("the proxies of the lost node are evicted", func(ctx context.Context) error {
		pods, err := s.pods(ctx, proxySelector)
		for _, pod := range pods {
			if pod.Spec.NodeName == node && pod.DeletionTimestamp == nil {
				return fmt.Errorf("%s is not terminating", pod.Name)
			}
		}
		return err
	}) {
		s.report("%.1f s from the loss until its proxies were evicted", time.Since(lost).Seconds())
	}
}

// watchViews reads a view twice a second. The returned function waits until that succeeds, and
// returns the time of the last failure.
func (s *scenario) watchViews() (lastFailure func() time.Time) {
	get := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		_, err := s.views.DeploymentIntents(fleetNamespace).Get(ctx, templateName, metav1.GetOptions{})
		return err
	}
	var failed time.Time
	stop := inBackground(s.t, func(ctx context.Context) {
		wait.UntilWithContext(ctx, func(ctx context.Context) {
			if get(ctx) != nil && ctx.Err() == nil {
				failed = time.Now()
			}
		}, 500*time.Millisecond)
	})
	return func() time.Time {
		s.await("the aggregated API responds", get)
		stop()
		return failed
	}
}

// deployApplication runs a real application on a node, and returns its site. Kubernetes replaces
// the pod as soon as it finds the node unreachable.
func (s *scenario) deployApplication(node string) *site {
	s.t.Helper()
	const name = "moving"
	backend, err := s.core.Pods(suiteNamespace).Get(s.t.Context(), "backend", metav1.GetOptions{})
	must(s.t, err)
	spec := backend.Spec
	labels := object{"app": name}
	spec.NodeName = ""
	spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnreachable, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: new(int64)}}
	spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{{
		Weight: 100, Preference: corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}}},
	}}}}
	metadata := object{"namespace": suiteNamespace, "name": name}
	s.put(deployments, object{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata,
		"spec": object{"selector": object{"matchLabels": labels}, "template": object{"metadata": object{"labels": labels}, "spec": spec}}}.String())
	s.put(services, object{"apiVersion": "v1", "kind": "Service", "metadata": metadata,
		"spec": object{"selector": labels, "ports": []object{{"port": servicePort, "targetPort": firstPort}}}}.String())
	moving := &site{name: name, app: &application{namespace: suiteNamespace, name: name, endpoints: []endpoint{{port: firstPort}}}}
	s.put(ingresses, moving.manifest())
	s.t.Cleanup(func() { kubectl(s.t, "", "-n", suiteNamespace, "delete", "ingress,service,deployment", name) })
	s.await("the application is served", s.served(moving))
	if err := s.checkReadyOn(s.t.Context(), moving, func(name string) bool { return name == node }); err != nil {
		s.t.Fatal(err)
	}
	return moving
}

// checkReadyOn returns an error unless a deployed application has a Ready pod on a matching node.
func (c *cluster) checkReadyOn(ctx context.Context, s *site, matches func(node string) bool) error {
	pods, err := owncluster.ListReadyPods(ctx, c.core, s.app.namespace, "app="+s.app.name)
	if err == nil && !slices.ContainsFunc(pods, func(pod corev1.Pod) bool { return matches(pod.Spec.NodeName) }) {
		return fmt.Errorf("%s has no Ready pod on the expected node", s.app.name)
	}
	return err
}

// The node of the leader is drained.
func nodeDrained(s *scenario) (repair func()) {
	s.requireOwnNodes()
	s.spread()
	shop := s.newSite(bystander, "shop")
	s.serve(shop)
	leader, _ := s.leaderOf(controllerWorkload, leaderLease)
	node := leader.Spec.NodeName
	must(s.t, controlNode("on", node, "true"))
	s.t.Cleanup(func() { kubectl(s.t, "", "uncordon", node) })
	s.underSlowRequests(node, func() { kubectl(s.t, "", "drain", node, "--ignore-daemonsets", "--delete-emptydir-data") })
	s.awaitRolledOut(proxyDeployment, controllerDeployment)
	return func() { s.rollOut(shop) }
}

// While the template is broken, a node is lost that runs the leader, a proxy, the active API server
// and an application. The new leader renders with the last known good template.
func nodeLost(s *scenario) (repair func()) {
	s.requireOwnNodes()
	s.spread()
	active, _ := s.leaderOf(apiServerWorkload, apiServerWorkload.deployment)
	node := active.Spec.NodeName
	if leader, _ := s.leaderOf(controllerWorkload, leaderLease); leader.Spec.NodeName != node {
		s.moveLeader(leader)
	}
	s.serve(s.newHTTPSSite(bystander, "shop"))
	moving := s.deployApplication(node)
	s.editTemplate(addTemplateError)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "noSuchValue")
	if leader, _ := s.leaderOf(controllerWorkload, leaderLease); leader.Spec.NodeName != node {
		s.t.Fatalf("the leader runs on %s, want %s", leader.Spec.NodeName, node)
	}

	lastFailure := s.watchViews()
	lost, boot := s.loseNode(node)
	s.addProxyAfterLoss(lost, renderedLimit)
	if s.await("the application is Ready on another node", func(ctx context.Context) error {
		return s.checkReadyOn(ctx, moving, func(name string) bool { return name != node })
	}) {
		ready := time.Now()
		s.report("%.1f s from the loss until the application was Ready again", ready.Sub(lost).Seconds())
		s.await("the application is served again", s.served(moving))
		s.reportWithin(rescheduledLimit, time.Since(ready), "from then until every proxy served it")
	}
	s.reportWithin(viewsLimit, max(lastFailure().Sub(lost), 0), "from the loss until the aggregated API responded again")
	s.awaitEviction(node, lost)
	s.moveApplication()
	boot()
	s.removeAddedProxies()
	return s.restoreTemplate
}

// The leader's node is lost and the new leader cannot render, so the added proxy starts from the
// checkpoint.
func nodeLostWhileRenderBlocked(s *scenario) (repair func()) {
	s.requireOwnNodes()
	s.spread()
	s.dependOnHTTPResource()
	s.editTemplate(s.unretainedHTTPResource, addTemplateError)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "noSuchValue")
	s.switchHTTPResource("off")
	s.replaceStandby() // the old standby has the HTTP resource cached and could still render
	leader, _ := s.leaderOf(controllerWorkload, leaderLease)

	lost, boot := s.loseNode(leader.Spec.NodeName)
	s.addProxyAfterLoss(lost, checkpointLimit)
	s.awaitGauge(renderBlocked)
	s.awaitGauge(checkpointActive)
	s.awaitVerdict(notRendering)
	s.moveApplication()
	s.switchHTTPResource("on")
	s.editTemplate(s.unretainedHTTPResource)
	s.awaitLiveEndpoints()
	boot()
	s.removeAddedProxies()
	return func() {}
}
