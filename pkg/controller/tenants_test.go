package controller

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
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
	// ingressTags prints the annotation "tag" of each Ingress, so that an Ingress can be invalid.
	ingressTags = `{{ range resources "ingresses" }}{{ with dig "metadata" "annotations" "tag" "" . }}  log-tag '{{ . }}'` + "\n{{ end }}{{ end }}"
	// checkTimeout is how long the check of a configuration with the tag "slow" runs.
	checkTimeout = 10 * time.Second
	// promptly is the time for a change that waits for nothing.
	promptly = 2 * time.Second
	// maxTenantDelay is how long one namespace may delay the change of another.
	maxTenantDelay = 30 * time.Second
)

// tenants is a scenario with the Ingress library. Each site NAME has a namespace of that name, the host NAME.example,
// and addresses that no other site has.
type tenants struct {
	*scenario
	proxies []*proxyPod
	// subnets holds the second byte of each site's addresses. lastHost numbers the addresses.
	subnets  map[string]int
	lastHost int
	// hangs is how long the check of a configuration with the tag "slow" runs before it times out.
	// Zero lets it pass.
	hangs atomic.Int64
	// upgraded makes HAProxy reject all backends of Ingresses.
	upgraded atomic.Bool
	// atEnd are checks to run when the test ends.
	atEnd []func()
}

// runTenants creates the sites shop and blog. It starts no controller.
func runTenants(t *testing.T, test func(t *testing.T, s *tenants)) {
	t.Helper()
	runScenario(t, func(t *testing.T, base *scenario) {
		s := &tenants{scenario: base, proxies: []*proxyPod{base.pod}, subnets: map[string]int{}}
		s.checker = s
		s.hangs.Store(int64(checkTimeout))
		s.useIngressLibrary("tls: {defaultCertificate: {namespace: edge, name: default}}", "[]")
		s.customizeLibrary()
		s.spec.HAProxyConfig.Template += "\n" + ingressTags
		s.addSites("shop", "blog")
		test(t, s)
		for _, check := range s.atEnd {
			check()
		}
	})
}

// inBothModes runs a test in the default mode and, without -short, in strict mode.
func inBothModes(t *testing.T, test func(t *testing.T, s *tenants)) {
	t.Helper()
	for _, strict := range effort.Choose([]bool{false, true}, []bool{false}) {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			runTenants(t, func(t *testing.T, s *tenants) {
				s.spec.Recovery.Strict = strict
				test(t, s)
			})
		})
	}
}

// Check adds the faults of tenants to those of scriptedChecker.
func (s *tenants) Check(ctx context.Context, o *checkpoint.Output, p check.Priority) (check.Validation, error) {
	if s.upgraded.Load() && bytes.Contains(o.Configuration, []byte("_web_80")) {
		return check.Validation{Outcome: check.Refused, Version: "9.0", Message: "the keyword is no longer supported"}, nil
	}
	if rejected := weakCertificates(o); len(rejected) > 0 {
		return check.Validation{Outcome: check.Refused, Message: "unable to load a certificate", Rejected: rejected}, nil
	}
	hangs := time.Duration(s.hangs.Load())
	if hangs == 0 || !bytes.Contains(o.Configuration, []byte("'slow'")) {
		return s.haproxy.Check(ctx, o, p)
	}
	select {
	case <-ctx.Done():
		return check.Validation{}, ctx.Err()
	case <-time.After(hangs):
		return check.Validation{Outcome: check.Unknown, Message: "timed out"}, nil
	}
}

func (s *tenants) addProxy() *proxyPod {
	p := s.addPod()
	s.proxies = append(s.proxies, p)
	return p
}

func (s *tenants) deleteProxy(p *proxyPod) {
	s.t.Helper()
	s.must(s.core.CoreV1().Pods(namespace).Delete(s.t.Context(), p.name, metav1.DeleteOptions{}))
	pass(0)
	p.Kill()
	s.proxies = slices.DeleteFunc(s.proxies, func(other *proxyPod) bool { return other == p })
}

func (s *tenants) addSites(names ...string) {
	for _, name := range names {
		s.addApplication(name)
		s.setTag(name, "")
	}
}

// addApplication creates the Service of a site, with one endpoint.
func (s *tenants) addApplication(site string) {
	s.subnets[site] = len(s.subnets) + 1
	s.putYAML("Service", site+"/web", `spec: {ports: [{name: http, port: 80}]}`)
	s.setAddresses(site, s.newAddress(site))
}

// rule returns an Ingress rule as YAML.
func rule(host, path, service string) string {
	return fmt.Sprintf(`{host: %q, http: {paths: [{path: %s, pathType: Prefix, backend: {service: {name: %s, port: {number: 80}}}}]}}`, host, path, service)
}

// setTag creates or updates the Ingress of a site.
func (s *tenants) setTag(site, tag string) {
	s.putYAML("Ingress", site+"/web", fmt.Sprintf(`{metadata: {annotations: {tag: %q}}, spec: {ingressClassName: holdfast, rules: [%s]}}`,
		tag, rule(site+".example", "/", "web")))
}

// enableTLS makes the Ingress of a site use the Secret tls, for its own host and any others. It stores a valid
// certificate there, and returns a line that identifies it.
func (s *tenants) enableTLS(site string, otherHosts ...string) string {
	hosts := append([]string{site + ".example"}, otherHosts...)
	var rules []string
	for _, host := range hosts {
		rules = append(rules, rule(host, "/", "web"))
	}
	s.putYAML("Ingress", site+"/web", fmt.Sprintf(`spec: {ingressClassName: holdfast, tls: [{hosts: [%s], secretName: tls}], rules: [%s]}`,
		strings.Join(hosts, ","), strings.Join(rules, ",")))
	return s.issue(site+"/tls", func(c *x509.Certificate) { c.DNSNames = hosts })
}

// issue stores a certificate that is valid for a day, unless change says otherwise. Its name is that of the Secret's
// namespace. It returns a line that identifies the certificate.
func (s *tenants) issue(secret string, change func(*x509.Certificate)) string {
	site, _, _ := strings.Cut(secret, "/")
	certificate, key := certificates.NewAuthority(s.t, "authority").Issue(site+".example", func(c *x509.Certificate) {
		c.NotAfter = time.Now().Add(24 * time.Hour)
		if change != nil {
			change(c)
		}
	})
	s.putKeyPair(secret, certificate, key)
	return strings.Join(strings.Split(string(certificate), "\n")[1:6], "\n")
}

func (s *tenants) putKeyPair(secret string, certificate, key []byte) {
	encode := base64.StdEncoding.EncodeToString
	s.put("Secret", secret, map[string]any{"type": "kubernetes.io/tls", "data": map[string]any{"tls.crt": encode(certificate), "tls.key": encode(key)}})
}

func (s *tenants) newAddress(site string) string {
	s.lastHost++
	return fmt.Sprintf("10.%d.%d.%d", s.subnets[site], s.lastHost/250, 1+s.lastHost%250)
}

func (s *tenants) setAddresses(site string, addresses ...string) {
	s.putYAML("EndpointSlice", site+"/web", `{metadata: {labels: {kubernetes.io/service-name: web}}, addressType: IPv4,
		ports: [{name: http, port: 8080}], endpoints: [{addresses: [`+strings.Join(addresses, "]}, {addresses: [")+`]}]}`)
}

func (s *tenants) deleteTemplate() {
	s.t.Helper()
	s.must(s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Delete(s.t.Context(), tplName, metav1.DeleteOptions{}))
	s.server.CollectGarbage()
	pass(20 * time.Second)
}

// disruption is something that happens to the controller. It stores s.spec, and leaves time to deploy it.
type disruption struct {
	name string
	do   func(s *tenants)
}

var (
	sameLeader = disruption{"same leader", func(s *tenants) {
		s.apply()
		pass(30 * time.Second)
	}}
	newLeader     = disruption{"new leader", func(s *tenants) { s.restart() }}
	crashedLeader = disruption{"crashed leader", func(s *tenants) {
		s.crashLeader()
		s.restart()
		pass(20 * time.Second)
	}}
	lostLeases = disruption{"lost Leases", func(s *tenants) {
		s.restart(func() {
			s.deleteLease(retainedName)
			s.deleteLease(tplName + "-leader")
		})
	}}
	lostInputs = disruption{"lost input Secrets", func(s *tenants) {
		s.restart(func() {
			for _, secret := range s.inputSecrets() {
				s.must(s.core.CoreV1().Secrets(namespace).Delete(s.t.Context(), secret.Name, metav1.DeleteOptions{}))
			}
		})
	}}
	recreatedTemplate = disruption{"recreated template", func(s *tenants) {
		s.deleteTemplate()
		s.apply()
		pass(time.Minute)
	}}
	recreatedBetweenLeaders = disruption{"template recreated between leaders", func(s *tenants) { s.restart(s.deleteTemplate) }}
)

// forEach runs a test once for each disruption, or with -short only for the last.
func forEach(t *testing.T, disruptions []disruption, test func(t *testing.T, s *tenants, d disruption)) {
	t.Helper()
	for _, d := range effort.Choose(disruptions, disruptions[len(disruptions)-1:]) {
		t.Run(d.name, func(t *testing.T) {
			runTenants(t, func(t *testing.T, s *tenants) { test(t, s, d) })
		})
	}
}

// files is the content of an output, by path.
type files map[string][]byte

func (p *proxyPod) outputsSince(first int) (outputs []files) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, output := range p.outputs[first:] {
		outputs = append(outputs, output)
	}
	return outputs
}

// current returns the output that the pod runs. It is nil for a bootstrap pod.
func (p *proxyPod) current() files {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unfilled == nil {
		return nil
	}
	return p.FillLocked(p.unfilled)
}

// routes reports whether a host and path, such as "shop.example/", lead to a backend of a namespace.
func (f files) routes(key, namespace string) bool {
	return regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(key+" "+namespace+"_")).Match(f["maps/prefix.map"])
}

func (f files) hasServer(addressPrefix string) bool {
	return bytes.Contains(f[plan.ConfigPath], []byte(" "+addressPrefix))
}

// certificateOf returns the content of the certificate file that a host's crt-list row names, or "".
func (f files) certificateOf(host string) string {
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

// isUp reports whether an output has the route of a site, and a server for it.
func (s *tenants) isUp(f files, site string) bool {
	return f.routes(site+".example/", site) && f.hasServer(fmt.Sprintf("10.%d.", s.subnets[site]))
}

func (s *tenants) conditions() string {
	return fmt.Sprintf("\nValidated: %.600q\nInputsAccepted: %.600q", s.condition(v1alpha1.ConditionValidated), s.condition(v1alpha1.ConditionInputsAccepted))
}

// within advances time until the outputs of all proxies satisfy ok, and fails the test if that takes longer than limit.
func (s *tenants) within(limit time.Duration, what string, ok func(files) bool) {
	s.t.Helper()
	err := polling.Pace{Delay: 250 * time.Millisecond, Synctest: true}.Until(s.t.Context(), "want that "+what, limit, func(context.Context) error {
		if i := slices.IndexFunc(s.proxies, func(p *proxyPod) bool { return !ok(p.current()) }); i >= 0 {
			return fmt.Errorf("not true for pod %s", s.proxies[i].name)
		}
		return nil
	})
	if err != nil {
		s.t.Errorf("%v%s", err, s.conditions())
	}
}

// always fails the test unless the current output of each proxy, and every output that it loads later, satisfies ok.
func (s *tenants) always(what string, ok func(files) bool) {
	s.t.Helper()
	s.within(0, what, ok)
	first := map[*proxyPod]int{}
	for _, p := range s.proxies {
		first[p] = len(p.loaded())
	}
	s.atEnd = append(s.atEnd, func() {
		for _, p := range s.proxies {
			if slices.ContainsFunc(p.outputsSince(first[p]), func(f files) bool { return !ok(f) }) {
				s.t.Errorf("pod %s loaded an output for which it is not true that %s%s", p.name, what, s.conditions())
			}
		}
	})
}

// keepUp fails the test if a proxy ever loads an output without the route or the last server of one of the sites.
func (s *tenants) keepUp(sites ...string) {
	s.t.Helper()
	for _, site := range sites {
		s.always(site+" is up", func(f files) bool { return s.isUp(f, site) })
	}
}

func (s *tenants) expectUp(limit time.Duration, sites ...string) {
	s.t.Helper()
	for _, site := range sites {
		s.within(limit, site+" is up", func(f files) bool { return s.isUp(f, site) })
	}
}

func (s *tenants) expectDown(limit time.Duration, sites ...string) {
	s.t.Helper()
	for _, site := range sites {
		s.within(limit, site+" is down", func(f files) bool { return f != nil && !s.isUp(f, site) })
	}
}

func (s *tenants) expectText(limit time.Duration, text string) {
	s.t.Helper()
	s.within(limit, "the configuration has "+text, func(f files) bool { return bytes.Contains(f[plan.ConfigPath], []byte(text)) })
}

// rollOut replaces the endpoints of a site, and expects that all proxies follow within limit.
func (s *tenants) rollOut(site string, limit time.Duration) {
	s.t.Helper()
	address := s.newAddress(site)
	s.setAddresses(site, address)
	s.within(limit, site+" has its new endpoint", func(f files) bool { return f.hasServer(address + ":") })
}

// passWithChurn advances time, while the endpoint of shop changes every second.
func (s *tenants) passWithChurn(d time.Duration) {
	for range d / time.Second {
		s.setAddresses("shop", s.newAddress("shop"))
		pass(time.Second)
	}
}

// expectOnlyHeld checks that InputsAccepted names an object, and none of the sites shop and blog besides.
func (s *tenants) expectOnlyHeld(name string) {
	s.t.Helper()
	s.expectCondition(v1alpha1.ConditionInputsAccepted, "False", name)
	others := strings.ReplaceAll(strings.Join(s.condition(v1alpha1.ConditionInputsAccepted), " "), name, "")
	if strings.Contains(others, " shop/") || strings.Contains(others, " blog/") {
		s.t.Errorf("a bystander is blamed%s", s.conditions())
	}
}

func (s *tenants) expectNothingHeld() {
	s.t.Helper()
	if events := s.warnings(status.EventChangeHeld); len(events) > 0 {
		s.t.Errorf("ChangeHeld events %q, want none", events)
	}
}

var overrideCommand = regexp.MustCompile(`kubectl .*` + regexp.QuoteMeta(v1alpha1.AnnotationOverride) + `=([\w,-]+)`)

// refusal checks the reason of the Validated condition, and returns the value of the override that it offers.
func (s *tenants) refusal(reason string) string {
	s.t.Helper()
	s.expectCondition(v1alpha1.ConditionValidated, "False "+reason)
	match := overrideCommand.FindStringSubmatch(strings.Join(s.condition(v1alpha1.ConditionValidated), " "))
	if match == nil {
		s.t.Errorf("the refusal offers no override%s", s.conditions())
		return ""
	}
	return match[1]
}

func (s *tenants) override(value string) {
	s.t.Helper()
	patch := fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.AnnotationOverride, value)
	_, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Patch(s.t.Context(), tplName, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	s.must(err)
}
