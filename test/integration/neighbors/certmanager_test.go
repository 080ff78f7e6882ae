//go:build integration

package neighbors

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	apiService = "apiservice/v1alpha1.retained.haproxy-haptic.org"
	// nameserver resolves every name to 127.0.0.1, where the load balancer listens.
	nameserver = "127.0.0.1:8053"
)

// testInternalCertificates renews the chart's Certificates. The later tests use the renewed ones.
func (c cluster) testInternalCertificates(t *testing.T) {
	if issuers := kube(t, "get", "deployments", "-A", "-l", "app.kubernetes.io/name in (holdfast-issuer,holdfast-fleet-issuer)", "-o", "name"); issuers != "" {
		t.Errorf("Holdfast's issuers run beside cert-manager: %s", issuers)
	}
	c.renew(t, system, "holdfast-apiserver-ca")
	c.renew(t, edge, "holdfast-fleet-ca")
	c.renew(t, system, "holdfast-apiserver-serving")
	c.renew(t, edge, "holdfast-controller-identity", "holdfast-agent-identity", "holdfast-fallback-certificate")

	c.awaitPresented(t, "holdfast-apiserver", "10250", "holdfast-apiserver."+system+".svc", c.secret(t, system, "holdfast-apiserver-serving"))
	c.awaitPresented(t, "holdfast-proxy", "9444", "agent.holdfast.internal", c.secret(t, edge, "holdfast-agent-identity"))
	c.awaitPresented(t, "holdfast-proxy", "8443", "unknown.example", c.secret(t, edge, "holdfast-fallback-certificate"))
	owncluster.Eventually(t, "the APIService has the renewed CA", *waitLimit, func(context.Context) error {
		bundle, err := base64.StdEncoding.DecodeString(kube(t, "get", apiService, "-o", "jsonpath={.spec.caBundle}"))
		if err == nil && !bytes.Contains(bundle, c.secret(t, system, "holdfast-apiserver-ca")["tls.crt"]) {
			return fmt.Errorf("its bundle is %s", bundle)
		}
		return err
	})
	await(t, edge, "condition=Ready", "deploymentintent/edge")
}

// site is an Ingress that asks for a certificate. Its host is also the name of its objects.
type site struct {
	host string
	// strangerStatus is the response to a client without the password and the allowed address.
	strangerStatus int
	annotations    []string
}

func (c cluster) testACME(t *testing.T) {
	const (
		nginx     = "nginx.ingress.kubernetes.io/"
		allowList = nginx + "allowlist-source-range=" + memberIP + "/32"
		basicAuth = nginx + "auth-type=basic"
		users     = nginx + "auth-secret=users"
		// inPlace adds the challenge's path to the site's Ingress instead of creating another.
		inPlace = "acme.cert-manager.io/http01-edit-in-place=true"
	)
	stranger := visitor{proxies: c.podIPs(t, "holdfast-proxy"), roots: pool(startPebble(t))}
	startLoadBalancer(t, stranger.proxies)
	kube(t, "create", "-f", "testdata/issuer.yaml")
	t.Cleanup(func() { kube(t, "delete", "-f", "testdata/issuer.yaml") })
	await(t, web, "condition=Ready", "issuer/pebble", "issuer/pebble-gateway")

	t.Run("Annotations", func(t *testing.T) {
		c.issueAndRenew(t, stranger,
			site{"open.example", http.StatusOK, nil},
			site{"allow-list.example", http.StatusForbidden, []string{allowList}},
			site{"password.example", http.StatusUnauthorized, []string{basicAuth, users}},
			site{"password-in-place.example", http.StatusUnauthorized, []string{basicAuth, users, inPlace}})
	})
	t.Run("FleetDefault", func(t *testing.T) {
		protectFleet(t)
		c.issueAndRenew(t, stranger,
			site{"default.example", http.StatusForbidden, nil},
			site{"default-in-place.example", http.StatusForbidden, []string{inPlace}})
	})
	t.Run("HTTPRoute", func(t *testing.T) { c.testRouteSolver(t, stranger) })
	t.Run("ListenerSet", func(t *testing.T) { c.testListenerSet(t, stranger) })
	t.Run("BrokenTemplate", func(t *testing.T) {
		patchTemplate(t, typo, noTypo)
		await(t, edge, "condition=Validated=False", template)
		c.issueAndRenew(t, stranger, site{"typo.example", http.StatusForbidden, []string{allowList}})
	})
}

// testRouteSolver issues the certificates of a Gateway's listeners, and renews them under traffic.
func (c cluster) testRouteSolver(t *testing.T, stranger visitor) {
	const (
		redirected  = "redirected.example"
		bothSchemes = "both-schemes.example"
		noRoutes    = "no-routes.example"
	)
	member := stranger
	member.member = true
	plainStranger := stranger
	plainStranger.plain = true

	t.Cleanup(func() {
		kube(t, "-n", web, "delete", "--ignore-not-found", "certificates,secrets", redirected, bothSchemes, noRoutes)
	})
	apply(t, "", "testdata/acme-gateway.yaml")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(kube(t, "get", "-A", "challenges,gateways,httproutes", "-o", "yaml"))
			t.Log(kube(t, "-n", edge, "get", template, "-o", "jsonpath={.status.conditions}"))
		}
	})

	t.Run("RedirectAndPassword", func(t *testing.T) {
		plainStranger.awaitAndKeep(t, redirected, http.StatusMovedPermanently)
		plainStranger.awaitAndKeep(t, noRoutes, http.StatusMovedPermanently)
		plainStranger.awaitAndKeep(t, bothSchemes, http.StatusUnauthorized)

		kube(t, "-n", web, "annotate", "gateway/sites", "cert-manager.io/issuer=pebble-gateway")
		member.awaitAndKeep(t, noRoutes, http.StatusNotFound)
		for _, host := range []string{redirected, bothSchemes} {
			member.awaitAndKeep(t, host, http.StatusOK)
			stranger.keepExpecting(t, host, http.StatusUnauthorized)
		}

		c.renewSites(t, redirected, bothSchemes, noRoutes)
	})
	if t.Failed() {
		return
	}

	t.Run("FleetDefault", func(t *testing.T) {
		protectFleet(t)
		member.keepExpecting(t, redirected, http.StatusOK)
		stranger.awaitAndKeep(t, redirected, http.StatusForbidden)
		c.renewSites(t, redirected, bothSchemes, noRoutes)
	})
}

// testListenerSet follows the guide's example. After the operator's part, the team writes only to its own namespace.
func (c cluster) testListenerSet(t *testing.T, stranger visitor) {
	const (
		namespace = "examples-team"
		news      = "news.teams.example"
		noRoutes  = "no-routes.teams.example"
	)
	plainStranger := stranger
	plainStranger.plain = true

	await(t, edge, "condition=Ready", template) // the canary of an earlier test would reload HAProxy
	apply(t, "", root+"examples/applications.yaml", root+"examples/shared-gateway.yaml", "testdata/cluster-issuer.yaml")
	await(t, "examples", "condition=Available", "deployment/applications")
	await(t, "", "condition=Ready", "clusterissuer/acme")
	plainStranger.awaitAndKeep(t, news, http.StatusPermanentRedirect)
	before := reloadsOf(t, stranger.proxies)

	apply(t, "", root+"examples/listener-set.yaml", "testdata/fallback-set.yaml")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(kube(t, "-n", namespace, "get", "challenges,listenersets,servedroutes", "-o", "yaml"))
			t.Log(kube(t, "-n", edge, "get", template, "-o", "jsonpath={.status.conditions}"))
		}
	})
	stranger.awaitAndKeep(t, news, http.StatusOK)
	stranger.awaitAndKeep(t, noRoutes, http.StatusNotFound)

	c.renew(t, namespace, "news-tls")
	c.awaitPresented(t, "holdfast-proxy", "8443", news, c.secret(t, namespace, "news-tls"))
	if diff := cmp.Diff(before, reloadsOf(t, stranger.proxies)); diff != "" {
		t.Errorf("HAProxy has reloaded (-before +after):\n%s", diff)
	}
}

var reloadSample = regexp.MustCompile(`(?m)^holdfast_agent_reloads_total.*`)

// reloadsOf returns the samples in which the agents count their reloads.
func reloadsOf(t *testing.T, proxies []string) (samples []string) {
	t.Helper()
	for _, proxy := range proxies {
		metrics, err := owncluster.GetOK(t.Context(), http.DefaultClient.Do, "http://"+net.JoinHostPort(proxy, "9445")+"/metrics", "")
		must(t, err)
		samples = append(samples, reloadSample.FindAllString(metrics, -1)...)
	}
	if len(samples) == 0 {
		t.Fatal("the agents do not report their reloads")
	}
	return samples
}

// protectFleet gives all sites an allow list and a redirect to HTTPS, until the test ends.
func protectFleet(t *testing.T) {
	t.Helper()
	const patch = `{"spec": {"ingress": {"defaults": %s}}}`
	const defaults = `{"annotations": {"allowlist-source-range": "` + memberIP + `/32", "force-ssl-redirect": "true"}, "locked": ["allowlist-source-range"]}`
	patchTemplate(t, fmt.Sprintf(patch, defaults), fmt.Sprintf(patch, "null"))
}

// issueAndRenew creates the sites and renews their first certificates under traffic. During the
// renewal, no request of a member may fail and no protection may open.
func (c cluster) issueAndRenew(t *testing.T, stranger visitor, sites ...site) {
	member := stranger
	member.member = true
	var hosts []string
	for _, s := range sites {
		args := []string{"-n", web, "create", "ingress", s.host, "--class=holdfast", "--rule=" + s.host + "/*=shop:80,tls=" + s.host,
			"--annotation=cert-manager.io/issuer=pebble"}
		for _, annotation := range s.annotations {
			args = append(args, "--annotation="+annotation)
		}
		kube(t, args...)
		hosts = append(hosts, s.host)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(kube(t, "-n", web, "get", "certificates,orders,challenges,servedroutes,pods", "-o", "wide"))
		}
		kube(t, append([]string{"-n", web, "delete", "--ignore-not-found", "ingresses,certificates,secrets"}, hosts...)...)
	})
	for _, s := range sites {
		member.awaitAndKeep(t, s.host, http.StatusOK)
		stranger.keepExpecting(t, s.host, s.strangerStatus)
	}
	c.renewSites(t, hosts...)
}

// renewSites renews the certificates of hosts, and waits until the proxies present them.
func (c cluster) renewSites(t *testing.T, hosts ...string) {
	t.Helper()
	c.renew(t, web, hosts...)
	for _, host := range hosts {
		c.awaitPresented(t, "holdfast-proxy", "8443", host, c.secret(t, web, host))
	}
}

// renew renews Certificates as cmctl does, and waits until their Secrets have changed.
func (c cluster) renew(t *testing.T, namespace string, names ...string) {
	t.Helper()
	const patch = `[{"op": "add", "path": "/status/conditions/-",
		"value": {"type": "Issuing", "status": "True", "reason": "ManuallyTriggered", "lastTransitionTime": %q}}]`
	before := map[string][]byte{}
	for _, name := range names {
		await(t, namespace, "jsonpath={.status.revision}", "certificate/"+name) // the first issuance has ended
		before[name] = c.secret(t, namespace, name)["tls.crt"]
		kube(t, "-n", namespace, "patch", "certificate", name, "--subresource=status", "--type=json", "-p", fmt.Sprintf(patch, time.Now().Format(time.RFC3339)))
	}
	for _, name := range names {
		owncluster.Eventually(t, name+" is renewed", *waitLimit, func(context.Context) error {
			if bytes.Equal(before[name], c.secret(t, namespace, name)["tls.crt"]) {
				return fmt.Errorf("the Secret %s has not changed", name)
			}
			return nil
		})
	}
}

// awaitPresented waits until every pod of a component presents the certificate of a Secret.
func (c cluster) awaitPresented(t *testing.T, component, port, host string, secret map[string][]byte) {
	t.Helper()
	want, _ := pem.Decode(secret["tls.crt"])
	dialer := tls.Dialer{Config: &tls.Config{ServerName: host, InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error {
		if got := state.PeerCertificates[0]; !bytes.Equal(want.Bytes, got.Raw) {
			return fmt.Errorf("got the certificate for %v from %s", got.DNSNames, got.NotBefore)
		}
		return nil
	}}}
	ips := c.podIPs(t, component)
	owncluster.Eventually(t, host+" presents the renewed certificate", *waitLimit, func(ctx context.Context) error {
		for _, ip := range ips {
			conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(ip, port))
			if err != nil {
				return err
			}
			conn.Close()
		}
		return nil
	})
}

// startPebble starts the ACME server and its nameserver, and returns its root certificate as PEM.
func startPebble(t *testing.T) (rootPEM []byte) {
	t.Helper()
	start(t, "pebble-challtestsrv", "-dns01="+nameserver, "-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01=", "-management=127.0.0.1:8055")
	authority := certificates.NewAuthority(t, "pebble")
	certificate, key := authority.Issue("pebble.example", nil)
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	t.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	t.Setenv("PEBBLE_AUTHZREUSE", "0") // a renewal must pass a new challenge
	start(t, "pebble", "-dnsserver", nameserver, "-config", jsonFile(t, object{"pebble": object{
		"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000", "httpPort": 80,
		"certificate": owncluster.TempFile(t, "file", certificate), "privateKey": owncluster.TempFile(t, "file", key),
	}}))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{ServerName: "pebble.example", RootCAs: authority.Pool()}}}
	owncluster.Eventually(t, "Pebble responds", *waitLimit, func(ctx context.Context) error {
		body, err := owncluster.GetOK(ctx, client.Do, "https://127.0.0.1:15000/roots/0", "")
		rootPEM = []byte(body)
		return err
	})
	return rootPEM
}

// startLoadBalancer forwards port 80 to each proxy in turn, from an address that is on no allow list.
func startLoadBalancer(t *testing.T, proxies []string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:80")
	must(t, err)
	var requests atomic.Int32
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Transport: &http.Transport{DisableKeepAlives: true},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = net.JoinHostPort(proxies[int(requests.Add(1))%len(proxies)], "8080")
		},
	}}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
}
