//go:build integration

package outages

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// responseCheck is a request, and a part of the response that it must get.
type responseCheck struct {
	method, url string
	status      int
	// text must occur in the response's header lines or in its body.
	text string
}

// migratedSites use annotations and directives of ingress-nginx that 0.2.0 closed or ignored.
type migratedSites struct {
	sites  []*site
	checks []responseCheck
	// refusals hold with 0.2.0 too.
	refusals []responseCheck
	// mutual holds only on proxies of this release. Those of 0.2.0 give its backend no servers.
	mutual responseCheck
	// passthrough holds only if the fleet lists the namespace for ssl-passthrough.
	passthrough responseCheck
	// replacePods makes the agents add the servers that need client certificates.
	replacePods func()
	// apply creates the Ingresses, and the ConfigMap and the Secret that they name.
	apply func()
}

func migratedSitesAfterRollback(s *scenario) (repair func()) {
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		spec.Ingress.Tenants.PassthroughNamespaces = []string{tenant}
	})
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionTrue)
	migrated := s.createMigratedSites()
	work := s.respondsAsExpected(slices.Concat(migrated.checks, migrated.refusals, []responseCheck{migrated.mutual, migrated.passthrough}))
	s.await("the migrated sites work", work)
	good := s.currentCheckpoint()

	for _, gone := range migrated.sites {
		s.remove(ingresses, tenant, gone.name)
	}
	s.remove(configMaps, tenant, "headers")
	s.remove(secrets, tenant, "client")
	for _, gone := range migrated.sites {
		s.awaitNotServed(gone)
	}
	s.currentCheckpoint()

	s.rollBack(good, work, "--reopen")
	s.restartControllers(func() {
		s.scaleProxiesTo(proxyReplicas + 1)
		migrated.replacePods()
		s.await("the migrated sites work without controllers", work)
	})
	s.awaitPinned()
	return func() {
		migrated.apply()
		s.resume()
		s.await("the migrated sites work after resuming", work)
		s.restoreTemplate()
	}
}

// createMigratedSites creates one site for each feature, and does not wait for them.
func (s *scenario) createMigratedSites() (m migratedSites) {
	const snippet = "configuration-snippet="
	create := func(name string, annotations ...string) *site {
		site := s.newSite(tenant, "migrated-"+name)
		site.annotations = map[string]string{}
		for _, annotation := range annotations {
			key, value, _ := strings.Cut(annotation, "=")
			site.annotations["nginx.ingress.kubernetes.io/"+key] = value
		}
		m.sites = append(m.sites, site)
		return site
	}
	expect := func(method string, target *site, status int, text string) {
		m.checks = append(m.checks, responseCheck{method: method, url: "http://" + target.host(), status: status, text: text})
	}

	expect(http.MethodGet, create("expires", snippet+"expires 1h; gzip on; proxy_http_version 1.1;"), http.StatusOK, "max-age=3600")
	expect(http.MethodGet, create("maintenance", snippet+`return 503 "Back at 18:00";`), http.StatusServiceUnavailable, "Back at 18:00")
	expect(http.MethodGet, create("unlogged", snippet+"access_log off;"), http.StatusOK, "")

	readOnly := create("read-only", snippet+"limit_except GET { deny all; }")
	expect(http.MethodGet, readOnly, http.StatusOK, "")
	m.refusals = []responseCheck{
		{method: http.MethodDelete, url: "http://" + readOnly.host(), status: http.StatusForbidden},
		{method: http.MethodGet, url: "http://" + create("internal", snippet+"internal;").host(), status: http.StatusForbidden},
	}

	conditional := create("conditional", snippet+"if ($request_method = DELETE) { return 405; }")
	expect(http.MethodGet, conditional, http.StatusOK, "")
	expect(http.MethodDelete, conditional, http.StatusMethodNotAllowed, "")

	alias := &site{name: "migrated-alias"}
	create("aliased", "server-alias="+alias.host())
	expect(http.MethodGet, alias, http.StatusOK, "")

	rewritten := create("rewritten", "proxy-redirect-from=http://pod/", "proxy-redirect-to=https://public.example/", "proxy-cookie-path=/ /app/")
	s.moveToServer(rewritten, nil, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "http://pod/next")
		w.Header().Set("Set-Cookie", "id=1; Path=/")
	})
	expect(http.MethodGet, rewritten, http.StatusOK, "https://public.example/next")
	expect(http.MethodGet, rewritten, http.StatusOK, "id=1; Path=/app/")

	headers := object{
		"apiVersion": "v1", "kind": "ConfigMap", "metadata": object{"namespace": tenant, "name": "headers"}, "data": object{"X-Team": "shop"},
	}
	s.moveToServer(s.newSite(tenant, "team-login"), nil, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Team") != "shop" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	expect(http.MethodGet, create("headers", "custom-headers="+tenant+"/headers"), http.StatusOK, "X-Team: shop")
	expect(http.MethodGet, create("login", "auth-url=http://team-login/", "auth-proxy-set-headers="+tenant+"/headers"), http.StatusOK, "")

	mutual := create("mutual", "backend-protocol=HTTPS", "proxy-ssl-secret="+tenant+"/client", "proxy-ssl-verify=on",
		"proxy-ssl-name="+verifiedName, "proxy-ssl-server-name=on")
	secret, mutualTLS := s.newClientSecret("client")
	m.replacePods = func() { s.moveToServer(mutual, mutualTLS, func(http.ResponseWriter, *http.Request) {}) }
	m.replacePods()
	m.mutual = responseCheck{method: http.MethodGet, url: "http://" + mutual.host(), status: http.StatusOK}

	// Only the pod has a certificate for this host.
	direct := create("direct", "ssl-passthrough=true")
	s.moveToPod(direct, s.authority.Pair(direct.host(), nil))
	m.passthrough = responseCheck{method: http.MethodGet, url: "https://" + direct.host(), status: http.StatusOK}

	m.apply = func() {
		s.put(configMaps, headers.String())
		s.put(secrets, secret.String())
		for _, site := range m.sites {
			s.put(ingresses, site.manifest())
		}
	}
	m.apply()
	return m
}

// newClientSecret returns a Secret for proxy-ssl-secret, and the configuration of a pod that requires its certificate.
func (s *scenario) newClientSecret(name string) (secret object, pod *tls.Config) {
	ca := certificates.NewAuthority(s.t, "pods")
	certificate, key := ca.Issue("proxy", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} })
	secret = object{
		"apiVersion": "v1", "kind": "Secret", "metadata": object{"namespace": tenant, "name": name},
		"data": object{"tls.crt": certificate, "tls.key": key, "ca.crt": ca.PEM},
	}
	return secret, &tls.Config{Certificates: []tls.Certificate{*ca.Pair(verifiedName, nil)}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool()}
}

// expectMigrated checks the sites while the controllers and the proxies may be of different releases. None may be held.
func (s *scenario) expectMigrated(m migratedSites, hasNewControllers, hasNewProxies bool) {
	s.t.Helper()
	mutual := m.mutual
	switch {
	case !hasNewControllers:
		mutual.status = http.StatusForbidden
	case !hasNewProxies:
		mutual.status = http.StatusServiceUnavailable
	}

	checks := append([]responseCheck{mutual}, m.refusals...)
	if hasNewControllers {
		checks = append(checks, m.checks...)
	}
	m.replacePods()
	s.await("the migrated sites respond as expected", s.respondsAsExpected(checks))

	message := s.awaitCondition(v1alpha1.ConditionInputsAccepted, metav1.ConditionFalse)
	for _, site := range m.sites {
		if strings.Contains(message, site.name) {
			s.t.Errorf("%s is held: %s", site.name, message)
		}
	}
}

// respondsAsExpected returns a function that sends the checks through every Ready proxy.
func (s *scenario) respondsAsExpected(checks []responseCheck) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) (all error) {
			for _, check := range checks {
				if err := s.client.checkResponse(ctx, proxy, check); err != nil {
					all = errors.Join(all, fmt.Errorf("%s %s through %s: %w", check.method, check.url, proxy.Name, err))
				}
			}
			return all
		})
	}
}

func (c *client) checkResponse(ctx context.Context, proxy *corev1.Pod, check responseCheck) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, check.method, check.url, nil)
	if err != nil {
		return err
	}

	response, err := c.throughPod(proxy, portOfScheme(request.URL)).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	var text strings.Builder
	_ = response.Header.Write(&text) // a Builder returns no error
	if _, err := io.Copy(&text, response.Body); err != nil {
		return err
	}
	if response.StatusCode != check.status || !strings.Contains(text.String(), check.text) {
		return fmt.Errorf("got %d %q, want %d with %q", response.StatusCode, &text, check.status, check.text)
	}
	return nil
}

func portOfScheme(u *url.URL) int {
	if u.Scheme == "https" {
		return httpsPort
	}
	return httpPort
}
