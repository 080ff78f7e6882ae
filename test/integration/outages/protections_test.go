//go:build integration

package outages

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// passwordFile gives the user "ann" the password "secret".
const passwordFile = "ann:$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/"

// protectionCheck is a request to a protected site, and the status that it must get.
type protectionCheck struct {
	site        *site
	password    string
	certificate *tls.Certificate
	status      int
	// repeats is how often the request may be repeated to reach that status.
	repeats int
}

// A proxy that starts from a checkpoint enforces every protection, and needs no controller of either kind, and no agent, for that.
func protectionsAfterRecovery(s *scenario) (repair func()) {
	s.requireSignals()
	enforced := s.enforces(s.protectSites())
	s.await("the sites are protected", enforced)
	s.dependOnHTTPResource()
	s.restartControllers(func() { s.switchHTTPResource("off") })
	s.addProxy()
	must(s.t, enforced(s.t.Context()))

	s.withoutSenders(func() {
		proxies, err := s.readyPods(s.t.Context(), proxySelector)
		must(s.t, err)
		for _, proxy := range proxies {
			must(s.t, signalContainer(&proxy, "agent", syscall.SIGSTOP))
			defer func() { must(s.t, signalContainer(&proxy, "agent", syscall.SIGCONT)) }()
		}
		must(s.t, enforced(s.t.Context()))
	})
	return func() { s.switchHTTPResource("on") }
}

// The fleet changes to the expansion of its template, holds an edit with a misplaced setting, and returns to spec.ingress.
func expansionAndBack(s *scenario) (repair func()) {
	enforced := s.enforces(s.protectSites())
	s.await("the sites are protected", enforced)
	s.keepBusy(s.background)
	time.Sleep(warmUp)

	s.editTemplate(s.expand)
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionTrue)
	must(s.t, enforced(s.t.Context()))

	s.editTemplate(s.expand, func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		values := spec.TemplatingSettings.ExtraContext
		values.Raw = bytes.Replace(values.Raw, []byte("{"), []byte(`{"trustedProxies":["0.0.0.0/0"],`), 1)
	})
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "ingress.listeners.trustedProxies")
	must(s.t, enforced(s.t.Context()))
	return s.restoreTemplate
}

// holdfast-auth freezes in all pods. It is restarted and reported, and the other sites lose no request.
func authFrozen(s *scenario) (repair func()) {
	s.requireSignals()
	s.serve(s.newSite(bystander, "shop"))
	enforced := s.enforces(s.protectSites())
	s.await("the sites are protected", enforced)
	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	var names []string
	for _, proxy := range proxies {
		must(s.t, signalContainer(&proxy, "auth", syscall.SIGSTOP))
		names = append(names, proxy.Name)
	}
	took := owncluster.Eventually(s.t, "authentication works again", 2*time.Minute, enforced)
	s.reportWithin(time.Minute, took, "until authentication worked again")
	s.awaitView("a warning names the pods", func(status *views.DeploymentIntentStatus) error {
		for _, warning := range status.Warnings {
			if warning.Reason == string(fleetstatus.ReasonAuthRestarted) && containsAll(warning.Message, names...) {
				return nil
			}
		}
		return fmt.Errorf("the warnings are %v", status.Warnings)
	})
	return func() {}
}

// enforces returns a function that sends the checks through every Ready proxy.
func (s *scenario) enforces(checks []protectionCheck) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) (err error) {
			for _, check := range checks {
				err = errors.Join(err, s.client.checkProtection(ctx, proxy, check))
			}
			return err
		})
	}
}

// protectSites creates a site for each protection.
func (s *scenario) protectSites() []protectionCheck {
	protect := func(site *site, annotations ...string) *site {
		site.annotations = map[string]string{}
		for _, annotation := range annotations {
			key, value, _ := strings.Cut(annotation, "=")
			site.annotations["nginx.ingress.kubernetes.io/"+key] = value
		}
		s.put(ingresses, site.manifest())
		return site
	}
	clients := certificates.NewAuthority(s.t, "clients")
	client := clients.Pair("ann", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} })
	s.put(secrets, object{
		"apiVersion": "v1", "kind": "Secret", "metadata": object{"namespace": tenant, "name": "credentials"},
		"data": object{"auth": []byte(passwordFile), "ca.crt": clients.PEM},
	}.String())
	s.newApplication(s.t, tenant, "login")
	basic := protect(s.newSite(tenant, "basic"), "auth-type=basic", "auth-secret=credentials")
	external := protect(s.newSite(tenant, "external"), "auth-url=http://login/authenticate")
	mutual := protect(s.newHTTPSSite(tenant, "mutual"), "auth-tls-secret="+tenant+"/credentials")
	return []protectionCheck{
		{site: protect(s.newSite(tenant, "listed"), "allowlist-source-range=192.0.2.0/24"), status: http.StatusForbidden},
		{site: protect(s.newSite(tenant, "unlisted"), "denylist-source-range=192.0.2.0/24"), status: http.StatusOK},
		{site: basic, password: "wrong", status: http.StatusUnauthorized},
		{site: basic, password: "secret", status: http.StatusOK},
		{site: external, status: http.StatusUnauthorized},
		{site: external, password: "any", status: http.StatusOK},
		{site: mutual, status: http.StatusBadRequest},
		{site: mutual, certificate: client, status: http.StatusOK},
		{site: protect(s.newSite(tenant, "limited"), "limit-rpm=1"), repeats: 20, status: http.StatusServiceUnavailable},
	}
}

func (c *client) checkProtection(ctx context.Context, proxy *corev1.Pod, check protectionCheck) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+check.site.host(), nil)
	if err != nil {
		return err
	}
	transport := c.throughPod(proxy, httpPort)
	if check.site.https {
		request.URL.Scheme = "https"
		transport = c.throughPod(proxy, httpsPort)
	}
	if check.certificate != nil {
		transport.TLSClientConfig.Certificates = []tls.Certificate{*check.certificate}
	}
	if check.password != "" {
		request.SetBasicAuth("ann", check.password)
	}
	for repeats := 0; ; repeats++ {
		response, err := transport.RoundTrip(request)
		if err != nil {
			return fmt.Errorf("%s through %s: %w", check.site.host(), proxy.Name, err)
		}
		response.Body.Close()
		if response.StatusCode == check.status {
			return nil
		}
		if repeats == check.repeats {
			return fmt.Errorf("%s through %s: status %d, want %d", check.site.host(), proxy.Name, response.StatusCode, check.status)
		}
	}
}
