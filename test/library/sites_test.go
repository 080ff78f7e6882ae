package library

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The view lists only the first paths, which must not limit its hosts.
func TestView_RouteWithoutHostnamesHasHostsOfItsListeners(t *testing.T) {
	var want, listeners []string
	for i := range 30 {
		want = append(want, fmt.Sprintf("s%02d.test", i))
		listeners = append(listeners, fmt.Sprintf("{name: l%d, hostname: %s, protocol: HTTP, port: 80}", i, want[i]))
	}

	out := renderEdited(t, withGatewayAPI(t), gatewayYAML(listeners...)+httpRouteYAML(1, "edge/all", "", toWeb, forPath("/a")+toWeb))
	entry := loadView(t, out).Entries(liveAfter(out, out))[0]
	if diff := cmp.Diff(want, entry.Hosts); diff != "" || entry.Status.OmittedRoutes == 0 {
		t.Errorf("the view omits %d paths, and has these hosts (-want +got):\n%s", entry.Status.OmittedRoutes, diff)
	}
}

func TestDiff_OfOneSite(t *testing.T) {
	effort.SkipIfShort(t)
	certificate := certificateOf(t, "shop", "shop", false, time.Hour, "a.test")
	base := namedApp(t, "shop") + namedApp(t, "blog") + httpRouteYAML(1, "blog/site", "b.test", toWeb) +
		ingressYAML(1, "blog", "secure", "other.org", rootToWeb+", tls: [{hosts: [other.org], secretName: tls}]}")
	ofBlog := certificateOf(t, "blog", "blog", false, time.Hour, "other.org")
	gateway := allowSets(gatewayYAML(httpListener))
	set := listenerSetYAML(5, "shop/set", "https a.test")
	route := onListenerSet("shop/set", httpRouteYAML(5, "shop/site", "a.test", toWeb))
	working := gateway + set + route
	outputOf := func(objects string) *compare.Side {
		return compare.Redacted(renderEdited(t, withGatewayAPI(t), base+objects, certificate, ofBlog).Output, nil)
	}

	for _, tc := range []struct {
		name, before, after string
		// want is in the diff of a.test. The diff of b.test must be empty.
		want string
		// removesAccess means that undoing the change deserves the warning about Gateways.
		removesAccess bool
	}{
		{name: "new set without routes", before: gateway, after: gateway + set, want: "HTTPS listener for a.test: (none) -> on"},
		{name: "new set", before: gateway + route, after: working, want: "added   a.test@https/ -> Service web:80"},
		{name: "deleted set", before: working, after: gateway + route, want: "removed a.test@https/", removesAccess: true},
		{
			name: "other hostname", before: working, after: gateway + listenerSetYAML(5, "shop/set", "https c.test") + route,
			want: "removed a.test@https/", removesAccess: true,
		},
		{
			name: "other Secret", before: working, after: strings.Replace(working, "{name: tls}", "{name: typo}", 1),
			want: "certificate: Secret shop/tls -> (none)", removesAccess: true,
		},
		{
			name: "missing Service", before: working, after: strings.Replace(working, "name: web", "name: typo", 1),
			want: "HTTPRoute shop/site:\n  * a.test@https/: Service web:80 -> closed with 500\n", removesAccess: true,
		},
		{
			name: "timeout", before: working, after: strings.Replace(working, toWeb, toWeb+", timeouts: {backendRequest: 5s}", 1),
			want: "(none) -> 5s",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			before := outputOf(tc.before)
			after := outputOf(tc.after)

			text := compare.OutputsFor(before, after, site.Selector{Host: "a.test"}).Text(0)
			for _, unwanted := range []string{"500: ", "every route", "check its name", "c.test", "Secrets were not read"} {
				if !strings.Contains(text, tc.want) || strings.Contains(text, unwanted) {
					t.Errorf("want %q and not %q in:\n%s", tc.want, unwanted, text)
				}
			}

			if other := compare.OutputsFor(before, after, site.Selector{Host: "b.test"}); !other.IsEmpty() {
				t.Errorf("another site has the diff:\n%s", other.Text(0))
			}
			if got := compare.Outputs(after, before).AddsGatewayAccess(); got != tc.removesAccess {
				t.Errorf("AddsGatewayAccess() = %t for the rollback, want %t", got, tc.removesAccess)
			}
		})
	}
}
