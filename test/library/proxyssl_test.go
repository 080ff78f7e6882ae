package library

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	overHTTPS    = "backend-protocol: HTTPS"
	withClient   = "proxy-ssl-secret: shop/client"
	withPodName  = "proxy-ssl-name: " + podName
	verifiesPods = "proxy-ssl-verify: 'on'"
	sendsName    = "proxy-ssl-server-name: 'on'"
)

// startMutualApp starts a pod that responds with the server name and the client certificate of each request, as in
// "<web.shop.internal ann>". Closing release ends the responses to the query "slow".
func startMutualApp(t *testing.T, ca *certificates.Authority, release <-chan struct{}) netip.AddrPort {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "slow" {
			w.(http.Flusher).Flush()
			select {
			case <-release:
			case <-r.Context().Done():
			}
		}

		client := "anonymous"
		if len(r.TLS.PeerCertificates) > 0 {
			client = r.TLS.PeerCertificates[0].Subject.CommonName
		}
		w.Header().Set("X-Client", client)
		_, _ = fmt.Fprintf(w, "<%s %s>", r.TLS.ServerName, client)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{*ca.Pair(podName, nil)}, ClientAuth: tls.RequestClientCert, NextProtos: []string{"h2", "http/1.1"},
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	return netip.MustParseAddrPort(server.Listener.Addr().String())
}

// clientSecret is the content of a Secret for proxy-ssl-secret.
type clientSecret struct{ certificate, key, ca []byte }

func newClientSecret(ca *certificates.Authority, commonName string) clientSecret {
	certificate, key := ca.Issue(commonName, nil)
	return clientSecret{certificate: certificate, key: key, ca: ca.PEM}
}

func (s clientSecret) yaml(name string) string {
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Secret, type: kubernetes.io/tls, metadata: {namespace: shop, name: %s}, "+
		"data: {tls.crt: %q, tls.key: %q, ca.crt: %q}}\n", name, encode(s.certificate), encode(s.key), encode(s.ca))
}

// directives returns the lines that ingress-nginx writes for the Secret.
func (s clientSecret) directives(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "secret.pem")
	if err := os.WriteFile(file, slices.Concat(s.certificate, s.key, s.ca), 0o600); err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll("proxy_ssl_trusted_certificate FILE; proxy_ssl_certificate FILE; proxy_ssl_certificate_key FILE;", "FILE", file)
}

func TestProxySSL_RespondsLikeNginx(t *testing.T) {
	effort.SkipIfShort(t)
	ca := certificates.NewAuthority(t, "ca")
	pod := startMutualApp(t, ca, nil)
	ann := newClientSecret(ca, "ann")
	bob := newClientSecret(ca, "bob")
	stranger := newClientSecret(certificates.NewAuthority(t, "other"), "eve")

	const nginxName, nginxSends, nginxVerifies = "proxy_ssl_name " + podName + ";", "proxy_ssl_server_name on;", "proxy_ssl_verify on;"
	const allDirectives = nginxName + nginxSends + nginxVerifies
	cases := []struct {
		path        string
		annotations []string
		directives  string
		// want is empty if the handshake must fail.
		want string
	}{
		{"/mutual", []string{withClient, withPodName, sendsName, verifiesPods}, ann.directives(t) + allDirectives, "<" + podName + " ann>"},
		{"/named", []string{withClient, withPodName, sendsName}, ann.directives(t) + nginxName + nginxSends, "<" + podName + " ann>"},
		{"/snippet", []string{withClient, "configuration-snippet: '" + allDirectives + "'"}, ann.directives(t) + allDirectives, "<" + podName + " ann>"},
		{"/no-secret", []string{"configuration-snippet: '" + nginxName + nginxSends + "'"}, nginxName + nginxSends, "<" + podName + " anonymous>"},
		{"/snippet-ca", []string{"proxy-ssl-secret: stranger", "configuration-snippet: '" + allDirectives + "'"}, stranger.directives(t) + allDirectives, ""},
		{"/unnamed", []string{withClient, withPodName}, ann.directives(t) + nginxName, "< ann>"},
		{"/second", []string{"proxy-ssl-secret: shop/bob"}, bob.directives(t), "< bob>"},
		{"/anonymous", []string{"proxy-ssl-server-name: 'off'"}, "", "< anonymous>"},
		{"/unverified", []string{"proxy-ssl-secret: shop/stranger"}, stranger.directives(t), "< eve>"},
		{"/other-ca", []string{"proxy-ssl-secret: shop/stranger", withPodName, verifiesPods}, stranger.directives(t) + nginxName + nginxVerifies, ""},
		{"/other-name", []string{withClient, "proxy-ssl-name: shop.example", verifiesPods}, ann.directives(t) + "proxy_ssl_name shop.example;" + nginxVerifies, ""},
	}

	objects := servingYAML(int(pod.Port()), "{addresses: [127.0.0.1]}") + ann.yaml("client") + bob.yaml("bob") + stranger.yaml("stranger")
	locations := "proxy_ssl_session_reuse off;" // or nginx would resume the session of another location, with its certificate
	for _, tc := range cases {
		objects += annotatedYAML(tc.path, append(tc.annotations, overHTTPS)...)
		locations += fmt.Sprintf("location %s { proxy_pass https://%s; %s }\n", tc.path, pod, tc.directives)
	}

	both := nginxComparison{nginxPort: startNginx(t, locations), haproxy: serveOnTCP(t, objects, unchanged)}
	for _, tc := range cases {
		t.Run(tc.path, func(t *testing.T) {
			t.Parallel()
			if tc.want != "" {
				if got := both.same(t, "GET", "shop.example", tc.path).Body; got != tc.want {
					t.Errorf("got %q, want %q", got, tc.want)
				}
				return
			}

			request := "GET " + tc.path + " HTTP/1.1\r\nHost: shop.example\r\n\r\n"
			nginx := both.send(t, fmt.Sprint("127.0.0.1:", both.nginxPort), "GET", request)
			if got := both.send(t, both.haproxy, "GET", request); nginx.Status != 502 || got.Status != 503 {
				t.Errorf("nginx responds with %d and Holdfast with %d, want 502 and 503", nginx.Status, got.Status)
			}
		})
	}
}

func TestProxySSL_OtherRoutesPresentNoCertificate(t *testing.T) {
	effort.SkipIfShort(t)
	ca := certificates.NewAuthority(t, "ca")
	pod := startMutualApp(t, ca, nil)
	toService := func(name, ingress string) string { return strings.Replace(ingress, "name: web", "name: "+name, 1) }
	objects := servingYAML(int(pod.Port()), "{addresses: [127.0.0.1]}") + newClientSecret(ca, "ann").yaml("client") +
		strings.ReplaceAll(loginYAML("shop", int(pod.Port())), "login", "next") +
		annotatedYAML("/mutual", overHTTPS, withClient) + annotatedYAML("/h2", "backend-protocol: GRPCS", withClient, withPodName, verifiesPods) +
		annotatedYAML("/other", overHTTPS) + annotatedYAML("/other-h2", "backend-protocol: GRPCS") +
		toService("absent", annotatedYAML("/standby", overHTTPS, "default-backend: web")) +
		toService("next", annotatedYAML("/split", overHTTPS)) + withPath("/split", annotatedYAML("/canary", "canary: 'true'", "canary-weight: '100'"))

	p := startAuthPod(t)
	p.deploy(objects)
	for range 2 { // the second round finds idle connections
		for _, path := range []string{"/mutual", "/h2"} {
			p.expect(authCase{name: path, path: path, status: 200, has: []string{" ann>"}})
		}
		for _, path := range []string{"/other", "/other-h2", "/standby", "/split"} {
			p.expect(authCase{name: path, path: path, status: 200, has: []string{"<shop.example anonymous>"}})
		}
	}
}

// mutualSite is an Ingress with all annotations for a streamedPod.
type mutualSite struct {
	*streamedPod
	protocol string
}

func (s mutualSite) objects(secret clientSecret, annotations ...string) string {
	site := strings.ReplaceAll(servingYAML(1, ""), "name: web", "name: shop")
	return withAnnotations(site, append(annotations, "backend-protocol: "+s.protocol)...) + secret.yaml("client")
}

func (s mutualSite) deployInPlace(step string, secret clientSecret, annotations ...string) {
	s.t.Helper()
	if s.deploy(s.objects(secret, annotations...)) {
		s.t.Errorf("%s: HAProxy reloaded", step)
	}
}

func (s mutualSite) expectClient(step, want string) {
	s.t.Helper()
	if got := getFrom(s.t, "127.0.0.1", s.address(), "/"); got.status != 200 || got.header.Get("X-Client") != want {
		s.t.Errorf("%s: got %d %q, want the client %s", step, got.status, got.body, want)
	}
}

// moveTo replaces the pods, and waits until HAProxy has the new one.
func (s mutualSite) moveTo(pod netip.AddrPort) {
	s.t.Helper()
	s.sender.Set("shop", readyPods(pod))
	s.await("the new pod", func() bool { return s.HasServer(pod) })
}

func (s mutualSite) await(state string, isReached func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !isReached(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("HAProxy does not have %s", state)
		}
	}
}

func TestProxySSL_ChangesNeedNoReloadAndFailNoRequest(t *testing.T) {
	effort.SkipIfShort(t)
	for _, protocol := range []string{"HTTPS", "GRPCS"} {
		t.Run(protocol, func(t *testing.T) {
			ca := certificates.NewAuthority(t, "ca")
			release := make(chan struct{})
			pod := startMutualApp(t, ca, release)
			s := mutualSite{streamedPod: startStreamedPod(t, map[string]endpoints.Answer{"shop": readyPods(pod)}), protocol: protocol}
			mutual := []string{withClient, withPodName, verifiesPods}
			s.deploy(s.objects(newClientSecret(ca, "unused")))
			s.deployInPlace("added", newClientSecret(ca, "first"), mutual...)
			s.expectClient("added", "first")

			open := dialTCP(t, "127.0.0.1", s.address())
			defer open.Close()
			_, _ = io.WriteString(open, "GET /?slow HTTP/1.1\r\nHost: shop.example\r\n\r\n")
			slow, err := http.ReadResponse(bufio.NewReader(open), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer slow.Body.Close()

			stop := s.keepRequesting()
			renewed := newClientSecret(ca, "renewed")
			s.deployInPlace("renewed", renewed, mutual...)
			renewed.ca = slices.Concat(ca.PEM, certificates.NewAuthority(t, "next").PEM)
			s.deployInPlace("further CA", renewed, mutual...)
			s.expectClient("further CA", "renewed")
			stop()

			// The response in progress keeps the certificate loaded.
			s.deployInPlace("removed", renewed)
			s.expectClient("removed", "anonymous")
			if loaded := s.loadedFiles(); !strings.Contains(loaded, plan.ClientCertificatePrefix) {
				t.Errorf("the worker has only these files: %q", loaded)
			}

			s.deployInPlace("returned", newClientSecret(ca, "returned"), mutual...)
			s.moveTo(startMutualApp(t, ca, nil))
			s.expectClient("new pod", "returned")

			close(release)
			if body, err := io.ReadAll(slow.Body); err != nil || !strings.HasSuffix(string(body), " first>") {
				t.Errorf("the response in progress: got %q, %v", body, err)
			}

			s.deployInPlace("removed again", renewed)
			s.await("no unused files", func() bool {
				loaded := s.loadedFiles()
				return !strings.Contains(loaded, plan.ClientCertificatePrefix) && !strings.Contains(loaded, plan.BackendCAPrefix)
			})

			// A worker that starts while the Service has no pods must load the certificate too.
			s.sender.Set("shop", readyPods())
			s.await("no pods", func() bool { return getFrom(t, "127.0.0.1", s.address(), "/").status == 503 })
			s.generation++
			s.deploy(s.objects(renewed, mutual...))
			workers := s.Workers()
			s.deployInPlace("renewed without pods", newClientSecret(ca, "idle"), mutual...)
			s.moveTo(pod)
			s.expectClient("first pod", "idle")
			if err := s.Verify(); err != nil || s.Workers()[0] != workers[0] {
				t.Errorf("HAProxy reloaded, or differs from its files: %v", err)
			}
		})
	}
}

// loadedFiles lists the worker's certificates and CAs.
func (s mutualSite) loadedFiles() string {
	s.t.Helper()
	connection, err := new(net.Dialer).DialContext(s.t.Context(), "unix", filepath.Join(s.RunDir(), "master.sock"))
	if err != nil {
		s.t.Fatal(err)
	}
	defer connection.Close()

	_, _ = io.WriteString(connection, "@1 show ssl cert; @1 show ssl ca-file; quit\n")
	listed, err := io.ReadAll(connection)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(listed)
}

// keepRequesting sends requests until stop is called, and fails the test unless all succeed.
func (s mutualSite) keepRequesting() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			if got := getFrom(s.t, "127.0.0.1", s.address(), "/"); got.status != 200 || got.header.Get("X-Client") == "anonymous" {
				s.t.Errorf("during a renewal: got %d %q", got.status, got.body)
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// The programs of release 0.2.0 refuse a whole output if a comment with their marker has a keyword that they do not know.
func TestProxySSL_ReferencesHaveOnlyKeywordsOfTheEarlierRelease(t *testing.T) {
	secret := newClientSecret(certificates.NewAuthority(t, "ca"), "ann")
	objects := servingYAML(1, "") + secret.yaml("client") +
		annotatedYAML("/mutual", overHTTPS, withClient) + annotatedYAML("/named", overHTTPS, withPodName, sendsName) +
		annotatedYAML("/unnamed", overHTTPS, "proxy-ssl-server-name: 'off'")
	template := loadStreamedLibrary(t)
	out := mustRenderOnce(t, template, readObjects(t, []byte(objects), template))

	known := regexp.MustCompile(`^    # holdfast:service \S+ limit=\d+( ssl| verify none| alpn http/1.1| sni (var\(txn\.[a-z_]+\)|str\([a-z.]+\)))*$`)
	lines := regexp.MustCompile(`(?m)^    # holdfast:service.*`).FindAllString(string(out.Configuration), -1)
	references, err := endpoints.References(out.Configuration)
	if unknown := slices.DeleteFunc(slices.Clone(lines), known.MatchString); len(unknown) > 0 || len(lines) != 3 || len(references) != 4 {
		t.Errorf("0.2.0 reads %d of %d references, want 3 of 4, and refuses %q; %v", len(lines), len(references), unknown, err)
	}
}

func TestProxySSL_UnusableRenewalKeepsTheCertificate(t *testing.T) {
	ca := certificates.NewAuthority(t, "ca")
	served := newClientSecret(ca, "ann")
	weakKey, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}

	withPair := func(certificate, key []byte) clientSecret {
		return clientSecret{certificate: certificate, key: key, ca: ca.PEM}
	}
	weak := withPair(ca.IssueFor(weakKey, "weak", nil))
	template := loadStreamedLibrary(t)
	renderer := mustCompile(t, template)
	site := servingYAML(1, "") + annotatedYAML("/app", overHTTPS, withClient)
	renderWith := func(secret string, options render.Options) *render.RenderedOutput {
		return mustRender(t, renderer, readObjects(t, []byte(site+secret), template), options)
	}
	presents := func(out *render.RenderedOutput) bool {
		return slices.ContainsFunc(out.Artifacts, func(a checkpoint.Artifact) bool { return bytes.Contains(a.Content, served.certificate) })
	}

	first := renderWith(served.yaml("client"), render.Options{})
	checker := check.New(requires.HAProxy(t), "")
	if verdict, err := checker.Check(t.Context(), first.Output, check.NewOutput); err != nil || verdict.Outcome != check.Valid {
		t.Fatalf("the first output is refused: %v, %s", err, verdict.Message)
	}

	twoWeak := weak.yaml("client") + withPair(ca.IssueFor(weakKey, "second", nil)).yaml("second") + annotatedYAML("/second", overHTTPS, "proxy-ssl-secret: second")
	verdict, err := checker.Check(t.Context(), renderWith(twoWeak, render.Options{}).Output, check.NewOutput)
	if err != nil || len(verdict.Rejected) != 2 {
		t.Fatalf("%d files are rejected, want 2: %v, %s", len(verdict.Rejected), err, verdict.Message)
	}

	renderer.Reject(verdict.Rejected)
	for name, tc := range map[string]struct {
		secret string
		keeps  bool
	}{
		"wrong key":     {withPair(served.certificate, weak.key).yaml("client"), true},
		"rejected":      {weak.yaml("client"), true},
		"not yet valid": {withPair(ca.Issue("early", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) })).yaml("client"), true},
		"recreated":     {strings.Replace(withPair(nil, nil).yaml("client"), "metadata: {", "metadata: {uid: new, ", 1), false},
		"deleted":       {"", false},
	} {
		for leader, earlier := range map[string]render.Options{
			"same leader": {Certificates: first.ServedCertificates}, "new leader": {Certificates: render.CertificatesOf(first.Output)},
		} {
			out := renderWith(tc.secret, earlier)
			want := map[bool]string{true: "RenewalHeld", false: "BackendTLSInvalid"}[tc.keeps]
			hasProblem := slices.ContainsFunc(out.Problems, func(p model.Problem) bool { return string(p.Reason) == want })
			if presents(out) != tc.keeps || !hasProblem {
				t.Errorf("%s, %s: keeps the certificate = %t, want %t with %s; problems: %v", name, leader, presents(out), tc.keeps, want, out.Problems)
			}
		}
	}
}

func TestProxySSL_ShowsInViewsWithoutTheKey(t *testing.T) {
	secret := newClientSecret(certificates.NewAuthority(t, "ca"), "ann")
	out := renderObjects(t, servingYAML(8000, "{addresses: [192.0.2.1]}")+secret.yaml("client")+annotatedYAML("/app", overHTTPS, withClient, withPodName, verifiesPods))
	public := fmt.Append(slices.Concat(out.Configuration, out.PlanJSON), out.Problems)
	for _, a := range out.Artifacts {
		if !a.Family.IsSecret() {
			public = append(public, a.Content...)
		}
	}
	if bytes.Contains(public, bytes.Split(secret.key, []byte("\n"))[1]) {
		t.Error("the key is stored outside a Secret")
	}

	for prefix, want := range map[string]string{plan.ClientCertificatePrefix: "renew it in the Secret of proxy-ssl-secret", plan.BackendCAPrefix: "add a valid CA to the Secret of proxy-ssl-secret"} {
		status := statusAfterExpiry(t, out, "app", prefix, time.Now())
		if r := status.Routes[0]; !r.BackendVerified || !r.BackendClientCertificate || len(status.Problems) != 1 || status.Problems[0].Fix != want {
			t.Errorf("after the expiry of %s: got %+v", prefix, status)
		}
	}
}

func TestProxySSL_ShowsInPreviews(t *testing.T) {
	effort.SkipIfShort(t)
	ca := certificates.NewAuthority(t, "ca")
	state := func(secret clientSecret, annotations ...string) clusterState {
		object := rendertest.TLSSecret("shop", "client", secret.certificate, secret.key)
		object.Object["data"].(map[string]any)["ca.crt"] = base64.StdEncoding.EncodeToString(secret.ca)
		objects := servingYAML(8000, "{addresses: [192.0.2.1]}") + annotatedYAML("/app", append(annotations, overHTTPS)...)
		return clusterState{objects: objects, secrets: []*unstructured.Unstructured{object}}
	}

	first := newClientSecret(ca, "ann")
	mutual := []string{withClient, withPodName, verifiesPods}
	for name, tc := range map[string]struct {
		before, after  clusterState
		commands, want string
	}{
		"added":   {state(first), state(first, mutual...), "diff,diff -f,resume", "proxy-ssl-secret: (none) -> set"},
		"undone":  {state(first), state(first, mutual...), "rollback", "without proxy-ssl-verify"},
		"renewed": {state(first, mutual...), state(newClientSecret(ca, "ann"), mutual...), "diff,rollback", "Ingress shop/app:\n  * Secret shop/client: changed"},
		"new CA": {
			state(first, mutual...), state(newClientSecret(certificates.NewAuthority(t, "next"), "ann"), mutual...),
			"rollback", "verified with earlier CAs or an earlier hostname (1):\n  * Ingress shop/app",
		},
	} {
		previews := previewsOf(t, tc.before, tc.after)
		for command := range strings.SplitSeq(tc.commands, ",") {
			text := previews[command]
			if !strings.Contains(text, tc.want) || strings.Contains(text, strings.Split(string(first.key), "\n")[1]) {
				t.Errorf("%s, %s: want %q and no key:\n%s", name, command, tc.want, text)
			}
		}
	}
}

func TestProxySSL_LosingVerificationIsAWeakening(t *testing.T) {
	const unverified = overHTTPS + ";" + withClient + ";" + withPodName
	const verified = unverified + ";" + verifiesPods
	ca := certificates.NewAuthority(t, "ca")
	secret := newClientSecret(ca, "ann").yaml("client")
	otherCA := newClientSecret(certificates.NewAuthority(t, "next"), "ann").yaml("client")
	site := func(annotations string) string { return accessYAML("site", "a.example", "/", annotations) }
	const lost, changed = ": site BackendVerificationRemoved", ": site BackendVerificationChanged"
	for name, tc := range map[string]struct {
		steps []string
		want  string
	}{
		"added and renewed":        {[]string{site(unverified) + secret, site(verified) + secret, site(verified) + newClientSecret(ca, "bob").yaml("client")}, ""},
		"removed":                  {[]string{site(verified) + secret, site(unverified) + secret}, "step 1" + lost},
		"other CA":                 {[]string{site(verified) + secret, site(verified) + otherCA}, "step 1" + changed},
		"other name":               {[]string{site(verified) + secret, site(strings.Replace(verified, podName, "other", 1)) + secret}, "step 1" + changed},
		"Secret returns":           {[]string{site(verified) + secret, site(verified), site(verified) + secret}, ""},
		"removed after the Secret": {[]string{site(verified) + secret, site(verified), site(overHTTPS)}, "step 2" + lost},
	} {
		var outputs []rows.Maps
		for _, objects := range tc.steps {
			outputs = append(outputs, renderObjects(t, namedServiceYAML("web")+objects).Plan.Maps)
		}
		if diff := cmp.Diff(tc.want, strings.Join(weakeningsOf(outputs, true), "; ")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
