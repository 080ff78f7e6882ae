package controller

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/commands/pin"
	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const officeOnly = "nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8"

// acceptingDryRuns responds to the dry runs that fakeapi does not implement.
type acceptingDryRuns struct{ next http.RoundTripper }

func (a acceptingDryRuns) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Has("dryRun") {
		return httptest.NewRecorder().Result(), nil
	}
	return a.next.RoundTrip(r)
}

func (s *tenants) gatewayCluster() *source.Cluster {
	config := s.server.Config("plugin")
	config.Transport = acceptingDryRuns{config.Transport}
	cluster, err := source.NewCluster(config, namespace)
	s.must(err)
	return cluster
}

func (s *tenants) expectWeakenings(want ...string) {
	s.t.Helper()
	pass(15 * time.Second)
	var got []string
	for _, entry := range s.intent().Weakenings {
		for _, w := range entry.Objects {
			got = append(got, fmt.Sprintf("%s/%s: %s (%s)", entry.Namespace, w.Name, w.Reason, w.FieldManager))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("weakenings (-want +got):\n%s", diff)
	}
}

// expectPreview checks that a text has each part, except those that begin with "!".
func expectPreview(t *testing.T, text string, parts ...string) {
	t.Helper()
	t.Log(text)
	for _, each := range append(parts, "!hunter2") {
		if part, unwanted := strings.CutPrefix(each, "!"); strings.Contains(text, part) == unwanted {
			t.Errorf("want %q", each)
		}
	}
}

func TestGatewayPreviews_HostChangesKind(t *testing.T) {
	runGateways(t, func(_ *testing.T, s *tenants) {
		ingress := func(annotations string) string {
			return manifestOf("Ingress", "wiki/web", annotations, "ingressClassName: holdfast, rules: ["+rule("wiki.example", "/admin", "web")+"]")
		}
		s.putYAML("Ingress", "wiki/web", ingress(officeOnly))
		s.restart()
		s.addRouteSites("wiki")
		s.expectWeakenings()

		const lost = ": Restricted (AllowList) -> Public: SourcesWidened, through "
		s.expectDryRun(s.dryRunOn(s.gatewayCluster(), "", ingress(officeOnly)), dryrun.Changes, "Ingress wiki/web"+lost+"HTTPRoute wiki/web")
		s.remove("Ingress", "wiki/web")
		s.expectWeakenings("wiki/web: SourcesWidened ()")

		s.setRoute("wiki", "wiki", officeOnly)
		pass(15 * time.Second)
		s.expectDryRun(s.dryRunOn(s.gatewayCluster(), ingress(""), manifestOf("HTTPRoute", "wiki/web", "", "")), dryrun.Changes, "HTTPRoute wiki/web"+lost+"Ingress wiki/web")
		s.remove("HTTPRoute", "wiki/web")
		pass(15 * time.Second)
		s.putYAML("Ingress", "wiki/web", ingress(""))
		s.expectWeakenings("wiki/web: SourcesWidened ()", "wiki/httproute:web: SourcesWidened (tenant)")
	})
}

func TestGatewayPreviews_GrantExposesService(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.addRouteSites("api")
		s.setRoute("api", "api", officeOnly)
		s.setRoute("shop", "api", "")
		s.restart()

		grant := manifestOf("ReferenceGrant", "api/shop", "", "from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], to: [{group: '', kind: Service}]")
		const exposed = "HTTPRoute api/web: Restricted (AllowList) -> Public: ServiceExposed, through HTTPRoute shop/web"
		for _, version := range []string{"v1", "v1beta1"} {
			s.expectDryRun(s.dryRunOn(s.gatewayCluster(), strings.Replace(grant, "v1beta1", version, 1), ""), dryrun.Changes, exposed)
		}
		s.putYAML("ReferenceGrant", "api/shop", grant)
		s.expectWeakenings("api/httproute:web: ServiceExposed (tenant)")

		granted := s.firstCheckpoint()
		s.remove("ReferenceGrant", "api/shop")
		pass(time.Minute)
		var text strings.Builder
		s.must((&pin.Command{Cluster: s.gatewayCluster(), DryRun: true, Out: &text}).Rollback(t.Context(), granted))
		expectPreview(t, text.String(), exposed, "restores access", "does not restore deleted DNS records")
	})
}

func TestGatewayPreviews_DiffAndResumeHideValues(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.issue("edge/tls", func(c *x509.Certificate) { c.DNSNames = []string{"shop.example", "blog.example", "*.unused.example"} })
		s.setListeners("{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: tls}]}, allowedRoutes: {namespaces: {from: All}}}")
		s.restart()
		earlier := s.firstCheckpoint()
		s.setPin(v1alpha1.PinCurrent)
		pass(time.Minute)
		s.setRoute("shop", "shop", "", `{matches: [{headers: [{name: key, value: hunter2}], queryParams: [{name: q, value: hunter2}]}, {headers: [{name: b, value: "a hunter2"}]}],
			filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: token, value: hunter2}]}}], backendRefs: [{name: web, port: 80}]}`)

		const summary = "Affected Ingresses: 0, HTTPRoutes: 1, namespaces: 1."
		var text strings.Builder
		s.must(dryrun.PrintPending(t.Context(), &text, s.gatewayCluster(), namespace, tplName))
		expectPreview(t, text.String(), summary, "HTTPRoute shop/web:", "header key", "!unused.example", "!removals")

		s.setPin("")
		pass(time.Minute)
		report, err := s.gatewayCluster().Verify(t.Context())
		s.must(err)
		from, fromErr := content.Restore(t.Context(), report, earlier)
		to, toErr := content.Restore(t.Context(), report, s.firstCheckpoint())
		all, err := source.ServedRoutesOf(report)
		s.must(errors.Join(fromErr, toErr, err))
		expectPreview(t, compare.Checkpoints(from, to), summary, "(header key, query q)shop_web_80", "|headers (value not shown)")

		text.Reset()
		s.must(routelist.Print(&text, all, "yaml", time.Now()))
		expectPreview(t, text.String(), "kind: HTTPRoute", "name: httproute:web", "access: Public")
	})
}

func TestGatewayPreviews_ResumeNamesProblemsOfGatewaysOnlyIfRoutesAreLost(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		const unsupported = "{name: odd, protocol: HTTP, port: 81}"
		preview := func() string {
			var text strings.Builder
			s.must(dryrun.PrintPending(t.Context(), &text, s.gatewayCluster(), namespace, tplName))
			return text.String()
		}
		s.setListeners(tenantListener, unsupported)
		s.restart()
		s.setPin(v1alpha1.PinCurrent)
		pass(time.Minute)

		s.setRoute("shop", "shop", "nginx.ingress.kubernetes.io/proxy-body-size: 1k")
		expectPreview(t, preview(), "HTTPRoute shop/web:", "!Gateway edge/public")

		s.setListeners(unsupported)
		expectPreview(t, preview(), "Gateway edge/public")
	})
}

func TestGatewayPreviews_NameListeners(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.restart()

		const secure = "{name: https, protocol: HTTPS, port: 443, hostname: shop.example, tls: {certificateRefs: [{name: tls}]}}"
		edited := manifestOf("Gateway", "edge/public", "", "gatewayClassName: holdfast, listeners: ["+tenantListener+", "+secure+"]")
		var text strings.Builder
		s.must(s.dryRunOn(s.gatewayCluster(), edited, "").Print(&text))
		expectPreview(t, text.String(), "HTTPS listener for shop.example", "!redacted")
	})
}

func TestGatewayPreviews_TurningOnReadsNothingNew(t *testing.T) {
	effort.SkipIfShort(t)
	runGateways(t, func(t *testing.T, s *tenants) {
		s.setSettings("{}")
		s.addSites("wiki")
		s.restart()

		s.setSettings(gatewaySettings)
		files := manifestOf("Gateway", "wiki/own", "", "gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80}]") +
			manifestOf("HTTPRoute", "wiki/new", "", "parentRefs: [{name: own}], hostnames: [new.example], rules: [{backendRefs: [{name: web, port: 80}]}]")
		var text strings.Builder
		s.must(s.dryRunOn(s.gatewayCluster(), files+"---\n"+s.templateManifest(), "").Print(&text))
		expectPreview(t, text.String(), "NotChecked", "holdfast.httproutes", "added   new.example@http/ -> Service web:80", "!shop.example")
	})
}
