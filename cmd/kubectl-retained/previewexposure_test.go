package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

const (
	betaPrefix  = "service.beta.kubernetes.io/"
	awsInternal = betaPrefix + "aws-load-balancer-internal: 'true'"
	officeRange = "loadBalancerSourceRanges: [192.0.2.0/24]"
	dualStack   = "ipFamilyPolicy: RequireDualStack, ipFamilies: [IPv6, IPv4]"

	toolAnnotations = "meta.helm.sh/release-name: a, kubectl.kubernetes.io/last-applied-configuration: proxy-protocol, argocd.argoproj.io/tracking-id: a, " +
		"kustomize.toolkit.fluxcd.io/prune: disabled, prometheus.io/scrape: 'true', external-dns.alpha.kubernetes.io/hostname: a.example"
	defaultFields = "clusterIP: 192.0.2.9, ipFamilies: [IPv4], ipFamilyPolicy: SingleStack, sessionAffinity: None, externalTrafficPolicy: Cluster, " +
		"internalTrafficPolicy: Cluster, allocateLoadBalancerNodePorts: true, ports: [{port: 80, nodePort: 30080}, {port: 443, nodePort: 30443}]"
)

// nginxBalancer returns a Service for the pods of ingress-nginx.
func nginxBalancer(name, annotations, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Service, metadata: {namespace: old, name: %s, annotations: {%s}}, "+
		"spec: {type: LoadBalancer, selector: {app.kubernetes.io/name: ingress-nginx}, %s}}\n", name, annotations, spec)
}

// previewWithValues runs a preview with a values file, or without one if values is empty.
func previewWithValues(t *testing.T, objects, values string, args ...string) (exit int, out string) {
	t.Helper()
	if values != "" {
		file := t.TempDir() + "/values.yaml"
		write(t, file, values)
		args = append(args, "--values", file)
	}

	exit, out, errOut := runPastBaseline(t, plainIngress+objects, append([]string{"kubectl-retained", "preview", "-f", "-"}, args...)...)
	return exit, out + errOut
}

func TestPreview_FailsUntilValuesRestrictLoadBalancer(t *testing.T) {
	for name, tc := range map[string]struct{ annotations, spec, carried string }{
		"source ranges":           {spec: officeRange, carried: "- 192.0.2.0/24"},
		"annotation for ranges":   {annotations: betaPrefix + "load-balancer-source-ranges: '192.0.2.0/24, 10.0.0.0/8'", carried: "- 10.0.0.0/8"},
		"AWS":                     {annotations: awsInternal},
		"AWS, old value":          {annotations: betaPrefix + "aws-load-balancer-internal: 0.0.0.0/0"},
		"AWS scheme and type":     {annotations: betaPrefix + "aws-load-balancer-scheme: internal, " + betaPrefix + "aws-load-balancer-type: external", carried: "type: external"},
		"AWS default of the type": {annotations: betaPrefix + "aws-load-balancer-type: external"},
		"AWS default of a class":  {spec: "loadBalancerClass: service.k8s.aws/nlb", carried: "service.k8s.aws/nlb"},
		"AWS security groups":     {annotations: betaPrefix + "aws-load-balancer-security-groups: sg-1"},
		"Azure":                   {annotations: betaPrefix + "azure-load-balancer-internal: 'true'"},
		"Azure service tags":      {annotations: betaPrefix + "azure-allowed-service-tags: AzureFrontDoor.Backend"},
		"Google":                  {annotations: "networking.gke.io/load-balancer-type: Internal"},
		"Google, old key":         {annotations: "cloud.google.com/load-balancer-type: Internal"},
		"Google class":            {spec: "loadBalancerClass: networking.gke.io/l4-regional-internal", carried: "l4-regional-internal"},
		"Alibaba":                 {annotations: betaPrefix + "alibaba-cloud-loadbalancer-address-type: intranet"},
		"Baidu":                   {annotations: betaPrefix + "cce-load-balancer-internal-vpc: 'true'"},
		"DigitalOcean":            {annotations: betaPrefix + "do-loadbalancer-network: INTERNAL"},
		"Hetzner":                 {annotations: "load-balancer.hetzner.cloud/disable-public-network: 'true'"},
		"Huawei":                  {annotations: `kubernetes.io/elb.autocreate: '{"type":"inner"}'`},
		"IBM":                     {annotations: "service.kubernetes.io/ibm-load-balancer-cloud-provider-ip-type: private"},
		"Linode":                  {annotations: betaPrefix + "linode-loadbalancer-firewall-id: '1'"},
		"MetalLB":                 {annotations: "metallb.io/address-pool: internal"},
		"OpenStack":               {annotations: betaPrefix + "openstack-internal-load-balancer: 'true'"},
		"Oracle":                  {annotations: "oci-network-load-balancer.oraclecloud.com/internal: 'true'"},
		"Scaleway":                {annotations: betaPrefix + "scw-loadbalancer-private: 'true'"},
		"Tencent":                 {annotations: "service.kubernetes.io/qcloud-loadbalancer-internal-subnetid: subnet-1"},
	} {
		t.Run(name, func(t *testing.T) {
			objects := nginxController("--publish-service=old/lb") + nginxBalancer("lb", tc.annotations, tc.spec)
			exit, out := previewWithValues(t, objects, "")
			if exit != 1 || !strings.Contains(out, "GlobalProtection: the Service old/lb") {
				t.Errorf("exit code = %d, want 1 and a finding:\n%s", exit, out)
			}

			_, values := previewWithValues(t, objects, "", "-o", "values")
			if tc.carried == "" {
				tc.carried, _, _ = strings.Cut(tc.annotations, " ")
			}
			clitest.WantText(t, values, tc.carried, "type: LoadBalancer")

			if exit, out := previewWithValues(t, objects, values); exit != 0 {
				t.Errorf("exit code = %d with the printed values:\n%s%s", exit, values, out)
			}
		})
	}
}

func TestPreview_ComparesExposure(t *testing.T) {
	labeled := func(flags string) string {
		return strings.Replace(nginxController(flags), "template: {", "template: {metadata: {labels: {app.kubernetes.io/name: ingress-nginx}}, ", 1)
	}
	publishing := labeled("--publish-service=old/lb")
	internal := nginxBalancer("lb", awsInternal, "")
	office := nginxBalancer("lb", "", officeRange)

	for name, tc := range map[string]struct {
		objects, service, want string
		exit                   int
	}{
		"public":                 {objects: publishing + nginxBalancer("lb", betaPrefix+"aws-load-balancer-type: nlb", ""), exit: 1, want: "LoadBalancer: "},
		"public scheme":          {objects: publishing + nginxBalancer("lb", betaPrefix+"aws-load-balancer-scheme: internet-facing", "loadBalancerClass: service.k8s.aws/nlb"), exit: 1, want: "LoadBalancer: "},
		"not internal":           {objects: publishing + nginxBalancer("lb", betaPrefix+"azure-load-balancer-internal: 'false'", ""), exit: 1, want: "LoadBalancer: "},
		"all addresses":          {objects: publishing + nginxBalancer("lb", "", "loadBalancerSourceRanges: [0.0.0.0/0]")},
		"DNS name":               {objects: publishing + nginxBalancer("lb", "external-dns.alpha.kubernetes.io/internal-hostname: a.example", "")},
		"status of Google":       {objects: publishing + nginxBalancer("lb", "service.kubernetes.io/firewall-rule: k8s2-a", ""), exit: 1, want: "LoadBalancer: "},
		"second Service":         {objects: publishing + nginxBalancer("lb", "", "") + nginxBalancer("second", awsInternal, ""), exit: 1, want: "a fleet of its own"},
		"second, public Service": {objects: publishing + office + nginxBalancer("second", "", ""), service: officeRange, exit: 1, want: "[service/old/second]"},
		"metrics Service":        {objects: publishing + nginxBalancer("lb", "", "") + strings.Replace(nginxBalancer("metrics", "a: b", ""), "LoadBalancer", "ClusterIP", 1)},
		"defaults and tools":     {objects: publishing + nginxBalancer("lb", toolAnnotations, defaultFields)},
		"chart's default policy": {objects: publishing + nginxBalancer("lb", "", "externalTrafficPolicy: Local"), service: "type: LoadBalancer"},
		"only one family":        {objects: publishing + nginxBalancer("lb", "", dualStack), service: "ipFamilies: [IPv6]", exit: 1, want: "sets ipFamilies"},
		"port of a TCP service": {
			objects: labeled("--tcp-services-configmap=old/tcp") + nginxBalancer("lb", "", "ports: [{port: 22}]") +
				strings.Replace(nginxConfigMap("'22': 'a/git:22'"), "ingress-nginx-controller", "tcp", 1),
			exit: 1, want: "Differences for the whole fleet: 1 ",
		},
		"nothing published": {objects: labeled("") + internal, exit: 1},
		"other pods":        {objects: nginxController("") + internal, want: "its Service was not found"},
		"other namespace":   {objects: labeled("") + strings.Replace(internal, "namespace: old", "namespace: a", 1)},
		"no workload":       {objects: internal, exit: 1},
		"same ranges":       {objects: publishing + office, service: officeRange},
		"wider ranges":      {objects: publishing + office, service: "loadBalancerSourceRanges: [192.0.2.0/24, 0.0.0.0/1]", exit: 1},
		"overridden ranges": {
			objects: publishing + office, exit: 1, want: "differ in loadBalancerSourceRanges",
			service: "loadBalancerSourceRanges: [0.0.0.0/1], annotations: {" + betaPrefix + "load-balancer-source-ranges: 192.0.2.0/24}",
		},
		"unrelated annotation": {objects: publishing + internal, service: "annotations: {a: b, " + awsInternal + "}"},
		"overriding scheme": {
			objects: publishing + internal, exit: 1, want: "aws-load-balancer-scheme",
			service: "annotations: {" + betaPrefix + "aws-load-balancer-scheme: internet-facing, " + awsInternal + "}",
		},
		"two restrictions": {objects: labeled("") + office + nginxBalancer("second", awsInternal, ""), service: officeRange, exit: 1, want: "a fleet of its own"},
	} {
		t.Run(name, func(t *testing.T) {
			values := ""
			if tc.service != "" {
				values = "proxy: {service: {" + tc.service + "}}"
			}

			exit, out := previewWithValues(t, tc.objects, values)
			if exit != tc.exit || !strings.Contains(out, tc.want) {
				t.Errorf("exit code = %d, want %d and %q:\n%s", exit, tc.exit, tc.want, out)
			}
		})
	}
}

func TestPreview_ValuesKeepClientAddressesButNotIdentityOfLoadBalancer(t *testing.T) {
	identity := betaPrefix + "aws-load-balancer-name: old, external-dns.alpha.kubernetes.io/hostname: old.example"
	service := nginxBalancer("lb", identity, "externalTrafficPolicy: Local, loadBalancerIP: 192.0.2.1")

	_, values := previewWithValues(t, nginxController("--publish-service=old/lb")+service, "", "-o", "values")

	clitest.WantText(t, values, "externalTrafficPolicy: Local", "type: LoadBalancer", "admits all clients")
	if _, settings, _ := strings.Cut(values, "\nproxy:"); strings.Contains(settings, "old") || strings.Contains(values, "192.0.2.1") {
		t.Errorf("the values would take over a name or an address:\n%s", values)
	}
}

// The preview cannot know the load balancer's addresses, and must not choose to admit everyone.
func TestPreview_ValuesAskForPeersOfProxyProtocol(t *testing.T) {
	for setting, want := range map[string]bool{"true": true, "false": false} {
		_, values := previewWithValues(t, nginxConfigMap("use-proxy-protocol: '"+setting+"'"), "", "-o", "values")

		if asks := strings.Contains(values, "networkPolicy.trafficFrom"); asks != want || strings.Contains(values, "trafficFrom:") {
			t.Errorf("use-proxy-protocol is %s: want a request for trafficFrom: %t, and no value:\n%s", setting, want, values)
		}
	}
}

func TestPreview_ValuesAdmitTrustedPeersOfProxyProtocol(t *testing.T) {
	for networks, want := range map[string][]string{
		"10.0.0.1/24, 2001:db8::1": {"trafficFrom:", "cidr: 10.0.0.0/24", "cidr: 2001:db8::1/128"},
		"10.0.0.0/24, 0.0.0.0/0":   {"# Required: "},
		"10.0.0.0/24, nonsense":    {"# Required: "},
	} {
		_, values := previewWithValues(t, nginxConfigMap("use-proxy-protocol: 'true', proxy-real-ip-cidr: '"+networks+"'"), "", "-o", "values")

		clitest.WantText(t, values, want...)
	}
}

func TestPreview_ValuesSetTrafficPolicyThatHelmRequires(t *testing.T) {
	const (
		copied   = "externalTrafficPolicy: Cluster"
		asked    = "until you set proxy.service.externalTrafficPolicy"
		trusting = "enable-real-ip: 'true', proxy-real-ip-cidr: 10.0.0.0/8"
	)
	plain := nginxBalancer("lb", "", "")
	for name, tc := range map[string]struct{ objects, given, want string }{
		"PROXY protocol":     {objects: nginxConfigMap("use-proxy-protocol: 'true'") + plain, want: copied},
		"trusted proxies":    {objects: plain, given: "spec: {ingress: {listeners: {trustedProxies: [10.0.0.0/8]}}}", want: copied},
		"Local":              {objects: nginxConfigMap(trusting) + nginxBalancer("lb", "", "externalTrafficPolicy: Local"), want: "externalTrafficPolicy: Local"},
		"no Service":         {objects: nginxConfigMap(trusting), want: asked},
		"unknown annotation": {objects: nginxConfigMap("use-proxy-protocol: 'true'") + nginxBalancer("lb", "a.example/b: c", ""), want: asked},
	} {
		t.Run(name, func(t *testing.T) {
			_, values := previewWithValues(t, tc.objects, tc.given, "-o", "values")

			clitest.WantText(t, values, tc.want)
			if warns := strings.Contains(values, "clients can appear as nodes"); warns != (tc.want == copied) {
				t.Errorf("the values warn of Cluster: %t\n%s", warns, values)
			}
		})
	}
}

func TestPreview_ValuesWaitUntilAWSHasRegisteredPods(t *testing.T) {
	for annotation, want := range map[string]bool{"nlb-target-type: ip": true, "type: nlb-ip": true, "nlb-target-type: instance": false} {
		_, values := previewWithValues(t, nginxBalancer("lb", betaPrefix+"aws-load-balancer-"+annotation, ""), "", "-o", "values")

		if got := strings.Contains(values, "namespaceLabels:\n  elbv2.k8s.aws/pod-readiness-gate-inject: enabled"); got != want {
			t.Errorf("%s: want the readiness gate: %t\n%s", annotation, want, values)
		}
	}
}

func TestPreview_ValuesCarrySettingsOfLoadBalancer(t *testing.T) {
	proxied := nginxConfigMap("use-proxy-protocol: 'true'")
	balancer := func(annotations, spec string) string { return nginxBalancer("lb", annotations, spec) }

	for name, tc := range map[string]struct{ objects, setting, carried string }{
		"AWS":             {proxied + balancer(betaPrefix+"aws-load-balancer-proxy-protocol: '*'", ""), "aws-load-balancer-proxy-protocol", "proxy-protocol: '*'"},
		"AWS attributes":  {proxied + balancer(betaPrefix+"aws-load-balancer-target-group-attributes: proxy_protocol_v2.enabled=true", ""), "attributes", "v2.enabled=true"},
		"Hetzner":         {proxied + balancer("load-balancer.hetzner.cloud/uses-proxyprotocol: 'true'", ""), "uses-proxyprotocol", "uses-proxyprotocol:"},
		"IBM":             {proxied + balancer("service.kubernetes.io/ibm-load-balancer-cloud-provider-enable-features: proxy-protocol", ""), "features", "features:"},
		"Oracle":          {proxied + balancer("oci-network-load-balancer.oraclecloud.com/is-ppv2-enabled: 'true'", ""), "is-ppv2-enabled", "ppv2-enabled:"},
		"no ConfigMap":    {balancer("loadbalancer.openstack.org/proxy-protocol: 'true'", ""), "proxy-protocol", "proxyProtocol: true"},
		"PROXY is off":    {balancer("loadbalancer.openstack.org/proxy-protocol: 'false'", ""), "proxy-protocol", "class: nginx\n    publish:"},
		"both families":   {balancer("", dualStack), "ipFamilies", "- IPv6\n    - IPv4\n    ipFamilyPolicy: RequireDualStack"},
		"only the policy": {balancer("", "ipFamilyPolicy: PreferDualStack"), "ipFamilies", "ipFamilyPolicy: PreferDualStack"},
		"only IPv6":       {balancer("", "ipFamilies: [IPv6]"), "ipFamilies", "- IPv6"},
		"second Service":  {balancer("", "") + nginxBalancer("v6", "", "ipFamilies: [IPv6]"), "ipFamilies", "ipFamilyPolicy: PreferDualStack"},
		"local traffic":   {balancer("", "externalTrafficPolicy: Local"), "externalTrafficPolicy", "externalTrafficPolicy: Local"},
		"default policy":  {balancer("", "loadBalancerClass: a.example/b"), "loadBalancerClass", "externalTrafficPolicy: Cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			exit, out := previewWithValues(t, tc.objects, "spec: {ingress: {listeners: {proxyProtocol: true}}}")
			if exit != 1 || !strings.Contains(out, tc.setting+"]") {
				t.Errorf("exit code = %d, want 1 and a finding for %s:\n%s", exit, tc.setting, out)
			}

			_, values := previewWithValues(t, tc.objects, "", "-o", "values")
			clitest.WantText(t, values, tc.carried, "type: LoadBalancer")

			if exit, out := previewWithValues(t, tc.objects, values); exit != 0 {
				t.Errorf("exit code = %d with the printed values:\n%s%s", exit, values, out)
			}
		})
	}
}

func TestPreview_FailsUntilOtherSettingsOfLoadBalancerAreCopiedOrAccepted(t *testing.T) {
	for setting, tc := range map[string]struct{ annotations, spec, copied string }{
		"loadBalancerIP":                {spec: "loadBalancerIP: 10.0.0.5", copied: "loadBalancerIP: 10.0.0.5"},
		"externalIPs":                   {spec: "externalIPs: [10.0.0.5]", copied: "externalIPs: [10.0.0.5]"},
		"ports/8080":                    {spec: "ports: [{port: 8080}]", copied: "ports: {http: 8080}"},
		"sessionAffinity":               {spec: "sessionAffinity: ClientIP"},
		"internalTrafficPolicy":         {spec: "internalTrafficPolicy: Local"},
		"allocateLoadBalancerNodePorts": {spec: "allocateLoadBalancerNodePorts: false"},
		"publishNotReadyAddresses":      {spec: "publishNotReadyAddresses: true"},
		"trafficDistribution":           {spec: "trafficDistribution: PreferClose"},
		"kubernetes.io/elb.id":          {annotations: "kubernetes.io/elb.id: hunter2"},
		"kubernetes.io/elb.autocreate":  {annotations: `kubernetes.io/elb.autocreate: '{"type":"inner","name":"hunter2"}'`},
		"a.example/internal-ip":         {annotations: "a.example/internal-ip: 10.0.0.5"},
		"a.example/balancer-name":       {annotations: "a.example/balancer-name: hunter2-proxy-protocol"},
		"a.example/empty":               {annotations: "a.example/empty: ''"},
		"nothelm.sh/unknown":            {annotations: "nothelm.sh/unknown: hunter2"},
	} {
		t.Run(setting, func(t *testing.T) {
			objects := nginxBalancer("lb", tc.annotations, tc.spec)
			_, values := previewWithValues(t, objects, "", "-o", "values")
			clitest.WantText(t, values, "# Differs: the Service old/lb sets "+setting)
			if strings.Contains(values, "hunter2") || strings.Contains(values, "10.0.0.5") || strings.Contains(values, "type: LoadBalancer") {
				t.Errorf("the values would take over a name or an address, or create a public load balancer:\n%s", values)
			}

			name := "service/old/lb:" + setting
			if exit, out := previewWithValues(t, objects, values, "--accept", "service/old/lb,GlobalSetting"); exit != 1 || !strings.Contains(out, "["+name+"]") {
				t.Errorf("exit code = %d with the printed values, want 1 and the name %s:\n%s", exit, name, out)
			}
			if exit, out := previewWithValues(t, objects, values, "--accept", name); exit != 0 {
				t.Errorf("exit code = %d after accepting:\n%s", exit, out)
			}

			if tc.annotations != "" {
				tc.copied = "annotations: {" + tc.annotations + "}"
			}
			if exit, out := previewWithValues(t, objects, "proxy: {service: {"+tc.copied+"}}"); exit != 0 && tc.copied != "" {
				t.Errorf("exit code = %d after copying:\n%s", exit, out)
			}
		})
	}
}
