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

	exit, out, errOut := runPlugin(t, plainIngress+objects, append([]string{"kubectl-retained", "preview", "-f", "-"}, args...)...)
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
		"public":            {objects: publishing + nginxBalancer("lb", betaPrefix+"aws-load-balancer-type: nlb", "")},
		"public scheme":     {objects: publishing + nginxBalancer("lb", betaPrefix+"aws-load-balancer-scheme: internet-facing", "loadBalancerClass: service.k8s.aws/nlb")},
		"not internal":      {objects: publishing + nginxBalancer("lb", betaPrefix+"azure-load-balancer-internal: 'false'", "")},
		"all addresses":     {objects: publishing + nginxBalancer("lb", "", "loadBalancerSourceRanges: [0.0.0.0/0]")},
		"DNS name":          {objects: publishing + nginxBalancer("lb", "external-dns.alpha.kubernetes.io/internal-hostname: a.example", "")},
		"status of Google":  {objects: publishing + nginxBalancer("lb", "service.kubernetes.io/firewall-rule: k8s2-a", "")},
		"second Service":    {objects: publishing + nginxBalancer("lb", "", "") + nginxBalancer("second", awsInternal, "")},
		"nothing published": {objects: labeled("") + internal, exit: 1},
		"other pods":        {objects: nginxController("") + internal, want: "its Service was not found"},
		"other namespace":   {objects: labeled("") + strings.Replace(internal, "namespace: old", "namespace: a", 1)},
		"no workload":       {objects: internal, exit: 1},
		"same ranges":       {objects: publishing + office, service: officeRange},
		"wider ranges":      {objects: publishing + office, service: "loadBalancerSourceRanges: [192.0.2.0/24, 0.0.0.0/1]", exit: 1},
		"overridden ranges": {
			objects: publishing + office, exit: 1, want: "differs in loadBalancerSourceRanges",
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
	if strings.Contains(values, "old") || strings.Contains(values, "192.0.2.1") {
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
