//go:build integration

package outages

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file has the scenarios in which a Gateway, a route or their fleet's template is wrong.

func gatewayDeleted(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	return s.rollBackGateway(func() { s.remove(gateways, tenant, "public") }, s.newHTTPSSite(tenant, "shop"), s.newSite(tenant, "blog"))
}

// Another namespace's Ingress names a route's host while its Gateway is missing. It must not get the host, even from a new
// leader, and although a second Gateway's listener covers it.
func gatewayRecreated(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	s.put(gateways, fmt.Sprintf("{apiVersion: %s, kind: Gateway, metadata: {namespace: %s, name: second}, "+
		"spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80}]}}", gateways.GroupVersion(), tenant))
	shop := s.newSite(tenant, "shop")
	s.putRoutes(shop)
	s.await("the route is served", s.served(shop))

	s.remove(gateways, tenant, "public")
	s.awaitStatus(shop, http.StatusNotFound)
	s.restartControllers(nil)
	s.serve(s.newSite(tenant, "wiki")) // the new leader deploys an output before the stranger appears

	stranger := &site{name: shop.name, app: s.background.app}
	s.put(ingresses, stranger.manifest())
	s.serve(s.newSite(tenant, "blog")) // shows that the stranger's Ingress has been rendered
	s.awaitStatus(shop, http.StatusNotFound)

	return func() {
		s.putGateway(shop)
		s.keepServing(shop)
		s.remove(ingresses, suiteNamespace, stranger.name)
	}
}

// A listener's hostname is valid but wrong.
func gatewayListenerMistyped(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	return s.rollBackGateway(func() {
		kubectl(s.t, "", "-n", tenant, "patch", "gateway", "public", "--type=json", "-p", `[{"op": "replace", "path": "/spec/listeners/0/hostname", "value": "typo.example"}]`)
	}, s.newHTTPSSite(tenant, "shop"))
}

// rollBackGateway serves sites through a Gateway, makes a mistake that takes them down, and rolls back. No request may fail
// afterwards, through a restart, the repair and resuming.
func (s *scenario) rollBackGateway(mistake func(), sites ...*site) (repair func()) {
	s.t.Helper()
	s.putRoutes(sites...)
	s.await("the routes are served", s.served(sites...))
	good := s.currentCheckpoint()

	mistake()
	s.awaitDown(sites...)
	must(s.t, sites[0].app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
	sites[0].app.stopOldEndpoints(0)

	s.rollBack(good, s.served(sites...), "--reopen") // the plugin cannot tell the mistake from a revocation
	s.traffic.add(sites...)
	s.restartControllers(nil)
	s.awaitPinned()
	s.scaleProxiesTo(proxyReplicas + 1)
	s.rollOut(sites[0])

	return func() {
		stop := s.requestWithoutFailures(sites[0])
		defer stop()
		s.putGateway(sites...)

		preview, err := s.plugin("resume", "--yes")
		must(s.t, err)
		if strings.Contains(preview, "would remove") {
			s.t.Error("resume predicts a loss, although the Gateway is repaired")
		}
		s.awaitRouteStatus(sites[0], "Accepted=True", "Programmed=True")
	}
}

// awaitDown waits until no proxy serves the sites.
func (s *scenario) awaitDown(sites ...*site) {
	s.t.Helper()
	for _, lost := range sites {
		s.await(lost.host()+" is down", func(ctx context.Context) error {
			return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
				if s.client.check(ctx, proxy, lost, 0) == nil {
					return fmt.Errorf("%s serves it", proxy.Name)
				}
				return nil
			})
		})
	}
}

// An edit moves a route to another Service, and is invalid. The previous revision stays, also in a new proxy under a new leader.
func gatewayRouteEditHeld(s *scenario) (repair func()) {
	s.enableGatewayAPI(withRule(strings.Replace(logLevelRules, `"ingresses"`, `"holdfast.httproutes"`, 1)))
	shop := s.newHTTPSSite(tenant, "shop")
	blog := s.newSite(tenant, "blog")
	s.putGateway(shop, blog)
	s.putRoute(shop, shop.app.backendRef(1))
	s.keepServing(shop)
	s.awaitRecoverable()

	awaitHeld := func() {
		s.awaitEarlierRevision(tenant + "/" + shop.name)
		s.awaitGauge(heldChanges)
		s.awaitRouteStatus(shop, "Accepted=True", "PartiallyInvalid=True", "Programmed=False")
	}
	s.putRoute(&site{app: shop.app, name: shop.name, annotations: map[string]string{logLevelAnnotation: "invalid"}}, blog.app.backendRef(1))
	awaitHeld()

	s.restartControllers(nil)
	s.putRoute(blog, blog.app.backendRef(1))
	s.keepServing(blog)
	awaitHeld()
	s.scaleProxiesTo(proxyReplicas + 1)
	s.rollOut(shop)

	return func() {
		s.putRoute(shop, shop.app.backendRef(1))
		s.awaitRouteStatus(shop, "Accepted=True", "Programmed=True")
	}
}

// The fleet has no Ingress. The traffic of its routes rejects one harmful template, and a probe of a route rejects another.
func gatewayHarmfulTemplates(s *scenario) (repair func()) {
	shop := s.newHTTPSSite(tenant, "shop")
	s.enableGatewayAPI()
	s.putRoutes(shop, s.background)
	s.await("the route is served", s.served(shop))
	s.awaitRouteStatus(s.background, "Accepted=True")
	s.t.Cleanup(func() { must(s.t, s.apply(context.Background(), ingresses, s.background.manifest())) })
	s.remove(ingresses, suiteNamespace, s.background.name)
	s.awaitRouteStatus(s.background, "Programmed=True")

	stopVisitors := s.startVisitors()
	time.Sleep(warmUp)
	s.editTemplate(withDefaultAnnotation("allowlist-source-range", "192.0.2.0/24"))
	s.awaitLockoutRejected()
	s.awaitLiveEndpoints()
	s.expectShortTrials(stopVisitors())
	time.Sleep(trafficInterval) // see keepServing
	s.startTraffic()

	// This site has no visitors, so only its probe shows the harm.
	s.baseline.Rollout.Probes = []v1alpha1.RolloutProbe{{Name: shop.name, Protocol: v1alpha1.ProbeProtocolHTTPS, Port: 8443, Host: shop.host(), Path: "/"}}
	s.editTemplate(withRule("http-request deny if { hdr(host) -m beg " + shop.host() + " }"))
	s.awaitRejection(shop.name)
	s.keepServing(shop)
	s.scaleProxiesTo(proxyReplicas + 1)
	return s.passHarmlessChange // which must pass the same probe
}

// Helm turns the Gateway API on in a running fleet, so the controllers have only the chart's permissions. They must write the
// status, and tell a deleted Gateway from a deleted CRD. The site then moves to an Ingress, and Helm turns the feature off.
func helmGatewayAPI(s *scenario) (repair func()) {
	s.requireOwnNodes() // another cluster may have its own CRDs
	s.installGatewayCRDs()
	s.t.Cleanup(func() { kubectl(s.t, "", "delete", "-f", gatewayCRDs()) })
	builtHelm().run(s.t, "upgrade", "holdfast", *chart, "--reuse-values",
		"--set=gatewayAPI.enabled=true,spec.ingress.gatewayAPI.gateways={"+tenant+"/public}")

	shop := s.newHTTPSSite(tenant, "shop")
	restoreGateway := s.rollBackGateway(func() { s.remove(gateways, tenant, "public") }, shop)
	restoreGateway()
	kubectl(s.t, "", "-n", tenant, "wait", "--for=condition=Accepted", "gatewayclass/holdfast", "gateway/public")
	s.await("the route has a view", func(ctx context.Context) error {
		_, err := owncluster.Output(kubectlCommand(ctx, "-n", tenant, "get", "servedroute", "httproute:"+shop.name))
		return err
	})

	s.put(ingresses, shop.manifest())
	s.await("the leader has seen the Ingress", func(ctx context.Context) error {
		out, err := owncluster.Output(kubectlCommand(ctx, "-n", tenant, "get", "servedroute", shop.name, "-o", "yaml"))
		if err == nil && !strings.Contains(out, "HostTaken") {
			return fmt.Errorf("its view is %s", out)
		}
		return err
	})
	s.remove(httpRoutes, tenant, shop.name)
	s.awaitStatus(&site{name: shop.name}, http.StatusPermanentRedirect)
	builtHelm().run(s.t, "rollback", "holdfast")
	return s.restoreTemplate
}

// awaitRouteStatus waits until a site's HTTPRoute has the conditions, each given as TYPE=STATUS.
func (s *scenario) awaitRouteStatus(site *site, conditions ...string) {
	s.t.Helper()
	s.await(fmt.Sprint("the route ", site.name, " has ", conditions), func(ctx context.Context) error {
		out, err := owncluster.Output(kubectlCommand(ctx, "-n", site.app.namespace, "get", "httproute", site.name,
			"-o", "jsonpath={range .status.parents[*].conditions[*]}{.type}={.status} {end}"))
		if err == nil && !containsAll(out, conditions...) {
			return fmt.Errorf("it has %q", out)
		}
		return err
	})
}
