//go:build integration

package outages

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// busyInterval is the pause between the requests that look for a brief gap.
const busyInterval = 2 * time.Millisecond

var (
	gateways   = schema.GroupVersionResource{Group: "gateway.networking.k8s.io", Version: "v1", Resource: "gateways"}
	httpRoutes = gateways.GroupVersion().WithResource("httproutes")
	grpcRoutes = gateways.GroupVersion().WithResource("grpcroutes")
)

// All controllers are killed. A new proxy must serve the routes from the checkpoint, with live endpoints.
func gatewayWithoutControllers(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	sites := []*site{s.newHTTPSSite(tenant, "shop"), s.newSite(tenant, "blog")}
	s.putRoutes(sites...)
	s.keepServing(sites...)
	s.awaitRecoverable()

	controllers, err := s.readyPods(s.t.Context(), controllerSelector)
	must(s.t, err)
	s.killWithoutReplacement(controllers)
	s.restartControllers(func() {
		s.rollOut(sites[0])
		s.addProxyWithoutLeader()
		s.rollOut(sites[1])
	})
	return func() {}
}

// Uninstalling another controller deletes the CRDs. The controllers restart midway, and the CRDs return empty.
func gatewayCRDsDeleted(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	sites := []*site{s.newHTTPSSite(tenant, "shop"), s.newSite(tenant, "blog"), s.newSite(tenant, "wiki")}
	s.putRoutes(sites...)
	s.keepServing(sites...)
	s.awaitRecoverable()

	// A finalizer on one route keeps the CRD terminating.
	setFinalizers := func(list string) {
		kubectl(s.t, "", "-n", tenant, "patch", "httproute", "wiki", "--type=merge", "-p", `{"metadata":{"finalizers":`+list+`}}`)
	}
	crd := httpRoutes.GroupResource().String()
	setFinalizers(`["outages.example/keep"]`)
	kubectl(s.t, "", "delete", "crd", crd, "--wait=false")
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, crd)
	s.restartControllers(nil)
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, crd)

	setFinalizers("null")
	kubectl(s.t, "", "delete", "--ignore-not-found", "-f", gatewayCRDs())
	s.addProxy()
	s.rollOut(sites[0])

	s.installGatewayAPI()
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "reinstalled")
	s.putGateway(sites...)
	s.putRoute(sites[0], sites[0].app.backendRef(1))
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, crd, "wiki")
	return func() { s.putRoutes(sites...) }
}

// The CRD of GRPCRoute is deleted while it is unused, installed, and then lost twice while a GRPCRoute is served.
func gatewayOptionalCRD(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	crd := grpcRoutes.GroupResource().String()
	shop := s.newSite(tenant, "shop")
	blog := s.newSite(tenant, "blog")
	wiki := s.newSite(tenant, "wiki")
	rpc := s.newSite(tenant, "rpc")
	s.putGateway(shop, blog, wiki, rpc)
	addHTTPRoute := func(site *site) {
		s.putRoute(site, site.app.backendRef(1))
		s.keepServing(site)
		s.awaitNormal(site.name + " is added")
	}
	addHTTPRoute(shop)

	// 1. Neither this leader nor the next needs the unused CRD.
	kubectl(s.t, "", "delete", "crd", crd)
	addHTTPRoute(blog)
	s.restartControllers(nil)
	addHTTPRoute(wiki)

	// 2. The same leader serves a GRPCRoute once the CRD is installed.
	port := s.startLocalApplication(func(http.ResponseWriter, *http.Request) {})
	s.put(endpointSlices, rpc.app.endpointSlice(rpc.name, s.backendIP, port))
	addGRPCRoute := func() {
		s.installGatewayCRDs()
		s.put(grpcRoutes, object{
			"apiVersion": grpcRoutes.GroupVersion().String(), "kind": "GRPCRoute", "metadata": object{"namespace": tenant, "name": rpc.name},
			"spec": object{"parentRefs": []object{{"name": "public"}}, "hostnames": []string{rpc.host()}, "rules": []object{{"backendRefs": []object{rpc.app.backendRef(1)}}}},
		}.String())
	}
	call := func(ctx context.Context, proxy *corev1.Pod) error {
		got, err := s.client.get(ctx, proxy, rpc, "/shop.Orders/List")
		if err == nil && got.Status != http.StatusOK {
			err = fmt.Errorf("%s: status %d, want 200", rpc.host(), got.Status)
		}
		return err
	}
	addGRPCRoute()
	s.await("the GRPCRoute is served", func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error { return call(ctx, proxy) })
	})
	s.awaitRecoverable()
	stop := s.requestEveryProxy(trafficInterval, func(ctx context.Context, proxy *corev1.Pod) error {
		s.traffic.record(call(ctx, proxy))
		return nil
	})

	// 3. The route survives a CRD that does not serve v1.
	setServed := func(isServed bool) {
		kubectl(s.t, "", "patch", "crd", crd, "--type=json", "-p", fmt.Sprintf(`[{"op":"replace","path":"/spec/versions/0/served","value":%t}]`, isServed))
	}
	setServed(false)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, crd+" is missing or does not serve v1", rpc.name)
	setServed(true)
	s.awaitNormal("v1 is served again")

	// 4. It also survives the deletion, with a new leader and in a new proxy.
	kubectl(s.t, "", "delete", "crd", crd)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, crd+" is missing", rpc.name)
	s.restartControllers(nil)
	s.addProxy()
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, crd+" is missing", rpc.name)
	addGRPCRoute()
	s.awaitNormal("the CRD and the route are back")

	stop()
	return func() { s.remove(grpcRoutes, tenant, rpc.name) }
}

// A route's traffic moves to another Service in steps, without a reload.
func gatewayWeightsShifted(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	blue := s.newSite(tenant, "shop")
	green := &site{name: blue.name, app: s.newApplication(s.t, tenant, "green")}
	shift := func(percent int) { s.putRoute(blue, blue.app.backendRef(100-percent), green.app.backendRef(percent)) }
	s.putGateway(blue)
	shift(0)
	s.await("the first Service responds", s.served(blue))
	s.awaitRecoverable()
	before := s.proxyReloads()

	stop := s.requestEveryProxy(busyInterval, func(ctx context.Context, proxy *corev1.Pod) error {
		got, err := s.client.get(ctx, proxy, blue, "/")
		if err == nil && got.Status != http.StatusOK {
			err = fmt.Errorf("status %d, want 200", got.Status)
		}
		s.traffic.record(err)
		return nil
	})
	for percent := 10; percent <= 100; percent += 10 {
		shift(percent)
		time.Sleep(2 * trafficInterval)
	}
	s.awaitRecoverable()
	s.keepServing(green)
	stop()

	if reloads := s.proxyReloads() - before; reloads != 0 {
		s.t.Errorf("%.0f reloads, want none", reloads)
	}
	return func() {}
}

// A host with TLS and a password moves from an Ingress to an HTTPRoute and back. It is never open, and never down.
func gatewayTakesOverHost(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	s.put(secrets, object{
		"apiVersion": "v1", "kind": "Secret", "metadata": object{"namespace": tenant, "name": "credentials"}, "data": object{"auth": []byte(passwordFile)},
	}.String())
	admin := s.newHTTPSSite(tenant, "admin")
	admin.annotations = map[string]string{"nginx.ingress.kubernetes.io/auth-type": "basic", "nginx.ingress.kubernetes.io/auth-secret": "credentials"}
	checks := []protectionCheck{{site: admin, status: http.StatusUnauthorized}, {site: admin, password: "secret", status: http.StatusOK}}

	// The Gateway has no HTTP listener, so a plain request shows which kind has the host.
	awaitPlainStatus := func(status int) {
		s.await("HTTP gives "+strconv.Itoa(status), s.enforces([]protectionCheck{{site: &site{name: admin.name}, status: status}}))
		time.Sleep(4 * trafficInterval)
	}
	s.put(ingresses, admin.manifest())
	s.await("the site is protected", s.enforces(checks))
	awaitPlainStatus(http.StatusPermanentRedirect)

	stop := s.requestEveryProxy(busyInterval, func(ctx context.Context, proxy *corev1.Pod) error {
		for _, check := range checks {
			s.traffic.record(s.client.checkProtection(ctx, proxy, check))
		}
		return nil
	})
	defer stop()
	for range 3 {
		s.putRoutes(admin)
		awaitPlainStatus(http.StatusPermanentRedirect)
		s.remove(ingresses, tenant, admin.name)
		awaitPlainStatus(http.StatusNotFound)

		s.put(ingresses, admin.manifest())
		awaitPlainStatus(http.StatusNotFound)
		s.remove(httpRoutes, tenant, admin.name)
		awaitPlainStatus(http.StatusPermanentRedirect)
	}
	return func() {}
}

func gatewayCRDs() string { return owncluster.Binary("definitions/gateway-api") }

func (s *scenario) installGatewayCRDs() {
	s.t.Helper()
	kubectl(s.t, "", "apply", "--server-side", "-f", gatewayCRDs())
	kubectl(s.t, "", "wait", "--for=condition=Established", "-f", gatewayCRDs())
}

func (s *scenario) installGatewayAPI() {
	s.t.Helper()
	s.installGatewayCRDs()
	kubectl(s.t, "", "apply", "--server-side", "-k", "testdata/gateway-api")
}

// enableGatewayAPI adds the Gateway API and the edits to the baseline until the scenario ends.
func (s *scenario) enableGatewayAPI(edits ...templateEdit) {
	s.t.Helper()
	s.requireDevCluster("installs and deletes CRDs")
	s.installGatewayAPI()
	previous := s.baseline
	s.t.Cleanup(func() {
		s.baseline = previous
		s.stopTraffic()
		kubectl(s.t, "", "delete", "httproutes,listenersets,gateways", "--all", "--all-namespaces", "--wait=false")
	})

	s.baseline = previous.DeepCopy()
	s.baseline.Ingress.GatewayAPI = &v1alpha1.GatewayAPI{}
	for _, edit := range edits {
		edit(s.baseline)
	}
	s.restoreTemplate()
	s.awaitNormal("the Gateway API is turned on")
}

// putGateway applies the tenant's Gateway, with one listener for each site.
func (s *scenario) putGateway(sites ...*site) {
	s.t.Helper()
	var listeners []string
	for _, site := range sites {
		protocol := "protocol: HTTP, port: 80"
		if site.https {
			protocol = "protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: " + site.secret + "}]}"
		}
		listeners = append(listeners, fmt.Sprintf("{name: %s, hostname: %s, %s, allowedRoutes: {namespaces: {from: All}}}", site.name, site.host(), protocol))
	}
	s.put(gateways, fmt.Sprintf("{apiVersion: %s, kind: Gateway, metadata: {namespace: %s, name: public}, spec: {gatewayClassName: holdfast, listeners: [%s]}}",
		gateways.GroupVersion(), tenant, strings.Join(listeners, ", ")))
}

// putRoutes applies the Gateway, and an HTTPRoute for each site.
func (s *scenario) putRoutes(sites ...*site) {
	s.t.Helper()
	s.putGateway(sites...)
	for _, site := range sites {
		s.putRoute(site, site.app.backendRef(1))
	}
}

func (s *scenario) putRoute(site *site, backends ...object) {
	s.t.Helper()
	s.put(httpRoutes, object{
		"apiVersion": httpRoutes.GroupVersion().String(), "kind": "HTTPRoute",
		"metadata": object{"namespace": site.app.namespace, "name": site.name, "annotations": site.annotations},
		"spec":     object{"parentRefs": []object{{"namespace": tenant, "name": "public"}}, "hostnames": []string{site.host()}, "rules": []object{{"backendRefs": backends}}},
	}.String())
}

func (a *application) backendRef(weight int) object {
	return object{"name": a.name, "port": servicePort, "weight": weight}
}

func (s *scenario) proxyReloads() float64 {
	s.t.Helper()
	ctx := s.t.Context()
	sums := map[string]float64{}
	must(s.t, s.client.everyProxy(ctx, func(proxy *corev1.Pod) error { return s.client.addAgentMetrics(ctx, sums, proxy) }))
	count, ok := sums["holdfast_agent_reloads_total"]
	if !ok {
		s.t.Fatal("the agents do not report their reloads")
	}
	return count
}
