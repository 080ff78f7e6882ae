package ingress

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// parseIngress builds an Ingress from a line of the form "DAY NAMESPACE/NAME WORD...". DAY is its
// creation day. Each WORD is one of:
//
//	HOST/PATH             a Prefix path to port 80 of the Service web
//	=HOST/PATH            the same with pathType Exact
//	~HOST/PATH            the same with pathType ImplementationSpecific
//	default               a default backend, the Service fallback
//	tls:SECRET:HOST,HOST  an entry of spec.tls
func parseIngress(t *testing.T, line string) *networkingv1.Ingress {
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
// they reference. A line that starts with "held" is an omitted Ingress.
func inputOf(t *testing.T, lines string) *Input {
	t.Helper()
	in := &Input{Now: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)}
	for line := range strings.SplitSeq(lines, ";") {
		line, held := strings.CutPrefix(strings.TrimSpace(line), "held ")
		parsed := parseIngress(t, line)
		if held {
			in.Omitted = append(in.Omitted, parsed)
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
	for _, routes := range [][]Route{r.Exact, r.Prefixes} {
		for _, route := range slices.SortedFunc(slices.Values(routes), func(a, b Route) int { return strings.Compare(a.Match, b.Match) }) {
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

func decide(t *testing.T, in *Input, options Options) *Result {
	t.Helper()
	options.Class = "holdfast"
	if err := options.Complete(); err != nil {
		t.Fatal(err)
	}
	return (&Decider{Options: options}).Decide(in)
}

func TestDecide_HostOwnership(t *testing.T) {
	tests := []struct {
		name, ingresses string
		options         Options
		want            string
	}{
		{name: "a host belongs to the namespace whose Ingress is older", ingresses: "2 b/two x.example/; 1 a/one x.example/",
			want: "x.example/ a_web_80; HostTaken b/two"},
		{name: "namespace names break a tie in age", ingresses: "1 b/one x.example/; 1 a/two x.example/",
			want: "x.example/ a_web_80; HostTaken b/one"},
		{name: "another namespace cannot add a path to an owned host", ingresses: "1 a/one x.example/shop; 2 b/two x.example/.well-known/acme-challenge/",
			want: "x.example/shop/ a_web_80; HostTaken b/two"},
		{name: "an owner may spread a host over several Ingresses", ingresses: "1 a/one x.example/; 3 a/two x.example/api",
			want: "x.example/ a_web_80; x.example/api/ a_web_80"},
		{name: "hosts are compared in canonical form", ingresses: "1 a/one X.example./; 2 b/two x.EXAMPLE/b",
			want: "x.example/ a_web_80; HostTaken b/two"},
		{name: "an exact host beats an older wildcard, whose owner is told", ingresses: "1 a/one *.x.example/; 2 b/two b.x.example/",
			want: "*.x.example/ a_web_80; b.x.example/ b_web_80; HostTaken a/one"},
		{name: "the owner of a wildcard cannot take an exact host back", ingresses: "1 a/one *.x.example/; 2 b/two b.x.example/; 3 a/three b.x.example/api default",
			want: "*.x.example/ a_web_80; b.x.example/ b_web_80; HostTaken a/one; HostTaken a/three"},
		{name: "hostOwners reserves the hosts below a wildcard", ingresses: "1 a/one *.x.example/; 2 b/two b.x.example/ c.x.example/",
			options: Options{HostOwners: map[string]string{"*.x.example": "a", "c.x.example": "b"}}, want: "*.x.example/ a_web_80; c.x.example/ b_web_80; HostTaken b/two"},
		{name: "a newer wildcard does not take over older hosts", ingresses: "1 b/one b.x.example/api; 2 a/two *.x.example/",
			want: "*.x.example/ a_web_80; b.x.example/api/ b_web_80; HostTaken a/two"},
		{name: "a wildcard covers one label", ingresses: "1 a/one *.x.example/; 2 b/two c.b.x.example/; 2 b/three x.example/",
			want: "*.x.example/ a_web_80; c.b.x.example/ b_web_80; x.example/ b_web_80"},
		{name: "an Ingress that is omitted keeps its hosts", ingresses: "held 1 a/one x.example/; 2 b/two x.example/; 3 b/three *.example/",
			want: "*.example/ b_web_80; HostTaken b/three; HostTaken b/two"},
		{name: "the next oldest Ingress takes over when the owner's is deleted", ingresses: "2 b/two x.example/; 3 c/three x.example/",
			want: "x.example/ b_web_80; HostTaken c/three"},
		{name: "hostOwners overrides age", ingresses: "1 a/one x.example/; 2 b/two x.example/",
			options: Options{HostOwners: map[string]string{"X.example": "b"}}, want: "x.example/ b_web_80; HostTaken a/one"},
		{name: "a wildcard in hostOwners overrides older hosts", ingresses: "1 a/one a.x.example/; 2 b/two b.x.example/",
			options: Options{HostOwners: map[string]string{"*.x.example": "b"}}, want: "b.x.example/ b_web_80; HostTaken a/one"},
		{name: "sharedHosts allows paths from other namespaces", ingresses: "1 a/one x.example/; 2 b/two x.example/b x.example/",
			options: Options{SharedHosts: []string{"x.example"}}, want: "x.example/ a_web_80; x.example/b/ b_web_80; PathTaken b/two"},
		{name: "the ACME challenge path of a shared host is reserved for its owner", ingresses: "1 a/one x.example/; 2 b/two x.example/.well-known/acme-challenge/t",
			options: Options{SharedHosts: []string{"x.example"}}, want: "x.example/ a_web_80; HostTaken b/two"},
		{name: "only the owner sets the default backend of a shared host", ingresses: "1 a/one x.example/; 2 b/two x.example/b default",
			options: Options{SharedHosts: []string{"*.example"}}, want: "x.example/ a_web_80; x.example/b/ b_web_80; PathTaken b/two"},
		{name: "a wildcard in sharedHosts shares the matching hosts", ingresses: "1 a/one *.x.example/; 2 b/two b.x.example/",
			options: Options{SharedHosts: []string{"*.x.example"}}, want: "*.x.example/ a_web_80; b.x.example/ b_web_80"},
		{name: "a default backend applies only to the hosts of its Ingress", ingresses: "1 a/one a.example/app default; 2 b/two b.example/api",
			want: "a.example/app/ a_web_80; b.example/api/ b_web_80; a.example else a_fallback_80"},
		{name: "a rule without paths leads to the default backend", ingresses: "1 a/one a.example default",
			want: "a.example else a_fallback_80"},
		{name: "rules without a host are rejected by default", ingresses: "1 a/one /x; 1 b/two default",
			want: "HostMissing a/one; HostMissing b/two"},
		{name: "hostlessNamespaces allows rules without a host", ingresses: "1 a/one /x; 1 a/two default",
			options: Options{HostlessNamespaces: []string{"a"}}, want: "*/x/ a_web_80; * else a_fallback_80"},
		{name: "the defaultBackend option overrides Ingresses without a host", ingresses: "1 a/two default",
			options: Options{HostlessNamespaces: []string{"a"}, DefaultBackend: ServicePort{Namespace: "a", Service: "web"}}, want: "* else a_web_0; PathTaken a/two; ServiceNotFound a/web"},
		{name: "an invalid host is skipped", ingresses: "1 a/one x.example:80/ *.*.example/ a_b/ ./ ok.example/",
			want: "ok.example/ a_web_80; HostInvalid a/one; HostInvalid a/one; HostInvalid a/one; HostInvalid a/one"},
		{name: "an internationalized host is converted to Punycode", ingresses: "1 a/one Bücher.example/",
			want: "xn--bcher-kva.example/ a_web_80"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, summary(decide(t, inputOf(t, tc.ingresses), tc.options))); diff != "" {
				t.Errorf("Decide() (-want +got):\n%s", diff)
			}
		})
	}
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
		{"an overlong path is reported", "1 a/one x.example/" + strings.Repeat("x", maxPathBytes) + " x.example/ok", "x.example/ok/ a_web_80; PathUnsupported a/one"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, summary(decide(t, inputOf(t, tc.ingresses), Options{}))); diff != "" {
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
			if got := len(decide(t, in, Options{}).Prefixes) > 0; got != tc.want {
				t.Errorf("served = %t, want %t", got, tc.want)
			}
		})
	}
}

// The input triggers each of the common messages once.
func TestDecide_ProblemMessages(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/ x.example/a tls:gone:x.example; 2 b/b x.example/ x.example/b y..example/ y.example/ ~y.example/.*; 3 b/c y.example/external y.example/ /; 4 b/d z.example tls::z.example")
	in.Ingresses[0].Annotations = map[string]string{"nginx.ingress.kubernetes.io/proxy-buffering": "8m", "note": "x"}
	in.Ingresses[0].Spec.Rules[0].HTTP.Paths[0].Backend.Service.Name = "absent"
	in.Ingresses[0].Spec.Rules[1].HTTP.Paths[0].Backend.Service.Port.Number = 8080
	in.Ingresses[2].Spec.Rules[0].HTTP.Paths[0].Backend.Service.Name = "external"
	in.Ingresses[2].Spec.Rules[1].HTTP.Paths[0].Backend.Service.Name = "fallback"
	in.Ingresses[3].Spec.Rules[0].HTTP = nil
	in.Services = append(in.Services, &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "b", Name: "external"}, Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName}})
	var got []string
	for _, p := range decide(t, in, Options{}).Problems {
		got = append(got, fmt.Sprintf("%s: %s: %s", p.Object, p.Reason, p.Message))
	}
	want := []string{
		`Ingress a/a: AnnotationIgnored: these annotations of Ingress a/a have no effect: nginx.ingress.kubernetes.io/proxy-buffering`,
		`Ingress a/a: SecretNotFound: Secret a/gone of type kubernetes.io/tls does not exist`,
		`Ingress a/a: ServiceNotFound: Service a/absent does not exist`,
		`Ingress a/a: ServiceNotFound: Service a/web has no TCP port 8080; its TCP ports are [80]`,
		`Ingress b/b: HostInvalid: spec.rules[2].host: "y..example" is not a valid DNS name; expected a name such as shop.example.org or *.example.org`,
		`Ingress b/b: HostTaken: host x.example belongs to namespace a, so this Ingress is ignored for that host`,
		`Ingress b/b: PathUnsupported: host y.example, path "/.*": the path looks like a regular expression; set the annotation nginx.ingress.kubernetes.io/use-regex to true, or use a prefix`,
		`Ingress b/c: BackendUnsupported: Service b/external is of type ExternalName; ask the operator to add this namespace to ingress.externalNames.namespaces`,
		`Ingress b/c: HostMissing: rules without a host are not allowed in namespace b; set a host, or add the namespace to hostlessNamespaces`,
		`Ingress b/c: PathTaken: host y.example, path "/": already used by Ingress b/b`,
		`Ingress b/d: PathUnsupported: host z.example: the rule has no paths and the Ingress has no defaultBackend`,
		`Ingress b/d: SecretNotFound: spec.tls[0] has no secretName, and no default certificate is configured`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
}

func TestDecide_IndependentOfOrderAndTime(t *testing.T) {
	in := inputOf(t, "1 a/one x.example/ *.x.example/ default; 1 b/two y.example/ x.example/; 2 b/three y.example/ default; 1 c/four z.example/ =z.example/a")
	want := summary(decide(t, in, Options{}))
	for range 50 {
		rand.Shuffle(len(in.Ingresses), func(a, b int) { in.Ingresses[a], in.Ingresses[b] = in.Ingresses[b], in.Ingresses[a] })
		rand.Shuffle(len(in.Services), func(a, b int) { in.Services[a], in.Services[b] = in.Services[b], in.Services[a] })
		in.Now = in.Now.Add(24 * time.Hour)
		if diff := cmp.Diff(want, summary(decide(t, in, Options{}))); diff != "" {
			t.Fatalf("Decide() (-first +again):\n%s", diff)
		}
	}
}
