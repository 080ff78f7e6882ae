package tenants

import (
	"bufio"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// These limits come from HAProxy's source, and not from the constants under test.
const (
	// A tree loses keys from treeKeyBytes on, and takes a prefix of wrappingKeyBytes for an empty one.
	treeKeyBytes, wrappingKeyBytes = 2048, 8192
	crtListWords                   = 2048
	// commandBytes is the longest payload that an agent sends to the runtime API.
	commandBytes = 12 << 10
)

var (
	// keyLimits apply to a host and a path together. The last is that of a line.
	keyLimits = []int{treeKeyBytes, 2 * treeKeyBytes, wrappingKeyBytes, wrappingKeyBytes, 16382}
	// pathLimits are those of an expression, a route's path, any path, and the prefix that closes a longer one.
	pathLimits = []int{512, 1024, 1500, 1600}
	// textLimits add those of names, headers, annotations and settings.
	textLimits = slices.Concat(keyLimits, pathLimits, []int{15, 63, 100, 128, 240, 253, 256, 1000, 2000, 5000, 8000, commandBytes})
)

// filler is a character with its size after an encoding: none, that of a path, or that of a pattern.
type filler struct {
	text  string
	bytes int
}

var (
	pathFillers = []filler{{"a", 1}, {"a", 1}, {"&", 1}, {" ", 3}, {"ü", 6}, {"𐍈", 12}}
	textFillers = slices.Concat(pathFillers, []filler{{"a", 1}, {"1", 1}, {"&", 3}, {"&", 4}, {"ü", 2}, {"𐍈", 4}, {"𐍈", 16}})
)

// pad extends a text to a size.
func (f filler) pad(text string, size int) string {
	missing := max(0, size-len(text))
	return text + strings.Repeat("a", missing%f.bytes) + strings.Repeat(f.text, missing/f.bytes)
}

// near returns one of the limits, or a size just below or above it.
func (h hostile) near(limits ...int) int { return limits[h.IntN(len(limits))] + h.IntN(3) - 1 }

func (h hostile) nearLimit(text string) string {
	return textFillers[h.IntN(len(textFillers))].pad(text, h.near(textLimits...))
}

// longPath returns a path that is near a limit, either alone or in a key with keyBytes of other text.
func (h hostile) longPath(keyBytes int) string {
	size := h.near(pathLimits...)
	if h.IntN(2) == 0 {
		size = h.near(keyLimits...) - keyBytes
	}
	return pathFillers[h.IntN(len(pathFillers))].pad("/", size)
}

// longHost returns a name of the tenant that is near the limit of DNS.
func (h hostile) longHost() string {
	host := strings.Repeat(strings.Repeat("h", 63)+".", 3) + h.namespace + ".example"
	return strings.Repeat("h", h.near(253)-len(host)-1) + "." + host
}

// protectedName is the name of the objects whose paths checkLimits expects to be closed.
const protectedName = "long-protected"

// objectsNearLimits returns objects that are valid apart from the length of their texts, so that those reach the output.
func (h hostile) objectsNearLimits() (out []*unstructured.Unstructured) {
	protection := map[string]string{nginxPrefix + "allowlist-source-range": "10.0.0.0/8"}
	host := h.oneOf([]string{"long." + h.namespace + ".example", h.longHost()})
	kind := networkingv1.PathType(h.oneOf([]string{"Prefix", "Prefix", "Exact", "ImplementationSpecific"}))
	paths := []string{h.longPath(len(host + "/")), h.longPath(len(host + "/")), h.longPath(len(host))}

	// The protected paths lie below the open ones.
	open := h.validIngress(strings.Repeat("n", h.near(39, 253)), rule(host, path("/", networkingv1.PathTypePrefix, "web")))
	protected := h.validIngress(protectedName, rule(host))
	protected.Annotations = protection
	protected.Labels = map[string]string{stateLabel: h.oneOf([]string{"rendered", "rendered", "held"})}
	for _, each := range paths {
		open.Spec.Rules[0].HTTP.Paths = append(open.Spec.Rules[0].HTTP.Paths, path(each, kind, "web"))
		protected.Spec.Rules[0].HTTP.Paths = append(protected.Spec.Rules[0].HTTP.Paths, path(each+"/admin", kind, "web"))
	}

	// These paths close their own keys, as literal paths or as expressions.
	otherHost := "annotated." + h.namespace + ".example"
	annotated := h.validIngress("long-annotated", rule(otherHost, path(h.longPath(len(otherHost)), networkingv1.PathTypeImplementationSpecific, "web")))
	annotated.Annotations = h.annotations(3)
	annotated.Annotations[nginxPrefix+"use-regex"] = h.oneOf([]string{"true", "false"})
	out = append(out, toUnstructured(open), toUnstructured(protected), toUnstructured(annotated))
	if !h.victim.gatewayAPI {
		return out
	}

	routeHost := h.oneOf([]string{"long-route." + h.namespace + ".example", "r" + h.longHost()[1:]})
	tableBytes := len("0123456789abcdef~" + routeHost + "@http")
	httpMatch := func() string {
		return fmt.Sprintf("{path: {type: %s, value: '%s'}}", h.oneOf([]string{"PathPrefix", "Exact", "RegularExpression", "RegularExpression"}), h.longPath(tableBytes))
	}
	grpcMatch := func() string {
		return fmt.Sprintf("{method: {service: '%s', method: '%s'}}", h.longPath(tableBytes)[1:], h.oneOf([]string{"", h.nearLimit("m")}))
	}
	for _, each := range []struct {
		kind  string
		match func() string
	}{{"HTTPRoute", httpMatch}, {"GRPCRoute", grpcMatch}} {
		route := gatewayObject(each.kind, h.namespace, "long", fmt.Sprintf(
			"parentRefs: [{namespace: operator, name: public}], hostnames: [%s], rules: [{matches: %s, backendRefs: [{name: web, port: 80}]}]", routeHost, h.several(3, each.match)))
		if h.IntN(2) == 0 {
			route.SetAnnotations(protection)
		}

		out = append(out, route)
	}
	return out
}

func (h hostile) validIngress(name string, rules ...networkingv1.IngressRule) *networkingv1.Ingress {
	return &networkingv1.Ingress{
		ObjectMeta: metav1.ObjectMeta{Namespace: h.namespace, Name: name, CreationTimestamp: metav1.NewTime(victimCreated)},
		Spec:       networkingv1.IngressSpec{IngressClassName: &class, Rules: rules},
	}
}

// shortHosts returns an Ingress with about as many hosts as a line of the crt-list has words. They share the default certificate.
func (h hostile) shortHosts() *networkingv1.Ingress {
	i := h.validIngress("short-hosts")
	i.Spec.TLS = []networkingv1.IngressTLS{{}}
	for n := range h.near(2000, crtListWords) {
		host := strconv.FormatInt(int64(n), 36)
		i.Spec.Rules = append(i.Spec.Rules, networkingv1.IngressRule{Host: host})
		i.Spec.TLS[0].Hosts = append(i.Spec.TLS[0].Hosts, host)
	}
	return i
}

// listMap matches the maps of regular expressions. HAProxy keeps all others in trees.
var listMap = regexp.MustCompile(`regex|expressions|subjects|protected-matches`)

// checkLimits checks that the output is within HAProxy's limits, and that no long path has lost its protection.
func (s *tenantSet) checkLimits(p *proxy) {
	for file, content := range s.output.Plan.Maps {
		for _, row := range content.Entries {
			if len(row.Key) >= treeKeyBytes && !listMap.MatchString(file) {
				s.failure = fmt.Sprintf("%s has a key of %d bytes", file, len(row.Key))
			}
			if len(row.Key+" "+row.Value) >= commandBytes {
				s.failure = fmt.Sprintf("%s has a row that is too long for the runtime API: %.100s", file, row.Key)
			}
		}
	}

	for _, o := range s.hostileObjects {
		if o.GetName() != protectedName {
			continue
		}

		r := must(render.ToTyped(o)).(*networkingv1.Ingress).Spec.Rules[0]
		isHostOfIngresses := func(row plan.MapEntry) bool { return row.Key == r.Host && !strings.HasPrefix(row.Value, "gateway;") }
		if !slices.ContainsFunc(s.output.Plan.Maps["maps/hosts.map"].Entries, isHostOfIngresses) {
			continue // the host is invalid or taken, so its requests are meant for other objects
		}

		for _, each := range r.HTTP.Paths {
			target := (&url.URL{Path: each.Path}).EscapedPath()
			if response := p.get(r.Host, target); strings.HasPrefix(response, "200 ") {
				s.failure = fmt.Sprintf("the protected path of %d bytes on %s is open: %.100s", len(target), r.Host, response)
			}
		}
	}
}

// get sends one request over HTTP. It returns the response, or the error.
func (p *proxy) get(host, target string) string {
	connection := must(p.connect(client, "8080"))
	defer connection.Close()

	fmt.Fprintf(connection, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", target, host)
	response, err := readResponse(bufio.NewReader(connection))
	if err != nil {
		return err.Error()
	}
	return response
}

// A custom template can copy a tenant's text into a map without package routes.
func TestIsolation_CustomTemplateCannotWriteLongKey(t *testing.T) {
	requires.HAProxy(t)
	template := rendertest.ReadTemplate(t, "../../../manifests/examples/ingress.yaml")
	template.Spec.Recovery.Strict = true // no agent adds the servers
	prefixes := template.Spec.Maps["prefix.map"]
	prefixes.Template += `{{ range resources "ingresses" }}{{ with get .metadata "annotations" }}{{ .alias }} b-tenant_web_80{{ end }}{{ end }}`
	template.Spec.Maps["prefix.map"] = prefixes
	renderer := must(render.Compile(template))

	for _, size := range []int{treeKeyBytes - 1, treeKeyBytes, wrappingKeyBytes} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			alias := filler{"a", 1}.pad("/", size-len("b.example"))
			own := hostile{namespace: "b-tenant"}.validIngress("site", rule("b.example", path("/app", networkingv1.PathTypePrefix, "web")))
			own.Annotations = map[string]string{"alias": "b.example" + alias}
			output, err := renderer.Render(t.Context(), snapshotOf([]*unstructured.Unstructured{toUnstructured(own), toUnstructured(serviceObject("b-tenant", "web"))}), render.Options{})

			if size >= treeKeyBytes {
				refusal, isRefused := errors.AsType[*render.Error](err)
				if !isRefused || !slices.Equal(refusal.Objects, []render.ObjectRef{{Kind: "Ingress", Namespace: "b-tenant", Name: "site"}}) {
					t.Fatalf("Render() error = %.200v, want one that names the Ingress", err)
				}
				return
			}

			p := must(startProxy(t, must(output, err).Output))
			defer p.stop()
			if got := p.get("b.example", alias); !strings.HasPrefix(got, "200 b-tenant") {
				t.Errorf("the longest key is not served: %.100s", got)
			}
			if got := p.get("shop.victim.example", "/login"); !strings.HasPrefix(got, "404 ") {
				t.Errorf("another host got %.100s, want 404", got)
			}
		})
	}
}
