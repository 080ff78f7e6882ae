package controllertest

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// Noise returns text that does not compress.
func Noise(seed string, length int) (text string) {
	for len(text) < length {
		text += fmt.Sprintf("%x", sha256.Sum256([]byte(seed+text)))
	}
	return text[:length]
}

// SetIngress routes the paths of the host NAME.NAMESPACE.example to the Service web.
func (s *Scenario) SetIngress(key string, paths ...string) {
	namespace, name, _ := strings.Cut(key, "/")
	var list []string
	for _, path := range paths {
		list = append(list, `{path: /`+path+`, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}`)
	}
	s.PutYAML("Ingress", key, fmt.Sprintf(`spec: {ingressClassName: holdfast, rules: [{host: %s.%s.example, http: {paths: [%s]}}]}`, name, namespace, strings.Join(list, ",")))
}

// CountServed returns how often text occurs in a file of the pod's current output.
func (s *Scenario) CountServed(file, text string) int {
	s.Pod.Mu.Lock()
	defer s.Pod.Mu.Unlock()
	return strings.Count(string(s.Pod.Outputs[len(s.Pod.Outputs)-1][file]), text)
}

// Fill creates Ingresses of decreasing size in the namespace filler, until even the smallest do not fit.
func (s *Scenario) Fill() {
	for _, length := range []int{1499, 1000, 200, 20} {
		for i := range 12 {
			name := fmt.Sprintf("filler/f%d-%d", length, i)
			s.SetIngress(name, Noise(name, length))
		}
		Pass(time.Second)
	}
}

// ContestShop starts a controller, and then adds shop.example to the Ingress of blog, which wins by age.
func (s *Tenants) ContestShop() (isOwnedByShop func(Files) bool) {
	certificate := s.EnableTLS("shop")
	s.Restart()
	s.AddHost("blog", "shop.example")
	Pass(time.Minute)
	return func(f Files) bool {
		return f.Routes("shop.example/", "shop") && Presents("shop.example", certificate)(f)
	}
}

// AddHost makes the Ingress web of a namespace serve the host NAMESPACE.example and another one.
func (s *Tenants) AddHost(namespace, host string) {
	s.PutYAML("Ingress", namespace+"/web", fmt.Sprintf(`spec: {ingressClassName: holdfast, rules: [%s, %s]}`,
		Rule(namespace+".example", "/", "web"), Rule(host, "/", "web")))
}

// UseIngressLibrary selects the built-in template and creates the site shop.example.
// settings is spec.ingress, and tls that field of the site's Ingress. Both are YAML.
func (s *Scenario) UseIngressLibrary(settings, tls string) {
	s.T.Helper()
	s.Spec = v1alpha1.HAProxyTemplateConfigSpec{PodSelector: s.Spec.PodSelector}
	s.Must(yaml.UnmarshalStrict([]byte(settings), &s.Spec.Ingress))
	s.PutYAML("Service", "shop/web", `spec: {ports: [{name: http, port: 80}]}`)
	s.PutYAML("Ingress", "shop/web", `spec: {ingressClassName: holdfast, tls: `+tls+`, rules: [{host: shop.example, http: {paths: [
		{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}`)
	s.SetShopEndpoint("10.0.0.1")
}

// CustomizeLibrary replaces s.Spec by its expansion, as a custom template that a test can edit.
func (s *Scenario) CustomizeLibrary() {
	s.T.Helper()
	expanded, err := library.Expand(&s.Spec, Namespace)
	s.Must(err)
	s.Spec = *expanded
	s.Spec.Ingress = nil
}

func (s *Scenario) PutYAML(kind, key, text string) {
	s.T.Helper()
	var fields map[string]any
	s.Must(yaml.Unmarshal([]byte(strings.ReplaceAll(text, "\t", " ")), &fields))
	s.Put(kind, key, fields)
}

func (s *Scenario) SetShopEndpoint(address string) {
	s.PutYAML("EndpointSlice", "shop/web", `{metadata: {labels: {kubernetes.io/service-name: web}}, addressType: IPv4,
		ports: [{name: http, port: 8080}], endpoints: [{addresses: [`+address+`]}]}`)
}

// SetCertificate stores a new certificate for shop.example, with the wrong key unless valid is
// true. It returns a line that identifies the certificate.
func (s *Scenario) SetCertificate(key string, valid bool) string {
	authority := certificates.NewAuthority(s.T, "authority")
	certificate, privateKey := authority.Issue("shop.example", nil)
	if !valid {
		_, privateKey = authority.Issue("shop.example", nil)
	}
	encode := base64.StdEncoding.EncodeToString
	s.Put("Secret", key, map[string]any{"type": "kubernetes.io/tls", "data": map[string]any{"tls.crt": encode(certificate), "tls.key": encode(privateKey)}})
	return strings.Join(strings.Split(string(certificate), "\n")[1:6], "\n")
}

// SetRules stores an Ingress with one rule for each HOST/PATH. tls is YAML.
func (s *Scenario) SetRules(key, tls string, routes ...string) {
	var rules []string
	for _, route := range routes {
		host, path, _ := strings.Cut(route, "/")
		rules = append(rules, fmt.Sprintf(`{host: %q, http: {paths: [{path: /%s, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}`, host, path))
	}
	s.PutYAML("Ingress", key, fmt.Sprintf(`spec: {ingressClassName: holdfast, tls: %s, rules: [%s]}`, tls, strings.Join(rules, ",")))
}

func (s *Scenario) ExpectPrefixRows(text string, want int) {
	s.T.Helper()
	if got := s.CountServed("maps/prefix.map", text); got != want {
		s.T.Errorf("the prefix map has %q %d times, want %d", text, got, want)
	}
}

func (s *Scenario) SetAdminIngress(annotations string) {
	s.PutYAML("Ingress", "shop/admin", `{metadata: {annotations: {`+annotations+`}}, spec: {ingressClassName: holdfast, rules: [{host: shop.example,
		http: {paths: [{path: /admin, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`)
}

// SetSettings replaces the spec by one with the given spec.ingress, in YAML.
func (s *Tenants) SetSettings(settings string) {
	s.Spec = v1alpha1.HAProxyTemplateConfigSpec{PodSelector: s.Spec.PodSelector}
	s.Must(yaml.UnmarshalStrict([]byte(settings), &s.Spec.Ingress))
}

// ExceedFewRoutes replaces the path of shop by too many others. The held edit closes the served path.
func (s *Tenants) ExceedFewRoutes(class string) {
	var rules []string
	for i := range 10 {
		rules = append(rules, Rule("shop.example", fmt.Sprint("/", i), "web"))
	}
	s.PutYAML("Ingress", "shop/web", fmt.Sprintf("spec: {ingressClassName: %s, rules: [%s]}", class, strings.Join(rules, ",")))
	Pass(10 * time.Second)
	s.ExpectServed("shop.example/ " + rows.ClosedBackend)
	s.Always("the old path is not open", func(f Files) bool { return !f.Routes("shop.example/", "shop") })
}

// Unbindable is a tag that passes haproxy -c. It stands for a port that is in use in the pods.
const Unbindable = "unbindable"

func (s *Tenants) OccupyPort(pods ...*ProxyPod) {
	for _, p := range pods {
		p.RejectContent(Unbindable, "cannot bind socket")
	}
}

func Presents(host, certificate string) func(Files) bool {
	return func(f Files) bool { return strings.Contains(f.CertificateOf(host), certificate) }
}

func (s *Tenants) SetClass(from, to string) {
	s.T.Helper()
	settings := &s.Spec.TemplatingSettings.ExtraContext.Raw
	if !bytes.Contains(*settings, []byte(`"class":"`+from+`"`)) {
		s.T.Fatalf("the template's class is not %s", from)
	}
	*settings = bytes.Replace(*settings, []byte(`"class":"`+from+`"`), []byte(`"class":"`+to+`"`), 1)
}

const ShopBackend = "shop_web_80"

func (s *Scenario) ExpectStreamed(want ...string) {
	s.T.Helper()
	if got, _ := s.Pod.Servers(ShopBackend); !slices.Equal(want, got) {
		s.T.Errorf("streamed servers = %q, want %q; Validated: %q", got, want, s.Condition(v1alpha1.ConditionValidated))
	}
}
