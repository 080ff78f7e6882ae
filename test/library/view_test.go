package library

import (
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/describe"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// loadView evaluates an output, after applying the pairs of old and new texts to its files.
func loadView(t *testing.T, out *render.RenderedOutput, replacements ...string) *served.Checkpoint {
	t.Helper()
	files := map[string][]byte{}
	var all []views.Certificate
	for _, a := range out.Artifacts {
		if served.Reads(a.Path) {
			files[a.Path] = []byte(strings.NewReplacer(replacements...).Replace(string(a.Content)))
		}
		all = append(all, views.Certificate{Path: a.Path, Fingerprint: a.Path, NotAfter: metav1.NewTime(time.Unix(1, 0))})
	}
	c, err := served.Standard.Load(out.Checksum(), files, all)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// liveAfter describes a fleet that has recorded some outputs, and whose pod runs one of them.
func liveAfter(running *render.RenderedOutput, outputs ...*render.RenderedOutput) served.Live {
	pod := fleetstatus.Pod{Ready: true, Progress: fleetstatus.Progress{State: fleetstatus.PodCurrent, Checksum: running.Checksum()}}
	live := served.Live{Intent: fencing.Intent{Checksum: outputs[0].Checksum()}, Report: &fleetstatus.LeaderReport{Pods: []fleetstatus.Pod{pod}}}
	for i, next := range outputs[1:] {
		changed := describe.AccessChanged(access.Compare(outputs[i].Plan.Maps, next.Plan.Maps, nil))
		live.Intent.Record(fencing.IntentUpdate{Checksum: next.Checksum(), Previous: live.Intent.Checksum, AccessChanged: changed})
	}
	return live
}

func TestView_DescribesIngresses(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, "shop.example")
	const paths = ", http: {paths: [{path: /admin, pathType: Prefix, backend: {service: {name: gone, port: {number: 80}}}}]}}]}"
	out := renderObjects(t, servingYAML(80, "")+
		strings.Replace(accessYAML("admin", "shop.example", "/admin", fromOffice), "rules:", "tls: [{hosts: [shop.example], secretName: tls}], rules:", 1)+
		accessYAML("bad", "bad.example", "/", "allowlist-source-range: hunter2")+
		ingressYAML(28, "team", "late", "shop.example", paths)+ingressYAML(28, "team", "wild", "*.example", paths), rendertest.TLSSecret("shop", "tls", certificate, key))
	live := liveAfter(out, out)
	live.Report.EmptyBackends = []string{"shop_web_80.features"}
	var got []string
	for _, e := range loadView(t, out).Entries(live) {
		s := e.Status
		r := s.Routes[0]
		got = append(got, fmt.Sprintln(e.Object.Name, s.State, s.Access, s.Reason, r.Host+r.Path, r.Action, r.Service, r.Protections, s.CertificateNotAfter != nil))
		if text := fmt.Sprint(s.Problems); strings.Contains(text, "hunter2") || e.Object.Namespace == "team" && (strings.Contains(text, "namespace shop") || strings.Contains(text, "bad.example")) {
			t.Errorf("%s reveals a value or another tenant: %s", e.Object.Name, text)
		}
	}
	want := []string{
		"admin Unavailable Restricted NoEndpoints shop.example/admin/ Forward web:80 [AllowList] true\n",
		"bad Closed None AnnotationInvalid bad.example/ Close  [] false\n",
		"shop Served Public  shop.example/ Forward web:80 [] true\n",
		"late Unavailable Restricted HostTaken shop.example/admin/ NotServed  [AllowList] false\n",
		"wild Unavailable Public ServiceNotFound *.example/admin/ Forward gone:80 [] false\n",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("entries (-want +got):\n%s", diff)
	}
}

func TestView_CountsExpiryOfClientCAs(t *testing.T) {
	root := certificates.NewAuthority(t, "root")
	certificate, key := rendertest.KeyPair(t, "secure.example")
	secure := strings.Replace(verifyingYAML("secure.example", "secret: ca", "verify-client: optional"),
		"rules:", "tls: [{hosts: [secure.example], secretName: tls}], rules:", 1)
	solver := ingressYAML(3, "shop", "solver", "secure.example", pathToWeb("/.well-known/acme-challenge/token")+"}")
	out := renderObjects(t, servingYAML(80, "")+secure+solver,
		rendertest.TLSSecret("shop", "tls", certificate, key), caSecret("shop", "ca", root.PEM, root.Revoke()))

	// The values are Unix times. A file without one is unread.
	for name, tc := range map[string]struct {
		byExtension map[string]int64
		want        string
	}{
		"list":        {map[string]int64{".crl": 1, ".crt": 2, ".pem": 3}, "1 .crl "},
		"CA":          {map[string]int64{".crl": 2, ".crt": 1, ".pem": 3}, "1 .crt "},
		"server":      {map[string]int64{".crl": 4, ".crt": 5, ".pem": 3}, "3 .crl "},
		"unread list": {map[string]int64{".crt": 5, ".pem": 3}, "3  CertificateUnread"},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string][]byte{}
			var all []views.Certificate
			for _, a := range out.Artifacts {
				files[a.Path] = a.Content
				if at := tc.byExtension[path.Ext(a.Path)]; at != 0 {
					all = append(all, views.Certificate{Path: a.Path, Fingerprint: path.Ext(a.Path), NotAfter: metav1.Unix(at, 0)})
				}
			}
			c, err := served.Standard.Load(out.Checksum(), files, all)
			if err != nil {
				t.Fatal(err)
			}

			got := map[string]string{}
			for _, e := range c.Entries(liveAfter(out, out)) {
				if s := e.Status; s.CertificateNotAfter != nil {
					ca := ptr.Deref(s.Routes[0].ClientCA, views.RouteCertificate{})
					got[e.Object.Name] = fmt.Sprintf("%d %s %s", s.CertificateNotAfter.Unix(), ca.Fingerprint, s.Reason)
				}
			}
			if diff := cmp.Diff(map[string]string{"secure.example": tc.want, "solver": "3  "}, got); diff != "" {
				t.Errorf("first expiry, client CA and reason (-want +got):\n%s", diff)
			}
		})
	}
}

func TestView_ExplainsSatisfyAny(t *testing.T) {
	effort.SkipIfShort(t)
	for annotations, want := range map[string]bool{
		byLogin + ";satisfy: any;" + fromOffice: true,
		byLogin + ";satisfy: any":               false,
		byLogin + ";" + fromOffice:              false,
		"satisfy: any;" + fromOffice:            false,
	} {
		out := renderObjects(t, servingYAML(80, "")+loginYAML("shop", 80)+accessYAML("a", "a.example", "/", annotations))
		if r := loadView(t, out).Entries(liveAfter(out, out))[0].Status.Routes[0]; (r.AccessNote != "") != want {
			t.Errorf("%s: got %+v, want a note: %t", annotations, r, want)
		}
	}
}

// viewOf returns the status of the alphabetically first Ingress, while the backends of some Services are empty.
func viewOf(t *testing.T, edit func(*v1alpha1.HAProxyTemplateConfig), ingresses string, emptyServices ...string) views.ServedRouteStatus {
	t.Helper()
	out := renderEdited(t, edit, servingYAML(80, "")+loginYAML("shop", 80)+ingresses)
	live := liveAfter(out, out)
	for backend := range out.Plan.Backends {
		if slices.ContainsFunc(emptyServices, func(service string) bool { return strings.Contains(backend, service) }) {
			live.Report.EmptyBackends = append(live.Report.EmptyBackends, backend)
		}
	}
	return served.Merge([]views.RouteFleet{loadView(t, out).Entries(live)[0].Status})
}

func TestView_RedirectsCountOnlyWithoutService(t *testing.T) {
	effort.SkipIfShort(t)
	for annotations, want := range map[string]views.Access{
		byLogin + ";app-root: /app":                          views.AccessAuthenticated,
		byLogin + ";app-root: /app;" + useRegex:              views.AccessAuthenticated,
		fromOffice + ";from-to-www-redirect: 'true'":         views.AccessRestricted,
		byLogin + ";permanent-redirect: 'https://b.example'": views.AccessPublic,
		"app-root: /app":                                     views.AccessPublic,
	} {
		s := viewOf(t, unchanged, accessYAML("a", "a.example", "/", annotations))
		if routes := s.Fleets[0].Routes; s.Access != want || routes[0].Access != views.AccessPublic {
			t.Errorf("%s: got %s with %+v, want %s with a public path", annotations, s.Access, routes, want)
		}
	}
}

func TestView_ForgeableAddressesDoNotRestrict(t *testing.T) {
	effort.SkipIfShort(t)
	for _, tc := range []struct{ proxies, annotations, want string }{
		{`"0.0.0.0/0"`, fromOffice, "Public []"},
		{`"::/0"`, fromOffice, "Public []"},
		{`"2000::/3"`, fromOffice, "Public []"},
		{`"0.0.0.0/1","128.0.0.0/1"`, fromOffice, "Public []"},
		{`"16.0.0.0/4"`, "allowlist-source-range: 32.0.0.0/4", "Public []"},
		{`"16.0.0.0/4"`, "allowlist-source-range: 16.0.0.0/4", "Restricted [AllowList]"},
		{`"10.0.0.0/8","fc00::/7"`, fromOffice, "Restricted [AllowList]"},
		{`"0.0.0.0/0"`, "denylist-source-range: 127.0.0.3", "Public []"},
		{`"0.0.0.0/0"`, byLogin + ";satisfy: any;" + fromOffice, "Public []"},
		{`"0.0.0.0/0"`, byLogin + ";" + fromOffice, "Authenticated [ExternalAuth]"},
	} {
		s := viewOf(t, withSetting(`listeners.trustedProxies: [`+tc.proxies+`]`), accessYAML("a", "a.example", "/", tc.annotations))
		if got := fmt.Sprintf("%s %v", s.Access, s.Fleets[0].Routes[0].Protections); got != tc.want {
			t.Errorf("%s behind %s: got %s, want %s", tc.annotations, tc.proxies, got, tc.want)
		}
	}
}

func TestView_NotesProxyProtocol(t *testing.T) {
	effort.SkipIfShort(t)
	s := viewOf(t, withSetting(`listeners.proxyProtocol: true`), accessYAML("a", "a.example", "/", fromOffice))
	if r := s.Fleets[0].Routes[0]; r.Access != views.AccessRestricted || !strings.Contains(r.AccessNote, "PROXY protocol") {
		t.Errorf("got %+v, want a restricted route with a note", r)
	}
}

func TestView_NamesEachCause(t *testing.T) {
	effort.SkipIfShort(t)
	site := func(annotations string) string { return accessYAML("a", "a.example", "/", annotations) }
	withoutService := func(annotations string) string {
		return strings.ReplaceAll(site(annotations), "name: web", "name: gone")
	}
	withoutPods := func(annotations string) string {
		return strings.ReplaceAll(site(annotations), "name: web", "name: login")
	}
	withSecondPath := func(service string) string {
		second := "paths: [{path: /b, pathType: Prefix, backend: {service: {name: " + service + ", port: {number: 80}}}}, "
		return strings.Replace(withoutPods(unprotected), "paths: [", second, 1)
	}
	for _, tc := range []struct {
		name, ingress string
		state         views.RouteState
		want          string
	}{
		{"auth-url without pods", site(byLogin), views.RouteUnavailable, "Service login:80 of auth-url has no ready endpoints"},
		{"typo in the prefix", strings.ReplaceAll(site(fromOffice), "ingress.kubernetes", "ingress.kubernets"), views.RouteClosed, "kubernets.io/allowlist-source-range; correct their prefix"},
		{"variant of the prefix", strings.ReplaceAll(site(byLogin), "ingress.kubernetes", "ingress.k8s"), views.RouteClosed, "correct their prefix"},
		{"typo without a protection", strings.ReplaceAll(site(unprotected), "ingress.kubernetes", "ingress.kubernets"), views.RouteServed, "kubernets.io/proxy-read-timeout"},
		{"missing Service", withoutService(unprotected), views.RouteUnavailable, "The outage does not change who is allowed in, so access is still Public"},
		{"missing port", strings.ReplaceAll(site(unprotected), "number: 80", "number: 81"), views.RouteUnavailable, "has no TCP port 81"},
		{"missing Service with a protection", withoutService(fromOffice), views.RouteUnavailable, "access is still Restricted"},
		{"missing Service and a typo", strings.ReplaceAll(withoutService(fromOffice), "kubernetes", "k8s"), views.RouteClosed, ""},
		{"taken path", ingressYAML(28, "shop", "a", "shop.example", pathToWeb("/")+"}"), views.RouteUnavailable, "Access is Public because another route"},
		{"no endpoints", withoutPods(unprotected), views.RouteUnavailable, "Service login:80 has no ready endpoints"},
		{"missing password Secret", site(byPassword), views.RouteClosed, "users"},
		{"no endpoints, but a redirect", withoutPods("from-to-www-redirect: 'true'"), views.RouteDegraded, "no ready endpoints"},
		{"no endpoints, but a standby", withoutPods("default-backend: web"), views.RouteDegraded, "no ready endpoints"},
		{"auth-url that some clients skip", site(byLogin + ";satisfy: any;" + fromOffice), views.RouteDegraded, "of auth-url"},
		{"no endpoints on one path", withSecondPath("web"), views.RouteDegraded, "Service login:80 has no ready endpoints"},
		{"no endpoints and a missing Service", withSecondPath("gone"), views.RouteUnavailable, "gone"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if s := viewOf(t, unchanged, tc.ingress, "login", "gone"); s.State != tc.state || !strings.Contains(s.Message, tc.want) {
				t.Errorf("got %s: %s; want %s: %s", s.State, s.Message, tc.state, tc.want)
			}
		})
	}
}

func TestView_UnknownAccess(t *testing.T) {
	effort.SkipIfShort(t)
	other := servingYAML(80, "") + accessYAML("b", "b.example", "/", fromOffice)
	objects := other + accessYAML("a", "a.example", "/", fromOffice)
	first := renderObjects(t, objects)
	open := renderObjects(t, other+accessYAML("a", "a.example", "/", unprotected))
	extended := renderEdited(t, func(c *v1alpha1.HAProxyTemplateConfig) { c.Spec.Ingress.RequestRules = "# own" }, objects)
	modified := renderEdited(t, func(c *v1alpha1.HAProxyTemplateConfig) { c.Spec.Ingress = nil }, objects)
	drifting := liveAfter(first, first)
	drifting.Report.Drift = []fleetstatus.Drift{{}}
	for name, tc := range map[string]struct {
		stored *render.RenderedOutput
		live   served.Live
		want   string
	}{
		"timeout":          {first, liveAfter(first, first, renderObjects(t, other+accessYAML("a", "a.example", "/", fromOffice+";"+unprotected))), "Restricted Restricted"},
		"opened":           {first, liveAfter(first, first, open), "Unknown Restricted"},
		"moved and opened": {first, liveAfter(first, first, renderObjects(t, other+accessYAML("a", "c.example", "/", unprotected))), "Unknown Restricted"},
		"pod lags":         {first, liveAfter(open, open, first), "Unknown Restricted"},
		"not compared":     {first, liveAfter(open, open), "Unknown Unknown"},
		"drift":            {first, drifting, "Unknown Unknown"},
		"added snippet":    {extended, liveAfter(extended, extended), "Restricted Restricted"},
		"modified library": {modified, liveAfter(modified, modified), "Unknown Unknown"},
	} {
		all := loadView(t, tc.stored).Entries(tc.live)
		if got := fmt.Sprint(all[0].Status.Access, " ", all[1].Status.Access); got != tc.want || all[0].Status.Snippets != (tc.stored == extended) {
			t.Errorf("%s: got %s (snippets: %t), want %s", name, got, all[0].Status.Snippets, tc.want)
		}
	}
}

func TestView_OutcomesNeedNoReloadCheckOrRecord(t *testing.T) {
	effort.SkipIfShort(t)
	objects := servingYAML(80, "") + accessYAML("a", "a.example", "/", unprotected+";no-such-thing: one")
	before := renderObjects(t, objects)
	after := renderObjects(t, strings.Replace(objects, ": one", ": two", 1))
	ops, ok := runtimeops.Diff(before.Plan, after.Plan)
	got := []bool{before.Checksum() != after.Checksum(), ok, len(ops) == 0, runtimeops.DifferOnlyInServers(before.Plan, after.Plan),
		inherit.Validation(before.Plan, before.Configuration, after.Plan, after.Configuration)}
	if slices.Contains(got, false) {
		t.Errorf("got %v, want all true", got)
	}
}

// Each round edits or holds a quarter of the Ingresses. The view is compared with anonymous requests while the pod lags,
// while a blocked fleet has only an earlier checkpoint, and once all agree.
func TestView_AgreesWithRequests(t *testing.T) {
	effort.SkipIfShort(t)
	const domains, rounds, verify = 8, 6, "auth-tls-secret: shop/ca"
	protections := append(slices.Clone(accessProtections), verify, verify+";auth-tls-verify-client: optional")
	random := rand.New(rand.NewPCG(3, 4))
	p := startAuthPod(t)
	securePort := freeport.Reserve(t)
	p.edit = withSetting(fmt.Sprint(`listeners.httpsPort: `, securePort))
	var names []string
	for domain := range domains {
		names = append(names, fmt.Sprintf("*.d%d.example", domain))
	}
	certificate, key := rendertest.KeyPair(t, names[0], names[1:]...)
	ca, _ := certificates.NewAuthority(t, "ca").Issue("ca", nil)
	base := strings.Replace(startApp(t, respondOK), "holdfast", "other", 1) + loginYAML("shop", startLogin(t, fakeLogin))

	order := []views.Access{views.AccessUnknown, views.AccessPublic, views.AccessRestricted, views.AccessAuthenticated, views.AccessNone}
	observed := map[string]int{}
	redirected := map[string]bool{}
	observe := func(host, path string) int {
		if level, known := observed[host+path]; known {
			return level
		}
		level := 4
		for source, admitted := range map[string]int{"127.0.0.1": 1, "127.0.0.2": 2} {
			dialer := tls.Dialer{NetDialer: &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}, Config: &tls.Config{ServerName: host, InsecureSkipVerify: true}}
			connection, err := dialer.DialContext(t.Context(), "tcp", fmt.Sprint("127.0.0.1:", securePort))
			if err != nil {
				continue // the host has no certificate
			}
			if status := exchange(t, connection, "GET "+path+" HTTP/1.1", "Host: "+host).status; status < http.StatusBadRequest {
				level = min(level, admitted)
				redirected[host+path] = status >= http.StatusMultipleChoices
			} else if status == http.StatusUnauthorized { // a missing certificate is refused even if no source is admitted
				level = min(level, 3)
			}
			connection.Close()
		}
		observed[host+path] = level
		return level
	}
	confirmed := map[string]int{}
	check := func(situation string, stored *render.RenderedOutput, live served.Live) {
		// The pod's template differs from the built-in one in its sockets.
		for _, e := range loadView(t, stored, `"Modified":true`, `"Modified":false`).Entries(live) {
			for _, r := range e.Status.Routes {
				path := map[views.PathType]string{"Exact": r.Path, "Prefix": r.Path + "z", "StringPrefix": r.Path + "z", "DefaultBackend": "/z", "RegularExpression": "/a/c"}[r.PathType]
				if outer, own, isSnippet := strings.Cut(r.Path, " (snippet"); isSnippet {
					own = strings.Trim(own, " )")
					if exact, isExact := strings.CutPrefix(own, "= "); isExact {
						path = exact
					} else if own == "" {
						path = outer + "z"
					} else {
						path = own + "z"
					}
					if !regexp.MustCompile("^" + outer).MatchString(path) {
						continue // the directive is outside the path of its Ingress
					}
				}
				host := strings.Replace(r.Host, "*", "z", 1)
				level := observe(host, path)
				claimed := slices.Index(order, r.Access)
				hasService := slices.ContainsFunc(e.Status.Routes, func(r views.RoutePath) bool { return r.Action == "Forward" })
				if !hasService || !redirected[host+path] {
					claimed = max(claimed, slices.Index(order, e.Status.Access))
				}
				if claimed > level || (situation == "settled" && r.Access == views.AccessUnknown) {
					t.Errorf("%s: Ingress %s is %s with %+v, but requests show %s", situation, e.Object.Name, e.Status.Access, r, order[level])
				}
				if r.Access == order[level] {
					confirmed[fmt.Sprint(situation, " ", r.Access)]++
				}
			}
		}
	}

	ingresses := make([]string, domains*len(accessRoutes))
	var outputs []*render.RenderedOutput
	for round := range rounds {
		held := heldMarker
		for i := range ingresses {
			route := accessRoutes[i%len(accessRoutes)]
			host := route[0] + names[i/len(accessRoutes)][1:]
			next := protections[random.IntN(len(protections))]
			if next != "" {
				next = strings.Replace(accessYAML(fmt.Sprint("i", i), host, route[1], next), "rules:", "tls: [{hosts: ['"+host+"'], secretName: tls}], rules:", 1)
			}
			if choice := random.IntN(len(accessRoutes)); round == 0 || choice == 0 {
				ingresses[i] = next
			} else if choice == 1 {
				held += next
			}
		}
		out := p.render(base+strings.Join(ingresses, "")+held, passwordSecret("users", "auth", "ann:"+apr1Hash), caSecret("shop", "ca", ca, nil), rendertest.TLSSecret("shop", "tls", certificate, key))
		outputs = append(outputs, out)
		if round > 0 {
			check("lagging", out, liveAfter(outputs[round-1], outputs...))
		}
		p.Deploy(out.Output)
		clear(observed)
		clear(redirected)
		check("blocked", outputs[max(0, round-2)], liveAfter(out, outputs...))
		check("settled", out, liveAfter(out, outputs...))
	}
	if len(confirmed) < 3*4 {
		t.Errorf("not every level was confirmed in every situation: %v", confirmed)
	}
}
