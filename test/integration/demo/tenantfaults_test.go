//go:build integration

package demo

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// fault is a mistake that a tenant can make.
type fault struct {
	description string
	// objects returns the faulty objects. Each is called name, or name followed by a dot and a
	// suffix.
	objects func(name string) []any
	// wantEvent is a substring of the event that one of the objects must get.
	wantEvent string
}

var (
	// HAProxy would read the rest of longRow as a route for another tenant's host (haproxy/haproxy#1530).
	longRow = fault{
		description: "a map line longer than HAProxy's buffer", wantEvent: "and the limit is 1500",
		objects: func(name string) []any {
			return []any{ingress(name, name+".example", "/"+strings.Repeat("a", 16383)+"shop.example/login")}
		},
	}
	largePair = fault{
		description: "two Ingresses with 0.7 MB of paths each", wantEvent: "would exceed its limit of 1000 routes",
		objects: func(name string) []any {
			return []any{ingress(name, "a."+name+".example", longPaths()...), ingress(name+".b", "b."+name+".example", longPaths()...)}
		},
	}
)

// longPaths returns random paths, so that compression cannot shrink the stored map much.
func longPaths() []string {
	paths := make([]string, 500)
	for i := range paths {
		text := make([]byte, 1080)
		_, _ = rand.Read(text) // never fails
		paths[i] = "/" + base64.RawURLEncoding.EncodeToString(text)
	}
	return paths
}

// keyPair is a PEM-encoded certificate and its private key.
type keyPair struct{ certificate, key string }

// certificateFaults returns TLS Secrets that Go's crypto/tls accepts but HAProxy rejects.
func certificateFaults(t *testing.T) []fault {
	t.Helper()
	strong := rsaKey(t, 2048)
	weak := rsaKey(t, 1024)
	good := certificate(t, strong, x509.SHA256WithRSA)
	small := certificate(t, weak, x509.SHA256WithRSA)
	key := privateKey(t, strong)
	old := block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(strong))
	leaf, _ := pem.Decode([]byte(good))
	var faults []fault
	for what, p := range map[string]keyPair{
		"a truncated second certificate in the chain": {good + block("CERTIFICATE", leaf.Bytes[:len(leaf.Bytes)*2/3]), key},
		"a PKCS#1 key with a PKCS#8 PEM label":        {good, strings.ReplaceAll(old, "RSA PRIVATE", "PRIVATE")},
		"a 1024-bit RSA key":                          {small, privateKey(t, weak)},
		"a chain certificate with a 1024-bit RSA key": {good + small, key},
		"a chain entry that is not a certificate":     {good + block("CERTIFICATE", []byte("none")), key},
		"an RSA key with a DSA PEM label":             {good, strings.ReplaceAll(old, "RSA", "DSA")},
	} {
		faults = append(faults, fault{description: what, wantEvent: "has a certificate that HAProxy rejects", objects: func(name string) []any {
			return withCertificate(name, p)
		}})
	}
	return faults
}

// unusualCertificates returns key pairs that some builds of HAProxy reject as they are. The controller removes PEM
// headers, and the shipped HAProxy accepts the signature.
func unusualCertificates(t *testing.T) map[string]keyPair {
	t.Helper()
	strong := rsaKey(t, 2048)
	good := certificate(t, strong, x509.SHA256WithRSA)
	key := privateKey(t, strong)
	old := block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(strong))
	return map[string]keyPair{
		"a SHA-1 signature": {certificate(t, strong, x509.SHA1WithRSA), key},
		"a certificate with a PEM header, as some tools export": {strings.Replace(good, "TE-----\n", "TE-----\nFriendly-Name: shop\n\n", 1), key},
		"a key with PEM encryption headers": {good, strings.Replace(old, "KEY-----\n",
			"KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00112233445566778899AABBCCDDEEFF\n\n", 1)},
	}
}

// withCertificate returns an Ingress and the TLS Secret for its host.
func withCertificate(name string, p keyPair) []any {
	i := ingress(name, name+".example", "/")
	i.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{name + ".example"}, SecretName: name}}
	return []any{&corev1.Secret{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, ObjectMeta: metav1.ObjectMeta{Name: name},
		Type: corev1.SecretTypeTLS, StringData: map[string]string{corev1.TLSCertKey: p.certificate, corev1.TLSPrivateKeyKey: p.key},
	}, i}
}

// ingress returns an Ingress whose backend Service is named after the part of name before the
// first dot.
func ingress(name, host string, paths ...string) *networkingv1.Ingress {
	service, _, _ := strings.Cut(name, ".")
	class := "holdfast"
	prefix := networkingv1.PathTypePrefix
	http := &networkingv1.HTTPIngressRuleValue{}
	for _, path := range paths {
		http.Paths = append(http.Paths, networkingv1.HTTPIngressPath{Path: path, PathType: &prefix, Backend: networkingv1.IngressBackend{
			Service: &networkingv1.IngressServiceBackend{Name: service, Port: networkingv1.ServiceBackendPort{Number: 80}},
		}})
	}
	return &networkingv1.Ingress{
		TypeMeta: metav1.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: "Ingress"}, ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: networkingv1.IngressSpec{IngressClassName: &class, Rules: []networkingv1.IngressRule{
			{Host: host, IngressRuleValue: networkingv1.IngressRuleValue{HTTP: http}},
		}},
	}
}

func rsaKey(t *testing.T, bits int) *rsa.PrivateKey {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, bits)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// certificate returns a certificate whose issuer differs from its subject. It does not count as
// self-signed, so its signature algorithm is checked.
func certificate(t *testing.T, key *rsa.PrivateKey, algorithm x509.SignatureAlgorithm) string {
	t.Helper()
	encoded, _ := certificates.NewAuthorityFor(t, key, "issuer").IssueFor(key, "tenant", func(c *x509.Certificate) {
		c.DNSNames = []string{"*.example"}
		c.SignatureAlgorithm = algorithm
	})
	return string(encoded)
}

func privateKey(t *testing.T, key *rsa.PrivateKey) string {
	t.Helper()
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return block("PRIVATE KEY", raw)
}

func block(kind string, raw []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: raw}))
}
