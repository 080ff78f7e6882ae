package plugin

import (
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/commands/pin"
	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const officeOnly = "nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8"

func TestGatewayPreviews_HostChangesKind(t *testing.T) {
	RunGateways(t, func(_ *testing.T, s *Tenants) {
		ingress := func(annotations string) string {
			return ManifestOf("Ingress", "wiki/web", annotations, "ingressClassName: holdfast, rules: ["+Rule("wiki.example", "/admin", "web")+"]")
		}
		s.PutYAML("Ingress", "wiki/web", ingress(officeOnly))
		s.Restart()
		s.AddRouteSites("wiki")
		s.ExpectWeakenings()

		const lost = ": Restricted (AllowList) -> Public: SourcesWidened, through "
		s.ExpectDryRun(s.DryRunOn(s.GatewayCluster(), "", ingress(officeOnly)), dryrun.Changes, "Ingress wiki/web"+lost+"HTTPRoute wiki/web")
		s.Remove("Ingress", "wiki/web")
		s.ExpectWeakenings("wiki/web: SourcesWidened ()")

		s.SetRoute("wiki", "wiki", officeOnly)
		Pass(15 * time.Second)
		s.ExpectDryRun(s.DryRunOn(s.GatewayCluster(), ingress(""), ManifestOf("HTTPRoute", "wiki/web", "", "")), dryrun.Changes, "HTTPRoute wiki/web"+lost+"Ingress wiki/web")
		s.Remove("HTTPRoute", "wiki/web")
		Pass(15 * time.Second)
		s.PutYAML("Ingress", "wiki/web", ingress(""))
		s.ExpectWeakenings("wiki/web: SourcesWidened ()", "wiki/httproute:web: SourcesWidened (tenant)")
	})
}

func TestGatewayPreviews_GrantExposesService(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.AddRouteSites("api")
		s.SetRoute("api", "api", officeOnly)
		s.SetRoute("shop", "api", "")
		s.Restart()

		grant := ManifestOf("ReferenceGrant", "api/shop", "", "from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], to: [{group: '', kind: Service}]")
		const exposed = "HTTPRoute api/web: Restricted (AllowList) -> Public: ServiceExposed, through HTTPRoute shop/web"
		for _, version := range []string{"v1", "v1beta1"} {
			s.ExpectDryRun(s.DryRunOn(s.GatewayCluster(), strings.Replace(grant, "v1beta1", version, 1), ""), dryrun.Changes, exposed)
		}
		s.PutYAML("ReferenceGrant", "api/shop", grant)
		s.ExpectWeakenings("api/httproute:web: ServiceExposed (tenant)")

		granted := s.FirstCheckpoint()
		s.Remove("ReferenceGrant", "api/shop")
		Pass(time.Minute)
		var text strings.Builder
		s.Must((&pin.Command{Cluster: s.GatewayCluster(), DryRun: true, Out: &text}).Rollback(t.Context(), granted))
		ExpectPreview(t, text.String(), exposed, "restores access", "does not restore deleted DNS records")
	})
}

func TestGatewayPreviews_DiffAndResumeHideValues(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.Issue("edge/tls", func(c *x509.Certificate) { c.DNSNames = []string{"shop.example", "blog.example", "*.unused.example"} })
		s.SetListeners("{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: tls}]}, allowedRoutes: {namespaces: {from: All}}}")
		s.Restart()
		earlier := s.FirstCheckpoint()
		s.SetPin(v1alpha1.PinCurrent)
		Pass(time.Minute)
		s.SetRoute("shop", "shop", "", `{matches: [{headers: [{name: key, value: hunter2}], queryParams: [{name: q, value: hunter2}]}, {headers: [{name: b, value: "a hunter2"}]}],
			filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: token, value: hunter2}]}}], backendRefs: [{name: web, port: 80}]}`)

		const summary = "Affected Ingresses: 0, HTTPRoutes: 1, namespaces: 1."
		var text strings.Builder
		s.Must(dryrun.PrintPending(t.Context(), &text, s.GatewayCluster(), Namespace, TemplateName))
		ExpectPreview(t, text.String(), summary, "HTTPRoute shop/web:", "header key", "!unused.example", "!removals")

		s.SetPin("")
		Pass(time.Minute)
		report, err := s.GatewayCluster().Verify(t.Context())
		s.Must(err)
		from, fromErr := content.Restore(t.Context(), report, earlier)
		to, toErr := content.Restore(t.Context(), report, s.FirstCheckpoint())
		all, err := source.ServedRoutesOf(report)
		s.Must(errors.Join(fromErr, toErr, err))
		ExpectPreview(t, compare.Checkpoints(from, to), summary, "(header key, query q)shop_web_80", "|headers (value not shown)")

		text.Reset()
		s.Must(routelist.Print(&text, all, "yaml", time.Now()))
		ExpectPreview(t, text.String(), "kind: HTTPRoute", "name: httproute:web", "access: Public")
	})
}

func TestGatewayPreviews_ResumeNamesProblemsOfGatewaysOnlyIfRoutesAreLost(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		const unsupported = "{name: odd, protocol: HTTP, port: 81}"
		preview := func() string {
			var text strings.Builder
			s.Must(dryrun.PrintPending(t.Context(), &text, s.GatewayCluster(), Namespace, TemplateName))
			return text.String()
		}
		s.SetListeners(TenantListener, unsupported)
		s.Restart()
		s.SetPin(v1alpha1.PinCurrent)
		Pass(time.Minute)

		s.SetRoute("shop", "shop", "nginx.ingress.kubernetes.io/proxy-body-size: 1k")
		ExpectPreview(t, preview(), "HTTPRoute shop/web:", "!Gateway edge/public")

		s.SetListeners(unsupported)
		ExpectPreview(t, preview(), "Gateway edge/public")
	})
}

func TestGatewayPreviews_NameListeners(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.Restart()

		const secure = "{name: https, protocol: HTTPS, port: 443, hostname: shop.example, tls: {certificateRefs: [{name: tls}]}}"
		edited := ManifestOf("Gateway", "edge/public", "", "gatewayClassName: holdfast, listeners: ["+TenantListener+", "+secure+"]")
		var text strings.Builder
		s.Must(s.DryRunOn(s.GatewayCluster(), edited, "").Print(&text))
		ExpectPreview(t, text.String(), "HTTPS listener for shop.example", "!redacted")
	})
}

func TestGatewayPreviews_TurningOnReadsNothingNew(t *testing.T) {
	effort.SkipIfShort(t)
	RunGateways(t, func(t *testing.T, s *Tenants) {
		s.SetSettings("{}")
		s.AddSites("wiki")
		s.Restart()

		s.SetSettings(GatewaySettings)
		files := ManifestOf("Gateway", "wiki/own", "", "gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80}]") +
			ManifestOf("HTTPRoute", "wiki/new", "", "parentRefs: [{name: own}], hostnames: [new.example], rules: [{backendRefs: [{name: web, port: 80}]}]")
		var text strings.Builder
		s.Must(s.DryRunOn(s.GatewayCluster(), files+"---\n"+s.TemplateManifest(), "").Print(&text))
		ExpectPreview(t, text.String(), "NotChecked", "holdfast.httproutes", "added   new.example@http/ -> Service web:80", "!shop.example")
	})
}
