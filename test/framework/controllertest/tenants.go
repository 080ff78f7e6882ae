package controllertest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// This file has the fixture of the tests that judge the controller only by what the pods serve and
// by what an operator can read.

const (
	// IngressTags prints the annotation "tag" of each Ingress, so that an Ingress can be invalid.
	IngressTags = `{{ range resources "ingresses" }}{{ with dig "metadata" "annotations" "tag" "" . }}  log-tag '{{ . }}'` + "\n{{ end }}{{ end }}"
	// CheckTimeout is how long the check of a configuration with the tag "slow" runs.
	CheckTimeout = 10 * time.Second
	// Promptly is the time for a change that waits for nothing.
	Promptly = 2 * time.Second
	// MaxTenantDelay is how long one namespace may delay the change of another.
	MaxTenantDelay = 30 * time.Second
)

// Tenants is a scenario with the built-in template. Each site NAME has a namespace of that name, the host NAME.example,
// and addresses that no other site has.
type Tenants struct {
	*Scenario
	Proxies []*ProxyPod
	// subnets holds the second byte of each site's addresses. lastHost numbers the addresses.
	subnets  map[string]int
	lastHost int
	// Hangs is how long the check of a configuration with the tag "slow" runs before it times out.
	// Zero lets it pass.
	Hangs atomic.Int64
	// Upgraded makes HAProxy reject all backends of Ingresses.
	Upgraded atomic.Bool
	// atEnd are checks to run when the test ends.
	atEnd []func()
}

// RunTenants creates the sites shop and blog. It starts no controller.
func RunTenants(t *testing.T, test func(t *testing.T, s *Tenants)) {
	t.Helper()
	RunScenario(t, func(t *testing.T, base *Scenario) {
		s := &Tenants{Scenario: base, Proxies: []*ProxyPod{base.Pod}, subnets: map[string]int{}}
		s.Checker = s
		s.Hangs.Store(int64(CheckTimeout))
		s.UseIngressLibrary("tls: {defaultCertificate: {namespace: edge, name: default}}", "[]")
		s.CustomizeLibrary()
		s.Spec.HAProxyConfig.Template += "\n" + IngressTags
		s.AddSites("shop", "blog")
		test(t, s)
		for _, check := range s.atEnd {
			check()
		}
	})
}

// InBothModes runs a test in the default mode and, without -short, in strict mode.
func InBothModes(t *testing.T, test func(t *testing.T, s *Tenants)) {
	t.Helper()
	for _, strict := range effort.Choose([]bool{false, true}, []bool{false}) {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			RunTenants(t, func(t *testing.T, s *Tenants) {
				s.Spec.Recovery.Strict = strict
				test(t, s)
			})
		})
	}
}

// Check adds the faults of tenants to those of scriptedChecker.
func (s *Tenants) Check(ctx context.Context, o *checkpoint.Output, p check.Priority) (check.Validation, error) {
	if s.Upgraded.Load() && bytes.Contains(o.Configuration, []byte("_web_80")) {
		return check.Validation{Outcome: check.Refused, Version: "9.0", Message: "the keyword is no longer supported"}, nil
	}
	if rejected := weakCertificates(o); len(rejected) > 0 {
		return check.Validation{Outcome: check.Refused, Message: "unable to load a certificate", Rejected: rejected}, nil
	}
	hangs := time.Duration(s.Hangs.Load())
	if hangs == 0 || !bytes.Contains(o.Configuration, []byte("'slow'")) {
		return s.Haproxy.Check(ctx, o, p)
	}
	select {
	case <-ctx.Done():
		return check.Validation{}, ctx.Err()
	case <-time.After(hangs):
		return check.Validation{Outcome: check.Unknown, Message: "timed out"}, nil
	}
}

func (s *Tenants) AddProxy() *ProxyPod {
	p := s.AddPod()
	s.Proxies = append(s.Proxies, p)
	return p
}

func (s *Tenants) DeleteProxy(p *ProxyPod) {
	s.T.Helper()
	s.Must(s.Core.CoreV1().Pods(Namespace).Delete(s.T.Context(), p.Name, metav1.DeleteOptions{}))
	Pass(0)
	p.Kill()
	s.Proxies = slices.DeleteFunc(s.Proxies, func(other *ProxyPod) bool { return other == p })
}

func (s *Tenants) AddSites(names ...string) {
	for _, name := range names {
		s.AddApplication(name)
		s.SetTag(name, "")
	}
}

// AddApplication creates the Service of a site, with one endpoint.
func (s *Tenants) AddApplication(site string) {
	s.subnets[site] = len(s.subnets) + 1
	s.PutYAML("Service", site+"/web", `spec: {ports: [{name: http, port: 80}]}`)
	s.SetAddresses(site, s.NewAddress(site))
}

// Rule returns an Ingress rule as YAML.
func Rule(host, path, service string) string {
	return fmt.Sprintf(`{host: %q, http: {paths: [{path: %s, pathType: Prefix, backend: {service: {name: %s, port: {number: 80}}}}]}}`, host, path, service)
}

// SetTag creates or updates the Ingress of a site.
func (s *Tenants) SetTag(site, tag string) {
	s.PutYAML("Ingress", site+"/web", fmt.Sprintf(`{metadata: {annotations: {tag: %q}}, spec: {ingressClassName: holdfast, rules: [%s]}}`,
		tag, Rule(site+".example", "/", "web")))
}

// EnableTLS makes the Ingress of a site use the Secret tls, for its own host and any others. It stores a valid
// certificate there, and returns a line that identifies it.
func (s *Tenants) EnableTLS(site string, otherHosts ...string) string {
	hosts := append([]string{site + ".example"}, otherHosts...)
	var rules []string
	for _, host := range hosts {
		rules = append(rules, Rule(host, "/", "web"))
	}
	s.PutYAML("Ingress", site+"/web", fmt.Sprintf(`spec: {ingressClassName: holdfast, tls: [{hosts: [%s], secretName: tls}], rules: [%s]}`,
		strings.Join(hosts, ","), strings.Join(rules, ",")))
	return s.Issue(site+"/tls", func(c *x509.Certificate) { c.DNSNames = hosts })
}

// Issue stores a certificate that is valid for a day, unless change says otherwise. Its name is that of the Secret's
// namespace. It returns a line that identifies the certificate.
func (s *Tenants) Issue(secret string, change func(*x509.Certificate)) string {
	site, _, _ := strings.Cut(secret, "/")
	certificate, key := certificates.NewAuthority(s.T, "authority").Issue(site+".example", func(c *x509.Certificate) {
		c.NotAfter = time.Now().Add(24 * time.Hour)
		if change != nil {
			change(c)
		}
	})
	s.PutKeyPair(secret, certificate, key)
	return strings.Join(strings.Split(string(certificate), "\n")[1:6], "\n")
}

func (s *Tenants) PutKeyPair(secret string, certificate, key []byte) {
	encode := base64.StdEncoding.EncodeToString
	s.Put("Secret", secret, map[string]any{"type": "kubernetes.io/tls", "data": map[string]any{"tls.crt": encode(certificate), "tls.key": encode(key)}})
}

func (s *Tenants) NewAddress(site string) string {
	s.lastHost++
	return fmt.Sprintf("10.%d.%d.%d", s.subnets[site], s.lastHost/250, 1+s.lastHost%250)
}

func (s *Tenants) SetAddresses(site string, addresses ...string) {
	s.PutYAML("EndpointSlice", site+"/web", `{metadata: {labels: {kubernetes.io/service-name: web}}, addressType: IPv4,
		ports: [{name: http, port: 8080}], endpoints: [{addresses: [`+strings.Join(addresses, "]}, {addresses: [")+`]}]}`)
}

func (s *Tenants) deleteTemplate() {
	s.T.Helper()
	s.Must(s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Delete(s.T.Context(), TemplateName, metav1.DeleteOptions{}))
	s.Server.CollectGarbage()
	Pass(20 * time.Second)
}

// Disruption is something that happens to the controller. It stores s.Spec, and leaves time to deploy it.
type Disruption struct {
	Name string
	Do   func(s *Tenants)
}

var (
	SameLeader = Disruption{"same leader", func(s *Tenants) {
		s.Apply()
		Pass(30 * time.Second)
	}}
	NewLeader     = Disruption{"new leader", func(s *Tenants) { s.Restart() }}
	CrashedLeader = Disruption{"crashed leader", func(s *Tenants) {
		s.CrashLeader()
		s.Restart()
		Pass(20 * time.Second)
	}}
	LostLeases = Disruption{"lost Leases", func(s *Tenants) {
		s.Restart(func() {
			s.DeleteLease(RetainedName)
			s.DeleteLease(TemplateName + "-leader")
		})
	}}
	LostInputs = Disruption{"lost input Secrets", func(s *Tenants) {
		s.Restart(func() {
			for _, secret := range s.InputSecrets() {
				s.Must(s.Core.CoreV1().Secrets(Namespace).Delete(s.T.Context(), secret.Name, metav1.DeleteOptions{}))
			}
		})
	}}
	RecreatedTemplate = Disruption{"recreated template", func(s *Tenants) {
		s.deleteTemplate()
		s.Apply()
		Pass(time.Minute)
	}}
	RecreatedBetweenLeaders = Disruption{"template recreated between leaders", func(s *Tenants) { s.Restart(s.deleteTemplate) }}
)

// ForEach runs a test once for each disruption, or with -short only for the last.
func ForEach(t *testing.T, disruptions []Disruption, test func(t *testing.T, s *Tenants, d Disruption)) {
	t.Helper()
	for _, d := range effort.Choose(disruptions, disruptions[len(disruptions)-1:]) {
		t.Run(d.Name, func(t *testing.T) {
			RunTenants(t, func(t *testing.T, s *Tenants) { test(t, s, d) })
		})
	}
}

// Files is the content of an output, by path.
type Files map[string][]byte

func (p *ProxyPod) OutputsSince(first int) (outputs []Files) {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	for _, output := range p.Outputs[first:] {
		outputs = append(outputs, output)
	}
	return outputs
}

// Current returns the output that the pod runs. It is nil for a bootstrap pod.
func (p *ProxyPod) Current() Files {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	if p.unfilled == nil {
		return nil
	}
	return p.FillLocked(p.unfilled)
}

// Routes reports whether a host and path, such as "shop.example/", lead to a backend of a namespace.
func (f Files) Routes(key, namespace string) bool {
	return regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(key+" "+namespace+"_")).Match(f["maps/prefix.map"])
}

func (f Files) HasServer(addressPrefix string) bool {
	return bytes.Contains(f[plan.ConfigPath], []byte(" "+addressPrefix))
}

// CertificateOf returns the content of the certificate file that a host's crt-list row names, or "".
func (f Files) CertificateOf(host string) string {
	for path, list := range f {
		if !strings.HasSuffix(path, "certificates.txt") {
			continue
		}
		for row := range strings.Lines(string(list)) {
			if fields := strings.Fields(row); slices.Contains(fields, host) {
				return string(f[fields[0]])
			}
		}
	}
	return ""
}

// IsUp reports whether an output has the route of a site, and a server for it.
func (s *Tenants) IsUp(f Files, site string) bool {
	return f.Routes(site+".example/", site) && f.HasServer(fmt.Sprintf("10.%d.", s.subnets[site]))
}

func (s *Tenants) Conditions() string {
	return fmt.Sprintf("\nValidated: %.600q\nInputsAccepted: %.600q", s.Condition(v1alpha1.ConditionValidated), s.Condition(v1alpha1.ConditionInputsAccepted))
}

// Within advances time until the outputs of all proxies satisfy ok, and fails the test if that takes longer than limit.
func (s *Tenants) Within(limit time.Duration, what string, ok func(Files) bool) {
	s.T.Helper()
	err := polling.Pace{Delay: 250 * time.Millisecond, Synctest: true}.Until(s.T.Context(), "want that "+what, limit, func(context.Context) error {
		if i := slices.IndexFunc(s.Proxies, func(p *ProxyPod) bool { return !ok(p.Current()) }); i >= 0 {
			return fmt.Errorf("not true for pod %s", s.Proxies[i].Name)
		}
		return nil
	})
	if err != nil {
		s.T.Errorf("%v%s", err, s.Conditions())
	}
}

// Always fails the test unless the current output of each proxy, and every output that it loads later, satisfies ok.
func (s *Tenants) Always(what string, ok func(Files) bool) {
	s.T.Helper()
	s.Within(0, what, ok)
	first := map[*ProxyPod]int{}
	for _, p := range s.Proxies {
		first[p] = len(p.Loaded())
	}
	s.atEnd = append(s.atEnd, func() {
		for _, p := range s.Proxies {
			if slices.ContainsFunc(p.OutputsSince(first[p]), func(f Files) bool { return !ok(f) }) {
				s.T.Errorf("pod %s loaded an output for which it is not true that %s%s", p.Name, what, s.Conditions())
			}
		}
	})
}

// KeepUp fails the test if a proxy ever loads an output without the route or the last server of one of the sites.
func (s *Tenants) KeepUp(sites ...string) {
	s.T.Helper()
	for _, site := range sites {
		s.Always(site+" is up", func(f Files) bool { return s.IsUp(f, site) })
	}
}

func (s *Tenants) ExpectUp(limit time.Duration, sites ...string) {
	s.T.Helper()
	for _, site := range sites {
		s.Within(limit, site+" is up", func(f Files) bool { return s.IsUp(f, site) })
	}
}

func (s *Tenants) ExpectDown(limit time.Duration, sites ...string) {
	s.T.Helper()
	for _, site := range sites {
		s.Within(limit, site+" is down", func(f Files) bool { return f != nil && !s.IsUp(f, site) })
	}
}

func (s *Tenants) ExpectText(limit time.Duration, text string) {
	s.T.Helper()
	s.Within(limit, "the configuration has "+text, func(f Files) bool { return bytes.Contains(f[plan.ConfigPath], []byte(text)) })
}

// RollOut replaces the endpoints of a site, and expects that all proxies follow within limit.
func (s *Tenants) RollOut(site string, limit time.Duration) {
	s.T.Helper()
	address := s.NewAddress(site)
	s.SetAddresses(site, address)
	s.Within(limit, site+" has its new endpoint", func(f Files) bool { return f.HasServer(address + ":") })
}

// PassWithChurn advances time, while the endpoint of shop changes every second.
func (s *Tenants) PassWithChurn(d time.Duration) {
	for range d / time.Second {
		s.SetAddresses("shop", s.NewAddress("shop"))
		Pass(time.Second)
	}
}

// ExpectOnlyHeld checks that InputsAccepted names an object, and none of the sites shop and blog besides.
func (s *Tenants) ExpectOnlyHeld(name string) {
	s.T.Helper()
	s.ExpectCondition(v1alpha1.ConditionInputsAccepted, "False", name)
	others := strings.ReplaceAll(strings.Join(s.Condition(v1alpha1.ConditionInputsAccepted), " "), name, "")
	if strings.Contains(others, " shop/") || strings.Contains(others, " blog/") {
		s.T.Errorf("a bystander is blamed%s", s.Conditions())
	}
}

func (s *Tenants) ExpectNothingHeld() {
	s.T.Helper()
	if events := s.Warnings(status.EventChangeHeld); len(events) > 0 {
		s.T.Errorf("ChangeHeld events %q, want none", events)
	}
}

var overrideCommand = regexp.MustCompile(`kubectl .*` + regexp.QuoteMeta(v1alpha1.AnnotationOverride) + `=([\w,-]+)`)

func (s *Tenants) Override(value string) {
	s.T.Helper()
	patch := fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.AnnotationOverride, value)
	_, err := s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Patch(s.T.Context(), TemplateName, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	s.Must(err)
}

const WeakMark = "rejected by HAProxy"

func weakCertificates(o *checkpoint.Output) map[[sha256.Size]byte]string {
	rejected := map[[sha256.Size]byte]string{}
	for _, a := range o.Artifacts {
		if block, _ := pem.Decode(a.Content); block != nil && bytes.Contains(block.Bytes, []byte(WeakMark)) {
			rejected[sha256.Sum256(a.Content)] = "ee key too small"
		}
	}
	return rejected
}
