package docs

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// object holds the fields of workloads, NetworkPolicies and RBAC objects that the tests inspect.
type object struct {
	Kind     string            `json:"kind"`
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Replicas int32                   `json:"replicas"`
		Template *corev1.PodTemplateSpec `json:"template"`
		Selector metav1.LabelSelector    `json:"selector"`
		// PodSelector and Ingress are NetworkPolicy fields.
		PodSelector metav1.LabelSelector                    `json:"podSelector"`
		Ingress     []networkingv1.NetworkPolicyIngressRule `json:"ingress"`
	} `json:"spec"`
	Rules    []rbacv1.PolicyRule `json:"rules"`
	Subjects []rbacv1.Subject    `json:"subjects"`
}

// builtOverlays has the output of kustomize by directory.
var builtOverlays sync.Map

// buildOverlay returns the objects that kustomize builds. It builds each directory only once, so it misses later edits.
func buildOverlay(t *testing.T, overlay string) []object {
	t.Helper()
	built, found := builtOverlays.Load(overlay)
	if !found {
		out, err := exec.CommandContext(t.Context(), kubectl(t), "kustomize", overlay).Output()
		if err != nil {
			t.Fatalf("building %s: %v", overlay, err)
		}

		built = string(out)
		builtOverlays.Store(overlay, built)
	}

	var all []object
	for text := range strings.SplitSeq(built.(string), "\n---\n") {
		if strings.Contains(text, "\nkind: HAProxyTemplateConfig\n") {
			continue // its spec.ingress is not that of a NetworkPolicy
		}
		var o object
		if err := yaml.Unmarshal([]byte(text), &o); err != nil {
			t.Fatalf("%s: %v\n%.300s", overlay, err, text)
		}
		all = append(all, o)
	}
	return all
}

// overlays returns the directories of all overlays.
func overlays(t *testing.T) []string {
	t.Helper()
	found, err := filepath.Glob("../../manifests/overlays/*/kustomization.yaml")
	if err != nil || len(found) < 3 {
		t.Fatalf("found the overlays %q, want at least 3: %v", found, err)
	}
	for i := range found {
		found[i] = filepath.Dir(found[i])
	}
	return found
}

// hardeningViolations lists the ways in which a pod has more privileges than it needs.
func hardeningViolations(pod *corev1.PodSpec) []string {
	var found []string
	podContext := pod.SecurityContext
	if podContext == nil {
		podContext = &corev1.PodSecurityContext{}
	}
	if pod.HostNetwork || pod.HostPID || pod.HostIPC {
		found = append(found, "the pod uses a host namespace")
	}
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		containerContext := c.SecurityContext
		if containerContext == nil {
			containerContext = &corev1.SecurityContext{}
		}
		profile := podContext.SeccompProfile
		if containerContext.SeccompProfile != nil {
			profile = containerContext.SeccompProfile
		}
		for problem, safe := range map[string]bool{
			"may run as root":                                 isTrue(containerContext.RunAsNonRoot) || containerContext.RunAsNonRoot == nil && isTrue(podContext.RunAsNonRoot),
			"may write its root file system":                  isTrue(containerContext.ReadOnlyRootFilesystem),
			"does not use the RuntimeDefault seccomp profile": profile != nil && profile.Type == corev1.SeccompProfileTypeRuntimeDefault,
			"may gain privileges":                             containerContext.AllowPrivilegeEscalation != nil && !*containerContext.AllowPrivilegeEscalation && !isTrue(containerContext.Privileged),
			"keeps capabilities":                              containerContext.Capabilities != nil && slices.Equal(containerContext.Capabilities.Drop, []corev1.Capability{"ALL"}) && len(containerContext.Capabilities.Add) == 0,
		} {
			if !safe {
				found = append(found, fmt.Sprintf("container %s %s", c.Name, problem))
			}
		}
	}
	slices.Sort(found)
	return found
}

func isTrue(b *bool) bool { return b != nil && *b }

// demoAppNamespace holds the demo's web applications. They stand in for a user's workloads and
// appear in no other overlay, so the checks skip them.
const demoAppNamespace = "web"

// TestManifests_PodsAreHardened checks every pod for the hardening that docs/design/threat-model.md promises.
func TestManifests_PodsAreHardened(t *testing.T) {
	seen := map[string]bool{}
	for _, overlay := range overlays(t) {
		all := buildOverlay(t, overlay)
		granted := map[string]bool{}
		for _, o := range all {
			for _, s := range o.Subjects {
				granted[s.Namespace+"/"+s.Name] = true
			}
		}
		for _, o := range all {
			if o.Spec.Template == nil || len(o.Spec.Template.Spec.Containers) == 0 || o.Metadata.Namespace == demoAppNamespace {
				continue
			}
			seen[o.Metadata.Name] = true
			pod := &o.Spec.Template.Spec
			found := hardeningViolations(pod)
			account := o.Metadata.Namespace + "/" + pod.ServiceAccountName
			if !granted[account] && (pod.AutomountServiceAccountToken == nil || *pod.AutomountServiceAccountToken) {
				found = append(found, "the pod mounts a token for ServiceAccount "+account+", which has no permissions")
			}
			for _, problem := range found {
				t.Errorf("%s: %s %s: %s", filepath.Base(overlay), o.Kind, o.Metadata.Name, problem)
			}
		}
	}
	for _, name := range []string{"holdfast-apiserver", "holdfast-controller", "holdfast-recovery", "holdfast-issuer", "holdfast-fleet-issuer", "proxy"} {
		if !seen[name] {
			t.Errorf("no overlay has the workload %s", name)
		}
	}
}

// TestManifests_RolesHaveNoWildcards checks that no RBAC rule contains "*".
func TestManifests_RolesHaveNoWildcards(t *testing.T) {
	rules := 0
	for _, overlay := range overlays(t) {
		for _, o := range buildOverlay(t, overlay) {
			for _, rule := range o.Rules {
				rules++
				if named := fmt.Sprint(rule.Verbs, rule.APIGroups, rule.Resources, rule.NonResourceURLs); regexp.MustCompile(`\*`).MatchString(named) {
					t.Errorf("%s: %s %s grants %s", filepath.Base(overlay), o.Kind, o.Metadata.Name, named)
				}
			}
		}
	}
	if rules < 10 {
		t.Errorf("only %d rules were found", rules)
	}
}

// TestManifests_NetworkPoliciesMatchContainerPorts checks that each NetworkPolicy opens exactly
// the ports that its pods listen on, except for the proxies' metrics.
func TestManifests_NetworkPoliciesMatchContainerPorts(t *testing.T) {
	policies := 0
	for _, overlay := range overlays(t) {
		all := buildOverlay(t, overlay)
		for _, policy := range all {
			if policy.Kind != "NetworkPolicy" {
				continue
			}
			policies++
			listening, named := portsOf(all, policy.Metadata.Namespace, policy.Spec.PodSelector.MatchLabels)
			if policy.Metadata.Name == "holdfast-proxy" {
				listening = slices.DeleteFunc(listening, func(port int32) bool { return port == 8405 || port == 9445 })
			}

			var open []int32
			for _, rule := range policy.Spec.Ingress {
				for _, port := range rule.Ports {
					number := port.Port.IntVal
					if port.Port.StrVal != "" {
						number = named[port.Port.StrVal]
					}
					open = append(open, number)
				}
			}
			slices.Sort(open)
			if !slices.Equal(open, listening) {
				t.Errorf("%s: policy %s opens %v, but the pods listen on %v", filepath.Base(overlay), policy.Metadata.Name, open, listening)
			}
		}
	}
	if policies < 4 {
		t.Errorf("only %d policies were found", policies)
	}
}

// portsOf returns the sorted container ports of the pods with the given labels, and the same ports
// by name.
func portsOf(all []object, namespace string, labels map[string]string) (ports []int32, named map[string]int32) {
	named = map[string]int32{}
	for _, o := range all {
		if o.Spec.Template == nil || o.Metadata.Namespace != namespace {
			continue
		}
		selected := true
		for key, value := range labels {
			selected = selected && o.Spec.Template.Labels[key] == value
		}
		if !selected {
			continue
		}
		for _, c := range slices.Concat(o.Spec.Template.Spec.InitContainers, o.Spec.Template.Spec.Containers) {
			for _, port := range c.Ports {
				ports = append(ports, port.ContainerPort)
				named[port.Name] = port.ContainerPort
			}
		}
	}
	slices.Sort(ports)
	return ports, named
}
