package chart

import (
	"fmt"
	"strings"
	"testing"
)

const (
	daemonSet    = "DaemonSet/edge/proxy"
	proxyService = "Service/edge/proxy"
	proxyBudget  = "PodDisruptionBudget/edge/proxy"
	fleetIssuer  = "Deployment/edge/holdfast-fleet-issuer"
)

func TestChart_ProxyPlacementAndPorts(t *testing.T) {
	const stopFirst = "{rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}"
	for _, tc := range []struct {
		name, values string
		want         map[string]string
	}{
		{"DaemonSet", "proxy: {kind: DaemonSet, minReadySeconds: 7, nodeSelector: {pool: a}, deploymentAnnotations: {a: b}}", map[string]string{
			proxy:                                         "null",
			proxyBudget:                                   "null",
			daemonSet + " metadata.annotations":           "{a: b}",
			daemonSet + " spec.replicas":                  "null",
			daemonSet + " spec.minReadySeconds":           "7",
			daemonSet + " spec.updateStrategy":            "{rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}",
			daemonSet + pod + "nodeSelector":              "{pool: a, kubernetes.io/os: linux}",
			daemonSet + pod + "tolerations":               "null",
			daemonSet + pod + "topologySpreadConstraints": "null",
			daemonSet + pod + "containers.1.name":         "agent",
		}},
		{"DaemonSet with host ports", "proxy: {kind: DaemonSet, hostPorts: {http: 80, https: 443}}", map[string]string{
			daemonSet + " spec.updateStrategy": stopFirst,
			daemonSet + container + "ports": `[{name: http, containerPort: 8080, hostPort: 80}, {name: https, containerPort: 8443, hostPort: 443},
 {name: status, containerPort: 8404}, {name: metrics, containerPort: 8405}]`,
		}},
		{"Deployment with a host port", "proxy: {hostPorts: {https: 443}}", map[string]string{
			proxy + " spec.strategy":               stopFirst,
			proxy + container + "ports.0.hostPort": "null",
		}},
		{"host network", "proxy: {hostNetwork: true}", map[string]string{
			proxy + " spec.strategy":                           stopFirst,
			proxy + pod + "hostNetwork":                        "true",
			proxy + pod + "dnsPolicy":                          "ClusterFirstWithHostNet",
			proxy + pod + "containers.1.args.-1":               "--health-listen=127.0.0.1:9445",
			template + settings + "listeners.statusAddresses":  `["${POD_IP}"]`,
			template + settings + "listeners.metricsAddresses": "[127.0.0.1]",
		}},
		{"host network with monitoring", "proxy: {hostNetwork: true}\nmonitoring: {enabled: true}", map[string]string{
			proxy + pod + "containers.1.args.-1":               "--max-old-workers=8",
			template + settings + "listeners.metricsAddresses": `["${POD_IP}"]`,
		}},
		{"host network with monitoring but private metrics", "proxy: {hostNetwork: true, hostNetworkMetrics: false}\nmonitoring: {enabled: true}", map[string]string{
			template + settings + "listeners.metricsAddresses": "[127.0.0.1]",
		}},
		{"container ports", "proxy: {containerPorts: {http: 80, https: 443}}", map[string]string{
			proxy + container + "ports.0":                            "{name: http, containerPort: 80}",
			proxy + container + "ports.1":                            "{name: https, containerPort: 443}",
			template + settings + "listeners.httpPort":               "80",
			template + settings + "listeners.httpsPort":              "443",
			"NetworkPolicy/edge/holdfast-proxy spec.ingress.1.ports": "[{port: 80}, {port: 443}, {port: 8404}]",
		}},
		{"addresses", "proxy: {service: {type: LoadBalancer, loadBalancerIP: 192.0.2.1, ipFamilyPolicy: RequireDualStack, ipFamilies: [IPv6, IPv4]}}", map[string]string{
			proxyService + " spec.loadBalancerIP": "192.0.2.1",
			proxyService + " spec.ipFamilyPolicy": "RequireDualStack",
			proxyService + " spec.ipFamilies":     "[IPv6, IPv4]",
		}},
		{"external IPs", "proxy: {service: {externalIPs: [192.0.2.2], externalTrafficPolicy: Local}}", map[string]string{
			proxyService + " spec.externalIPs":           "[192.0.2.2]",
			proxyService + " spec.externalTrafficPolicy": "Local",
		}},
		{"strategies and budgets", `proxy: {updateStrategy: {rollingUpdate: {maxSurge: 50%}}, minReadySeconds: 3, podDisruptionBudget: {minAvailable: 75%}}
controller: {updateStrategy: {type: Recreate}, podDisruptionBudget: {maxUnavailable: 0}}`, map[string]string{
			proxy + " spec.strategy":                                           "{rollingUpdate: {maxSurge: 50%}}",
			proxy + " spec.minReadySeconds":                                    "3",
			proxyBudget + " spec.minAvailable":                                 "75%",
			proxyBudget + " spec.maxUnavailable":                               "null",
			controller + " spec.strategy":                                      "{type: Recreate}",
			"PodDisruptionBudget/edge/holdfast-controller spec.maxUnavailable": "0",
		}},
		{"no budgets", "proxy: {podDisruptionBudget: {enabled: false}}\ncontroller: {podDisruptionBudget: {enabled: false}}", map[string]string{
			proxyBudget: "null", "PodDisruptionBudget/edge/holdfast-controller": "null",
		}},
		{"error page", `spec: {ingress: {traffic: {errorPages: {404: " <p>{{ a }}\n---\n%[src]\n"}}}}`, map[string]string{
			template + settings + "traffic.errorPages": `{"404": " <p>{{ a }}\n---\n%[src]\n"}`,
		}},
		{"no fallback certificate", "spec: {ingress: {tls: {fallbackCertificate: {name: ''}}}}", map[string]string{
			template + settings + "tls.fallbackCertificate.name": "''",
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			check(t, render(t, "mode: full\n"+tc.values), tc.want)
		})
	}
}

func TestChart_ExtraVolumesReachTheirContainers(t *testing.T) {
	const extra = "extraVolumes: [{name: x, emptyDir: {}}], extraVolumeMounts: [{name: x, mountPath: /x}]"
	all := render(t, fmt.Sprintf(`{mode: full, controller: {%[1]s}, apiserver: {%[1]s}, issuer: {%[1]s},
 proxy: {%[1]s, agent: {extraVolumeMounts: [{name: x, mountPath: /agent}]}}}`, extra))
	for _, key := range []string{proxy, controller, apiserver, fleetIssuer} {
		check(t, all, map[string]string{
			key + pod + "volumes.-1":            "{name: x, emptyDir: {}}",
			key + container + "volumeMounts.-1": "{name: x, mountPath: /x}",
		})
	}
	check(t, all, map[string]string{
		proxy + pod + "containers.1.volumeMounts.-1":     "{name: x, mountPath: /agent}",
		proxy + pod + "initContainers.0.volumeMounts.-1": "{name: x, mountPath: /agent}",
	})
}

func TestChart_AuthRunsAsAnotherUserWherePossible(t *testing.T) {
	const restricted = "allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}"
	for values, user := range map[string]string{
		"auth: null":                                           ", runAsUser: 65533",
		"podSecurityContext: {runAsUser: 1000}":                ", runAsUser: 1001",
		"auth: {containerSecurityContext: {runAsUser: 7}}":     ", runAsUser: 7",
		"podSecurityContext: {runAsUser: null, fsGroup: null}": "",
	} {
		check(t, render(t, "{mode: full, proxy: {"+values+"}}"), map[string]string{proxy + pod + "containers.2.securityContext": "{" + restricted + user + "}"})
	}
}

// podOf returns an object's pod template, or nil.
func podOf(object map[string]any) map[string]any {
	spec, _ := object["spec"].(map[string]any)
	pod, _ := spec["template"].(map[string]any)
	return pod
}

func TestChart_CommonLabelsReachEveryObjectAndPod(t *testing.T) {
	const common = `mode: full
commonLabels: {team: edge, app.kubernetes.io/name: other}
monitoring: {enabled: true}
networkPolicy: {metricsFrom: [{ipBlock: {cidr: 192.0.2.0/24}}]}
apiserver: {auditLog: true}
`
	for _, values := range []string{"", "setupJob: {enabled: false}\nproxy: {kind: DaemonSet}", "certificates: cert-manager\nproxy: {autoscaling: {enabled: true}}"} {
		all := render(t, common+values)
		for key, object := range all {
			if object["kind"] == "CustomResourceDefinition" || object["kind"] == "Namespace" {
				continue
			}
			check(t, all, map[string]string{key + " metadata.labels.team": "edge"})
			if podOf(object) != nil {
				check(t, all, map[string]string{key + " spec.template.metadata.labels.team": "edge"})
			}
		}
		// Selectors are immutable, and must keep matching.
		check(t, all, map[string]string{
			controller + " spec.selector":                 "{matchLabels: {app.kubernetes.io/name: holdfast-controller}}",
			controller + " spec.template.metadata.labels": "{team: edge, app.kubernetes.io/name: holdfast-controller}",
			proxyService + " metadata.labels":             "{team: edge, app.kubernetes.io/name: holdfast-proxy}",
		})
	}
}

func TestChart_LoggingReachesEveryHoldfastProgram(t *testing.T) {
	for _, certificates := range []string{"issuer", "cert-manager"} {
		for key, object := range render(t, "mode: full\nlogging: {level: 3, format: json}\ncertificates: "+certificates) {
			spec, _ := podOf(object)["spec"].(map[string]any)
			for _, field := range []string{"initContainers", "containers"} {
				containers, _ := spec[field].([]any)
				for _, item := range containers {
					c := item.(map[string]any)
					if got := strings.Contains(fmt.Sprint(c["args"]), "--v=3 --logging-format=json"); got == (c["name"] == "haproxy") {
						t.Errorf("%s, container %s: args = %v", key, c["name"], c["args"])
					}
				}
			}
		}
	}
}

func TestChart_RejectsInvalidPlacementAndPorts(t *testing.T) {
	for values, want := range map[string]string{
		"proxy: {kind: StatefulSet}":                                                                  "schema",
		"proxy: {hostPorts: {status: 8404}}":                                                          "schema",
		"proxy: {podDisruptionBudget: {minAvailable: half}}":                                          "schema",
		"logging: {format: xml}":                                                                      "schema",
		"proxy: {kind: DaemonSet, autoscaling: {enabled: true}}":                                      "needs proxy.kind=Deployment",
		"proxy: {kind: DaemonSet, updateStrategy: {type: Recreate}}":                                  "does not support Recreate",
		"proxy: {updateStrategy: {type: OnDelete}}":                                                   "does not support OnDelete",
		"proxy: {hostNetwork: true, hostPorts: {http: 80}}":                                           "set proxy.containerPorts",
		"spec: {ingress: {listeners: {httpPort: 80}}}":                                                "set proxy.containerPorts",
		"namespaces: [a, b]\nspec: {templatingSettings: {extraContext: {ingress: {class: a}}}}":       "the same Ingresses",
		"proxy: {containerPorts: {http: 8404}}":                                                       "must differ",
		"proxy: {service: {loadBalancerIP: 192.0.2.1}}":                                               "needs proxy.service.type LoadBalancer",
		"proxy: {service: {ipFamilies: [IPv4, IPv6]}}":                                                "PreferDualStack",
		"namespaces: [a, b]\nproxy: {kind: DaemonSet, hostNetwork: true}":                             "cannot share the ports",
		"proxy: {kind: DaemonSet, hostNetwork: true, updateStrategy: {rollingUpdate: {maxSurge: 1}}}": "would never complete",
	} {
		t.Run(values, func(t *testing.T) {
			t.Parallel()
			if _, err := tryRender(t, "mode: full\n"+values); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("error = %v, want %q", err, want)
			}
		})
	}
}

// The cluster autoscaler does not remove a node whose pods have local storage.
func TestChart_NoPodHasLocalStorage(t *testing.T) {
	for key, object := range render(t, "") {
		for _, field := range []string{"spec", "template", "spec"} {
			object, _ = object[field].(map[string]any)
		}
		volumes, _ := object["volumes"].([]any)
		for _, entry := range volumes {
			volume, _ := entry.(map[string]any)
			emptyDir, isEmptyDir := volume["emptyDir"].(map[string]any)
			if volume["hostPath"] != nil || isEmptyDir && emptyDir["medium"] != "Memory" {
				t.Errorf("%s: the volume %s is on the node's disk", key, volume["name"])
			}
		}
	}
}
