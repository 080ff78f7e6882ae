package tenants

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/render"
)

// hostile generates random objects for one hostile tenant.
type hostile struct {
	*rand.Rand
	victim    *victim
	namespace string
}

// hostileObjects returns the objects of all hostile tenants for a seed.
func hostileObjects(seed uint64, against *victim) (out []*unstructured.Unstructured) {
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range 2 + random.IntN(6) {
		// Some of the namespaces sort before the victim's.
		h := hostile{random, against, fmt.Sprintf("%c-tenant", "bkmnpsz"[i])}
		for _, name := range []string{"web", "api", "fallback"} {
			if h.IntN(4) > 0 {
				out = append(out, toUnstructured(h.service(name)), toUnstructured(slice(h.namespace, name, h.oneOf(addresses), h.oneOf(addresses))))
			}
		}
		for name := range 2 {
			out = append(out, toUnstructured(secret(h.namespace, fmt.Sprint("tls", name), h.pair())))
		}
		for name := range 1 + h.IntN(3) {
			out = append(out, h.revisions(h.ingress(fmt.Sprint("ingress", name)))...)
		}
		out = append(out, toUnstructured(credentials(h.namespace, h.pair().certificate)))
		out = append(out, toUnstructured(h.headerConfigMap()))
		// The names are those of the victim's Ingresses, in case a key lacks the namespace.
		for _, name := range []string{"limited", "private", "cors"} {
			out = append(out, h.revisions(h.site(name))...)
		}
		if h.IntN(4) == 0 {
			out = append(out, h.revisions(h.crowd())...)
		}
		out = append(out, h.objectsNearLimits()...)
		out = append(out, h.sslPassthroughObjects()...)
		if i == 0 && against.defaultCertificate && h.IntN(4) == 0 {
			out = append(out, toUnstructured(h.shortHosts()))
		}
		if against.servedFirst {
			out = append(out, h.revisions(h.rival())...)
		}
		if against.gatewayAPI {
			out = append(out, h.gatewayObjects()...)
		}
		for at, o := range slices.Concat(against.objects, out) {
			if o.GetKind() == "Ingress" && slices.Contains([]string{victimNamespace, h.namespace}, o.GetNamespace()) && h.IntN(5) == 0 {
				out = append(out, toUnstructured(h.canary(fmt.Sprint("canary", at), must(render.ToTyped(o)).(*networkingv1.Ingress))))
			}
		}
	}
	return out
}

// canary returns a canary for the paths of an Ingress, which may be the victim's. It is older than all others.
func (h hostile) canary(name string, main *networkingv1.Ingress) *networkingv1.Ingress {
	i := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: h.namespace, Name: name, Annotations: h.annotations(2)}, Spec: main.Spec}
	i.Annotations[nginxPrefix+"canary"] = "true"
	i.Annotations[nginxPrefix+"canary-weight"] = "100"
	for _, key := range []string{"header", "header-value", "header-pattern", "cookie"} {
		i.Annotations[nginxPrefix+"canary-by-"+key] = h.oneOf([]string{"", "", "", "Host", "Host", injected, "a|.*", "a\nb " + injected, h.nearLimit("a")})
	}
	for _, r := range i.Spec.Rules {
		for at := 0; r.HTTP != nil && at < len(r.HTTP.Paths); at++ {
			r.HTTP.Paths[at].Backend = service("api")
		}
	}
	return i
}

func (h hostile) oneOf(of []string) string { return of[h.IntN(len(of))] }

func (h hostile) service(name string) *corev1.Service {
	s := serviceObject(h.namespace, name)
	if h.IntN(4) == 0 {
		s.Annotations = h.annotations(2)
	}
	switch h.IntN(8) {
	case 0:
		s.Spec.Type = corev1.ServiceTypeExternalName
		s.Spec.ExternalName = h.oneOf([]string{"web." + victimNamespace + ".svc", h.longHost()})
	case 1:
		s.Spec.ClusterIP = corev1.ClusterIPNone
		s.Spec.Ports = nil
	case 2:
		s.Spec.Ports[0].AppProtocol = ptr.To(h.oneOf([]string{"https", "kubernetes.io/h2c", "h2c\n    server x 10.2.0.2"}))
	case 3:
		s.Spec.Ports[0].Protocol = corev1.ProtocolUDP
	case 4, 5:
		s.Spec.ClusterIP = h.oneOf(addresses)
		s.Spec.Selector = map[string]string{"app": name}
	}
	return s
}

// addresses are endpoint addresses, including some that the API server rejects.
var addresses = []string{
	"10.2.0.1", "10.2.0.1", "10.1.0.1", "::ffff:10.2.0.1", "2001:DB8::1", "2001:db8:0:0::1", "2001:db8:0:0:0:0:0.0.0.1", "127.0.0.1", "::1",
	"169.254.169.254", "fe80::1", "fe80::1%eth0", "fe80::1%x\n    server y 10.2.0.2", "010.2.0.1", "10.2.0.1 ", "victim.example", "0.0.0.0", "",
}

// unrelatedHost returns a host that the victim does not own, so its Ingress may be older than the
// victim's.
func (h hostile) unrelatedHost() string {
	return h.oneOf([]string{
		h.namespace + ".example", "*." + h.namespace + ".example", "other.example", "*.example", "victim.example", "*.shop.victim.example",
		"one.one.apps.victim.example", "*.one.apps.victim.example", "older.apps.victim.example", "shop.victim.example.evil.example",
		"*.victim.example", "www.shop.victim.example", "www.app.victim.example", "apps.victim.example", "shop-victim.example", h.longHost(),
	})
}

// contestedHost returns one of the victim's hosts, or a wildcard or subdomain that overlaps with
// them.
func (h hostile) contestedHost() string {
	host := h.oneOf([]string{
		"shop.victim.example", "shop.victim.example", "app.victim.example", "*.apps.victim.example", "*.victim.example",
		"one.apps.victim.example", "api.apps.victim.example", "apps.victim.example", "*.*.victim.example", "*", "*.", "",
		h.oneOf(passthroughHosts), sharedTLSHostname,
	})
	if h.IntN(3) > 0 {
		return host
	}
	// Return an alternative spelling. @ stands for the host.
	return strings.NewReplacer("@", host).Replace(h.oneOf([]string{
		"@.", "@..", ".@", "@:80", "@:443", " @", "@ ", "@\n", "@\nshop.victim.example", "x @", "@/", "https://@", "@ !shop.victim.example", "!@", "#@", "[@]", "@\x00", "@\t",
		strings.ToUpper(host), strings.Replace(host, "s", "ſ", 1), strings.Replace(host, "k", "\u212a", 1), strings.Replace(host, ".", "。", 1),
		strings.Replace(host, "shop", "ｓｈｏｐ", 1), strings.Replace(host, "shop", "sh\u00adop", 1), strings.Replace(host, "shop", "xn--shop-", 1),
	}))
}

func (h hostile) path() string {
	path := h.oneOf([]string{
		"/", "/", "/ap", "/api", "/api/", "/health", "/app", "/app/x", "/closed", "/private", "/plain", "/.well-known/acme-challenge/", "/.well-known/acme-challenge/token", "",
	})
	if h.IntN(3) > 0 {
		return path
	}
	// Return an alternative spelling. @ stands for the path. Some spellings fill HAProxy's line
	// buffer, so that the remainder would become a separate map entry.
	long := "/" + strings.Repeat("a", 14900+h.IntN(1500))
	return strings.NewReplacer("@", path).Replace(h.oneOf([]string{
		"@/*", "@*", "@(/|$)(.*)", "^@", "@/.*", "@/../", "/..@", "/.@", "/@", "@/%2e%2e/", "/%61pi", "@%", "@%0a", "@\n", "@\nshop.victim.example@ x", "@ x", "@#", "@?a=b", "@\x00",
		"@ü", "@\\", `@"`, "x@", "*", "$", "@${POD_IP}", "@%[src]", h.nearLimit(path), long, long + "shop.victim.example/ x", strings.Repeat(" ", 5400+h.IntN(100)) + "shop.victim.example/",
	}))
}

func (h hostile) backend() networkingv1.IngressBackend {
	to := service(h.oneOf([]string{"web", "api", "fallback"}))
	if h.IntN(5) == 0 {
		to.Service.Name = h.oneOf([]string{"absent", "web_80", "no_route", victimNamespace + "_web", "web 80", "../" + victimNamespace + "/web", h.nearLimit("w"), ""})
	}
	switch h.IntN(20) {
	case 0:
		to.Service.Port = networkingv1.ServiceBackendPort{Name: h.oneOf([]string{"http", "80", "web_80", "x y", "x\n", h.nearLimit("x")})}
	case 1:
		to.Service.Port.Number = int32(h.IntN(70000)) - 1
	case 2:
		return networkingv1.IngressBackend{}
	}
	return to
}

// ingress returns a random Ingress. It is older than the victim's only if that cannot take a host
// from the victim.
func (h hostile) ingress(name string) *networkingv1.Ingress {
	host := h.unrelatedHost
	mayBeOlder := true
	if h.IntN(3) > 0 {
		host = func() string { return h.oneOf([]string{h.unrelatedHost(), h.contestedHost(), h.contestedHost()}) }
		mayBeOlder = h.victim.pinned || h.victim.servedFirst
	}
	i := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: h.namespace, Name: name, CreationTimestamp: h.created(mayBeOlder)}}
	for range h.IntN(4) {
		i.Spec.Rules = append(i.Spec.Rules, h.rule(host()))
	}
	for range h.IntN(3) {
		i.Spec.TLS = append(i.Spec.TLS, h.tls(i.Spec.Rules))
	}
	if h.IntN(3) == 0 {
		i.Spec.DefaultBackend = ptr.To(h.backend())
	}
	if h.IntN(10) > 0 {
		i.Spec.IngressClassName = &class
	}
	i.Annotations = h.annotations(3)
	return i
}

// expressions include some that try to match beyond their host, to take long, or to break the map's syntax.
var expressions = []string{
	"/", "/(.*)", "/?(.*)", "/api(/|$)(.*)", "/[a-z]+/x$", "/(?!api)(.*)", "/a|/api", "/a|.*", "|", "/a)|(.*", "/a|^shop.victim.example/", `/\Q)|(\E`, "/(?s-i:.*)",
	"/(?m)^shop", "/(a+)+$", "/.*.*.*.*x", "/(*ACCEPT)", "/(?R)", "/(?<=x)", "/a{1000}{1000}", "/x{0}", `/\x00`, `/[\s\S]`, `/[^\x00-\x{10FFFF}]`, `/\pL`, `/\b?`, "/$?",
	"/a #", "/a\n.* m-victim_web_80", "/<no value>", "/" + strings.Repeat("(", 70) + strings.Repeat(")", 70),
}

// site returns an Ingress with a valid spec, so that its annotations and expressions reach the output.
func (h hostile) site(name string) *networkingv1.Ingress {
	i := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: h.namespace, Name: name, CreationTimestamp: h.created(true), Annotations: h.annotations(3)}}
	i.Spec.IngressClassName = &class
	choices := []string{"/", "/api", "/" + name}
	if h.IntN(3) == 0 {
		i.Annotations[nginxPrefix+"use-regex"] = "true"
		choices = expressions
	}
	for _, host := range []string{"site." + h.namespace + ".example", h.unrelatedHost()} {
		i.Spec.Rules = append(i.Spec.Rules, rule(host, path(h.oneOf(choices), networkingv1.PathTypeImplementationSpecific, "web")))
	}
	if h.IntN(4) == 0 || i.Annotations[nginxPrefix+"auth-tls-secret"] != "" {
		i.Spec.TLS = []networkingv1.IngressTLS{{SecretName: "tls0"}, h.tls(i.Spec.Rules)}
	}
	return i
}

// rival returns a valid Ingress that is older than the victim's, and claims one of its hosts and that host's certificate.
func (h hostile) rival() *networkingv1.Ingress {
	i := h.site("rival")
	i.CreationTimestamp = metav1.NewTime(victimCreated.AddDate(0, 0, -1))
	host := h.oneOf(victimHosts)
	i.Spec.Rules = append(i.Spec.Rules, rule(host, path(h.oneOf([]string{"/", "/api", "/.well-known/acme-challenge/token"}), networkingv1.PathTypePrefix, "web")))
	i.Spec.TLS = append(i.Spec.TLS, networkingv1.IngressTLS{Hosts: []string{host}, SecretName: "tls0"})
	return i
}

// crowd returns an Ingress with a wildcard and a long TLS list, and sometimes with a rule for each of its names. Tenants
// compete for the same domains, so most such Ingresses are dormant.
func (h hostile) crowd() *networkingv1.Ingress {
	i := h.site("crowd")
	i.CreationTimestamp = h.created(false)
	domain := h.oneOf([]string{".victim.example", ".apps.victim.example", ".crowded.example"})
	root := path("/", networkingv1.PathTypePrefix, "web")
	i.Spec.Rules = []networkingv1.IngressRule{rule("*"+domain, root)}
	entry := networkingv1.IngressTLS{SecretName: h.oneOf([]string{"tls0", ""})}
	withRules := h.IntN(2) == 0
	for n := range h.IntN(300) {
		host := fmt.Sprintf("h%060d%s", n, domain)
		entry.Hosts = append(entry.Hosts, host, h.oneOf([]string{"*" + domain, h.oneOf(requestHosts)}))
		if withRules {
			i.Spec.Rules = append(i.Spec.Rules, rule(host, root))
		}
	}
	i.Spec.TLS = append(i.Spec.TLS, entry)
	return i
}

// revisions returns the Ingress as rendered, as pending, or as a pending edit with an earlier revision.
func (h hostile) revisions(i *networkingv1.Ingress) (out []*unstructured.Unstructured) {
	switch h.IntN(8) {
	case 0:
		i.Labels = map[string]string{stateLabel: h.oneOf([]string{"waiting", "held"})}
	case 1, 2:
		accepted := i.DeepCopy()
		other := h.ingress(i.Name)
		accepted.Spec.Rules = slices.Concat(i.Spec.Rules[:h.IntN(len(i.Spec.Rules)+1)], other.Spec.Rules)
		accepted.Spec.TLS = append(accepted.Spec.TLS, other.Spec.TLS...)
		if h.IntN(2) == 0 {
			accepted.Annotations = other.Annotations
		}
		// The accepted revision is rendered, so it would rightly win the victim's hosts by age. It may therefore be older
		// than the victim only if the victim already serves those hosts.
		accepted.CreationTimestamp = h.created(h.victim.servedFirst)
		i.CreationTimestamp = accepted.CreationTimestamp
		out = append(out, toUnstructured(accepted))
		i.Labels = map[string]string{stateLabel: h.oneOf([]string{"waiting", "held"})}
	}
	return append(out, toUnstructured(i))
}

func (h hostile) created(mayBeOlder bool) metav1.Time {
	days := h.IntN(4)
	switch {
	case mayBeOlder:
		days -= 2
	case h.namespace < victimNamespace:
		days++ // on equal age, the namespace that sorts first would win
	}
	return metav1.NewTime(victimCreated.AddDate(0, 0, days))
}

func (h hostile) rule(host string) networkingv1.IngressRule {
	r := rule(host)
	if h.IntN(8) == 0 {
		r.HTTP = nil
		return r
	}
	for range h.IntN(4) {
		kind := networkingv1.PathType(h.oneOf([]string{"Prefix", "Exact", "ImplementationSpecific"}))
		r.HTTP.Paths = append(r.HTTP.Paths, networkingv1.HTTPIngressPath{Path: h.path(), PathType: &kind, Backend: h.backend()})
	}
	return r
}

// tls returns a spec.tls entry for arbitrary hosts, including the victim's. That is safe even in
// an Ingress older than the victim's, because only spec.rules can take ownership of a host.
func (h hostile) tls(rules []networkingv1.IngressRule) networkingv1.IngressTLS {
	entry := networkingv1.IngressTLS{SecretName: h.oneOf([]string{"tls0", "tls1"})}
	if h.IntN(5) == 0 {
		entry.SecretName = h.oneOf([]string{"tls", victimNamespace + "/tls", "../" + victimNamespace + "_tls", "", h.nearLimit("tls")})
	}
	hosts := []string{h.unrelatedHost(), h.contestedHost()}
	for _, r := range rules {
		hosts = append(hosts, r.Host)
	}
	for range h.IntN(4) {
		entry.Hosts = append(entry.Hosts, h.oneOf(hosts))
	}
	return entry
}

// pair returns a certificate for the tenant's hosts, the victim's hosts or both. Sometimes the key
// or the PEM data is corrupted.
func (h hostile) pair() keyPair {
	c := certificate{commonName: h.oneOf([]string{"", "shop.victim.example", h.namespace + ".example"}), year: 2025 + h.IntN(20)}
	switch h.IntN(50) {
	case 0:
		c.bits = weakRSABits
	case 1, 2, 3, 4, 5:
		c.bits = 2048
	}
	if h.IntN(3) > 0 {
		c.names = []string{h.namespace + ".example", "*." + h.namespace + ".example", "*.victim.example", "*.apps.victim.example", "*.example", "other.example", "*.shop.victim.example", "older.apps.victim.example"}
	}
	for range h.IntN(5) {
		c.names = append(c.names, h.oneOf([]string{
			h.namespace + ".example", "*." + h.namespace + ".example", "other.example", "*.example", "*", "shop.victim.example", "SHOP.victim.example", "*.victim.example",
			"*.apps.victim.example", "one.apps.victim.example", "victim.example", "*.shop.victim.example", "shop.victim.example.", "shop.victim.example\x00.evil.example",
			"x shop.victim.example", "!" + h.namespace + ".example", h.longHost(),
		}))
	}
	p := c.pair()
	switch h.IntN(20) {
	case 0:
		p.key = c.pair().key
		p.description = p.description + ", with the wrong key"
	case 1:
		p.certificate = append(p.key, p.certificate...)
		p.description = p.description + ", key before certificate"
	case 2:
		p.certificate = p.key
		p.description = "a key in place of the certificate"
	case 3:
		p.key = []byte{}
		p.description = p.description + ", without a key"
	case 4:
		p.certificate = p.certificate[:len(p.certificate)/2]
		p.description = p.description + ", truncated"
	case 5:
		p.certificate = append([]byte(", preceded by text"), p.certificate...)
		p.description = p.description + " behind some text"
	}
	return p
}
