package routes

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	testcerts "github.com/holdfast-project/holdfast/test/framework/certificates"
)

// keyPair returns a key and a certificate for hosts that expires at the start of the given year.
// Without hosts, the certificate has only a common name.
func keyPair(t testing.TB, year int, name string, hosts ...string) (certificate, key []byte) {
	t.Helper()
	return testcerts.NewAuthority(t, "authority").Issue(name, func(c *x509.Certificate) {
		c.DNSNames = hosts
		c.NotBefore = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
		c.NotAfter = time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
	})
}

func secretOf(t testing.TB, name string, year int, hosts ...string) *secrets.Secret {
	t.Helper()
	certificate, key := keyPair(t, year, "x", hosts...)
	namespace, name, _ := strings.Cut(name, "/")
	return secrets.Parse(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Type: corev1.SecretTypeTLS,
		Data: map[string][]byte{corev1.TLSCertKey: certificate, corev1.TLSPrivateKeyKey: key}})
}

func notBefore(s *secrets.Secret, year int) *secrets.Secret {
	s.Pair.NotBefore = time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
	return s
}

func selfSigned(s *secrets.Secret) *secrets.Secret {
	s.Pair.SelfSigned = true
	return s
}

func TestDecide_CertificateSelection(t *testing.T) {
	tests := []struct {
		name, ingresses string
		secrets         []*secrets.Secret
		options         parse.Options
		want            string
	}{
		{name: "the certificate referenced by the host's owner", ingresses: "1 a/one x.example tls:s:x.example; 2 b/two y.example tls:s:x.example",
			secrets: []*secrets.Secret{secretOf(t, "a/s", 2027, "x.example"), secretOf(t, "b/s", 2030, "x.example")},
			want:    "certificate a_s.pem for x.example; HostTaken b/two"},
		{name: "a valid certificate wins over an expired one", ingresses: "1 a/one x.example tls:old:x.example; 2 a/two x.example tls:new:x.example",
			secrets: []*secrets.Secret{secretOf(t, "a/old", 2025, "x.example"), secretOf(t, "a/new", 2027, "x.example")},
			want:    "certificate a_new.pem for x.example; CertificateInvalid a/one"},
		{name: "an expired certificate is used if there is no other", ingresses: "1 a/one x.example tls:old:x.example",
			secrets: []*secrets.Secret{secretOf(t, "a/old", 2025, "x.example")}, want: "certificate a_old.pem for x.example; CertificateInvalid a/one"},
		{name: "a certificate that is not yet valid is used and reported", ingresses: "1 a/one x.example tls:s:x.example",
			secrets: []*secrets.Secret{notBefore(secretOf(t, "a/s", 2027, "x.example"), 2027)}, want: "certificate a_s.pem for x.example; CertificateInvalid a/one"},
		{name: "a CA-signed certificate wins over a longer-lived self-signed one", ingresses: "1 a/one x.example tls:self:x.example; 2 a/two x.example tls:s:x.example",
			secrets: []*secrets.Secret{selfSigned(secretOf(t, "a/self", 2036, "x.example")), secretOf(t, "a/s", 2027, "x.example")}, want: "certificate a_s.pem for x.example"},
		{name: "the default certificate if the Secret is missing", ingresses: "1 a/one x.example tls:gone:x.example",
			secrets: []*secrets.Secret{secretOf(t, "edge/d", 2027, "*.example")}, options: optionsOf(t, "tls: {defaultCertificate: {namespace: edge, name: d}}"),
			want: "certificate _default.pem for default_certificate.invalid,x.example; SecretNotFound a/one"},
		{name: "a certificate for other hosts is not used", ingresses: "1 a/one x.example tls:s:x.example",
			secrets: []*secrets.Secret{secretOf(t, "a/s", 2027, "y.example")}, want: "CertificateInvalid a/one"},
		{name: "a certificate without DNS names matches by common name", ingresses: "1 a/one x/ tls:s:x",
			secrets: []*secrets.Secret{secretOf(t, "a/s", 2027)}, want: "x/ a_web_80; certificate a_s.pem for x"},
		{name: "a wildcard certificate excludes other namespaces' hosts", ingresses: "1 b/one b.x.example; 2 a/two *.x.example a.x.example tls:s:*.x.example",
			secrets: []*secrets.Secret{secretOf(t, "a/s", 2027, "*.x.example")}, want: "certificate a_s.pem for *.x.example !b.x.example a.x.example; HostTaken a/two"},
		{name: "a TLS entry without hosts applies to all rules", ingresses: "1 a/one x.example tls:s",
			secrets: []*secrets.Secret{secretOf(t, "a/s", 2027, "x.example")}, want: "certificate a_s.pem for x.example"},
		{name: "a TLS host without a rule gets no certificate", ingresses: "1 a/one x.example tls:s:x.example,y.example",
			secrets: []*secrets.Secret{secretOf(t, "a/s", 2027, "x.example", "y.example")}, want: "certificate a_s.pem for x.example; HostMissing a/one"},
		{name: "the default certificate if secretName is empty", ingresses: "1 a/one x.example tls::x.example",
			secrets: []*secrets.Secret{secretOf(t, "edge/d", 2027, "*.example")}, options: optionsOf(t, "tls: {defaultCertificate: {namespace: edge, name: d}}"),
			want: "certificate _default.pem for default_certificate.invalid,x.example"},
		{name: "a referenced certificate wins over the default certificate", ingresses: "1 a/one x.example tls:s:x.example; 2 a/two x.example tls::x.example",
			secrets: []*secrets.Secret{secretOf(t, "edge/d", 2030, "*.example"), secretOf(t, "a/s", 2027, "x.example")}, options: optionsOf(t, "tls: {defaultCertificate: {namespace: edge, name: d}}"),
			want: "certificate _default.pem for default_certificate.invalid; certificate a_s.pem for x.example"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, tc.ingresses)
			in.Secrets = tc.secrets
			if diff := cmp.Diff(tc.want, summary(decide(t, in, tc.options))); diff != "" {
				t.Errorf("Decide() (-want +got):\n%s", diff)
			}
		})
	}
}

// A filter that two certificates share would make every certificate change need a reload.
func TestDecide_CertificatesShareNoFilter(t *testing.T) {
	hosts := []string{"default_certificate.invalid", "x.example", "*.w.example", "a.w.example"}
	in := inputOf(t, "1 a/one "+"default_certificate.invalid"+" tls:s; 2 a/two x.example a.w.example tls:s; 3 b/three X.example. *.w.example tls:s; 4 b/four *.W.example tls:t")
	in.Secrets = []*secrets.Secret{secretOf(t, "edge/d", 2027, hosts...), secretOf(t, "a/s", 2027, hosts...), secretOf(t, "b/s", 2027, hosts...), secretOf(t, "b/t", 2027, hosts...)}
	files := map[string]string{}
	for _, c := range decide(t, in, optionsOf(t, "tls: {defaultCertificate: {namespace: edge, name: d}}")).Certificates {
		for filter := range strings.FieldsSeq(strings.ToLower(strings.Join(c.Filters, " "))) {
			if other, taken := files[filter]; taken {
				t.Errorf("%s and %s both have the filter %s", other, c.File, filter)
			}
			files[filter] = c.File
		}
	}
	if files["x.example"] != "a_s.pem" {
		t.Errorf("certificates by filter = %v, want a_s.pem for x.example", files)
	}
}

// The message must not quote the Secret's content.
func TestDecide_ReportsInvalidSecret(t *testing.T) {
	certificate, key := keyPair(t, 2027, "x.example", "x.example")
	_, otherKey := keyPair(t, 2027, "x.example", "x.example")
	issuer := testcerts.NewAuthority(t, "issuer").PEM
	block := func(kind string, headers map[string]string) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: kind, Headers: headers, Bytes: []byte("hunter2")})
	}
	const tls = corev1.SecretTypeTLS
	tests := []struct {
		name             string
		kind             corev1.SecretType
		certificate, key []byte
		want             string
	}{
		{"reversed chain", tls, slices.Concat(issuer, certificate), key, "has the certificates in tls.crt in the wrong order"},
		{"encrypted key", tls, certificate, block("ENCRYPTED PRIVATE KEY", nil), "has an encrypted key in tls.key"},
		{"encrypted key in the older format", tls, certificate, block("RSA PRIVATE KEY", map[string]string{"Proc-Type": "4,ENCRYPTED"}), "has an encrypted key in tls.key"},
		{"SSH key", tls, certificate, block("OPENSSH PRIVATE KEY", nil), "has a key in tls.key that cannot be read"},
		{"public key", tls, certificate, block("PUBLIC KEY", nil), "has no private key in PEM format in tls.key"},
		{"wrong key", tls, slices.Concat(certificate, issuer), otherKey, "has a key in tls.key that does not match the certificate in tls.crt"},
		{"no key", tls, certificate, nil, "has no tls.key"},
		{"other type without a key", corev1.SecretTypeOpaque, certificate, nil, `is of type "Opaque" and has no tls.key`},
		{"no certificate", tls, nil, key, "has no tls.crt"},
		{"truncated chain", tls, slices.Concat(certificate, certificate[:100]), key, "has a damaged PEM block in tls.crt or tls.key"},
		{"lost line breaks", tls, []byte(strings.ReplaceAll(string(certificate), "\n", " ")), key, "has a damaged PEM block in tls.crt or tls.key"},
		{"no PEM", tls, []byte("hunter2"), key, "has no certificate in PEM format in tls.crt"},
		{"encoded twice", tls, base64.StdEncoding.AppendEncode(nil, certificate), key, "has a tls.crt that is base64-encoded twice"},
		{"request", tls, block("CERTIFICATE REQUEST", nil), key, "has a certificate request in tls.crt"},
		{"unreadable certificate", tls, block("CERTIFICATE", nil), key, "has a certificate in tls.crt that cannot be read"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/one x.example tls:s:x.example")
			in.Secrets = []*secrets.Secret{secrets.Parse(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "s"}, Type: tc.kind,
				Data: map[string][]byte{corev1.TLSCertKey: tc.certificate, corev1.TLSPrivateKeyKey: tc.key}})}
			want := []model.Problem{{Object: model.Object{Kind: "Ingress", Namespace: "a", Name: "one"}, Reason: model.ReasonCertificateInvalid,
				Field: "spec.tls[0]", Effect: model.Differs, Message: "Secret a/s " + tc.want}}
			got := decide(t, in, parse.Options{}).Problems
			if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(model.Problem{}, "Fix")); diff != "" {
				t.Fatalf("problems (-want +got):\n%s", diff)
			}
			if fix := got[0].Fix; fix == "issue a valid certificate for the host" || strings.Contains(fix, "hunter2") {
				t.Errorf("the fix is %q, want a specific one without content", fix)
			}
		})
	}
}

// Regression test for kubernetes/ingress-nginx #2204.
func TestDecide_FallbackCertificateNeitherCausesNorHidesProblems(t *testing.T) {
	name := model.Object{Kind: "Secret", Namespace: "edge", Name: "f"}
	empty := secrets.Parse(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "f"}})
	options := optionsOf(t, "tls: {defaultCertificate: {namespace: edge, name: absent}}")
	want := decide(t, &Input{}, options).Problems
	options.TLS.FallbackCertificate = &v1alpha1.NamespacedReference{Namespace: v1alpha1.NamespaceName(name.Namespace), Name: name.Name}
	for state, secrets := range map[string][]*secrets.Secret{"missing": nil, "empty": {empty}, "issued": {secretOf(t, "edge/f", 2027, "fallback.invalid")}} {
		got := decide(t, &Input{Objects: Objects{Secrets: secrets}}, options)
		if diff := cmp.Diff(want, got.Problems); diff != "" || len(want) == 0 {
			t.Errorf("%s: problems (-want +got):\n%s", state, diff)
		}
		if got.HasDefaultCertificate != (state == "issued") {
			t.Errorf("%s: HasDefaultCertificate = %t", state, got.HasDefaultCertificate)
		}
	}
}

func TestDecide_MissingDefaultCertificateAffectsOnlyItsUsers(t *testing.T) {
	in := inputOf(t, "1 a/one x.example tls:s; 2 b/two y.example tls:")
	in.Secrets = []*secrets.Secret{secretOf(t, "a/s", 2027, "x.example")}
	name := model.Object{Kind: "Secret", Namespace: "edge", Name: "d"}
	want := []model.Problem{
		{Object: model.Object{Kind: "Ingress", Namespace: "b", Name: "two"}, Reason: model.ReasonSecretNotFound,
			Effect: model.Differs, Fix: "set secretName, or ask the operator to check spec.ingress.tls.defaultCertificate",
			Field: "spec.tls[0].hosts[y.example]", Message: "host y.example: spec.tls[0] has no secretName, and the default certificate is missing or invalid"},
		{Object: name, Reason: model.ReasonSecretNotFound,
			Effect: model.Differs, Fix: "create the Secret, or correct its name", Message: "spec.ingress.tls.defaultCertificate: Secret edge/d of type kubernetes.io/tls does not exist"},
	}
	if diff := cmp.Diff(want, decide(t, in, withDefaultCertificate(t, name)).Problems); diff != "" {
		t.Errorf("problems (-want +got):\n%s", diff)
	}
}

func TestDecide_ReportsHostsThatTheDefaultCertificateFails(t *testing.T) {
	const (
		withDefault = "tls: {defaultCertificate: {namespace: edge, name: d}, includeUnlistedHosts: true}"
		notValid    = "the default certificate is not valid for this host"
	)
	for _, tc := range []struct {
		name, ingresses, options, want string
		annotations                    map[string]string
	}{
		{name: "covered", ingresses: "1 a/one x.example tls:", options: withDefault},
		{name: "not covered", ingresses: "1 a/one x.test tls:", options: withDefault, want: "host x.test: spec.tls[0] has no secretName, and " + notValid},
		{name: "one of two hosts", ingresses: "1 a/one x.example x.test tls:", options: withDefault, want: "host x.test: "},
		{name: "no default", ingresses: "1 a/one x.test tls:", options: "tls: {}", want: "no default certificate is configured; set secretName"},
		{name: "not valid yet", ingresses: "1 a/one x.example tls:", options: "tls: {defaultCertificate: {namespace: edge, name: later}}", want: "is not valid before 2027"},
		{name: "sibling has a Secret", ingresses: "1 a/one own.test tls:; 2 a/two own.test tls:s", options: withDefault},
		{name: "sibling has a Secret, and no default", ingresses: "1 a/one own.test tls:; 2 a/two own.test tls:s", options: "tls: {}"},
		{name: "unlisted host", ingresses: "1 a/one own.test/ x.test/ tls:s:own.test", options: withDefault, want: "no Secret in spec.tls covers it, and " + notValid},
		{name: "unlisted host that is covered", ingresses: "1 a/one own.test/ x.example/ tls:s:own.test", options: withDefault},
		{name: "unlisted host over HTTP", ingresses: "1 a/one own.test/ x.test/ tls:s:own.test", options: withDefault, annotations: annotationsOf("ssl-redirect=false")},
		{name: "load balancer has the certificates", ingresses: "1 a/one x.test tls:", options: "listeners: {tlsAtLoadBalancer: true}"},
		{name: "missing Secret, covered", ingresses: "1 a/one x.example tls:gone", options: withDefault, want: "or remove secretName to use the default certificate"},
		{name: "missing Secret, not covered", ingresses: "1 a/one x.test tls:gone", options: withDefault, want: "; create the Secret, or correct its name"},
		{name: "missing Secret, no default", ingresses: "1 a/one x.test tls:gone", options: "tls: {}", want: "or set the fleet's spec.ingress.tls.defaultCertificate"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, tc.ingresses)
			in.Ingresses[0].Annotations = tc.annotations
			in.Secrets = []*secrets.Secret{
				secretOf(t, "edge/d", 2027, "*.example"), notBefore(secretOf(t, "edge/later", 2028, "*.example"), 2027), secretOf(t, "a/s", 2027, "own.test"),
			}

			var got []string
			for _, p := range decide(t, in, optionsOf(t, tc.options)).Problems {
				if p.Name == "one" && p.Effect == model.Differs {
					got = append(got, p.Text())
				}
			}
			if len(got) != min(len(tc.want), 1) || !strings.Contains(strings.Join(got, ""), tc.want) {
				t.Errorf("differences = %q, want %q", got, tc.want)
			}
		})
	}
}

func TestNormalizePEM(t *testing.T) {
	certificate, key := keyPair(t, 2027, "a.example.org")
	block, _ := pem.Decode(certificate)
	wide := "-----BEGIN CERTIFICATE-----\r\n" + strings.ReplaceAll(strings.Join(strings.Split(string(certificate), "\n")[1:], "\r\n"), "\r\n\r\n", "\r\n")
	good := string(certificate) + string(key)
	tests := []struct{ name, text, want string }{
		{"already normalized", good, good},
		{"text between blocks", "subject=a\n" + string(certificate) + "\n\nBag Attributes\n" + string(key) + "end", good},
		{"CRLF line endings", wide + string(key), good},
		{"truncated block", string(certificate[:200]) + "\n" + good, string(certificate[:200]) + "\n" + good},
		{"no block", "text", "text"},
		{"headers", string(pem.EncodeToMemory(&pem.Block{Type: "X", Headers: map[string]string{"A": "b"}, Bytes: block.Bytes})),
			string(pem.EncodeToMemory(&pem.Block{Type: "X", Headers: map[string]string{"A": "b"}, Bytes: block.Bytes}))},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, secrets.NormalizePEM(tc.text)); diff != "" {
				t.Errorf("NormalizePEM() (-want +got):\n%s", diff)
			}
		})
	}
}

// If HAProxy loaded a block that Go skips, its certificate would differ from the expected one
// after every reload.
func TestParseKeyPair_DropsUnvalidatedBlocks(t *testing.T) {
	certificate, key := keyPair(t, 2027, "a.example.org")
	other, otherKey := keyPair(t, 2027, "b.example.org")
	foreign := strings.ReplaceAll(string(other), "CERTIFICATE", "TRUSTED CERTIFICATE")
	pair, err := secrets.ParseKeyPair(foreign + string(certificate) + string(key) + string(otherKey))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(certificate)+string(key), string(pair.PEM)); diff != "" {
		t.Errorf("PEM (-want +got):\n%s", diff)
	}
}

// If the negative filters were in another crt-list line, HAProxy would serve the wildcard
// certificate for other namespaces' hosts.
func TestDecide_WildcardExclusionsStayOnOneLine(t *testing.T) {
	for _, tc := range []struct {
		name, other         string
		hosts, rows, served int
	}{
		{"some hosts of another namespace", "b", 300, 1, 1},
		{"too many hosts of another namespace", "b", 1000, 0, 0},
		{"the owner's hosts can span several lines", "a", 1000, 2, 1001},
	} {
		t.Run(tc.name, func(t *testing.T) {
			lines := "2 a/one *.x.example tls:s:*.x.example"
			for i := range tc.hosts {
				lines += fmt.Sprintf("; 1 %s/i%d host-%d.x.example", tc.other, i, i)
			}
			in := inputOf(t, lines)
			in.Secrets = []*secrets.Secret{secretOf(t, "a/s", 2027, "*.x.example")}
			out := decide(t, in, parse.Options{})
			var rows []string
			served := 0
			for _, c := range out.Certificates {
				rows = append(rows, c.Filters...)
				served = served + len(c.Hosts)
			}
			if len(rows) != tc.rows || served != tc.served || (tc.other == "b") != (len(out.Problems) > 0) {
				t.Errorf("got %d lines for %d hosts, want %d for %d; problems: %v", len(rows), served, tc.rows, tc.served, out.Problems)
			}
			for _, p := range out.Problems {
				if p.Object != (model.Object{Kind: "Ingress", Namespace: "a", Name: "one"}) {
					t.Errorf("problem is not reported on the wildcard's Ingress: %s", p)
				}
			}
			for _, row := range rows {
				if len(row) > 10000+1 {
					t.Errorf("crt-list line is too long: %d bytes", len(row))
				}
			}
		})
	}
}

func TestDecide_OneNamespaceCannotUseUpWildcardExclusions(t *testing.T) {
	lines := "1 a/one *.x.example tls:s:*.x.example; 3 victim/web the-newest-host.x.example"
	for i := range 1000 {
		lines += fmt.Sprintf("; 2 b/i%d host-%d.x.example", i, i)
	}
	in := inputOf(t, lines)
	in.Secrets = []*secrets.Secret{secretOf(t, "a/s", 2027, "*.x.example")}
	if filter := decide(t, in, optionsOf(t, "class: holdfast, tenants: {hostlessNamespaces: [a]}")).Certificates[0].Filters[0]; !strings.Contains(filter, " !the-newest-host.x.example") {
		t.Error("the wildcard's certificate is served for the victim's host")
	}
}

func TestDecide_StrangersCannotRemoveWildcardCertificate(t *testing.T) {
	lines := "2 a/one *.x.example tls:s:*.x.example"
	owners := decide(t, inputOf(t, lines), parse.Options{}).Owners

	in := inputOf(t, lines+";"+numbered(1000, "1 b/i%[1]d host-%[1]d.x.example", ";"))
	in.Secrets = []*secrets.Secret{secretOf(t, "a/s", 2027, "*.x.example")}
	in.Owners = owners
	if got := decide(t, in, parse.Options{}).Certificates; len(got) != 1 || !slices.Equal(got[0].Filters, []string{"*.x.example"}) {
		t.Errorf("got the certificates %v, want that of the wildcard without exclusions", got)
	}
}

// The namespace a has a certificate for *.x.example, and a crowd of hosts fills the filters that exclude hosts from it. The
// victim's host has no certificate of its own, and must still get the default one instead of that of a.
func TestDecide_HostWithoutCertificateKeepsItsShareOfExclusions(t *testing.T) {
	for _, tc := range []struct {
		name, crowdNamespace string
		wildcardKey, hostKey x509.PublicKeyAlgorithm
		crowd, withoutTLS    int
	}{
		{name: "a third namespace overflows the line", crowdNamespace: "b", wildcardKey: x509.RSA, hostKey: x509.ECDSA, crowd: 1000},
		{name: "the wildcard's owner overflows the line", crowdNamespace: "a", wildcardKey: x509.RSA, hostKey: x509.ECDSA, crowd: 1000},
		{name: "the wildcard's owner just fills the line", crowdNamespace: "a", wildcardKey: x509.ECDSA, hostKey: x509.RSA, crowd: 475},
		{name: "hosts without TLS come last below a listed wildcard", crowdNamespace: "b", wildcardKey: x509.ECDSA, hostKey: x509.RSA, crowd: 1, withoutTLS: 1000},
	} {
		t.Run(tc.name, func(t *testing.T) {
			lines := "1 a/one *.x.example tls:s:*.x.example; 3 victim/web the-newest-host.x.example"
			for i := range tc.withoutTLS {
				lines += fmt.Sprintf("; 2 %s/plain%d a-%d.x.example", tc.crowdNamespace, i, i)
			}
			var hosts []string
			for i := range tc.crowd {
				host := fmt.Sprintf("host-%04d.x.example", i)
				hosts = append(hosts, host)
				lines += fmt.Sprintf("; 2 %s/i%d %s tls:t:%[3]s", tc.crowdNamespace, i, host)
			}

			wildcard := secretOf(t, "a/s", 2027, "*.x.example")
			wildcard.Pair.Algorithm = tc.wildcardKey
			ofCrowd := secretOf(t, tc.crowdNamespace+"/t", 2028, "*.x.example")
			ofCrowd.Pair.Algorithm = tc.hostKey
			// A host prefers a certificate that is not self-signed, so a crowd in the namespace a does not use the wildcard's.
			wildcard.Pair.SelfSigned = true
			ofCrowd.Pair.SelfSigned = false
			in := inputOf(t, lines)
			in.Secrets = []*secrets.Secret{wildcard, ofCrowd}

			options := parse.Options{}
			if tc.withoutTLS > 0 {
				options = optionsOf(t, "class: holdfast, tenants: {hostlessNamespaces: [a]}")
			}

			var filter string
			for _, c := range decide(t, in, options).Certificates {
				if all := strings.Join(c.Filters, " "); strings.Contains(all, "*.x.example") {
					filter = all
				}
			}
			if filter != "" && !strings.Contains(filter, " !the-newest-host.x.example") {
				t.Error("the wildcard's certificate is served for the victim's host")
			}
			if tc.withoutTLS > 0 && !strings.Contains(filter, " !"+hosts[0]) {
				t.Error("the wildcard's certificate is missing, or replaces that of a host")
			}
		})
	}
}

func TestDecide_PrefersCertificateThatIsValidNow(t *testing.T) {
	valid := func(name string, from, until int) *secrets.Secret {
		return notBefore(secretOf(t, name, until, "x.example"), from)
	}
	tests := []struct {
		name    string
		secrets []*secrets.Secret
		// want has the Secret that is served now, and each change at a time of RenderAgainAt.
		want string
	}{
		{"newer Ingress", []*secrets.Secret{valid("a/s", 2020, 2028), valid("a/t", 2027, 2030)}, "2026 s, 2027 t"},
		{"older Ingress", []*secrets.Secret{valid("a/t", 2020, 2028), valid("a/s", 2027, 2030)}, "2026 t, 2027 s"},
		{"self-signed", []*secrets.Secret{selfSigned(valid("a/s", 2020, 2036)), valid("a/t", 2027, 2030)}, "2026 s, 2027 t, 2030 s"},
		{"none is valid yet", []*secrets.Secret{valid("a/s", 2027, 2029), valid("a/t", 2028, 2030)}, "2026 t, 2027 s, 2028 t"},
		{"default certificate", []*secrets.Secret{valid("edge/d", 2020, 2036), valid("a/t", 2027, 2030)}, "2026 d, 2027 t, 2030 d"},
		{"default certificate for another host", []*secrets.Secret{secretOf(t, "edge/d", 2036, "y.example"), valid("a/t", 2027, 2030)}, "2026 t"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/one x.example tls:s; 2 a/two x.example tls:t")
			in.Secrets = tc.secrets
			var got []string
			last := ""
			for !in.Now.IsZero() {
				result := decide(t, in, optionsOf(t, "tls: {defaultCertificate: {namespace: edge, name: d}}"))
				for _, c := range result.Certificates {
					if slices.Contains(c.Hosts, "x.example") && c.Secret.Name != last {
						last = c.Secret.Name
						got = append(got, fmt.Sprint(in.Now.Year(), " ", last))
					}
				}
				in.Now = result.RenderAgainAt
				in.Served = result.ServedCertificates
			}
			if diff := cmp.Diff(tc.want, strings.Join(got, ", ")); diff != "" {
				t.Errorf("served Secrets (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_ReportsHeldRenewalOnItsUsers(t *testing.T) {
	const ingresses = "1 a/one x.example tls:s; 2 a/two y.example tls:s; 3 b/three z.example tls:; 4 c/uncovered z.test tls:"
	own := secretOf(t, "a/s", 2027, "x.example", "y.example")
	renewed := secretOf(t, "a/s", 2030, "x.example", "y.example")
	shared := secretOf(t, "edge/d", 2027, "*.example")
	malformed := secrets.Parse(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "s"}, Type: corev1.SecretTypeTLS})
	held := func(subject, source string) string {
		return subject + ": the newest content of " + source + " is not in use; an earlier certificate with the expiry time 2027-01-01T00:00:00Z is still served"
	}
	both := []string{held("Ingress a/one", "Secret a/s"), held("Ingress a/two", "Secret a/s")}
	tests := []struct {
		name              string
		secrets, rejected []*secrets.Secret
		want              []string
	}{
		{"valid renewal", []*secrets.Secret{shared, renewed}, nil, nil},
		{"deleted", []*secrets.Secret{shared}, nil, nil},
		{"malformed", []*secrets.Secret{shared, malformed}, nil, both},
		{"expired", []*secrets.Secret{shared, secretOf(t, "a/s", 2021, "x.example", "y.example")}, nil, both},
		{"one host is missing", []*secrets.Secret{shared, secretOf(t, "a/s", 2030, "x.example")}, nil, both[1:]},
		{"held with an earlier revision", []*secrets.Secret{shared, own}, []*secrets.Secret{renewed}, both},
		{"held without an earlier revision", []*secrets.Secret{shared}, []*secrets.Secret{renewed}, both},
		{"held with the same certificate", []*secrets.Secret{shared, own}, []*secrets.Secret{new(*own)}, nil},
		{"default certificate", []*secrets.Secret{shared, own}, []*secrets.Secret{secretOf(t, "edge/d", 2030, "*.example")},
			[]string{held("Ingress b/three", "the default certificate"), held("Secret edge/d", "Secret edge/d")}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			options := withDefaultCertificate(t, shared.Object)
			before := inputOf(t, ingresses)
			before.Secrets = []*secrets.Secret{shared, own}
			in := inputOf(t, ingresses)
			in.Served = decide(t, before, options).ServedCertificates
			in.Secrets = tc.secrets
			in.Held.Secrets = tc.rejected
			var got []string
			for _, p := range decide(t, in, options).Problems {
				if p.Reason == model.ReasonRenewalHeld {
					got = append(got, p.String())
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_ReportsHeldRenewalOfUnlistedHost(t *testing.T) {
	in := inputOf(t, "1 a/first x.example/ y.example/ tls:s")
	in.Ingresses[0].Spec.TLS[0].Hosts = []string{"x.example"}
	in.Secrets = []*secrets.Secret{secretOf(t, "a/s", 2027, "x.example", "y.example")}
	options := optionsOf(t, "tls: {includeUnlistedHosts: true}")
	in.Served = decide(t, in, options).ServedCertificates
	in.Secrets = []*secrets.Secret{secretOf(t, "a/s", 2028, "x.example")}
	problems := decide(t, in, options).Problems
	if !slices.ContainsFunc(problems, func(p model.Problem) bool { return p.Reason == model.ReasonRenewalHeld }) {
		t.Errorf("problems = %v, want %s", problems, model.ReasonRenewalHeld)
	}
}

func TestParseKeyPair_RefusesCostlyKeysBeforeParsing(t *testing.T) {
	marshal := func(values ...any) []byte {
		der, err := asn1.Marshal(values)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	number := func(bits uint) *big.Int { return new(big.Int).Lsh(big.NewInt(1), bits-1) }
	complete := func(bits uint) []byte {
		half := number(bits / 2)
		return marshal(0, number(bits), 65537, number(bits), half, half, half, half, half)
	}
	withoutCRT := marshal(0, 15, 3, 3, 5, 3)
	certificate, _ := keyPair(t, 2027, "a.example")
	for name, tc := range map[string]struct {
		der    []byte
		before string
		costly bool
	}{
		"8192 bits":                {der: complete(8192)},
		"16384 bits":               {der: complete(16384), costly: true},
		"no CRT values":            {der: withoutCRT, costly: true},
		"no CRT values in PKCS #8": {der: marshal(0, pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1}}, withoutCRT), costly: true},
		"after a malformed block":  {der: withoutCRT, before: "-----BEGIN X\n", costly: true},
	} {
		_, err := secrets.ParseKeyPair(string(certificate) + tc.before + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: tc.der})))
		if strings.Contains(fmt.Sprint(err), "without CRT values") != tc.costly {
			t.Errorf("%s: error = %v, want costly = %t", name, err, tc.costly)
		}
	}
}

func TestOptions_LargeCertificatesNeedPermission(t *testing.T) {
	large := secretOf(t, "a/s", 2027, slices.Repeat([]string{"a.example"}, 1000)...)
	for name, tc := range map[string]struct {
		options parse.Options
		usable  bool
	}{
		"defaults":            {},
		"another namespace":   {options: optionsOf(t, "tenants: {largeCertificateNamespaces: [b]}")},
		"its namespace":       {optionsOf(t, "tenants: {largeCertificateNamespaces: [a]}"), true},
		"all namespaces":      {optionsOf(t, "tenants: {largeCertificateNamespaces: ['*']}"), true},
		"default certificate": {withDefaultCertificate(t, large.Object), true},
	} {
		if usable := secrets.NewIndex([]*secrets.Secret{large}, nil, nil, nil, &tc.options).Current[large.Object].Pair != nil; usable != tc.usable {
			t.Errorf("%s: usable = %t, want %t", name, usable, tc.usable)
		}
	}
}

func TestDecide_RejectedFilesAreUnusable(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/ tls:s")
	in.Ingresses[0].Annotations = annotationsOf("auth-tls-secret=ca")
	in.Secrets = []*secrets.Secret{secretOf(t, "a/s", 2027, "x.example"), clientCASecret("a", "ca", testcerts.NewAuthority(t, "root").PEM)}
	before := decide(t, in, parse.Options{})
	in.Served = before.ServedCertificates
	in.Secrets[0] = secretOf(t, "a/s", 2028, "x.example")
	in.Rejected = secrets.Rejected{sha256.Sum256(in.Secrets[0].Pair.PEM): "too weak"}
	for _, content := range before.Certificates[0].ClientCA.Files() {
		in.Rejected[sha256.Sum256(content)] = "too weak"
	}
	if r := decide(t, in, parse.Options{}); r.Certificates[0].KeyPair != before.Certificates[0].KeyPair || len(closedRoutes(r)) != 1 {
		t.Errorf("result = %s, want the earlier certificate and a closed route", summary(r))
	}
}

func withDefaultCertificate(t *testing.T, secret model.Object) parse.Options {
	return optionsOf(t, "tls: {defaultCertificate: {namespace: "+secret.Namespace+", name: "+secret.Name+"}}")
}
