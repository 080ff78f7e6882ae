package chart

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Values that the tests combine.
const (
	loadBalancer     = "proxy: {service: {type: LoadBalancer}}\n"
	proxyProtocol    = "spec: {ingress: {listeners: {proxyProtocol: true}}}\n"
	trustedProxies   = "spec: {ingress: {listeners: {trustedProxies: [10.0.0.0/24]}}}\n"
	customProtocol   = "spec: {haproxyConfig: {template: x}, templatingSettings: {extraContext: {ingress: {listeners: {proxyProtocol: true}}}}}\n"
	monitoring       = "monitoring: {enabled: true}\n"
	fromLoadBalancer = "networkPolicy: {trafficFrom: [{ipBlock: {cidr: 10.0.0.0/24}}]}\n"
	fromMonitoring   = "networkPolicy: {metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]}\n"
	noPolicies       = "networkPolicy: {enabled: false}\n"
	hostNetwork      = "proxy: {hostNetwork: true}\n"
)

func TestChart_DefaultsTrustNoTenant(t *testing.T) {
	const (
		trafficPolicy = "Service/edge/proxy spec.externalTrafficPolicy"
		rules         = "NetworkPolicy/edge/holdfast-proxy spec.ingress"
		pinPolicy     = "ValidatingAdmissionPolicyBinding//holdfast-pin"
		openPorts     = "{ports: [{port: 8080}, {port: 8443}, {port: 8404}]}"
	)
	for _, tc := range []struct{ name, values, path, want string }{
		{"a load balancer is Local", loadBalancer, trafficPolicy, "Local"},
		{"empty listener settings", loadBalancer + "spec: {ingress: {listeners: {proxyProtocol: false, trustedProxies: []}}}", trafficPolicy, "Local"},
		{"a template outside the chart", loadBalancer + "ingress: {enabled: false}", trafficPolicy, "Local"},
		{"a chosen traffic policy", "proxy: {service: {type: LoadBalancer, externalTrafficPolicy: Cluster}}\n" + fromLoadBalancer, trafficPolicy, "Cluster"},
		{"trusted proxies", "proxy: {service: {type: LoadBalancer, externalTrafficPolicy: Local}}\n" + trustedProxies, trafficPolicy, "Local"},
		{"node ports", "proxy: {service: {type: NodePort, externalTrafficPolicy: Cluster}}", trafficPolicy, "Cluster"},
		{"a cluster IP has no traffic policy", trustedProxies, trafficPolicy, "null"},

		{"PROXY protocol from anywhere", proxyProtocol + "networkPolicy: {trafficFrom: [{ipBlock: {cidr: 0.0.0.0/0}}]}", rules + ".1.from", "[{ipBlock: {cidr: 0.0.0.0/0}}]"},
		{"no NetworkPolicies need no peers", proxyProtocol + monitoring + noPolicies, "NetworkPolicy/edge/holdfast-proxy", "null"},
		{"the host's network needs no peers", proxyProtocol + monitoring + hostNetwork, rules + ".-1", openPorts},

		{"nobody reads metrics", "", rules + ".-1", openPorts},
		{"monitoring with a NetworkPolicy of the user's", monitoring + "networkPolicy: {metricsFrom: []}", rules + ".-1", openPorts},
		{"monitoring", monitoring + fromMonitoring, rules + ".-1.ports", "[{port: 8405}, {port: 9445}]"},

		{"patch is limited", "", pinPolicy + " spec.validationActions", "[Deny]"},
		{"audit mode leaves templates alone", "mode: audit", pinPolicy, "null"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			check(t, render(t, tc.values), map[string]string{tc.path: tc.want})
		})
	}
}

func TestChart_NamesTheValueThatProtectsTenants(t *testing.T) {
	for _, tc := range []struct{ name, values, want string }{
		{"Local could drop all clients", loadBalancer + fromLoadBalancer, "proxy.service.externalTrafficPolicy"},
		{"a load balancer with trusted proxies", loadBalancer + trustedProxies, "proxy.service.externalTrafficPolicy"},
		{"a load balancer with the PROXY protocol", loadBalancer + noPolicies + proxyProtocol, "proxy.service.externalTrafficPolicy"},
		{"a load balancer with a custom template", loadBalancer + noPolicies + customProtocol, "proxy.service.externalTrafficPolicy"},
		{"node ports", "proxy: {service: {type: NodePort}}", "proxy.service.externalTrafficPolicy"},
		{"external IPs", "proxy: {service: {externalIPs: [192.0.2.1]}}", "proxy.service.externalTrafficPolicy"},
		{"PROXY protocol", proxyProtocol, "networkPolicy.trafficFrom"},
		{"PROXY protocol in a custom template", customProtocol, "networkPolicy.trafficFrom"},
		{"monitoring", monitoring, "networkPolicy.metricsFrom"},
		{
			"metrics for any pod with a label",
			"networkPolicy: {metricsFrom: [{namespaceSelector: {}, podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}}]}",
			"networkPolicy.metricsFrom",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if _, err := tryRender(t, tc.values); err == nil || !strings.Contains(err.Error(), "set "+tc.want) {
				t.Errorf("error = %v, want advice to set %s", err, tc.want)
			}
		})
	}
}

func TestChart_AcceptsDocumentedValues(t *testing.T) {
	for _, page := range []string{"install.md", "customize.md", "expose.md", "monitoring.md"} {
		for _, values := range yamlBlocks(t, page) {
			if strings.HasPrefix(values, "patches:") {
				continue
			}
			t.Run(page, func(t *testing.T) {
				t.Parallel()
				render(t, values)
			})
		}
	}
}

func TestKustomize_DocumentedPatchesMatchTheChart(t *testing.T) {
	var patches string
	for _, block := range yamlBlocks(t, "expose.md") {
		if entries, found := strings.CutPrefix(block, "patches:\n"); found {
			patches += entries
		}
	}

	got := kustomize(t, "/overlays/full", "\npatches:\n", "\npatches:\n"+patches)
	want := render(t, "proxy: {service: {type: LoadBalancer, externalTrafficPolicy: Local}}\n"+fromLoadBalancer+readinessGate)
	dropHelmOnly(want)

	for _, key := range []string{"Service/edge/proxy", "NetworkPolicy/edge/holdfast-proxy", "Namespace//edge"} {
		if diff := cmp.Diff(want[key], got[key]); diff != "" {
			t.Errorf("%s (-Helm +kustomize):\n%s", key, diff)
		}
	}
}

// yamlBlocks returns the YAML examples of a task page.
func yamlBlocks(t *testing.T, page string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../../../docs/tasks/" + page)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no YAML example", page)
	}
	return blocks
}
