package library

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func caSecret(namespace, name string, ca, crl []byte) *unstructured.Unstructured {
	o := rendertest.TLSSecret(namespace, name, nil, nil)
	o.Object["type"] = "Opaque"
	o.Object["data"] = map[string]any{"ca.crt": base64.StdEncoding.EncodeToString(ca), "ca.crl": base64.StdEncoding.EncodeToString(crl)}
	return o
}

// verifyingYAML returns an Ingress for host with annotations whose names lack the prefix auth-tls-.
func verifyingYAML(host string, annotations ...string) string {
	const prefix = "nginx.ingress.kubernetes.io/auth-tls-"
	return strings.Replace(ingressYAML(2, "shop", strings.Trim(host, "*."), host, rootToWeb+"}"),
		"metadata: {", "metadata: {annotations: {"+prefix+strings.Join(annotations, ", "+prefix)+"}, ", 1)
}

func respondWithClientHeaders(w http.ResponseWriter, r *http.Request) {
	for _, name := range []string{"verify", "subject-dn", "issuer-dn", "cert"} {
		for _, value := range r.Header.Values("ssl-client-" + name) {
			decoded, _ := url.PathUnescape(value)
			_, _ = fmt.Fprint(w, " ", decoded)
		}
	}
}

// tlsVisitor is a client that keeps its connections, and offers its last session to every host.
type tlsVisitor struct {
	*http.Transport
	t       *testing.T
	session atomic.Pointer[tls.ClientSessionState]
	resumed bool
}

func (v *tlsVisitor) Get(string) (*tls.ClientSessionState, bool) { return v.session.Load(), true }

func (v *tlsVisitor) Put(_ string, session *tls.ClientSessionState) { v.session.Store(session) }

func (p *tlsPod) visitor(certificate *tls.Certificate) *tlsVisitor {
	v := &tlsVisitor{t: p.t}
	v.Transport = &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			port := p.httpPort
			if strings.HasSuffix(address, ":443") {
				port = p.httpsPort
			}
			return new(net.Dialer).DialContext(ctx, network, fmt.Sprint("127.0.0.1:", port))
		},
		TLSClientConfig: &tls.Config{
			InsecureSkipVerify: true, ClientSessionCache: v,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return cmp.Or(certificate, &tls.Certificate{}), nil
			},
		},
	}
	p.t.Cleanup(v.CloseIdleConnections)
	return v
}

// request sends a request to "URL" or "URL HOST". It returns the status, and the location or the body of a success.
func (v *tlsVisitor) request(target string) string {
	v.t.Helper()
	address, host, _ := strings.Cut(target, " ")
	request, err := http.NewRequestWithContext(v.t.Context(), http.MethodGet, address, http.NoBody)
	if err != nil {
		v.t.Fatal(err)
	}
	request.Host = host
	request.Header.Set("Ssl-Client-Subject-Dn", "CN=forged")
	response, err := v.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	v.resumed = response.TLS != nil && response.TLS.DidResume
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		body = []byte(" " + response.Header.Get("Location"))
	}
	return strings.TrimRight(fmt.Sprint(response.StatusCode, string(body)), " ")
}

func (v *tlsVisitor) expect(what, target, want string) {
	v.t.Helper()
	if got := v.request(target); got != want {
		v.t.Errorf("%s, %s: response = %q, want %q", what, target, got, want)
	}
}

const aliceAdmitted = "200 SUCCESS CN=alice CN=root"

func TestIngressLibrary_ClientCertificates(t *testing.T) {
	const challenge = "/.well-known/acme-challenge/token"
	p := startTLSPod(t)
	root := certificates.NewAuthority(t, "root")
	first := root.Intermediate("first")
	second := first.Intermediate("second")
	chained := func(issuers ...*certificates.Authority) *tls.Certificate {
		pair := issuers[0].Pair("carol", nil)
		for _, issuer := range issuers {
			block, _ := pem.Decode(issuer.PEM)
			pair.Certificate = append(pair.Certificate, block.Bytes)
		}
		return pair
	}
	clients := map[string]*tls.Certificate{
		"alice": root.Pair("alice", nil), "bob": root.Pair("bob", nil), "depth 1": chained(first, root), "depth 2": chained(second, first, root),
		"stranger": certificates.NewAuthority(t, "other").Pair("alice", nil), "impostor": chained(certificates.NewAuthority(t, "root")),
		"expired":  root.Pair("alice", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }),
		"injector": root.Pair("x\r\nssl-client-verify: y", nil),
	}
	p.secrets["ca"] = caSecret("shop", "ca", root.PEM, nil)
	p.secrets["crl"] = caSecret("shop", "crl", root.PEM, root.Revoke(clients["bob"].Leaf.SerialNumber))
	p.secrets["invalid"] = caSecret("shop", "invalid", root.PEM, []byte("garbage"))
	p.secrets["shared"] = caSecret("pki", "shared", root.PEM, nil)
	p.secrets["private"] = caSecret("pki", "private", root.PEM, nil)
	certificate, key := rendertest.KeyPair(t, "*.own")
	p.secrets["wild"] = rendertest.TLSSecret("shop", "wild", certificate, key)
	rsaKey := certificates.RSAKey(t, "shop")
	certificate, key = root.IssueFor(rsaKey, "rsa.own", nil)
	p.secrets["rsa"] = rendertest.TLSSecret("shop", "rsa", certificate, key)
	p.deploy(startApp(t, respondWithClientHeaders) + strings.Join([]string{
		verifyingYAML("must", "secret: shop/ca"),
		ingressYAML(1, "shop", "older", "must", pathToWeb("/older")+"}"),
		ingressYAML(3, "shop", "solver", "must", pathToWeb(challenge)+"}"),
		verifyingYAML("ignored", "secret: ca", "verify-client: 'off'"),
		verifyingYAML("optional", "secret: ca", "verify-client: optional"),
		verifyingYAML("no-ca", "secret: ca", "verify-client: optional_no_ca"),
		verifyingYAML("deep", "secret: ca", "verify-depth: '2'"),
		verifyingYAML("page", "secret: ca", "error-page: 'https://help.example/a?b=%20'"),
		verifyingYAML("pass", "secret: ca", "pass-certificate-to-upstream: 'true'"),
		verifyingYAML("cn", "secret: ca", "verify-client: optional", "match-cn: '^CN=(al[a-z]+|dave)$'"),
		verifyingYAML("any-cn", "secret: ca", "match-cn: 'CN=x|.*'"),
		verifyingYAML("crl", "secret: crl"),
		verifyingYAML("invalid", "secret: invalid"),
		verifyingYAML("missing", "secret: missing"),
		ingressYAML(1, "shop", "sibling", "missing", pathToWeb("/older")+"}"),
		ingressYAML(3, "shop", "solver2", "missing", pathToWeb(challenge)+"}"),
		verifyingYAML("shared", "secret: pki/shared"),
		verifyingYAML("private", "secret: pki/private"),
		verifyingYAML("*.wild", "secret: ca"),
		ingressYAML(3, "shop", "below", "open.wild", rootToWeb+"}"),
		tlsIngressYAML("shop", "*.own", "wild"),
		verifyingYAML("rsa.own", "secret: ca"),
		ingressYAML(3, "shop", "rsa-tls", "rsa.own", pathToWeb("/x")+", tls: [{secretName: rsa}]}"),
	}, ""))
	if !p.isShipped() {
		p.visitor(clients["alice"]).expect("old HAProxy", "https://must/", "403")
		p.visitor(nil).expect("old HAProxy", "http://must"+challenge, "200")
		return
	}
	alicePEM := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: clients["alice"].Leaf.Raw}))
	for _, tc := range []struct{ client, target, want string }{
		{"alice", "https://must/", aliceAdmitted},
		{"alice", "https://must/older MUST.:443", aliceAdmitted},
		{"nobody", "https://must/", "400"},
		{"nobody", "https://must/older", "400"},
		{"stranger", "https://must/", "400"},
		{"impostor", "https://must/", "400"},
		{"expired", "https://must/", "400"},
		{"injector", "https://must/", `200 SUCCESS CN=x\0D\0Assl-client-verify: y CN=root`},
		{"nobody", "http://must/", "403"},
		{"nobody", "http://must" + challenge, "200"},
		{"nobody", "http://must" + challenge + "/x", "403"},
		{"nobody", "http://must" + challenge + "2", "403"},
		{"nobody", "https://shop.example/ must", "421"},
		{"alice", "https://optional/ must", "421"},
		{"alice", "https://127.0.0.1/ must", "421"},
		{"stranger", "https://ignored/", "200"},
		{"nobody", "https://optional/", "200 NONE"},
		{"nobody", "http://optional/", "200 NONE"},
		{"alice", "https://optional/", aliceAdmitted},
		{"stranger", "https://optional/", "400"},
		{"stranger", "https://no-ca/", "200 FAILED:unable to verify the first certificate CN=alice CN=other"},
		{"expired", "https://no-ca/", "400"},
		{"depth 1", "https://must/", "200 SUCCESS CN=carol CN=first"},
		{"depth 2", "https://must/", "400"},
		{"depth 2", "https://deep/", "200 SUCCESS CN=carol CN=second"},
		{"nobody", "https://page/", "302 https://help.example/a?b=%20"},
		{"stranger", "https://page/", "302 https://help.example/a?b=%20"},
		{"alice", "https://pass/", aliceAdmitted + " " + alicePEM},
		{"alice", "https://cn/", aliceAdmitted},
		{"bob", "https://cn/", "403"},
		{"nobody", "https://cn/", "403"},
		{"alice", "https://crl/", aliceAdmitted},
		{"bob", "https://crl/", "400"},
		{"alice", "https://invalid/", "403"},
		{"alice", "https://missing/", "403"},
		{"alice", "https://missing/older", "403"},
		{"nobody", "http://missing" + challenge, "200"},
		{"nobody", "https://missing" + challenge + "/x", "403"},
		{"alice", "https://shared/", aliceAdmitted},
		{"alice", "https://private/", "403"},
		{"alice", "https://a.wild/", aliceAdmitted},
		{"nobody", "https://a.wild/", "400"},
		{"nobody", "https://open.wild/", "200"},
		{"alice", "https://rsa.own/", aliceAdmitted},
		{"nobody", "https://a.own/ rsa.own", "421"},
		{"nobody", "http://rsa.own/", "308 https://rsa.own/"},
	} {
		p.visitor(clients[tc.client]).expect(tc.client, tc.target, tc.want)
	}
}

func TestIngressLibrary_ClientCAChangesEndEarlierAccess(t *testing.T) {
	effort.SkipIfShort(t)
	const site = "https://secure/"
	p := startTLSPod(t)
	if !p.isShipped() {
		t.Skip("client certificates need HAProxy 3.4.4")
	}
	root := certificates.NewAuthority(t, "root")
	other := certificates.NewAuthority(t, "root")
	pair := root.Pair("alice", nil)
	serials := []*big.Int{pair.Leaf.SerialNumber}
	for serial := range int64(300) {
		serials = append(serials, big.NewInt(serial))
	}
	bundle := other.PEM
	for i := range 60 {
		bundle = append(certificates.NewAuthority(t, fmt.Sprint("unused", i)).PEM, bundle...)
	}
	app := startApp(t, respondWithClientHeaders)
	open := app + ingressYAML(2, "shop", "secure", "secure", rootToWeb+"}")
	protected := app + verifyingYAML("secure", "secret: ca", "match-cn: CN=alice") + verifyingYAML("neighbor", "secret: other")
	p.secrets["other"] = caSecret("shop", "other", other.PEM, nil)
	p.deploy(open)
	update := func(objects string, ca, crl []byte) {
		t.Helper()
		p.secrets["ca"] = caSecret("shop", "ca", ca, crl)
		if p.deploy(objects) {
			t.Error("HAProxy reloaded")
		}
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		alice := p.visitor(pair)
		mallory := p.visitor(other.Pair("alice", nil))
		for _, v := range []*tlsVisitor{alice, mallory} {
			v.TLSClientConfig.MaxVersion = version
			v.ForceAttemptHTTP2 = version == tls.VersionTLS13
		}
		// expectNewConnection expects the proxy to end the connection without serving another request on it.
		expectNewConnection := func(what, want string) {
			t.Helper()
			if !alice.ForceAttemptHTTP2 {
				alice.expect(what, site, "421")
			}
			var got string
			// A timeout is reported below.
			_ = polling.Fast.Until(t.Context(), what, 10*time.Second, func(context.Context) error {
				got = alice.request(site)
				return polling.Expect(got == want || strings.HasPrefix(got, "200"), "got %q", got)
			})
			if got != want {
				t.Errorf("%s, %s: next response = %q, want %q", tls.VersionName(version), what, got, want)
			}
		}
		update(open, nil, nil)
		alice.expect("no protection", site, "200")
		update(protected, root.PEM, nil)
		expectNewConnection("new protection", aliceAdmitted)
		alice.CloseIdleConnections()
		alice.expect("own session", site, aliceAdmitted)
		// With TLS 1.2, Go's client resumes only with a ticket, whose key HAProxy would never rotate.
		if want := version == tls.VersionTLS13; alice.resumed != want {
			t.Errorf("%s: resumed = %t, want %t", tls.VersionName(version), alice.resumed, want)
		}
		mallory.expect("own host", "https://neighbor/", aliceAdmitted)
		mallory.expect("another host's connection", "https://neighbor/ secure", "421")
		mallory.expect("another host's session", site, "400")
		update(protected, root.PEM, root.Revoke(serials...))
		expectNewConnection("revocation", "400")

		update(protected, root.PEM, nil)
		alice.CloseIdleConnections()
		alice.expect("no revocation", site, aliceAdmitted)
		update(protected, bundle, nil)
		mallory.CloseIdleConnections()
		mallory.expect("last CA of a bundle", site, aliceAdmitted)
		expectNewConnection("another CA", "400")
		update(protected, nil, nil)
		mallory.expect("no CA", site, "403")
	}

	update(protected, root.PEM, nil)
	alice := p.visitor(pair)
	alice.expect("before the reload", site, aliceAdmitted)
	signal := dialTCP(t, "", fmt.Sprint("127.0.0.1:", p.httpPort))
	defer signal.Close()
	exchange(t, signal, "GET / HTTP/1.1", "Host: shop.example")
	p.generation++
	p.secrets["ca"] = caSecret("shop", "ca", other.PEM, nil)
	p.deploy(protected)
	waitUntilStopping(t, signal)
	alice.expect("old worker", site, "421")
	alice.expect("new worker", site, "400")
}
