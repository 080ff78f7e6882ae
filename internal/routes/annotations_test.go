package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

const ingressNginx = "nginx.ingress.kubernetes.io/"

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
		{ingress: "haproxy.org/cors-enable=true", want: differs},
		{ingress: "zalando.org/skipper-filter=x", want: closed},
		{ingress: "zalando.org/owner=x", want: open},
		{ingress: "rewrite-target=/", want: open},
		{ingress: "ssl-passthrough=false", want: ignored},
		{ingress: "traefik.ingress.kubernetes.io/router.entrypoints=web, websecure", want: ignored},
		{ingress: "auth-url=x & " + parse.AnnotationWaiver + "=a, " + ingressNginx + "auth-url", want: differs},
		{ingress: "auth-url=x & " + parse.AnnotationWaiver + "=*", want: invalid},
		{ingress: "auth-type=basic", want: invalid},
		{ingress: "set-real-ip-from=x", want: ignored},
		{ingress: "whitelist-source-ranges=x", want: closed},
		{ingress: "NGINX.ingress.kubernetes.io/Auth-URL=x", want: closed},
		{ingress: "ingress.kubernetes.io/rewrite-target=/public", want: closed},
		{ingress: "proxy-buffers-number=4", want: ignored},
		{ingress: "server-snippet=server_tokens off; & configuration-snippet=proxy_cache auth_cache; proxy_cache_use_stale error timeout;", want: ignored},
		{ingress: "ssl-passthrough=true", want: closed},
		{ingress: "nginx.com/jwt-key=x", want: closed},
		{ingress: "appprotect.f5.com/app-protect-enable=True", want: closed},
		{ingress: "haproxy.com/allow-list=10.0.0.0/8", want: closed},
		{ingress: "haproxy-ingress.github.io/oauth=oauth2_proxy", want: closed},
		{ingress: "haproxy-haptic.org/allowlist-source-range=10.0.0.0/8", want: closed},
		{ingress: "alb.ingress.kubernetes.io/scheme=internal", want: closed},
		{ingress: "traefik.ingress.kubernetes.io/router.entrypoints=web,internal", want: closed},
		{ingress: "traefik.ingress.kubernetes.io/router.entrypoints=websecure", want: closed},
		{ingress: "kubernetes.io/ingress.allow-http=false", want: closed},
		{service: "haproxy.org/allow-list=10.0.0.0/8", want: closed},
		{service: "whitelist-source-range=10.0.0.0/8", want: closed},
		{service: "traefik.frontend.auth.basic=x", want: closed},
		{service: "proxy-read-timeout=5", want: ignored},
		{service: "haproxy.org/auth-type=x & " + parse.AnnotationWaiver + "=" + "haproxy.org/auth-type", want: differs},
		{ingress: "whitelist-source-range=", want: invalid},
		{ingress: "whitelist-source-range=10.0.0.0/8,10.0.0.0/88", want: invalid},
		{ingress: "whitelist-source-range=10.0.0.0/8 & allowlist-source-range=0.0.0.0/0", want: invalid},
		{ingress: "denylist-source-range=fe80::1%x", want: invalid},
		{ingress: "denylist-source-range=" + strings.Repeat("::1,", 2000+1), want: invalid},
		{ingress: "backend-protocol=FCGI", want: invalid},
		{ingress: "ssl-redirect=maybe", want: invalid},
		{ingress: "proxy-read-timeout=-1", want: invalid},
		{ingress: "affinity=cookie & session-cookie-name=a\n  server x 10.0.0.1", want: invalid},
		{ingress: "affinity=cookie & session-cookie-path=/${POD_IP}", want: invalid},
		{ingress: `rewrite-target=/\0`, want: invalid},
		{ingress: "rewrite-target=/a\nb c", want: invalid},
		{ingress: "rewrite-target=/$request_uri", want: invalid},
		{ingress: "rewrite-target=/a|b", want: invalid},
		{ingress: "rewrite-target=https://$1.example/", want: invalid},
		{ingress: "x-forwarded-prefix=/a\r\nX: y", want: invalid},
		{ingress: "upstream-vhost=a b", want: invalid},
		{ingress: "upstream-vhost=$cookie_x", want: invalid},
		{ingress: "use-regex=maybe", want: invalid},

		{ingress: "enable-cors=yes", want: differs},
		{ingress: "cors-allow-origin=https://a.example/", want: differs},
		{ingress: "cors-allow-origin=" + strings.Repeat("null,", 200+1), want: differs},
		{ingress: "cors-allow-headers=" + strings.Repeat("a", 1500+1), want: differs},
		{ingress: "cors-allow-credentials=no", want: differs},
		{ingress: "cors-max-age=1h", want: differs},
		{ingress: "proxy-body-size=1Gi", want: differs},
		{ingress: "proxy-body-size=-1", want: differs},
		{ingress: "proxy-body-size=99999999999g", want: differs},
	}
	for _, tc := range tests {
		t.Run(fmt.Sprintf("%.80s", tc.ingress+tc.service), func(t *testing.T) {
			in := inputOf(t, "1 a/a x.example/")
			in.Ingresses[0].Annotations = annotationsOf(tc.ingress)
			in.Services[0].Annotations = annotationsOf(tc.service)
			if diff := cmp.Diff(tc.want, summary(decide(t, in, parse.Options{}))); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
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
			slices.Concat(in.Ingresses, in.Held.Ingresses)[1].Annotations = annotationsOf(tc.annotations)
			if diff := cmp.Diff(tc.want, closedRoutes(decide(t, in, parse.Options{}))); diff != "" {
				t.Errorf("closed routes (-want +got):\n%s", diff)
			}
		})
	}
}

func closedRoutes(r *Result) (out []string) {
	for item := range strings.SplitSeq(summary(r), "; ") {
		if match, ok := strings.CutSuffix(item, " "+rows.ClosedBackend); ok {
			out = append(out, match)
		}
	}
	return out
}

func TestDecide_HeldRevisionClosesOnlyChangedAccess(t *testing.T) {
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
		{"waiver removed", "auth-url=x & " + parse.AnnotationWaiver + "=" + ingressNginx + "auth-url", "auth-url=x", both},
		{"respelled", allow, "whitelist-source-range= 10.1.2.3/8,", added},
		{"removed", allow, "", nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/a x.example/")
			in.Held.Ingresses = []*networkingv1.Ingress{parseIngress(t, "1 a/a x.example/ x.example/new")}
			in.Ingresses[0].Annotations = annotationsOf(tc.accepted)
			in.Held.Ingresses[0].Annotations = annotationsOf(tc.rejected)
			if diff := cmp.Diff(tc.want, closedRoutes(decide(t, in, parse.Options{}))); diff != "" {
				t.Errorf("closed routes (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_HeldServiceRevisionClosesRoutes(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/")
	in.Held.Services = []*corev1.Service{in.Services[0].DeepCopy()}
	in.Held.Services[0].Annotations = annotationsOf("haproxy.org/auth-type=basic-auth")
	if got := closedRoutes(decide(t, in, parse.Options{})); len(got) != 1 {
		t.Errorf("closed routes = %q, want x.example/", got)
	}
}

func TestDecide_TerminatingNamespaceReleasesHosts(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/; held 1 a/held *.example/; 2 b/b x.example/")
	decider := Decider{Options: optionsOf(t, "class: holdfast")}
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
	for i := range 2000 {
		networks = append(networks, fmt.Sprintf("2001:db8::%x", i))
	}
	in := inputOf(t, strings.Repeat("1 a/a x.example/; ", 50000/2000)+"2 a/b x.example/b; 3 b/a y.example/")
	for _, i := range in.Ingresses {
		i.Annotations = annotationsOf("allowlist-source-range=" + strings.Join(networks, ","))
	}
	if diff := cmp.Diff([]string{"x.example/b/"}, closedRoutes(decide(t, in, parse.Options{}))); diff != "" {
		t.Errorf("closed routes (-want +got):\n%s", diff)
	}
}

func TestDecide_CanaryOwnsNothing(t *testing.T) {
	const site = "x.example/ a_web_80"
	const reported = site + "; CanaryIgnored a/canary"
	tests := []struct{ name, canary, annotations, want string }{
		{"older", "1 a/canary x.example/", "canary=true & canary-weight=0", site},
		{"other spelling", "1 a/canary x.example/", "canary=True", site},
		{"other paths", "3 a/canary =x.example/ x.example/api ~x.example/(a|b) default", "canary=true & use-regex=true", site + strings.Repeat("; CanaryIgnored a/canary", 4)},
		{"annotations for the host", "1 a/canary x.example/ tls:s", "canary=true & auth-tls-secret=x & server-snippet=x", site + "; AnnotationNotApplied a/canary"},
		{"waived", "1 a/canary x.example/api", "canary=true & " + parse.AnnotationWaiver + "=" + ingressNginx + "canary", reported},
		{"other namespace", "1 b/canary x.example/", "canary=true", site + "; CanaryIgnored b/canary"},
		{"omitted", "held 1 a/canary x.example/", "canary=true", site},
		{"no canary", "1 a/canary x.example/api", "canary=false", site + "; x.example/api/ a_web_80"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "2 a/main x.example/; "+tc.canary)
			slices.Concat(in.Ingresses, in.Held.Ingresses)[1].Annotations = annotationsOf(tc.annotations)
			if diff := cmp.Diff(tc.want, summary(decide(t, in, parse.Options{}))); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_HeldPromotionOfCanaryClosesProtectedPaths(t *testing.T) {
	in := inputOf(t, "1 a/main x.example/; 2 a/canary x.example/admin")
	in.Ingresses[1].Annotations = annotationsOf("canary=true")
	promoted := in.Ingresses[1].DeepCopy()
	promoted.Annotations = annotationsOf("allowlist-source-range=10.0.0.0/8")
	in.Held.Ingresses = append(in.Held.Ingresses, promoted)
	if diff := cmp.Diff([]string{"x.example/admin/"}, closedRoutes(decide(t, in, parse.Options{}))); diff != "" {
		t.Errorf("closed routes (-want +got):\n%s", diff)
	}
}

func TestDecide_ClosesProtectedExpressionsBeyondTheLimit(t *testing.T) {
	paths := "1 a/a"
	for i := range 8 {
		paths += fmt.Sprintf(" ~x.example/%d/.*/.*/x", i)
	}
	in := inputOf(t, paths+"; 2 b/b ~y.example/.*/.*/x")
	for _, i := range in.Ingresses {
		i.Annotations = annotationsOf("use-regex=true & allowlist-source-range=10.0.0.0/8")
	}
	r := decide(t, in, parse.Options{})
	served := slices.DeleteFunc(slices.Collect(r.Fleet.Routes), func(r *model.Route) bool { return r.Path.Kind != model.Expression })
	if closed := closedRoutes(r); len(closed) == 0 || len(closed)+len(served) != 9 || strings.Contains(summary(r), "b/b") {
		t.Errorf("%d expressions are served: %s", len(served), summary(r))
	}
}

func TestSnippets_AnythingElseClosesRoute(t *testing.T) {
	for _, snippet := range []string{
		"deny hunter2;", "return 201 hunter2;", "return 301;", "return 301 '';", "rewrite ^/a /b;", "rewrite ^/a /b last;", "rewrite ^/a b redirect;", "rewrite a)(b /b break;",
		"location /a { proxy_pass http://hunter2; }", "location /a { rewrite ^ /b break; }", "location @a { deny all; }", "allow 10.0.0.1; deny 10.0.0.0/8;",
		"return 200 $hunter2;", "return 200 'a\x00';", "return 200 " + strings.Repeat("a", 1024+1) + ";", "location /.well-known/acme-challenge/a { return 200 a; }",
		"location /a { default_type text/html; return 200 a; }", "location /a { add_header Content-Type text/html; return 200 a; }", "add_header Content-Type text/html; return 200 a;",
		"proxy_cache_purge a;", "server_tokens off\ndeny all;", "proxy_cache_bypass $a\ndeny all;", "server_tokens off; internal;", "location /a { proxy_cache a; }",
		"if ($a) { add_header A b; }", "add_header A;", "add_header A b never;", "more_set_headers;",
		`add_header A "b\r\nC: d";`, "add_header A \"b\nC: d\";", "add_header A \"b\x00\";", `add_header "A: b" c;`, "add_header :status 200;",
		`more_set_headers -s 404 "A: b";`, `more_clear_headers "X-*";`, "add_header Content-Length 0;", "proxy_hide_header transfer_encoding;",
		"proxy_set_header Host y.example;", "proxy_set_header Upgrade h2c;", "proxy_set_header Connection X-Real-IP;", `proxy_set_header CDN-Loop "";`,
		"proxy_set_header X-Forwarded-For 10.0.0.1;", "more_set_input_headers 'X-Holdfast-Handover: 1';", "add_header A $hunter2;", "add_header A x$host;", "add_header A $$host;",
		strings.Repeat("add_header A b;", 32+1), "add_header A " + strings.Repeat("b", 5000) + ";",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = map[string]string{ingressNginx + "configuration-snippet": snippet}
		if r := decide(t, in, parse.Options{}); len(closedRoutes(r)) != 1 || strings.Contains(fmt.Sprint(r.Problems), "hunter2") {
			t.Errorf("%.60q: result = %s with %v, want a closed route and no quotation", snippet, summary(r), r.Problems)
		}
	}
}

func TestSnippets_OtherServerSnippetsCloseHost(t *testing.T) {
	both := []string{"x.example/", "x.example/b/"}
	for snippet, want := range map[string][]string{"add_header A b;": nil, "deny all;": both[:1], "rewrite ^ /b break;": both, "more_clear_input_headers X-User;": both} {
		in := inputOf(t, "1 a/a x.example/; 2 a/b x.example/b")
		in.Ingresses[1].Annotations = annotationsOf("server-snippet=" + snippet)
		if diff := cmp.Diff(want, closedRoutes(decide(t, in, parse.Options{}))); diff != "" {
			t.Errorf("%s: closed routes (-want +got):\n%s", snippet, diff)
		}
	}
}

// settingFor returns a setting of an Ingress with one annotation, or "" if there is none.
func settingFor(t *testing.T, name, key, value string) string {
	in := inputOf(t, "1 a/a x.example/")
	in.Ingresses[0].Annotations = map[string]string{ingressNginx + key: value}
	text, _ := decide(t, in, parse.Options{}).Map("settings")
	_, setting, _ := strings.Cut(text, "|"+name+" ")
	return setting
}

func TestDecide_SendTimeoutLiftsNoLockedReadTimeout(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/")
	in.Ingresses[0].Annotations = annotationsOf("proxy-send-timeout=3600")
	r := decide(t, in, optionsOf(t, "defaults: {annotations: {proxy-read-timeout: '30'}, locked: [proxy-read-timeout]}"))
	if settings, _ := r.Map("settings"); strings.Contains(settings, "a/a|timeout") || !strings.Contains(fmt.Sprint(r.Problems), "proxy-send-timeout") {
		t.Errorf("settings = %q with problems %v, want only the default timeout and a warning", settings, r.Problems)
	}
}

func TestDecide_RelatedAnnotationLiftsNoLock(t *testing.T) {
	for own, defaults := range map[string]string{
		"proxy-read-timeout=3600":     "{annotations: {proxy-send-timeout: 90}, locked: [proxy-send-timeout]}",
		"session-cookie-max-age=3600": "{annotations: {affinity: cookie, session-cookie-expires: 60}, locked: [session-cookie-expires]}",
		"affinity=cookie":             "{annotations: {upstream-hash-by: $uri}, locked: [upstream-hash-by]}",
	} {
		options := optionsOf(t, "defaults: "+defaults)
		want, _ := decide(t, inputOf(t, "1 a/a x.example/"), options).Map("settings")
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = annotationsOf(own)
		r := decide(t, in, options)
		name, _, _ := strings.Cut(own, "=")
		if got, _ := r.Map("settings"); got != want || !strings.Contains(fmt.Sprint(r.Problems), name) {
			t.Errorf("%s: settings = %q with problems %v, want %q and a warning", own, got, r.Problems, want)
		}
	}
}

func TestParseLocation_SplitsAtVariables(t *testing.T) {
	// An empty result stands for an error.
	for value, want := range map[string]string{
		"https://a.example/b|c":                "https://a.example/b%7Cc",
		"https://a.example$request_uri":        "https://a.example||||+",
		"$scheme://${best_http_host}/x":        "|+://||+/x",
		"https://$1.example/":                  "",
		"https://a.example/$":                  "",
		"https://$hostname":                    "",
		"https://$host/$host":                  "",
		"https://a.example$uri?from=$host":     "",
		"https://a.example/a b":                "",
		"javascript:alert(1)":                  "",
		"/relative":                            "",
		"https://" + strings.Repeat("a", 2000): "",
	} {
		if got := strings.TrimPrefix(settingFor(t, "redirect", "permanent-redirect", value), "301|"); got != want {
			t.Errorf("the location for %.50q is %q, want %q", value, got, want)
		}
	}
}

func TestRateLimits_BucketFitsHAProxysCounter(t *testing.T) {
	for value, want := range map[string]string{
		"0": "", "10": "60000:10:3000000", "9223372036854775807": "60000:1000000000:4294860000",
		"-1": "", "1.5": "", "10r/s": "", "1,2": "", "1\n2": "", "": "",
	} {
		got := strings.TrimSuffix(strings.TrimPrefix(settingFor(t, "limits", "limit-rpm", value), "0:0:0:"), ":1000000000")
		if got != want {
			t.Errorf("bucket for %q = %q, want %q", value, got, want)
		}
	}
}

func FuzzSnippets(f *testing.F) {
	f.Add(`more_set_headers "A: b" 'C: $host'; # c` + "\nproxy_set_header D ${namespace};")
	f.Fuzz(func(t *testing.T, text string) {
		if row := settingFor(t, "headers", "configuration-snippet", text); row != "" && (strings.Count(row, "|") != 8 || strings.ContainsAny(row, "; \r\n")) {
			t.Errorf("row = %q, want nine fields without separators", row)
		}
	})
}

func TestSnippets_UnservedRevisionRefusesForHost(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/; held 2 a/b x.example/b; held 3 b/c x.example/c")
	for _, i := range in.Held.Ingresses {
		i.Annotations = annotationsOf("server-snippet=location /from-" + i.Name + " { deny all; } rewrite ^/a /b redirect;")
	}
	var got []string
	for r := range decide(t, in, parse.Options{}).Fleet.Routes {
		if r.Path.Snippet != nil {
			got = append(got, fmt.Sprintf("%s %s", r.Action.Kind, r.Path.Declared))
		}
	}
	if diff := cmp.Diff([]string{"Close /from-b"}, got); diff != "" {
		t.Errorf("routes of snippets (-want +got):\n%s", diff)
	}
}
