package routes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// parseIngress builds an Ingress from a line of the form "DAY NAMESPACE/NAME WORD...". DAY is its
// creation day. Each WORD is one of:
//
//	HOST/PATH             a Prefix path to port 80 of the Service web
//	=HOST/PATH            the same with pathType Exact
//	~HOST/PATH            the same with pathType ImplementationSpecific
//	default               a default backend, the Service fallback
//	tls:SECRET:HOST,HOST  an entry of spec.tls
func parseIngress(t testing.TB, line string) *networkingv1.Ingress {
	t.Helper()
	words := strings.Fields(line)
	var day int
	if _, err := fmt.Sscan(words[0], &day); err != nil {
		t.Fatal(err)
	}
	namespace, name, _ := strings.Cut(words[1], "/")
	out := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{
		Namespace: namespace, Name: name, CreationTimestamp: metav1.Date(2026, 1, day, 0, 0, 0, 0, time.UTC),
	}}
	out.Spec.IngressClassName = ptr.To("holdfast")
	backend := func(service string) networkingv1.IngressBackend {
		return networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: service, Port: networkingv1.ServiceBackendPort{Number: 80}}}
	}
	for _, word := range words[2:] {
		if word == "default" {
			out.Spec.DefaultBackend = ptr.To(backend("fallback"))
			continue
		}
		if entry, ok := strings.CutPrefix(word, "tls:"); ok {
			secret, hosts, _ := strings.Cut(entry, ":")
			tls := networkingv1.IngressTLS{SecretName: secret}
			if hosts != "" {
				tls.Hosts = strings.Split(hosts, ",")
			}
			out.Spec.TLS = append(out.Spec.TLS, tls)
			continue
		}
		kind := networkingv1.PathTypePrefix
		switch word[0] {
		case '=':
			kind = networkingv1.PathTypeExact
			word = word[1:]
		case '~':
			kind = networkingv1.PathTypeImplementationSpecific
			word = word[1:]
		}
		host, path, hasPath := strings.Cut(word, "/")
		// A host without a path is a rule without paths, which the certificate tests use.
		rule := networkingv1.IngressRule{Host: host, IngressRuleValue: networkingv1.IngressRuleValue{HTTP: &networkingv1.HTTPIngressRuleValue{}}}
		if hasPath {
			rule.HTTP.Paths = []networkingv1.HTTPIngressPath{{Path: "/" + path, PathType: &kind, Backend: backend("web")}}
		}
		out.Spec.Rules = append(out.Spec.Rules, rule)
	}
	return out
}

// inputOf builds an Input from semicolon-separated parseIngress lines, and adds the Services that
// they reference. A line that starts with "held" is a held Ingress.
func inputOf(t testing.TB, lines string) *Input {
	t.Helper()
	in := &Input{Now: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)}
	for line := range strings.SplitSeq(lines, ";") {
		line, held := strings.CutPrefix(strings.TrimSpace(line), "held ")
		parsed := parseIngress(t, line)
		if held {
			in.Held.Ingresses = append(in.Held.Ingresses, parsed)
		} else {
			in.Ingresses = append(in.Ingresses, parsed)
		}
		for _, name := range []string{"web", "fallback"} {
			in.Services = append(in.Services, &corev1.Service{
				ObjectMeta: metav1.ObjectMeta{Namespace: parsed.Namespace, Name: name}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
			})
		}
	}
	return in
}

// summary formats the routes, default backends, certificates and problem reasons of a Result on
// one line.
func summary(r *Result) string {
	var out []string
	for _, routes := range [][]rows.Path{r.Exact, r.Prefixes} {
		for _, route := range slices.SortedFunc(slices.Values(routes), func(a, b rows.Path) int { return strings.Compare(a.Match, b.Match) }) {
			out = append(out, route.Match+" "+route.Backend)
		}
	}
	for _, host := range r.Hosts {
		if host.Backend != "" {
			out = append(out, host.Name+" else "+host.Backend)
		}
	}
	for _, c := range r.Certificates {
		out = append(out, "certificate "+c.File+" for "+strings.Join(c.Filters, ","))
	}
	for _, p := range r.Problems {
		out = append(out, fmt.Sprintf("%s %s/%s", p.Reason, p.Namespace, p.Name))
	}
	return strings.Join(out, "; ")
}

// optionsOf returns the options for some fields of spec.ingress, without defaults.
func optionsOf(t testing.TB, fields string) parse.Options {
	t.Helper()
	var config v1alpha1.IngressConfig
	if err := yaml.UnmarshalStrict([]byte("{"+fields+"}"), &config); err != nil {
		t.Fatal(err)
	}
	options, err := parse.NewOptions(&config)
	if err != nil {
		t.Fatal(err)
	}
	return options
}

func decide(t *testing.T, in *Input, options parse.Options) *Result {
	t.Helper()
	options.Class = "holdfast"
	options, err := parse.NewOptions(&options.IngressConfig)
	if err != nil {
		t.Fatal(err)
	}

	result := (&Decider{Options: options}).Decide(in)
	checkRedaction(t, in, result)
	return result
}

func TestDecide_Paths(t *testing.T) {
	tests := []struct{ name, ingresses, want string }{
		{"an exact path and a prefix do not conflict", "1 a/one =x.example/a x.example/a", "x.example/a a_web_80; x.example/a/ a_web_80"},
		{"a trailing slash does not change a prefix", "1 a/one x.example/a/ x.example/a", "x.example/a/ a_web_80"},
		{"paths are percent-encoded", "1 a/one x.example/größe =x.example/a%2fb x.example/100%", "x.example/a/b a_web_80; x.example/100%25/ a_web_80; x.example/gr%C3%B6%C3%9Fe/ a_web_80"},
		{"a trailing /* means a prefix", "1 a/one ~x.example/* ~x.example/api/*", "x.example/ a_web_80; x.example/api/ a_web_80"},
		{"a regular expression is reported", "1 a/one ~x.example/v1(/|$)(.*) ~x.example/ok", "x.example/ok/ a_web_80; PathUnsupported a/one"},
		{"a regular expression in a Prefix path is reported, but parentheses are allowed", "1 a/one x.example/code(/|$)(.*) x.example/Foo_(bar)", "x.example/Foo_(bar)/ a_web_80; PathUnsupported a/one"},
		{"slashes and dot segments are normalized", "1 a/one ~x.example//a ~x.example/./b ~x.example/x/../c =x.example/d/", "x.example/d/ a_web_80; x.example/a/ a_web_80; x.example/b/ a_web_80; x.example/c/ a_web_80"},
		{"queries, fragments and patterns are reported", "1 a/one x.example/s?q=1 x.example/#/app x.example/u/{id} ~x.example/a/.+ x.example/ok",
			"x.example/ok/ a_web_80; PathUnsupported a/one; PathUnsupported a/one; PathUnsupported a/one; PathUnsupported a/one"},
		{"unreserved characters are decoded", "1 a/one x.example/%7ebob", "x.example/~bob/ a_web_80"},
		{"an overlong path is reported", "1 a/one x.example/" + strings.Repeat("x", urlpath.MaxBytes) + " x.example/ok", "x.example/ok/ a_web_80; PathUnsupported a/one"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, summary(decide(t, inputOf(t, tc.ingresses), parse.Options{}))); diff != "" {
				t.Errorf("Decide() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_IngressClass(t *testing.T) {
	isDefault := &networkingv1.IngressClass{ObjectMeta: metav1.ObjectMeta{Name: "holdfast", Annotations: map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"}}}
	other := isDefault.DeepCopy()
	other.Name = "other"
	tests := []struct {
		name       string
		class      *string
		annotation string
		classes    []*networkingv1.IngressClass
		want       bool
	}{
		{name: "matching class", class: ptr.To("holdfast"), want: true},
		{name: "another class", class: ptr.To("other"), classes: []*networkingv1.IngressClass{isDefault}},
		{name: "matching class annotation", annotation: "holdfast", want: true},
		{name: "the annotation overrides the field", annotation: "other", class: ptr.To("holdfast")},
		{name: "no class, and the served class is the default", classes: []*networkingv1.IngressClass{isDefault}, want: true},
		{name: "no class, and another class is the default", classes: []*networkingv1.IngressClass{other}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/one x.example/")
			in.Classes = tc.classes
			in.Ingresses[0].Spec.IngressClassName = tc.class
			if tc.annotation != "" {
				in.Ingresses[0].Annotations = map[string]string{"kubernetes.io/ingress.class": tc.annotation}
			}
			if got := len(decide(t, in, parse.Options{}).Prefixes) > 0; got != tc.want {
				t.Errorf("served = %t, want %t", got, tc.want)
			}
		})
	}
}

func TestDecide_IndependentOfOrderAndTime(t *testing.T) {
	in := inputOf(t, "1 a/one x.example/ *.x.example/ default; 1 b/two y.example/ x.example/; 2 b/three y.example/ default; 1 c/four z.example/ =z.example/a")
	want := summary(decide(t, in, parse.Options{}))
	for range 50 {
		rand.Shuffle(len(in.Ingresses), func(a, b int) { in.Ingresses[a], in.Ingresses[b] = in.Ingresses[b], in.Ingresses[a] })
		rand.Shuffle(len(in.Services), func(a, b int) { in.Services[a], in.Services[b] = in.Services[b], in.Services[a] })
		in.Now = in.Now.Add(24 * time.Hour)
		if diff := cmp.Diff(want, summary(decide(t, in, parse.Options{}))); diff != "" {
			t.Fatalf("Decide() (-first +again):\n%s", diff)
		}
	}
}

// numbered formats the numbers below count and joins the results.
func numbered(count int, format, separator string) string {
	words := make([]string, count)
	for i := range words {
		words[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(words, separator)
}

// Tools such as Argo CD wait for an address in the Ingress status. See jcmoraisjr/haproxy-ingress
// #1406 and argoproj/argo-cd #14607.
func TestDecide_PublishedAddresses(t *testing.T) {
	given := corev1.ServiceStatus{LoadBalancer: corev1.LoadBalancerStatus{Ingress: []corev1.LoadBalancerIngress{{IP: "192.0.2.1"}, {Hostname: "lb.example"}}}}
	tests := []struct {
		name    string
		spec    corev1.ServiceSpec
		status  corev1.ServiceStatus
		options parse.Options
		want    string
	}{
		{name: "load balancer addresses", spec: corev1.ServiceSpec{Type: "LoadBalancer", ClusterIPs: []string{"10.0.0.1"}}, status: given, want: "192.0.2.1 lb.example"},
		{name: "none while the load balancer is pending", spec: corev1.ServiceSpec{Type: "LoadBalancer", ClusterIPs: []string{"10.0.0.1"}}},
		{name: "external IPs", spec: corev1.ServiceSpec{Type: "ClusterIP", ClusterIPs: []string{"10.0.0.1"}, ExternalIPs: []string{"192.0.2.2"}}, want: "192.0.2.2"},
		{name: "none for a ClusterIP Service", spec: corev1.ServiceSpec{Type: "ClusterIP", ClusterIPs: []string{"10.0.0.1", "fd00::1"}}},
		{name: "none for a NodePort Service", spec: corev1.ServiceSpec{Type: "NodePort", ClusterIPs: []string{"10.0.0.1"}}},
		{name: "none for a headless Service", spec: corev1.ServiceSpec{Type: "ClusterIP", ClusterIP: "None", ClusterIPs: []string{"None"}}},
		{name: "publishAddresses overrides the Service", status: given, options: optionsOf(t, "publish: {addresses: [192.0.2.3, www.example]}"), want: "192.0.2.3 www.example"},
		{name: "missing Service", options: optionsOf(t, "publish: {service: {namespace: edge, name: other}}"), want: "ServiceNotFound edge/other"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if tc.options.PublishService.Name == "" {
				tc.options.Publish.Service = &v1alpha1.NamespacedReference{Namespace: "edge", Name: "proxy"}
			}
			service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "proxy"}, Spec: tc.spec, Status: tc.status}
			r := decide(t, &Input{Objects: Objects{Services: []*corev1.Service{service}}}, tc.options)
			got := summary(r)
			for i, at := range r.Addresses {
				if i > 0 {
					got += " "
				}
				got += at.IP + at.Hostname
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_ListsServedIngresses(t *testing.T) {
	in := inputOf(t, "2 a/late x.example/; 1 b/early y.example/; 1 b/other z.example/; held 1 c/held c.example/")
	in.Ingresses[2].Spec.IngressClassName = nil
	got := ""
	for _, i := range decide(t, in, parse.Options{}).Served {
		got += fmt.Sprintf("%s/%s ", i.Namespace, i.Name)
	}
	if diff := cmp.Diff("b/early a/late ", got); diff != "" {
		t.Errorf("served (-want +got):\n%s", diff)
	}
}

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
			backend := decide(t, in, parse.Options{}).Backends[0]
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

func TestDecide_SkipsBackendWithInvalidName(t *testing.T) {
	in := inputOf(t, "1 a/one x.example/a x.example/b x.example/c")
	in.Ingresses[0].Spec.Rules[0].HTTP.Paths[0].Backend.Service.Name = "web 80"
	in.Ingresses[0].Spec.Rules[1].HTTP.Paths[0].Backend.Service.Port = networkingv1.ServiceBackendPort{Name: "x\n"}
	if diff := cmp.Diff("x.example/c/ a_web_80; BackendUnsupported a/one; BackendUnsupported a/one", summary(decide(t, in, parse.Options{}))); diff != "" {
		t.Errorf("Decide() (-want +got):\n%s", diff)
	}
}

// A tenant must not be able to name a Secret so that it gets the file name of another tenant's
// certificate.
func TestShorten_CannotCollideWithObjectName(t *testing.T) {
	long := model.Shorten(strings.Repeat("n", 62) + "_" + strings.Repeat("s", 60))
	namespace, name, _ := strings.Cut(long, "_")
	if model.Shorten(namespace+"_"+name) == long && len(validation.IsDNS1123Label(namespace)) == 0 && len(validation.IsDNS1123Subdomain(name)) == 0 {
		t.Errorf("Secret %s/%s collides with the shortened name %s", namespace, name, long)
	}
}
