package chart

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

const (
	apiserver  = "Deployment/holdfast-system/holdfast-apiserver"
	controller = "Deployment/edge/holdfast-controller"
	recovery   = "Deployment/edge/holdfast-recovery"
	proxy      = "Deployment/edge/proxy"
	template   = "HAProxyTemplateConfig/edge/edge"
	webhook    = "ValidatingWebhookConfiguration//holdfast-ingresses"

	pod       = " spec.template.spec."
	container = pod + "containers.0."
	settings  = " spec.ingress."
)

// check compares fields with the YAML in want. A key is an object's key, optionally followed by a
// space and a dotted path. An index of -1 selects the last element. Absent fields are null.
func check(t *testing.T, all objects, want map[string]string) {
	t.Helper()
	for field, text := range want {
		key, path, _ := strings.Cut(field, " ")
		var got, wanted any
		if object := all[key]; object != nil {
			got = object
		} else if path != "" {
			t.Errorf("%s is missing", key)
		}
		for step := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '.' }) {
			if list, ok := got.([]any); ok {
				i, err := strconv.Atoi(step)
				if err != nil || i >= len(list) {
					t.Fatalf("%s: no element %s in %v", field, step, list)
				}
				got = list[(i+len(list))%len(list)]
				continue
			}
			fields, _ := got.(map[string]any)
			got = fields[step]
		}
		if err := yaml.Unmarshal([]byte(text), &wanted); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(wanted, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", field, diff)
		}
	}
}

func TestChart_WorkloadValuesReachEveryPod(t *testing.T) {
	const values = `{mode: full, imageRegistry: example.org/, global: {imagePullSecrets: [{name: all}]}, %s: {
		image: {repository: r, tag: t, digest: "sha256:%064d", pullPolicy: Always}, imagePullSecrets: [{name: own}],
		resources: {requests: null, limits: {memory: 3Gi}}, nodeSelector: {pool: a}, tolerations: [{key: k, operator: Exists}],
		affinity: {podAntiAffinity: null, nodeAffinity: {x: z}}, topologySpreadConstraints: [{topologyKey: rack}], priorityClassName: high,
		podLabels: {a: b}, podAnnotations: {c: d}, deploymentLabels: {e: f}, deploymentAnnotations: {g: h},
		podSecurityContext: {runAsUser: null, fsGroup: null}, containerSecurityContext: {readOnlyRootFilesystem: false},
		extraArgs: [--extra], extraEnv: [{name: E, value: v}]}}`
	for workload, keys := range map[string][]string{
		"apiserver":  {apiserver},
		"controller": {controller},
		"proxy":      {proxy},
		"issuer":     {"Deployment/holdfast-system/holdfast-issuer", "Deployment/edge/holdfast-fleet-issuer", "Job/holdfast-system/holdfast-uninstall", "Job/holdfast-system/holdfast-setup"},
	} {
		t.Run(workload, func(t *testing.T) {
			t.Parallel()
			text := fmt.Sprintf(strings.ReplaceAll(values, "\t", " "), workload, 0)
			if workload == "issuer" { // Null removes only the keys that have a default.
				text = strings.NewReplacer(", fsGroup: null", "", "podAntiAffinity: null, ", "").Replace(text)
			}
			all := render(t, text)
			for _, key := range keys {
				check(t, all, map[string]string{
					key + container + "image":                                  fmt.Sprintf("example.org/r:t@sha256:%064d", 0),
					key + container + "imagePullPolicy":                        "Always",
					key + container + "resources":                              "{limits: {memory: 3Gi}}",
					key + container + "securityContext.readOnlyRootFilesystem": "false",
					key + container + "env.-1":                                 "{name: E, value: v}",
					key + pod + "imagePullSecrets":                             "[{name: all}, {name: own}]",
					key + pod + "nodeSelector":                                 "{pool: a, kubernetes.io/os: linux}",
					key + pod + "tolerations.-1":                               "{key: k, operator: Exists}",
					key + pod + "affinity":                                     "{nodeAffinity: {x: z}}",
					key + pod + "priorityClassName":                            "high",
					key + pod + "securityContext":                              "{runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}",
					key + " spec.template.metadata.labels.a":                   "b",
					key + " spec.template.metadata.annotations":                "{c: d}",
				})
				if strings.HasPrefix(key, "Job/") {
					if strings.Contains(fmt.Sprint(all[key]), "--extra") {
						t.Errorf("%s has the issuer's extraArgs", key)
					}
					continue
				}
				app := strings.Replace(key[strings.LastIndex(key, "/")+1:], "proxy", "holdfast-proxy", 1)
				check(t, all, map[string]string{
					key + container + "args.-1":             "--extra",
					key + pod + "topologySpreadConstraints": "[{topologyKey: rack, labelSelector: {matchLabels: {app.kubernetes.io/name: " + app + "}}}]",
					key + " metadata.labels":                "{e: f, app.kubernetes.io/name: " + app + "}",
					key + " metadata.annotations":           "{g: h}",
				})
			}
		})
	}
}

func TestChart_ValuesTakeEffect(t *testing.T) {
	for _, tc := range []struct {
		name, values string
		want         map[string]string
	}{
		{"agent", "proxy: {agent: {image: {tag: t}, extraArgs: [--extra], resources: {limits: {memory: 1Gi}}}}", map[string]string{
			proxy + pod + "containers.1.image":                   "holdfast-agent:t",
			proxy + pod + "containers.1.args.-1":                 "--extra",
			proxy + pod + "containers.1.resources.limits.memory": "1Gi",
			proxy + pod + "initContainers.0.image":               "holdfast-agent:t",
			proxy + pod + "initContainers.0.args":                "[--dir=/var/lib/holdfast]",
		}},
		{
			"a large fleet keeps higher and removed amounts of memory",
			"capacity: large\ncontroller: {resources: {limits: {memory: 4Gi}}}\nrecovery: {resources: {limits: {memory: 1G}}}\nproxy: {resources: {limits: null}}",
			map[string]string{
				controller + container + "resources":      "{requests: {cpu: 100m, memory: 1792Mi}, limits: {memory: 4Gi}}",
				controller + container + "env.1":          "{name: GOMEMLIMIT, value: 2048MiB}",
				recovery + container + "resources.limits": "{memory: 3072Mi}",
				proxy + container + "resources.limits":    "null",
			},
		},
		{"the API server grows with each large fleet", "capacity: large\nnamespaces: [a, b]", map[string]string{
			apiserver + container + "resources.limits.memory": "2560Mi",
		}},
		{"the first step of lowering the capacity", "capacity: large\nspec: {ingress: {limits: {capacity: Standard}}}", map[string]string{
			"HAProxyTemplateConfig/edge/edge spec.ingress.limits.capacity": "Standard",
			controller + container + "resources.limits.memory":             "3072Mi",
		}},
		{"GOMEMLIMIT follows the limit", "controller: {resources: {limits: {memory: 1.5Gi}}}\napiserver: {resources: {limits: null}}", map[string]string{
			controller + container + "env.1": "{name: GOMEMLIMIT, value: 768MiB}",
			apiserver + container + "env.0":  "{name: GOMEMLIMIT, value: 'off'}",
		}},
		{"extraEnv replaces a variable", "apiserver: {replicaCount: 1, extraEnv: [{name: GOMEMLIMIT, value: 1GiB}]}", map[string]string{
			apiserver + container + "env": "[{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}, {name: GOMEMLIMIT, value: 1GiB}]",
		}},
		{"host network", "apiserver: {hostNetwork: true, containerPort: 4443}", map[string]string{
			apiserver + pod + "hostNetwork":                                         "true",
			apiserver + container + "args.1":                                        "--secure-port=4443",
			apiserver + container + "ports.0.containerPort":                         "4443",
			apiserver + " spec.strategy.rollingUpdate":                              "{maxSurge: 0, maxUnavailable: 1}",
			"Service/holdfast-system/holdfast-apiserver spec.ports.0.port":          "443",
			"NetworkPolicy/holdfast-system/holdfast-apiserver spec.ingress.0.ports": "[{port: https}]",
		}},
		{"load balancer", "proxy: {service: {type: LoadBalancer, annotations: {a: b}, labels: {c: d}, externalTrafficPolicy: Local, loadBalancerClass: lb, loadBalancerSourceRanges: [192.0.2.0/24], nodePorts: {https: 30443}}}", map[string]string{
			"Service/edge/proxy metadata.annotations": "{a: b}",
			"Service/edge/proxy metadata.labels.c":    "d",
			"Service/edge/proxy spec": `{type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerClass: lb, loadBalancerSourceRanges: [192.0.2.0/24], selector: {app.kubernetes.io/name: holdfast-proxy},
 ports: [{name: http, port: 80, targetPort: http}, {name: https, port: 443, targetPort: https, nodePort: 30443}]}`,
		}},
		{"Service ports", "proxy: {service: {ports: {http: 8000, https: 4443}}}", map[string]string{
			"Service/edge/proxy spec.ports": "[{name: http, port: 8000, targetPort: http}, {name: https, port: 4443, targetPort: https}]",
		}},
		{"Service ports are missing from reused values", "proxy: {service: {ports: null}}", map[string]string{
			"Service/edge/proxy spec.ports": "[{name: http, port: 80, targetPort: http}, {name: https, port: 443, targetPort: https}]",
		}},
		{"autoscaler", "proxy: {autoscaling: {enabled: true, minReplicas: 3, maxReplicas: 7, targetCPUUtilizationPercentage: 60, behavior: {scaleDown: {selectPolicy: Disabled}}}}", map[string]string{
			proxy + " spec.replicas": "null",
			"HorizontalPodAutoscaler/edge/proxy spec": `{scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: proxy}, minReplicas: 3, maxReplicas: 7, behavior: {scaleDown: {selectPolicy: Disabled}},
 metrics: [{type: ContainerResource, containerResource: {name: cpu, container: haproxy, target: {type: Utilization, averageUtilization: 60}}}]}`,
		}},
		{"replicas and termination", "controller: {replicaCount: 0}\nproxy: {replicaCount: null, preStopSleepSeconds: 5, terminationGracePeriodSeconds: 90, nodeFailureTolerationSeconds: null}", map[string]string{
			controller + " spec.replicas":                         "0",
			proxy + " spec.replicas":                              "null",
			proxy + container + "lifecycle.preStop.sleep.seconds": "5",
			proxy + pod + "terminationGracePeriodSeconds":         "90",
			proxy + pod + "tolerations":                           "null",
		}},
		{"each fleet has its own class", "setupJob: {enabled: false}\nnamespaces: [a, '1']\ningress: {className: web, defaultClass: true}\napiserver: {extraNamespaces: [c]}", map[string]string{
			"IngressClass//web metadata.annotations":                               "{ingressclass.kubernetes.io/is-default-class: 'true'}",
			"IngressClass//web-1 metadata.annotations":                             "null",
			"HAProxyTemplateConfig/1/edge" + settings + "class":                    "web-1",
			"ClusterRoleBinding//holdfast-controller-ingress subjects.1.namespace": "'1'",
			apiserver + container + "args.-1":                                      "--namespaces=a,1,c",
		}},
		{"additional classes", "setupJob: {enabled: false}\nnamespaces: [a, b]\ningress: {additionalClassNames: [old], defaultClass: true}", map[string]string{
			"IngressClass//old metadata.annotations":                        "null",
			"IngressClass//old-b metadata.name":                             "old-b",
			"HAProxyTemplateConfig/b/edge" + settings + "additionalClasses": "[old-b]",
		}},
		{"fleets report on some namespaces", "namespaces: [a, b, c]\napiserver: {extraNamespaces: [d, e], servedRoutes: {watchRoutes: false, fleets: {b: [web, shop], c: [], d: ['*']}}}", map[string]string{
			apiserver + container + "args.-2":                 "--route-fleets=a,b=web,b=shop,d",
			"ClusterRole//holdfast-apiserver-ingresses rules": "[{apiGroups: [''], resources: [namespaces], verbs: [list, watch]}]",
		}},
		{"no ServedRoutes", "apiserver: {servedRoutes: {enabled: false}}", map[string]string{"ClusterRole//holdfast-apiserver-ingresses": "null", webhook: "null"}},
		{"no webhook", "apiserver: {webhook: {enabled: false}}", map[string]string{webhook: "null", apiserver + container + "args.-2": "--route-fleets=edge"}},
		{"values of a release without the webhook", "apiserver: {webhook: null}", map[string]string{webhook + " webhooks.0.failurePolicy": "Ignore"}},
		{"a second release has no webhook", "apiserver: {enabled: false}", map[string]string{webhook: "null"}},
		{"own template", "ingress: {enabled: false}", map[string]string{
			template: "null", "IngressClass//holdfast": "null", "ClusterRole//holdfast-controller-ingress": "null",
			"ClusterRoleBinding//holdfast-endpoints subjects.0.name": "holdfast-controller",
			"ClusterRoleBinding//holdfast-endpoints subjects.1.name": "holdfast-recovery",
		}},
		{"endpoints of some namespaces", "endpointNamespaces: [shop, '1']", map[string]string{
			"ClusterRoleBinding//holdfast-endpoints":              "null",
			"RoleBinding/shop/holdfast-endpoints subjects.0.name": "holdfast-controller",
			"RoleBinding/1/holdfast-endpoints subjects.1.name":    "holdfast-recovery",
			controller + container + "args.-1":                    "--endpoint-namespaces=shop,1",
			recovery + container + "args.-1":                      "--endpoint-namespaces=shop,1",
		}},
		{"recovery follows the controllers", "controller: {replicaCount: 0, image: {tag: t}, imagePullSecrets: [{name: own}], extraArgs: [--extra]}\nrecovery: {affinity: {}, resources: {limits: {memory: 2Gi}}}", map[string]string{
			recovery + " spec.replicas":                 "1",
			recovery + container + "image":              "holdfast-controller:t",
			recovery + container + "args.-1":            "--extra",
			recovery + container + "resources.limits":   "{memory: 2Gi}",
			recovery + pod + "imagePullSecrets":         "[{name: own}]",
			recovery + pod + "affinity":                 "null",
			controller + container + "resources.limits": "{memory: 1Gi}",
		}},
		{"no recovery controller", "recovery: {enabled: false}", map[string]string{
			recovery: "null", "Role/edge/holdfast-recovery": "null", "NetworkPolicy/edge/holdfast-recovery": "null",
			"ClusterRoleBinding//holdfast-endpoints subjects.-1.name": "holdfast-controller",
			"NetworkPolicy/edge/holdfast-proxy spec.ingress.0.from":   "[{podSelector: {matchLabels: {app.kubernetes.io/name: holdfast-controller}}}]",
		}},
		{"network policy peers", "networkPolicy: {metricsFrom: [], trafficFrom: [{ipBlock: {cidr: 192.0.2.0/24}}], apiserverEgress: [{}]}", map[string]string{
			"NetworkPolicy/edge/holdfast-proxy spec.ingress.1":             "{from: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{port: 8080}, {port: 8443}]}",
			"NetworkPolicy/edge/holdfast-proxy spec.ingress.-1":            "{ports: [{port: 8404}]}",
			"NetworkPolicy/holdfast-system/holdfast-apiserver spec.egress": "[{}]",
		}},
		{"no network policies", "networkPolicy: {enabled: false}", map[string]string{
			"NetworkPolicy/edge/holdfast-proxy": "null", "NetworkPolicy/edge/holdfast-fleet-issuer": "null", "NetworkPolicy/holdfast-system/holdfast-apiserver": "null",
		}},
		{"monitor labels", "monitoring: {enabled: true, additionalLabels: {release: p}, dashboardLabels: {folder: f}}\n" + fromMonitoring, map[string]string{
			"PodMonitor/holdfast-system/holdfast metadata.labels":                 "{release: p}",
			"PodMonitor/holdfast-system/holdfast-apiserver metadata.labels":       "{release: p}",
			"PrometheusRule/holdfast-system/holdfast metadata.labels":             "{release: p}",
			"ConfigMap/holdfast-system/holdfast-dashboard metadata.labels.folder": "f",
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			check(t, render(t, "mode: full\n"+tc.values), tc.want)
		})
	}
}

// A second release must not touch the first one's objects, even when it is uninstalled.
func TestChart_SecondFleetSharesNoObject(t *testing.T) {
	const common = fromMonitoring + "mode: full\nmonitoring: {enabled: true}\ngatewayAPI: {enabled: true}\nspec: {ingress: {gatewayAPI: {gateways: [a/b]}}}\n"
	for _, certificates := range []string{"certificates: issuer\n", "certificates: cert-manager\n"} {
		first := render(t, common+certificates)
		second := render(t, common+certificates+"namespaces: [b]\ningress: {className: b}\napiserver: {enabled: false, existingNamespace: first}")
		for _, key := range slices.Sorted(maps.Keys(second)) {
			if first[key] != nil {
				t.Errorf("both releases contain %s", key)
			}
		}
		check(t, second, map[string]string{"RoleBinding/b/holdfast-apiserver subjects.0.namespace": "first"})
	}
}

func TestChart_RejectsInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		"spec: {ingress: {limits: {capacity: Large}}}": "set capacity=large",
		"mode: some":                                             "schema",
		"namespaces: [Edge]":                                     "schema",
		"registry: example.org":                                  "schema",
		"apiserver: {replicaCount: 0}":                           "schema",
		"controller: {replicas: 3}":                              "schema",
		"proxy: {service: {typ: NodePort}}":                      "schema",
		"proxy: {agent: {image: {name: x}}}":                     "schema",
		"issuer: {podSecurityContext: {runAsUsr: 1}}":            "schema",
		"apiserver: {hostNetwork: true}":                         "the kubelet listens on 10250",
		"{mode: audit, apiserver: {enabled: false}}":             "needs mode=full",
		"proxy: {service: {externalTrafficPolicy: Local}}":       "LoadBalancer or NodePort",
		"proxy: {service: {ports: {http: 443}}}":                 "proxy.service.ports must differ",
		"apiserver: {ipFamily: IPv6}":                            "schema",
		"ingress: {extraContext: {hsts: x}}":                     "schema",
		"proxy: {maxConnections: 1}":                             "schema",
		"proxy: {preStopSleepSeconds: 60}":                       "must be greater",
		"proxy: {autoscaling: {enabled: true, minReplicas: 11}}": "must not be greater",
	} {
		t.Run(values, func(t *testing.T) {
			t.Parallel()
			if _, err := tryRender(t, values); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("error = %v, want %q", err, want)
			}
		})
	}
}
