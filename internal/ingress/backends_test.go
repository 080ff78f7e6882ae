package ingress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
)

// Each case gives the spec of a Service and its EndpointSlices as YAML.
func TestDecide_BackendServers(t *testing.T) {
	number := func(n int32) networkingv1.ServiceBackendPort { return networkingv1.ServiceBackendPort{Number: n} }
	tests := []struct {
		name, service string
		slices        []string
		port          networkingv1.ServiceBackendPort
		want          string
	}{
		{"ready endpoints", "{ports: [{port: 80}]}", []string{`{ports: [{port: 8080}], endpoints: [{addresses: [10.0.0.2]}, {addresses: [10.0.0.1], conditions: {ready: true}}, {addresses: [10.0.0.3], conditions: {ready: false, serving: true}}]}`},
			number(80), "10.0.0.1:8080 10.0.0.2:8080"},
		{"serving endpoints if none is ready", "{ports: [{port: 80}]}", []string{`{ports: [{port: 8080}], endpoints: [{addresses: [10.0.0.1], conditions: {ready: false, serving: true, terminating: true}}, {addresses: [10.0.0.2], conditions: {ready: false}}]}`},
			number(80), "10.0.0.1:8080"},
		{"TCP port if TCP and UDP share the number", "{ports: [{name: quic, port: 443, protocol: UDP}, {name: tls, port: 443, protocol: TCP}]}",
			[]string{`{ports: [{name: quic, port: 9443, protocol: UDP}, {name: tls, port: 8443, protocol: TCP}], endpoints: [{addresses: [10.0.0.1]}]}`}, number(443), "10.0.0.1:8443"},
		{"UDP port is ignored", "{ports: [{port: 53, protocol: UDP}]}", []string{`{ports: [{port: 53, protocol: UDP}], endpoints: [{addresses: [10.0.0.1]}]}`}, number(53), ""},
		{"named port with different target ports", "{ports: [{name: http, port: 80}]}",
			[]string{`{ports: [{name: http, port: 8080}], endpoints: [{addresses: [10.0.0.1]}]}`, `{ports: [{name: http, port: 8081}], endpoints: [{addresses: [10.0.0.1]}]}`},
			networkingv1.ServiceBackendPort{Name: "http"}, "10.0.0.1:8080 10.0.0.1:8081"},
		{"spellings of one address are merged", "{ports: [{port: 80}]}",
			[]string{`{ports: [{port: 80}], endpoints: [{addresses: ["2001:db8::1"]}, {addresses: ["2001:DB8:0:0::1"]}, {addresses: ["::ffff:10.0.0.1"]}, {addresses: [10.0.0.1]}]}`}, number(80), "10.0.0.1:80 2001:db8::1:80"},
		{"address with a zone is ignored", "{ports: [{port: 80}]}", []string{`{ports: [{port: 80}], endpoints: [{addresses: ["fe80::1%eth0"]}, {addresses: [10.0.0.1]}]}`}, number(80), "10.0.0.1:80"},
		{"FQDN endpoints are ignored", "{ports: [{port: 80}]}", []string{`{addressType: FQDN, ports: [{port: 80}], endpoints: [{addresses: [a.example]}]}`}, number(80), ""},
		{"IP addresses in FQDN slices are ignored", "{ports: [{port: 80}]}", []string{`{addressType: FQDN, ports: [{port: 80}], endpoints: [{addresses: [127.0.0.1]}, {addresses: [169.254.169.254]}]}`}, number(80), ""},
		{"metadata services and disguised local addresses are ignored", "{ports: [{port: 80}]}", []string{`{ports: [{port: 80}], endpoints: [{addresses: [169.254.169.254]}, {addresses: ["fd00:ec2::254"]},
 {addresses: [100.100.100.200]}, {addresses: ["::ffff:168.63.129.16"]}, {addresses: [192.0.0.192]}, {addresses: ["fd20:ce::254"]}, {addresses: ["fd00:ec2::23"]}, {addresses: ["64:ff9b::169.254.169.254"]},
 {addresses: ["::ffff:127.0.0.1"]}, {addresses: ["::ffff:169.254.169.254"]}, {addresses: [0.0.0.0]}, {addresses: ["::"]}, {addresses: ["fe80::1"]}, {addresses: [224.0.0.1]}]}`}, number(80), ""},
		{"any port of a headless Service without ports", "{clusterIP: None}", []string{`{ports: [], endpoints: [{addresses: [10.0.0.1]}]}`}, number(9000), "10.0.0.1:9000"},
		{"pods without the named port are ignored", "{ports: [{name: http, port: 80, targetPort: http}]}", []string{`{ports: [], endpoints: [{addresses: [10.0.0.1]}]}`}, number(80), ""},
		{"appProtocol sets server options", "{ports: [{port: 80, appProtocol: kubernetes.io/h2c}]}", []string{`{ports: [{port: 80}], endpoints: [{addresses: [10.0.0.1]}]}`}, number(80), "10.0.0.1:80 proto h2 ws h1"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/one x.example/")
			in.Ingresses[0].Spec.Rules[0].HTTP.Paths[0].Backend.Service.Port = tc.port
			in.Services[0].Spec = corev1.ServiceSpec{}
			if err := yaml.UnmarshalStrict([]byte(tc.service), &in.Services[0].Spec); err != nil {
				t.Fatal(err)
			}
			var endpointSlices []*discoveryv1.EndpointSlice
			for _, text := range tc.slices {
				slice := &discoveryv1.EndpointSlice{}
				if err := yaml.UnmarshalStrict([]byte(text), slice); err != nil {
					t.Fatal(err)
				}
				slice.Namespace = "a"
				slice.Labels = map[string]string{discoveryv1.LabelServiceName: "web"}
				endpointSlices = append(endpointSlices, slice)
			}
			backend := decide(t, in, Options{}).Backends[0]
			got := backend.ServerOptions
			servers := addresses.Resolve(backend.Reference.Key, in.Services[0], endpointSlices, nil).Ready
			names := map[string]bool{}
			for i, s := range servers {
				got = append(got[:i:i], append([]string{fmt.Sprintf("%s:%d", s.Addr(), s.Port())}, got[i:]...)...)
				names[endpoints.ServerName(s)] = true
			}
			if diff := cmp.Diff(tc.want, strings.Join(got, " ")); diff != "" || len(names) != len(servers) {
				t.Errorf("got %d distinct server names; servers (-want +got):\n%s", len(names), diff)
			}
		})
	}
}

func TestDecide_SkipsResourceBackend(t *testing.T) {
	in := inputOf(t, "1 a/one x.example/ x.example/b")
	in.Ingresses[0].Spec.Rules[0].HTTP.Paths[0].Backend = networkingv1.IngressBackend{Resource: &corev1.TypedLocalObjectReference{APIGroup: ptr.To("x"), Kind: "Bucket", Name: "b"}}
	if diff := cmp.Diff("x.example/b/ a_web_80; BackendUnsupported a/one", summary(decide(t, in, Options{}))); diff != "" {
		t.Errorf("Decide() (-want +got):\n%s", diff)
	}
}

func TestDecide_SkipsBackendWithInvalidName(t *testing.T) {
	in := inputOf(t, "1 a/one x.example/a x.example/b x.example/c")
	in.Ingresses[0].Spec.Rules[0].HTTP.Paths[0].Backend.Service.Name = "web 80"
	in.Ingresses[0].Spec.Rules[1].HTTP.Paths[0].Backend.Service.Port = networkingv1.ServiceBackendPort{Name: "x\n"}
	if diff := cmp.Diff("x.example/c/ a_web_80; BackendUnsupported a/one; BackendUnsupported a/one", summary(decide(t, in, Options{}))); diff != "" {
		t.Errorf("Decide() (-want +got):\n%s", diff)
	}
}

// A tenant must not be able to name a Secret so that it gets the file name of another tenant's
// certificate.
func TestShorten_CannotCollideWithObjectName(t *testing.T) {
	long := shorten(strings.Repeat("n", 62) + "_" + strings.Repeat("s", 60))
	namespace, name, _ := strings.Cut(long, "_")
	if shorten(namespace+"_"+name) == long && len(validation.IsDNS1123Label(namespace)) == 0 && len(validation.IsDNS1123Subdomain(name)) == 0 {
		t.Errorf("Secret %s/%s collides with the shortened name %s", namespace, name, long)
	}
}
