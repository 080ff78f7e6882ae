package ingress

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// annotationsOf parses "KEY=VALUE" pairs that are separated by " & ". A key without a dot gets the
// prefix of ingress-nginx.
func annotationsOf(text string) map[string]string {
	out := map[string]string{}
	for pair := range strings.SplitSeq(text, " & ") {
		if key, value, ok := strings.Cut(pair, "="); ok && strings.Contains(key, ".") {
			out[key] = value
		} else if ok {
			out[ingressNginx+key] = value
		}
	}
	return out
}

func TestDecide_ClassifiesAnnotations(t *testing.T) {
	const (
		open    = "x.example/ a_web_80"
		ignored = open + "; AnnotationIgnored a/a"
		differs = open + "; AnnotationNotApplied a/a"
		closed  = "x.example/ closed_route; AnnotationUnsupported a/a"
		invalid = "x.example/ closed_route; AnnotationInvalid a/a"
	)
	tests := []struct{ ingress, service, want string }{
		{ingress: "cert-manager.io/cluster-issuer=x & meta.helm.sh/release-name=x & notnginx.org/x=y", want: open},
		{ingress: "whitelist-source-range=0.0.0.0/0,::/0", want: open},
		{ingress: "proxy-buffering=off & proxy-buffer-size=16k & service-upstream=false", want: ignored},
		{ingress: "affinity=cookie & session-cookie-domain=a; Secure", want: invalid},
		{ingress: "service-upstream=true", want: differs},
		{ingress: "proxy-buffer-size=128k", want: differs},
		{ingress: "server-alias=y.example", want: differs},
		{ingress: haproxyTech + "cors-enable=true", want: differs},
		{ingress: zalando + "skipper-filter=x", want: closed},
		{ingress: zalando + "owner=x", want: open},
		{ingress: "rewrite-target=/", want: open},
		{ingress: "ssl-passthrough=false", want: ignored},
		{ingress: traefik + "router.entrypoints=web, websecure", want: ignored},
		{ingress: "auth-url=x & " + AnnotationWaiver + "=a, " + ingressNginx + "auth-url", want: differs},
		{ingress: "auth-url=x & " + AnnotationWaiver + "=*", want: invalid},
		{ingress: "auth-type=basic", want: invalid},
		{ingress: "set-real-ip-from=x", want: ignored},
		{ingress: "whitelist-source-ranges=x", want: closed},
		{ingress: "NGINX.ingress.kubernetes.io/Auth-URL=x", want: closed},
		{ingress: legacy + "rewrite-target=/public", want: closed},
		{ingress: "ssl-passthrough=true", want: closed},
		{ingress: "nginx.com/jwt-key=x", want: closed},
		{ingress: "appprotect.f5.com/app-protect-enable=True", want: closed},
		{ingress: "haproxy.com/allow-list=10.0.0.0/8", want: closed},
		{ingress: haproxyIngress + "oauth=oauth2_proxy", want: closed},
		{ingress: haptic + "allowlist-source-range=10.0.0.0/8", want: closed},
		{ingress: awsALB + "scheme=internal", want: closed},
		{ingress: traefik + "router.entrypoints=web,internal", want: closed},
		{ingress: traefik + "router.entrypoints=websecure", want: closed},
		{ingress: "kubernetes.io/ingress.allow-http=false", want: closed},
		{service: haproxyTech + "allow-list=10.0.0.0/8", want: closed},
		{service: "whitelist-source-range=10.0.0.0/8", want: closed},
		{service: "traefik.frontend.auth.basic=x", want: closed},
		{service: "proxy-read-timeout=5", want: ignored},
		{service: haproxyTech + "auth-type=x & " + AnnotationWaiver + "=" + haproxyTech + "auth-type", want: differs},
		{ingress: "whitelist-source-range=", want: invalid},
		{ingress: "whitelist-source-range=10.0.0.0/8,10.0.0.0/88", want: invalid},
		{ingress: "whitelist-source-range=10.0.0.0/8 & allowlist-source-range=0.0.0.0/0", want: invalid},
		{ingress: "denylist-source-range=fe80::1%x", want: invalid},
		{ingress: "denylist-source-range=" + strings.Repeat("::1,", maxNetworks+1), want: invalid},
		{ingress: "backend-protocol=FCGI", want: invalid},
		{ingress: "ssl-redirect=maybe", want: invalid},
		{ingress: "proxy-read-timeout=-1", want: invalid},
		{ingress: "affinity=cookie & session-cookie-name=a\n  server x 10.0.0.1", want: invalid},
		{ingress: "affinity=cookie & session-cookie-path=/${POD_IP}", want: invalid},
	}
	for _, tc := range tests {
		t.Run(fmt.Sprintf("%.80s", tc.ingress+tc.service), func(t *testing.T) {
			in := inputOf(t, "1 a/a x.example/")
			in.Ingresses[0].Annotations = annotationsOf(tc.ingress)
			in.Services[0].Annotations = annotationsOf(tc.service)
			if diff := cmp.Diff(tc.want, summary(decide(t, in, Options{}))); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_ProblemsQuoteNoAnnotationValues(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/")
	in.Ingresses[0].Annotations = map[string]string{}
	for key := range annotationsByKey {
		in.Ingresses[0].Annotations[key] = "hunter2 !"
	}
	if text := fmt.Sprint(decide(t, in, Options{}).Problems); strings.Contains(text, "hunter2") {
		t.Errorf("a problem quotes a value: %s", text)
	}
}

func TestDecide_ProtectedPathsDoNotFallThrough(t *testing.T) {
	const auth, allow = "auth-url=x", "allowlist-source-range=10.0.0.0/8"
	tests := []struct {
		// ingresses follows an open Ingress for x.example/. The annotations are those of its first entry.
		name, ingresses, annotations string
		want                         []string
	}{
		{"paths and default backend", "2 a/b x.example/admin =x.example/key default", auth, []string{"x.example/key", "x.example/admin/", "x.example else"}},
		{"regular expression", "2 a/b ~x.example/admin(/|$)(.*)", auth, []string{"x.example/admin/"}},
		{"regular expression with a source list", "2 a/b ~x.example/v[0-9]/admin", allow, []string{"x.example/v"}},
		{"regular expression that can match anything", "2 a/b ~x.example/(admin|metrics)", allow, []string{"x.example/"}},
		{"regular expression that can match below other paths", "2 a/b ~x.example/a[a-z]+/key; 3 a/c x.example/app x.example/a/longer/path x.example/b", allow, []string{"x.example/a", "x.example/app/"}},
		{"ImplementationSpecific", "2 a/b ~x.example/admin ~x.example/dir/", allow, []string{"x.example/admin"}},
		{"reserved characters", "2 a/b x.example/@me/a%3Ab", allow, []string{"x.example/%40", "x.example/@me/a:"}},
		{"annotation for the whole host", "2 a/b x.example/b; 3 a/c x.example/c y.example/ x.example/.well-known/acme-challenge/t", "auth-tls-secret=x", []string{"x.example/", "x.example/b/", "x.example/c/"}},
		{"unprotected regular expression", "2 a/b ~x.example/(admin|metrics)", "", nil},
		{"another namespace", "2 b/b ~x.example/(admin|metrics) x.example/a", auth, nil},
		{"canary for an older path", "2 a/b x.example/", "canary=true", nil},
		{"omitted", "held 2 a/b x.example/admin", allow, []string{"x.example/admin/"}},
		{"omitted and unprotected", "held 2 a/b x.example/admin", "", nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/a x.example/; "+tc.ingresses)
			slices.Concat(in.Ingresses, in.Omitted)[1].Annotations = annotationsOf(tc.annotations)
			if diff := cmp.Diff(tc.want, closedRoutes(decide(t, in, Options{}))); diff != "" {
				t.Errorf("closed routes (-want +got):\n%s", diff)
			}
		})
	}
}

func closedRoutes(r *Result) (out []string) {
	for item := range strings.SplitSeq(summary(r), "; ") {
		if match, ok := strings.CutSuffix(item, " "+Forbidden); ok {
			out = append(out, match)
		}
	}
	return out
}

func TestLiteralPrefix(t *testing.T) {
	for expression, want := range map[string]string{
		"/a(/|$)(.*)": "/a/", "^/a/.*": "/a/", "/a/?(.*)": "/a", "/ab*": "/a", "/a.+": "/a", "/a$": "/a/", "/a|/b": "/", `/a\(|/b`: "/",
		"(?i)/a": "/", "/a b/(x)": "/a%20b/", "relative": "/", "/a/../b/(x)": "/b/",
	} {
		if got := literalPrefix(expression); got != want {
			t.Errorf("literalPrefix(%q) = %q, want %q", expression, got, want)
		}
	}
}

func TestDecide_RejectedRevisionClosesOnlyChangedAccess(t *testing.T) {
	const allow = "allowlist-source-range=10.0.0.0/8"
	both := []string{"x.example/", "x.example/new/"}
	added := []string{"x.example/new/"}
	tests := []struct {
		name, accepted, rejected string
		want                     []string
	}{
		{"no access rule", "", "proxy-read-timeout=5", nil},
		{"added", "", allow, both},
		{"changed", allow, allow + ",192.0.2.1", both},
		{"deny list added", allow, allow + " & denylist-source-range=10.0.0.1", both},
		{"unsupported annotation added", "", "auth-url=x", both},
		{"waiver removed", "auth-url=x & " + AnnotationWaiver + "=" + ingressNginx + "auth-url", "auth-url=x", both},
		{"respelled", allow, "whitelist-source-range= 10.1.2.3/8,", added},
		{"removed", allow, "", nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/a x.example/")
			in.RejectedIngresses = []*networkingv1.Ingress{parseIngress(t, "1 a/a x.example/ x.example/new")}
			in.Ingresses[0].Annotations = annotationsOf(tc.accepted)
			in.RejectedIngresses[0].Annotations = annotationsOf(tc.rejected)
			if diff := cmp.Diff(tc.want, closedRoutes(decide(t, in, Options{}))); diff != "" {
				t.Errorf("closed routes (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_RejectedServiceRevisionClosesRoutes(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/")
	in.RejectedServices = []*corev1.Service{in.Services[0].DeepCopy()}
	in.RejectedServices[0].Annotations = annotationsOf(haproxyTech + "auth-type=basic-auth")
	if got := closedRoutes(decide(t, in, Options{})); len(got) != 1 {
		t.Errorf("closed routes = %q, want x.example/", got)
	}
}

func TestDecide_InvalidTrustedProxiesCloseOnlySourceLists(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/; 2 a/b x.example/admin")
	options := Options{}
	in.Ingresses[1].Annotations = annotationsOf("allowlist-source-range=10.0.0.0/8")
	options.SetTrustedProxies([]string{"localhost"})
	if diff := cmp.Diff([]string{"x.example/admin/"}, closedRoutes(decide(t, in, options))); diff != "" {
		t.Errorf("closed routes (-want +got):\n%s", diff)
	}
}

func TestDecide_TerminatingNamespaceReleasesHosts(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/; held 1 a/held *.example/; 2 b/b x.example/")
	decider := Decider{Options: Options{Class: "holdfast"}}
	decider.Decide(in)
	next := *in
	next.Namespaces = []*corev1.Namespace{{ObjectMeta: metav1.ObjectMeta{Name: "a", DeletionTimestamp: &metav1.Time{}}}, {ObjectMeta: metav1.ObjectMeta{Name: "b"}}}
	r := decider.Decide(&next)
	if got := summary(r); got != "x.example/ b_web_80" || len(r.Served) != 1 || len(r.Unserved) != 2 {
		t.Errorf("result = %q with %d served and %d unserved Ingresses, want only b/b served", got, len(r.Served), len(r.Unserved))
	}
}

func TestDecide_BoundsSourceListsPerNamespace(t *testing.T) {
	var networks []string
	for i := range maxNetworks {
		networks = append(networks, fmt.Sprintf("2001:db8::%x", i))
	}
	in := inputOf(t, strings.Repeat("1 a/a x.example/; ", maxNamespaceNetworks/maxNetworks)+"2 a/b x.example/b; 3 b/a y.example/")
	for _, i := range in.Ingresses {
		i.Annotations = annotationsOf("allowlist-source-range=" + strings.Join(networks, ","))
	}
	if diff := cmp.Diff([]string{"x.example/b/"}, closedRoutes(decide(t, in, Options{}))); diff != "" {
		t.Errorf("closed routes (-want +got):\n%s", diff)
	}
}

func TestDecide_CanaryOwnsNothing(t *testing.T) {
	const site = "x.example/ a_web_80"
	const reported = site + "; AnnotationUnsupported a/canary"
	tests := []struct{ name, canary, annotations, want string }{
		{"older", "1 a/canary x.example/", "canary=true & canary-weight=0", reported},
		{"other spelling", "1 a/canary x.example/", "canary=True", reported},
		{"other paths", "3 a/canary =x.example/ x.example/api ~x.example/(a|b) default", "canary=true & use-regex=true", reported},
		{"annotations for the host", "1 a/canary x.example/ tls:s", "canary=true & auth-tls-secret=x & server-snippet=x", reported},
		{"waived", "1 a/canary x.example/api", "canary=true & " + AnnotationWaiver + "=" + ingressNginx + "canary", reported},
		{"other namespace", "1 b/canary x.example/", "canary=true", site + "; AnnotationUnsupported b/canary"},
		{"omitted", "held 1 a/canary x.example/", "canary=true", site},
		{"no canary", "1 a/canary x.example/api", "canary=false", site + "; x.example/api/ a_web_80; AnnotationIgnored a/canary"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "2 a/main x.example/; "+tc.canary)
			slices.Concat(in.Ingresses, in.Omitted)[1].Annotations = annotationsOf(tc.annotations)
			if diff := cmp.Diff(tc.want, summary(decide(t, in, Options{}))); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_QuarantinedPromotionOfCanaryClosesProtectedPaths(t *testing.T) {
	in := inputOf(t, "1 a/main x.example/; 2 a/canary x.example/admin")
	in.Ingresses[1].Annotations = annotationsOf("canary=true")
	promoted := in.Ingresses[1].DeepCopy()
	promoted.Annotations = annotationsOf("allowlist-source-range=10.0.0.0/8")
	in.RejectedIngresses = append(in.RejectedIngresses, promoted)
	if diff := cmp.Diff([]string{"x.example/admin/"}, closedRoutes(decide(t, in, Options{}))); diff != "" {
		t.Errorf("closed routes (-want +got):\n%s", diff)
	}
}
