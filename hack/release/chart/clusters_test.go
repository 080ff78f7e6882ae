package chart

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
)

const readinessGate = "namespaceLabels: {elbv2.k8s.aws/pod-readiness-gate-inject: enabled}\n"

// workloads decodes the objects that have a pod template.
func workloads(t *testing.T, all objects) map[string]appsv1.DeploymentSpec {
	t.Helper()
	found := map[string]appsv1.DeploymentSpec{}
	for key, object := range all {
		if spec, _ := object["spec"].(map[string]any); spec["template"] != nil {
			var decoded appsv1.DeploymentSpec
			text, _ := json.Marshal(spec)
			if err := json.Unmarshal(text, &decoded); err != nil {
				t.Fatalf("%s: %v", key, err)
			}
			found[key] = decoded
		}
	}
	if len(found) == 0 {
		t.Fatal("found no workload")
	}
	return found
}

func TestPods_SelectLinux(t *testing.T) {
	for source, all := range map[string]objects{
		"defaults":         render(t, ""),
		"cert-manager":     render(t, "{certificates: cert-manager, proxy: {kind: DaemonSet}}"),
		"no node selector": render(t, "{proxy: {nodeSelector: null}, controller: {nodeSelector: null}, apiserver: {nodeSelector: null}, issuer: {nodeSelector: null}}"),
		"demo":             kustomize(t, "/overlays/demo"),
	} {
		for key, spec := range workloads(t, all) {
			if got := spec.Template.Spec.NodeSelector["kubernetes.io/os"]; got != "linux" {
				t.Errorf("%s: %s selects the operating system %q, want linux", source, key, got)
			}
		}
	}
}

func TestChart_DefaultsRequestLittleMemory(t *testing.T) {
	const maxMiB = 1200
	var total int64
	for _, spec := range workloads(t, render(t, "setupJob: {enabled: false}")) {
		if spec.Replicas == nil { // a Job
			continue
		}
		for _, c := range spec.Template.Spec.Containers {
			total += int64(*spec.Replicas) * c.Resources.Requests.Memory().Value() >> 20
		}
	}
	if total == 0 || total > maxMiB {
		t.Errorf("the pods request %d MiB, want at most %d", total, maxMiB)
	}
}

func TestChart_MatchesDocumentedRequests(t *testing.T) {
	page, err := os.ReadFile("../../../docs/tasks/capacity.md")
	if err != nil {
		t.Fatal(err)
	}

	all := workloads(t, render(t, ""))
	for _, row := range []struct {
		value, workload string
		container       int
	}{{"proxy", proxy, 0}, {"proxy.agent", proxy, 1}, {"controller", controller, 0}, {"recovery", recovery, 0}, {"apiserver", apiserver, 0}} {
		request := all[row.workload].Template.Spec.Containers[row.container].Resources.Requests.Memory()
		if want := fmt.Sprintf("| `%s` | %s |", row.value, request); !strings.Contains(string(page), want) {
			t.Errorf("capacity.md lacks %q", want)
		}
	}
}

func TestChart_DocumentedAWSValuesWaitForRegistration(t *testing.T) {
	blocks := yamlBlocks(t, "expose.md")
	values := blocks[slices.IndexFunc(blocks, func(block string) bool { return strings.Contains(block, "nlb-target-type: ip") })]

	check(t, render(t, values), map[string]string{
		"Namespace//edge metadata.labels":                          "{elbv2.k8s.aws/pod-readiness-gate-inject: enabled}",
		"Service/edge/proxy spec.externalTrafficPolicy":            "Local",
		proxy + " spec.strategy.rollingUpdate.maxUnavailable":      "0",
		"Job/holdfast-system/holdfast-wait" + container + "args.0": "--timeout=900s",
	})
}

func TestChart_LabelsOnlyTheNamespacesOfFleets(t *testing.T) {
	const fleets = "namespaces: [a, holdfast-system]\n"
	for _, job := range []string{"setupJob: {enabled: true}", "setupJob: {enabled: false}"} {
		check(t, render(t, fleets+"namespaceLabels: {b: c}\n"+job), map[string]string{
			"Namespace//a metadata.labels":               "{b: c}",
			"Namespace//holdfast-system metadata.labels": "{b: c}",
			"Namespace//holdfast-log metadata.labels":    "null",
		})
	}

	// --reuse-values can lack the key.
	check(t, render(t, fleets+"namespaceLabels: null"), map[string]string{"Namespace//a metadata.labels": "null", "Namespace//holdfast-system": "null"})
}
