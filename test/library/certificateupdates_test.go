package library

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// tlsPod is a real agent with a real HAProxy that runs the built-in template.
type tlsPod struct {
	*agenttest.Agent
	t                   *testing.T
	httpPort, httpsPort int
	// secrets are the Secrets of the next output, by any key.
	secrets map[string]*unstructured.Unstructured
	served  render.Options
	// generation is printed in the configuration, so changing it causes a reload.
	generation int
}

func startTLSPod(t *testing.T) *tlsPod {
	t.Helper()
	certificate, key := rendertest.KeyPair(t, "fallback")
	return &tlsPod{
		Agent: startAgent(t),
		t:     t, httpPort: freeport.Reserve(t), httpsPort: freeport.Reserve(t),
		secrets: map[string]*unstructured.Unstructured{"fallback": rendertest.TLSSecret("edge", "holdfast-fallback-certificate", certificate, key)},
	}
}

// deploy renders as a new leader does, which knows the served certificates only from the last output.
func (p *tlsPod) deploy(objects string) (reloaded bool) {
	p.t.Helper()
	template := p.template()
	snapshot := readObjects(p.t, []byte(objects), template)
	snapshot["certificates"] = render.Kind{Objects: slices.Collect(maps.Values(p.secrets))}
	out := mustRender(p.t, freshRenderer(p.t, template), snapshot, p.served)
	p.served.Certificates = render.CertificatesOf(out.Output)
	if !p.served.Certificates.Equal(out.ServedCertificates) {
		p.t.Error("the certificates of the output differ from those of its report")
	}
	for _, a := range out.Artifacts {
		if !a.Family.IsSecret() && bytes.Contains(a.Content, []byte("-----BEGIN")) {
			p.t.Errorf("%s is not stored in a Secret", a.Path)
		}
	}
	return p.Deploy(out.Output)
}

func (p *tlsPod) template() *v1alpha1.HAProxyTemplateConfig {
	template := loadTemplate(p.t, ingressTemplate)
	rendertest.SetSettings(template, `tenants.sharedClientCAs: ["pki/shared"]`)
	rendertest.SetSettings(template, fmt.Sprint(`listeners.httpsPort: `, p.httpsPort))
	runLocally(template, p.RunDir(), p.httpPort, p.generation)
	return template
}

// isShipped reports whether HAProxy has all features of the shipped version.
func (p *tlsPod) isShipped() bool {
	return exec.CommandContext(p.t.Context(), requires.HAProxy(p.t), "-cc", "version_atleast(3.4.4)").Run() == nil
}

// presented returns the common name of the certificate that a client with these cipher suites gets, or "none".
func (p *tlsPod) presented(host string, suites ...uint16) string {
	dialer := tls.Dialer{Config: &tls.Config{ServerName: host, InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: suites}}
	connection, err := dialer.DialContext(p.t.Context(), "tcp", fmt.Sprint("127.0.0.1:", p.httpsPort))
	if err != nil {
		return "none"
	}
	defer connection.Close()
	return connection.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName
}

// See kubernetes/ingress-nginx #6707.
func TestIngressLibrary_CertificateRoutinesNeedNoReload(t *testing.T) {
	p := startTLSPod(t)
	authority := certificates.NewAuthority(t, "authority")
	rsaKey := certificates.RSAKey(t, "shop")
	// issue returns a Secret whose certificate has the properties that its common name lists.
	issue := func(secret, name string) *unstructured.Unstructured {
		change := func(c *x509.Certificate) {
			c.DNSNames = []string{"a.example"}
			switch name {
			case "wild":
				c.DNSNames = []string{"*.example"}
			case "expired":
				c.NotAfter = time.Now().Add(-time.Minute)
			case "large":
				c.DNSNames = slices.Repeat(c.DNSNames, 500)
			}
		}
		certificate, key := authority.Issue(name, change)
		switch {
		case strings.HasPrefix(name, "rsa"):
			certificate, key = authority.IssueFor(rsaKey, name, change)
		case name == "broken":
			key = nil
		}
		o := rendertest.TLSSecret("shop", secret, certificate, key)
		o.Object["type"] = "Opaque"
		return o
	}
	objects := ingressYAML(1, "shop", "a", "a.example", rootToWeb+", tls: [{secretName: one}, {secretName: one.pem}]}") + tlsIngressYAML("shop", "*.example", "wild")
	p.deploy(objects)
	for _, step := range []struct {
		name string
		// changes are of the form secret=certificate. want has the certificates for a modern and an RSA-only client.
		changes, want string
	}{
		{"first certificate", "one=ec1", "ec1 none"},
		{"second key type", "one.pem=rsa1", "ec1 rsa1"},
		{"renewal of RSA", "one.pem=rsa2", "ec1 rsa2"},
		{"renewal of ECDSA", "one=ec2", "ec2 rsa2"},
		{"broken renewal of RSA", "one.pem=broken", "ec2 rsa2"},
		{"expired renewal of ECDSA", "one=expired", "ec2 rsa2"},
		{"swapped key types", "one=rsa3 one.pem=ec3", "ec3 rsa3"},
		{"deletion of ECDSA", "one.pem=", "rsa3 rsa3"},
		{"expired second certificate", "one.pem=expired", "rsa3 rsa3"},
		{"overlapping wildcard", "wild=wild", "wild rsa3"},
		{"move to another Secret", "wild= one= one.pem=ec4", "ec4 none"},
		{"many names", "one.pem=large", "large none"},
		{"last certificate", "one.pem=", "fallback none"},
	} {
		for change := range strings.FieldsSeq(step.changes) {
			secret, name, _ := strings.Cut(change, "=")
			delete(p.secrets, secret)
			if name != "" {
				p.secrets[secret] = issue(secret, name)
			}
		}
		if p.deploy(objects) && p.isShipped() {
			t.Errorf("%s: HAProxy reloaded", step.name)
		}
		if got := p.presented("a.example") + " " + p.presented("a.example", tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256); got != step.want {
			t.Errorf("%s: certificates = %q, want %q", step.name, got, step.want)
		}
	}
}
