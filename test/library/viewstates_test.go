package library

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// TestIngressLibrary_Splits shows which backend gets the requests in such cases.
func TestView_CountsOnlySplitsThatGetRequests(t *testing.T) {
	t.Parallel()
	const idle, all, standby = "canary-weight: '0'", "canary-weight: '100'", "default-backend: next"
	for _, tc := range []struct {
		name, main, canary string
		// empty and unreachable name Services. The main one is web.
		empty, unreachable string
		lacksMainService   bool
		want               views.RouteState
	}{
		{name: "no endpoints beside weight 0", canary: idle, empty: "web", want: views.RouteUnavailable},
		{name: "unreachable beside weight 0", canary: idle, unreachable: "web", want: views.RouteUnavailable},
		{name: "unreachable canary of weight 0", canary: idle, unreachable: "next", want: views.RouteServed},
		{name: "a header reaches the canary", canary: "canary-by-header: X-Try", empty: "web", want: views.RouteDegraded},
		{name: "a cookie reaches the canary", canary: "canary-by-cookie: try", empty: "web", want: views.RouteDegraded},
		{name: "some requests reach the canary", canary: "canary-weight: '10'", empty: "web", want: views.RouteDegraded},
		{name: "unreachable canary of full weight", canary: all, unreachable: "next", want: views.RouteUnavailable},
		{name: "sessions stay with the main Service", main: "affinity: cookie", canary: all, unreachable: "next", want: views.RouteDegraded},
		{name: "unreachable beside full weight", canary: all, unreachable: "web", want: views.RouteServed},
		{name: "full weight without endpoints", canary: all, empty: "next", unreachable: "web", want: views.RouteUnavailable},
		{name: "missing beside weight 0", canary: idle, lacksMainService: true, want: views.RouteUnavailable},
		{name: "missing beside full weight", canary: all, lacksMainService: true, want: views.RouteDegraded},
		{name: "missing beside default-backend", main: standby, lacksMainService: true, want: views.RouteDegraded},
		{name: "missing beside an empty default-backend", main: standby, lacksMainService: true, empty: "next", want: views.RouteUnavailable},
	} {
		t.Run(tc.name, func(t *testing.T) {
			objects := accessYAML("a", "a.example", "/", strings.TrimSuffix(unprotected+";"+tc.main, ";"))
			if tc.canary != "" {
				objects += canaryOf(accessYAML("a", "a.example", "/", unprotected), tc.canary)
			}
			if !tc.lacksMainService {
				objects += podsYAML("web", 80)
			}

			out := renderObjects(t, objects+podsYAML("next", 80))
			live := liveAfter(out, out)
			live.Report.ReadyPods = 1
			for backend := range out.Plan.Backends {
				if strings.HasPrefix(backend, "shop_"+tc.empty+"_") {
					live.Report.EmptyBackends = append(live.Report.EmptyBackends, backend)
				}
				if strings.HasPrefix(backend, "shop_"+tc.unreachable+"_") {
					live.Report.Unreachable.Backends = append(live.Report.Unreachable.Backends, unreachable.Backend{Name: backend, Proxies: 1})
				}
			}

			if s := loadView(t, out).Entries(live)[0].Status; s.State != tc.want {
				t.Errorf("the site is %s (%s), want %s", s.State, s.Message, tc.want)
			}
		})
	}
}

func TestView_ListsTuningWithoutDegrading(t *testing.T) {
	t.Parallel()
	const tuned, degraded = "Served AnnotationNotApplied", "Degraded AnnotationNotApplied"
	want := map[string]string{
		"proxy-next-upstream: 'error timeout http_502'": tuned,
		"proxy-http-version: '1.0'":                     tuned,
		"auth-cache-duration: '200 5m'":                 tuned,
		"service-upstream: 'true'":                      tuned,
		"proxy-buffer-size: 128k":                       "Served AnnotationIgnored",
		"proxy-buffer-size: 256k":                       degraded,
		"proxy-buffer-size: 128kb":                      degraded,
		"proxy-read-timeout: 6O":                        degraded,
		"limit-rate: '100'":                             degraded,
		"server-alias: '*.other.example'":               degraded,
		"proxy-next-upstream: 'off';server-alias: '~x'": degraded,
	}

	objects := podsYAML("web", 80) + podsYAML("next", 80)
	wantByName := map[string]string{}
	for annotations, state := range want {
		name := fmt.Sprint("site", len(wantByName))
		objects += accessYAML(name, name+".example", "/", annotations)
		wantByName[name] = state
	}

	for name, annotation := range map[string]string{"tuned": "proxy-next-upstream: 'off'", "other": "rewrite-target: /x"} {
		main := accessYAML(name, name+".example", "/", unprotected)
		objects += main + canaryOf(main, annotation)
	}
	wantByName["canary-tuned"] = tuned
	wantByName["canary-other"] = degraded

	out := renderEdited(t, withSetting("limits.maxHeaderBytes: 131072"), objects)
	for name, state := range wantByName {
		if s := settledView(t, out, "shop/"+name); fmt.Sprint(s.State, " ", s.Reason) != state {
			t.Errorf("%s is %s with the problems %v, want %s", name, s.State, s.Problems, state)
		}
	}
}

func TestView_ReportsHostThatDefaultCertificateLacks(t *testing.T) {
	t.Parallel()
	certificate, key := rendertest.KeyPair(t, "a.example")
	objects := podsYAML("web", 80) + accessYAML("a", "a.example", "/", unprotected) + accessYAML("b", "b.example", "/", unprotected)
	out := renderEdited(t, withSetting("tls.defaultCertificate: {namespace: edge, name: tls}"),
		strings.ReplaceAll(objects, "rules:", "tls: [{}], rules:"), rendertest.TLSSecret("edge", "tls", certificate, key))

	if s := settledView(t, out, "shop/a"); s.State != views.RouteServed {
		t.Errorf("the covered site is %s (%s), want Served", s.State, s.Message)
	}
	if s := settledView(t, out, "shop/b"); s.State != views.RouteDegraded || !strings.Contains(s.Message, "the default certificate is not valid for this host") {
		t.Errorf("the other site is %s (%s), want Degraded because of the default certificate", s.State, s.Message)
	}
}
