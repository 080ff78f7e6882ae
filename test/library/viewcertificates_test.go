package library

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// statusAfterExpiry returns the status of an object at a time at which only the files with a prefix have expired.
func statusAfterExpiry(t *testing.T, out *render.RenderedOutput, name, prefix string, expiry time.Time) views.RouteFleet {
	t.Helper()
	files := map[string][]byte{}
	var all []views.Certificate
	for _, a := range out.Artifacts {
		files[a.Path] = a.Content
		c := views.Certificate{Path: a.Path, NotAfter: metav1.NewTime(expiry.Add(time.Hour))}
		if strings.HasPrefix(a.Path, prefix) {
			c.NotAfter.Time = expiry
		}
		all = append(all, c)
	}

	c, err := served.Standard.Load(out.Checksum(), files, all)
	if err != nil {
		t.Fatal(err)
	}

	live := liveAfter(out, out)
	live.Now = expiry.Add(time.Second)
	for _, e := range c.Entries(live) {
		if e.Object.Name == name {
			return e.Status
		}
	}
	t.Fatalf("%s has no entry", name)
	return views.RouteFleet{}
}

func TestView_ReportsCertificatesOfRoutes(t *testing.T) {
	ca := certificates.NewAuthority(t, "ca")
	expiry := time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC)
	const expired = " expired at 2001-02-03T04:05:06Z"
	secret := func(id, host string, change func(*x509.Certificate)) *unstructured.Unstructured {
		certificate, key := ca.Issue(host, func(c *x509.Certificate) {
			c.NotBefore = expiry.AddDate(-1, 0, 0)
			c.NotAfter = expiry.AddDate(200, 0, 0)
			if change != nil {
				change(c)
			}
		})
		namespace, name, _ := strings.Cut(id, "/")
		return rendertest.TLSSecret(namespace, name, certificate, key)
	}
	all := []*unstructured.Unstructured{
		secret("shop/tls", "a.x.org", nil), secret("store/tls", "a.x.org", nil), secret("edge/a", "a.x.org", nil), secret("edge/b", "b.x.org", nil),
		secret("shop/old", "a.x.org", func(c *x509.Certificate) { c.NotAfter = expiry }),
		secret("edge/old", "old.x.org", func(c *x509.Certificate) { c.NotAfter = expiry }),
	}

	listener := func(hostname, refs string) string {
		return "{name: https, protocol: HTTPS, port: 443, " + hostname + "tls: {certificateRefs: [" + refs + "]}, allowedRoutes: {namespaces: {from: All}}}"
	}
	onGateway := func(hostname, refs, routeHost string) string {
		return gatewayYAML(listener(hostname, refs)) + namedServiceYAML("web") + httpRouteYAML(1, "shop/site", routeHost, toWeb)
	}
	onSet := func(ref string) string {
		return strings.Replace(gatewayYAML(httpListener), "spec: {", "spec: {allowedListeners: {namespaces: {from: All}}, ", 1) + namedServiceYAML("web") +
			"---\n{apiVersion: gateway.networking.k8s.io/v1, kind: ListenerSet, metadata: {namespace: shop, name: set}, " +
			"spec: {parentRef: {namespace: edge, name: public}, listeners: [" + listener("hostname: a.x.org, ", ref) + "]}}\n" +
			strings.Replace(httpRouteYAML(1, "shop/site", "a.x.org", toWeb), "{namespace: edge, name: public}", "{kind: ListenerSet, name: set}", 1)
	}

	const ofSet, ofGateway = "listener https of ListenerSet shop/set: ", "listener https of another namespace's Gateway: "
	for _, tc := range []struct {
		name, objects, expiredFile, want string
		settings                         []string
	}{
		{name: "valid", objects: onSet("{name: tls}")},
		{
			name: "expires after the render", objects: onSet("{name: tls}"), expiredFile: "ssl/shop_tls",
			want: "CertificateInvalid " + ofSet + "the certificate for host a.x.org" + expired,
		},
		{
			name: "expired before the render", objects: onSet("{name: old}"), expiredFile: "ssl/shop_old",
			want: "CertificateInvalid " + ofSet + "the certificate of Secret shop/old" + expired,
		},
		{
			name: "no grant", objects: onSet("{namespace: store, name: tls}"),
			want: "NoCertificate " + ofSet + "no ReferenceGrant permits the use of another namespace's Secret",
		},
		{name: "missing Secret", objects: onSet("{name: gone}"), want: "NoCertificate " + ofSet + "Secret shop/gone does not exist"},
		{
			name: "other host", objects: onGateway("", "{name: b}", "a.x.org"),
			want: "CertificateInvalid " + ofGateway + "the certificate of another namespace's Secret is not valid for host a.x.org",
		},
		{name: "faults of other hosts' Secrets", objects: onGateway("", "{name: a}, {name: old}, {name: gone}", "a.x.org")},
		{
			name: "no hostnames", objects: onGateway("", "{name: a}", ""), expiredFile: "ssl/_default",
			want: "CertificateInvalid " + ofGateway + "the certificate for host *" + expired,
		},
		{
			name: "no hostnames, and another default", objects: onGateway("", "{name: a}", ""), expiredFile: "ssl/edge_a",
			settings: []string{"tls.defaultCertificate: {namespace: edge, name: b}"},
			want:     "CertificateInvalid " + ofGateway + "the certificate for host *" + expired,
		},
		{
			name: "second Secret of a wildcard", objects: onGateway("hostname: '*.x.org', ", "{name: a}, {name: b}", ""), expiredFile: "ssl/edge_b",
			want: "CertificateInvalid " + ofGateway + "the certificate for host *.x.org" + expired,
		},
		{
			name: "backend's CA", objects: routeToYAML("web") + verifiedServiceYAML("web", ca.PEM), expiredFile: "ca/backend.",
			want: "CertificateInvalid the last CA that verifies Service web:80" + expired,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			out := renderEdited(t, withGatewayAPI(t, tc.settings...), tc.objects, all...)
			s := statusAfterExpiry(t, out, "site", cmp.Or(tc.expiredFile, "none"), expiry)

			var got []string
			for _, p := range s.Problems {
				got = append(got, fmt.Sprint(p.Reason, " ", p.Message))
			}
			if strings.Join(got, "\n") != tc.want || (s.State == views.RouteServed) != (tc.want == "") {
				t.Errorf("the route is %s with the problems %q, want %q", s.State, got, tc.want)
			}
			if tc.expiredFile != "" && !s.CertificateNotAfter.Equal(&metav1.Time{Time: expiry}) {
				t.Errorf("certificateNotAfter = %v, want %v", s.CertificateNotAfter, expiry)
			}
		})
	}
}

func TestView_ReportsExpiredRevocationList(t *testing.T) {
	root := certificates.NewAuthority(t, "root")
	certificate, key := rendertest.KeyPair(t, "secure.example")
	secure := strings.Replace(verifyingYAML("secure.example", "secret: ca"), "rules:", "tls: [{hosts: [secure.example], secretName: tls}], rules:", 1)
	out := renderObjects(t, servingYAML(80, "")+secure, rendertest.TLSSecret("shop", "tls", certificate, key), caSecret("shop", "ca", root.PEM, root.Revoke()))

	s := statusAfterExpiry(t, out, "secure.example", "ca/", time.Unix(60, 0))
	const want = "a client CA or revocation list of host secure.example expired at 1970-01-01T00:01:00Z"
	if s.State != views.RouteDegraded || s.Message != want {
		t.Errorf("the Ingress is %s with the message %q, want Degraded and %q", s.State, s.Message, want)
	}
}
