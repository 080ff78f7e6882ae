package library

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const appsWildcard = "*.apps.example.org"

// listenerWithSecrets returns a Gateway whose listener for appsWildcard uses the Secret tls of each namespace, and the grants.
func listenerWithSecrets(namespaces ...string) string {
	var references []string
	grants := ""
	for _, namespace := range namespaces {
		references = append(references, "{namespace: "+namespace+", name: tls}")
		grants += "---\n{apiVersion: gateway.networking.k8s.io/v1beta1, kind: ReferenceGrant, " +
			"metadata: {namespace: " + namespace + ", name: tls}, " +
			"spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: edge}], to: [{group: '', kind: Secret}]}}\n"
	}

	listener := strings.Replace(withHostname(httpsListener, appsWildcard), "{name: tls}", strings.Join(references, ", "), 1)
	return gatewayYAML(listener) + grants
}

// HAProxy prefers a wildcard's ECDSA certificate to a host's RSA certificate, and one line cannot exclude all these hosts.
func TestCertificates_WildcardReplacesNoCertificateBelowIt(t *testing.T) {
	effort.SkipIfShort(t)
	const hosts = 400
	hostOf := func(n int) string { return fmt.Sprintf("application-%04d.apps.example.org", n) }
	var routes, ingresses, withoutTLS string
	for n := range hosts {
		namespace := fmt.Sprint("team", n%10)
		name := fmt.Sprint("r", n)
		routes += httpRouteYAML(1, namespace+"/"+name, hostOf(n), toWeb)
		ingresses += ingressYAML(1, namespace, name, hostOf(n), rootToWeb+", tls: [{hosts: ["+hostOf(n)+"]}]}")
		withoutTLS += ingressYAML(1, fmt.Sprint("plain", n), name, "plain-"+hostOf(n), rootToWeb+"}")
	}
	few := routes[:strings.Index(routes, httpRouteYAML(1, "team0/r100", hostOf(100), toWeb))]
	wildcardIngress := tlsIngressYAML("evil", appsWildcard, "tls")
	wildcardRoute := httpRouteYAML(9, "evil/wildcard", appsWildcard, toWeb) + httpRouteYAML(9, "evil/own", "evil.apps.example.org", toWeb)
	wildcardSet := strings.Replace(gatewayYAML(httpListener), "spec: {", "spec: {allowedListeners: {namespaces: {from: All}}, ", 1) +
		"---\n{apiVersion: gateway.networking.k8s.io/v1, kind: ListenerSet, metadata: {namespace: evil, name: site}, " +
		"spec: {parentRef: {namespace: edge, name: public}, listeners: [" + withHostname(httpsListener, appsWildcard) + "]}}\n"

	const withDefault = "tls.defaultCertificate: {namespace: edge, name: tls}"
	secrets := []*unstructured.Unstructured{
		certificateOf(t, "edge", "platform", true, time.Hour, appsWildcard), certificateOf(t, "evil", "stranger", false, time.Hour, appsWildcard),
	}
	for name, tc := range map[string]struct {
		objects, setting string
		// isListed puts the wildcard's namespace into hostlessNamespaces.
		isListed bool
		// protected is the number of hosts that must have the platform's certificate.
		protected int
		// others has the certificates of further hosts.
		others     map[string]string
		reportedOn string
	}{
		"routes":    {objects: listenerWithSecrets("edge") + routes + wildcardIngress, protected: hosts, reportedOn: "Ingress evil/site"},
		"Ingresses": {objects: ingresses + wildcardIngress, protected: hosts, reportedOn: "Ingress evil/site"},
		"a tenant's Secret in the listener": {
			objects: listenerWithSecrets("evil", "edge") + routes + wildcardRoute, protected: hosts, reportedOn: "Gateway edge/public",
			others: map[string]string{"evil.apps.example.org": "stranger"},
		},
		"hosts on the default certificate": {
			objects: strings.ReplaceAll(withoutTLS, "plain-", "") + wildcardIngress, protected: hosts, reportedOn: "Ingress evil/site",
		},
		"a ListenerSet above hosts on the default certificate": {
			objects: strings.ReplaceAll(withoutTLS, "plain-", "") + wildcardSet, protected: hosts, reportedOn: "ListenerSet evil/site",
		},
		"below a listed wildcard, hosts without a certificate do not use up the filters": {
			objects: listenerWithSecrets("edge") + withoutTLS + few + wildcardIngress, protected: 100, isListed: true,
			others: map[string]string{"other.apps.example.org": "stranger"},
		},
		"an assigned wildcard keeps its certificate": {
			objects: ingresses + wildcardIngress, setting: "tenants: {hostOwners: {'" + appsWildcard + "': evil}}",
			others: map[string]string{"other.apps.example.org": "stranger"},
		},
		"a listener keeps its only certificate": {
			objects: listenerWithSecrets("evil") + ingresses, others: map[string]string{"other.apps.example.org": "stranger"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			settings := []string{withDefault, "accessLog.enabled: false"}
			if tc.isListed {
				settings = append(settings, "tenants: {hostlessNamespaces: [evil]}")
			}
			if tc.setting != "" {
				var owners strings.Builder
				for n := range hosts {
					fmt.Fprintf(&owners, "%s: team%d, ", hostOf(n), n%10)
				}
				settings = append(settings, strings.Replace(tc.setting, "hostOwners: {", "hostOwners: {"+owners.String(), 1))
			}
			out := renderEdited(t, withGatewayAPI(t, settings...), tc.objects, secrets...)
			p := startProxy(t, out.Output, string(out.Configuration))

			for n := range tc.protected {
				if got := p.certificateFor(t, hostOf(n)); got != "platform" {
					t.Fatalf("%s has the certificate %q, want the platform's", hostOf(n), got)
				}
			}
			for host, want := range tc.others {
				if got := p.certificateFor(t, host); got != want {
					t.Errorf("%s has the certificate %q, want %q", host, got, want)
				}
			}

			reportedOn := ""
			if at := slices.IndexFunc(out.Problems, func(p model.Problem) bool { return p.Reason == model.ReasonCertificateInvalid }); at >= 0 {
				reportedOn = out.Problems[at].Object.String()
				t.Log(out.Problems[at].ForTenant().Text())
			}
			if reportedOn != tc.reportedOn {
				t.Errorf("CertificateInvalid is reported on %q, want %q", reportedOn, tc.reportedOn)
			}
			if isDropped := tc.reportedOn != ""; slices.Contains(out.NamesWithoutCertificate, appsWildcard) != isDropped {
				t.Errorf("the gate is told of the lost names %q, want the wildcard: %t", out.NamesWithoutCertificate, isDropped)
			}
		})
	}
}

func TestCertificates_ListenerPrefersSecretsOfOwnerAndGateway(t *testing.T) {
	const shop, blog, own = "shop.apps.example.org", "blog.apps.example.org", "evil.apps.example.org"
	objects := listenerWithSecrets("evil", "edge", "shop") + httpRouteYAML(1, "shop/site", shop, toWeb) +
		httpRouteYAML(1, "blog/site", blog, toWeb) + httpRouteYAML(1, "evil/site", own, toWeb)
	platform := certificateOf(t, "edge", "platform", true, 2*time.Hour, appsWildcard)
	ofShop := certificateOf(t, "shop", "shop", true, time.Hour, appsWildcard)
	strangers := func(isRSA bool, names ...string) *unstructured.Unstructured {
		return certificateOf(t, "evil", "stranger", isRSA, 3*time.Hour, names...)
	}

	for name, tc := range effort.Cases(map[string]struct {
		stranger, shop *unstructured.Unstructured
		objects        string
		wantShop       string
	}{
		"a longer lifetime":   {stranger: strangers(true, appsWildcard), shop: ofShop, wantShop: "shop"},
		"another key type":    {stranger: strangers(false, appsWildcard), shop: ofShop, wantShop: "shop"},
		"the exact hostnames": {stranger: strangers(false, shop, blog, own), shop: ofShop, wantShop: "shop"},
		"the wildcard's owner": {
			stranger: strangers(false, appsWildcard), shop: ofShop, objects: httpRouteYAML(9, "evil/all", appsWildcard, toWeb), wantShop: "shop",
		},
		"the owner's has expired": {
			stranger: strangers(false, shop, own), shop: certificateOf(t, "shop", "shop", true, -time.Minute, shop), wantShop: "platform",
		},
	}) {
		t.Run(name, func(t *testing.T) {
			out := renderEdited(t, withGatewayAPI(t), objects+tc.objects, platform, tc.stranger, tc.shop)
			p := startProxy(t, out.Output, string(out.Configuration))

			want := map[string]string{shop: tc.wantShop, blog: "platform", own: "stranger"}
			got := map[string]string{}
			for host := range want {
				got[host] = p.certificateFor(t, host)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("certificates (-want +got):\n%s", diff)
			}
		})
	}
}
