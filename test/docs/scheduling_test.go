package docs

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/agenttest"
)

// TestManifests_SetResourcesAndDisruptionBudgets checks that every container sets resource
// requests and a memory limit. A Deployment with several replicas must also have a
// PodDisruptionBudget, topology spread constraints and a PriorityClass.
func TestManifests_SetResourcesAndDisruptionBudgets(t *testing.T) {
	for _, overlay := range overlays(t) {
		all := buildOverlay(t, overlay)
		for _, o := range all {
			if o.Kind != "Deployment" || o.Metadata.Namespace == demoAppNamespace {
				continue
			}
			name := filepath.Base(overlay) + ": Deployment " + o.Metadata.Name
			pod := o.Spec.Template
			for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
				if c.Resources.Requests.Cpu().IsZero() || c.Resources.Requests.Memory().IsZero() || c.Resources.Limits.Memory().IsZero() {
					t.Errorf("%s, container %s: resources are %+v, want CPU and memory requests and a memory limit", name, c.Name, c.Resources)
				}
				if c.Lifecycle != nil && c.Lifecycle.PreStop.Sleep != nil && *pod.Spec.TerminationGracePeriodSeconds-c.Lifecycle.PreStop.Sleep.Seconds < 25 {
					t.Errorf("%s, container %s: the preStop delay leaves less than 25 s of the %d s grace period to drain connections", name, c.Name, *pod.Spec.TerminationGracePeriodSeconds)
				}
			}
			if o.Spec.Replicas < 2 {
				continue
			}
			label := pod.Labels["app.kubernetes.io/name"]
			if !slices.ContainsFunc(all, func(b object) bool {
				return b.Kind == "PodDisruptionBudget" && b.Metadata.Namespace == o.Metadata.Namespace && b.Spec.Selector.MatchLabels["app.kubernetes.io/name"] == label
			}) {
				t.Errorf("%s has no PodDisruptionBudget", name)
			}
			// The scheduler ignores all constraints for a node that lacks one of their labels, and only
			// the hostname label is on every node.
			if c := pod.Spec.TopologySpreadConstraints; len(c) != 1 || c[0].TopologyKey != corev1.LabelHostname || c[0].LabelSelector.MatchLabels["app.kubernetes.io/name"] != label {
				t.Errorf("%s has the topology spread constraints %v, want only one, for its own pods by hostname", name, c)
			}
			if a := pod.Spec.Affinity; a == nil || a.PodAntiAffinity == nil || !slices.ContainsFunc(a.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution, func(w corev1.WeightedPodAffinityTerm) bool {
				return w.PodAffinityTerm.TopologyKey == corev1.LabelTopologyZone && w.PodAffinityTerm.LabelSelector.MatchLabels["app.kubernetes.io/name"] == label
			}) {
				t.Errorf("%s does not prefer different zones", name)
			}
			if !slices.ContainsFunc(all, func(p object) bool { return p.Kind == "PriorityClass" && p.Metadata.Name == pod.Spec.PriorityClassName }) {
				t.Errorf("%s has PriorityClass %q, which the overlay does not define", name, pod.Spec.PriorityClassName)
			}
		}
	}
}

// TestManifests_RunTwoAPIServersByDefault checks the full overlay's replica count. While an
// aggregated API is down, tools that read the whole API fail.
//
// See argoproj/argo-cd#22757 and kyverno/kyverno#17216.
func TestManifests_RunTwoAPIServersByDefault(t *testing.T) {
	for _, o := range buildOverlay(t, "../../manifests/overlays/full") {
		if o.Kind == "Deployment" && o.Metadata.Name == "holdfast-apiserver" && o.Spec.Replicas != 2 {
			t.Errorf("%d API server replicas, want 2", o.Spec.Replicas)
		}
	}
}

// TestManifests_ProxyReadinessIgnoresAgent checks that a proxy pod stays Ready while its agent is
// busy, hung or unreachable. The agent's other probes must use exec, so that connections from
// other pods cannot make them fail.
func TestManifests_ProxyReadinessIgnoresAgent(t *testing.T) {
	pod := podOf(t, "proxy")
	i := slices.IndexFunc(pod.Containers, func(c corev1.Container) bool { return c.Name == "agent" })
	agent := pod.Containers[i]
	if agent.ReadinessProbe != nil || agent.StartupProbe.Exec == nil || agent.LivenessProbe.Exec == nil {
		t.Errorf("probes of the agent: readiness %v, startup %v, liveness %v; want none, exec and exec", agent.ReadinessProbe, agent.StartupProbe, agent.LivenessProbe)
	}
}

// A volume on disk would outlast a reboot, and the proxy would return with outdated routes and endpoints. See kubernetes #53423.
func TestManifests_ProxyStateIsInMemory(t *testing.T) {
	volumes := podOf(t, "proxy").Volumes
	state := volumes[slices.IndexFunc(volumes, func(v corev1.Volume) bool { return v.Name == "state" })].EmptyDir
	if state.Medium != corev1.StorageMediumMemory || state.SizeLimit != nil {
		t.Errorf("the volume state is %v, want the medium Memory and no sizeLimit", state)
	}
}

// TestOverload measures HAProxy's memory with this setting.
func TestManifests_ConfigureTheAllocatorAsTested(t *testing.T) {
	haproxy := podOf(t, "proxy").Containers[0]
	want := corev1.EnvVar{Name: "MALLOC_CONF", Value: agenttest.MallocConf}
	if !slices.Contains(haproxy.Env, want) {
		t.Errorf("the container %s lacks %s=%s", haproxy.Name, want.Name, want.Value)
	}
}

// TestManifests_ReplaceProxiesOfFailedNodes checks the proxies' tolerations. Kubernetes needs up to
// 55 s to report a lost node, and a replacement must serve within a minute. A node that is only not
// ready, as during a restart of its container runtime, still has working proxies.
func TestManifests_ReplaceProxiesOfFailedNodes(t *testing.T) {
	pod := podOf(t, "proxy")
	for taint, want := range map[string]bool{corev1.TaintNodeUnreachable: true, corev1.TaintNodeNotReady: false} {
		if got := slices.ContainsFunc(pod.Tolerations, func(c corev1.Toleration) bool {
			return c.Key == taint && c.Effect == corev1.TaintEffectNoExecute && c.TolerationSeconds != nil && *c.TolerationSeconds < 5
		}); got != want {
			t.Errorf("toleration of less than 5 s for %s: got %t, want %t", taint, got, want)
		}
	}
}

// TestManifests_APIServerUsesKubeletPort checks the port that the control plane connects to. The
// firewall of a private GKE cluster allows only 443 and 10250.
//
// See kubernetes-sigs/metrics-server#45.
func TestManifests_APIServerUsesKubeletPort(t *testing.T) {
	c := podOf(t, "holdfast-apiserver").Containers[0]
	if c.Ports[0].ContainerPort != 10250 || !slices.Contains(c.Args, "--secure-port=10250") {
		t.Errorf("ports are %v and arguments %v, want port 10250 in both", c.Ports, c.Args)
	}
}

// TestManifests_MatchDocumentedRequests compares the table of pods in install.md with the full overlay.
func TestManifests_MatchDocumentedRequests(t *testing.T) {
	var want []string
	var totalPods, totalMilliCPU, totalMiB int64
	for _, o := range buildOverlay(t, "../../manifests/overlays/full") {
		if o.Kind != "Deployment" {
			continue
		}
		var milliCPU, mib int64
		for _, c := range o.Spec.Template.Spec.Containers {
			milliCPU += c.Resources.Requests.Cpu().MilliValue()
			mib += c.Resources.Requests.Memory().Value() >> 20
		}
		pods := int64(o.Spec.Replicas)
		want = append(want, fmt.Sprintf("| `%s` | `%s` | %d | %dm | %dMi |", o.Metadata.Name, o.Metadata.Namespace, pods, milliCPU, mib))
		totalPods += pods
		totalMilliCPU += pods * milliCPU
		totalMiB += pods * mib
	}
	want = append(want, fmt.Sprintf("the %d pods request %dm of CPU and %dMi of memory", totalPods, totalMilliCPU, totalMiB))

	page := repositoryFile(t, "docs/tasks/install.md")
	for _, text := range want {
		if !strings.Contains(page, text) {
			t.Errorf("install.md does not contain %q", text)
		}
	}
}

// podOf returns the pod specification of a Deployment in the full overlay.
func podOf(t *testing.T, deployment string) corev1.PodSpec {
	t.Helper()
	all := buildOverlay(t, "../../manifests/overlays/full")
	i := slices.IndexFunc(all, func(o object) bool { return o.Kind == "Deployment" && o.Metadata.Name == deployment })
	if i < 0 {
		t.Fatalf("the overlay has no Deployment %s", deployment)
	}
	return all[i].Spec.Template.Spec
}
