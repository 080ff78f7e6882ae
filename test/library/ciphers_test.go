package library

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// serveWithRSA serves objects over HTTPS with an RSA certificate, for which OpenSSL has the most cipher suites.
func serveWithRSA(t *testing.T, objects string, edit func(*v1alpha1.HAProxyTemplateConfig)) (address string) {
	t.Helper()
	rsaKey := certificates.RSAKey(t, "shop")
	certificate, key := certificates.NewAuthority(t, "ca").IssueFor(rsaKey, "shop.example", nil)
	p := startAuthPod(t)
	port := freeport.Reserve(t)
	p.edit = func(template *v1alpha1.HAProxyTemplateConfig) {
		edit(template)
		rendertest.SetSettings(template, fmt.Sprint(`listeners.httpsPort: `, port))
		rendertest.SetSettings(template, `tls.defaultCertificate: {"namespace":"edge","name":"tls"}`)
	}
	p.deploy(objects, rendertest.TLSSecret("edge", "tls", certificate, key))
	return fmt.Sprint("127.0.0.1:", port)
}

func withTLSSettings(t *testing.T, oldest, ciphers string) func(*v1alpha1.HAProxyTemplateConfig) {
	return withDefaults(t, "", "tls.versions: ["+oldest+", TLSv1.3]", fmt.Sprintf(`tls.ciphers: %q`, ciphers))
}

func TestIngressLibrary_CipherSuites(t *testing.T) {
	modern := []string{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256"}
	old := []string{"TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA"}
	for _, tc := range effort.Sample([]struct {
		oldest, ciphers string
		want            map[string][]string
	}{
		{"TLSv1.2", "", map[string][]string{"TLS 1.2": modern}},
		{"TLSv1.0", "", map[string][]string{"TLS 1.0": old, "TLS 1.1": old, "TLS 1.2": slices.Concat(old, modern)}},
		{"TLSv1.1", "ECDHE-RSA-AES128-SHA", map[string][]string{"TLS 1.1": old[:1], "TLS 1.2": old[:1]}},
	}) {
		address := serveWithRSA(t, "", withTLSSettings(t, tc.oldest, tc.ciphers))
		got := map[string][]string{}
		for _, version := range []uint16{tls.VersionTLS10, tls.VersionTLS11, tls.VersionTLS12} {
			for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
				config := &tls.Config{InsecureSkipVerify: true, MinVersion: version, MaxVersion: version, CipherSuites: []uint16{suite.ID}}
				client := tls.Client(dialTCP(t, "", address), config)
				if client.HandshakeContext(t.Context()) == nil {
					got[tls.VersionName(version)] = append(got[tls.VersionName(version)], suite.Name)
				}
				client.Close()
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("suites from %s with tlsCiphers %q (-want +got):\n%s", tc.oldest, tc.ciphers, diff)
		}
	}
}

func TestIngressLibrary_RejectsCiphersThatOldVersionsCannotUse(t *testing.T) {
	effort.SkipIfShort(t)
	for _, ciphers := range []string{"ECDHE+AESGCM:ECDHE+CHACHA20", "ECDHE-RSA-AES128-SHA256:!aNULL:@SECLEVEL=0", "HIGH:@SECLEVEL=2", "HIGH:!SHA1"} {
		template := loadTemplate(t, ingressTemplate)
		withTLSSettings(t, "TLSv1.1", ciphers)(template)
		if _, err := renderOnce(t, template, readObjects(t, nil, template)); err == nil || !strings.Contains(err.Error(), "tls.ciphers must") {
			t.Errorf("%s: error = %v, want one about tlsCiphers", ciphers, err)
		}
	}
}
