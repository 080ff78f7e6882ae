//go:build integration

package outages

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var tlsRoutes = gateways.GroupVersion().WithResource("tlsroutes")

// tlsBackendConfig is like the backend in testdata/fixtures.yaml, but terminates TLS and requires a client certificate.
const tlsBackendConfig = `global
    nbthread 1
    maxconn 400
    default-path config

frontend endpoints
    mode http
    timeout client 10s
    bind "${POD_IP}:20000-20499" ssl crt pod.pem ca-file ca.crt verify required
    http-request return status 200 content-type text/plain lf-string "%[dst_port]"
`

// A pod checks client certificates behind a TLSRoute. No Secret of the fleet has its certificate, so a response proves
// that the client has completed a handshake with the pod. After each step, the route's view must agree with the handshakes.
func tlsPassthrough(s *scenario) (repair func()) {
	const open = "Served Public Passthrough"

	// 1. Passthrough is turned on while a decrypted site has traffic.
	shop := s.newHTTPSSite(bystander, "shop")
	s.serve(shop)
	stopShop := s.requestWithoutFailures(shop)
	s.enableGatewayAPI(func(spec *v1alpha1.HAProxyTemplateConfigSpec) { spec.Ingress.GatewayAPI.Passthrough = true })
	s.t.Cleanup(func() { kubectl(s.t, "", "-n", tenant, "delete", "tlsroutes", "--all") })
	stopShop()

	// The listener has no hostname, so it also covers the decrypted site.
	vault := s.newPassthroughSite("vault")
	s.put(gateways, fmt.Sprintf("{apiVersion: %s, kind: Gateway, metadata: {namespace: %s, name: public}, spec: {gatewayClassName: holdfast, "+
		"listeners: [{name: tls, protocol: TLS, port: 443, tls: {mode: Passthrough}}]}}", gateways.GroupVersion(), tenant))
	s.moveToTLSRoute(vault)
	s.awaitTLSRouteView(vault, open)
	s.expectRefusal(&site{app: vault.app, name: vault.name, https: true}) // without a certificate
	good := s.currentCheckpoint()

	// 2. The route is deleted, and a rollback restores it.
	s.remove(tlsRoutes, tenant, vault.name)
	s.awaitDown(vault)
	s.currentCheckpoint()
	s.rollBack(good, s.served(vault))
	s.awaitPinned()
	s.putTLSRoute(vault)
	s.awaitTLSRouteView(vault, "Pending Public Passthrough") // the recreated route waits for the resume
	s.resume()
	s.awaitTLSRouteView(vault, open)

	// 3. An allow list refuses the client, until it is removed.
	vault.annotations = map[string]string{"nginx.ingress.kubernetes.io/allowlist-source-range": "192.0.2.0/24"}
	s.putTLSRoute(vault)
	s.awaitTLSRouteView(vault, "Served Restricted Passthrough")
	s.expectRefusal(vault)
	vault.annotations = nil
	s.putTLSRoute(vault)
	s.awaitTLSRouteView(vault, open)
	s.traffic.add(vault)

	// 4. The removal check refuses to turn passthrough off, because that would remove the only route.
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) { spec.Ingress.GatewayAPI.Passthrough = false })
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "would remove")
	s.restoreTemplate()
	s.awaitNormal("the setting is restored")

	// 5. All proxies are replaced.
	s.restartProxiesUnderHTTPS(shop)
	s.awaitRecoverable()

	// 6. A new proxy starts from the checkpoint, and follows the pod's endpoint.
	s.restartControllers(func() {
		s.addProxyWithoutLeader()
		must(s.t, vault.app.replaceEndpoint(s.t.Context(), s.cluster, s.podIP(vault.name)))
		s.await("the new endpoint is served", s.served(vault))
		s.awaitTLSRouteView(vault, open)
	})
	s.awaitTLSRouteView(vault, open)
	return func() {}
}

// newPassthroughSite starts a pod with tlsBackendConfig, and creates its Service. The site's clients have a certificate.
func (s *scenario) newPassthroughSite(name string) *site {
	s.t.Helper()
	site := &site{app: &application{namespace: tenant, name: name}, name: name, https: true, identity: s.authority.Pair("ann", nil)}
	certificate, key := s.authority.Issue(site.host(), nil)
	s.put(secrets, object{
		"apiVersion": "v1", "kind": "Secret", "metadata": object{"namespace": tenant, "name": name},
		"data": object{"haproxy.cfg": []byte(tlsBackendConfig), "pod.pem": slices.Concat(certificate, key), "ca.crt": s.authority.PEM},
	}.String())

	backend, err := s.core.Pods(suiteNamespace).Get(s.t.Context(), "backend", metav1.GetOptions{})
	must(s.t, err)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: backend.Spec}
	pod.Spec.Volumes[0].VolumeSource = corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: name}}
	_, err = s.core.Pods(tenant).Create(s.t.Context(), pod, metav1.CreateOptions{})
	must(s.t, err)
	s.t.Cleanup(func() {
		s.stopTraffic()
		kubectl(s.t, "", "-n", tenant, "delete", "pod", name)
	})

	kubectl(s.t, "", "-n", tenant, "wait", "--for=condition=Ready", "--timeout=2m", "pod/"+name)
	s.put(services, site.app.service())
	must(s.t, site.app.replaceEndpoint(s.t.Context(), s.cluster, s.podIP(name)))
	return site
}

// podIP returns the address of one of the tenant's pods.
func (s *scenario) podIP(name string) string {
	s.t.Helper()
	pod, err := s.core.Pods(tenant).Get(s.t.Context(), name, metav1.GetOptions{})
	must(s.t, err)
	return pod.Status.PodIP
}

func (s *scenario) putTLSRoute(site *site) {
	s.t.Helper()
	s.put(tlsRoutes, object{
		"apiVersion": tlsRoutes.GroupVersion().String(), "kind": "TLSRoute",
		"metadata": object{"namespace": tenant, "name": site.name, "annotations": site.annotations},
		"spec": object{
			"parentRefs": []object{{"name": "public"}}, "hostnames": []string{site.host()},
			"rules": []object{{"backendRefs": []object{site.app.backendRef(1)}}},
		},
	}.String())
}

// awaitTLSRouteView waits until a route's view has the given state, access and action.
func (s *scenario) awaitTLSRouteView(site *site, want string) {
	s.t.Helper()
	s.await("the view says "+want, func(ctx context.Context) error {
		out, err := owncluster.Output(kubectlCommand(ctx, "-n", tenant, "get", "servedroute", "tlsroute:"+site.name,
			"-o", "jsonpath={.status.fleets[0].state} {.status.access} {.status.fleets[0].routes[*].action}"))
		if err == nil && out != want {
			return fmt.Errorf("it says %q", out)
		}
		return err
	})
}

// restartProxiesUnderHTTPS replaces all proxies while a decrypted site is busy. Each old proxy also has a request that
// outlasts its stop signal, and ends within its grace period.
func (s *scenario) restartProxiesUnderHTTPS(busy *site) {
	s.t.Helper()
	stopVisits := s.visitReadyProxies(func(ctx context.Context, proxy *corev1.Pod) error {
		s.traffic.record(s.client.check(ctx, proxy, busy, 0))
		return nil
	})
	defer stopVisits()

	var slow sync.WaitGroup
	defer slow.Wait()
	must(s.t, s.client.everyProxy(s.t.Context(), func(proxy *corev1.Pod) error {
		seconds := int(*proxy.Spec.TerminationGracePeriodSeconds) - 5
		slow.Go(func() {
			s.traffic.record(s.client.post(s.t.Context(), s.client.throughPod(proxy, httpsPort), busy, seconds))
		})
		return nil
	}))

	kubectl(s.t, "", "-n", fleetNamespace, "rollout", "restart", "deployment/"+proxyDeployment)
	s.awaitRolledOut(proxyDeployment)
}

// moveToTLSRoute replaces an Ingress with ssl-passthrough as the preview advises. A stranger's Ingress waits for the host.
func (s *scenario) moveToTLSRoute(moved *site) {
	s.t.Helper()
	ingress := &site{app: moved.app, name: moved.name, annotations: map[string]string{"nginx.ingress.kubernetes.io/ssl-passthrough": "true"}}
	s.put(ingresses, ingress.manifest())
	s.awaitStatus(ingress, http.StatusBadGateway) // the pod expects TLS
	s.put(ingresses, s.newSite(bystander, moved.name).manifest())

	moved.annotations = ingress.annotations
	s.putTLSRoute(moved)
	s.awaitTLSRouteView(moved, "Unavailable Public NotServed")
	s.expectRefusal(moved)

	kubectl(s.t, "", "-n", tenant, "patch", "ingress", moved.name, "--type=merge", "-p", `{"spec":{"ingressClassName":"other"}}`)
	s.await("the pod accepts the client's certificate", s.served(moved))
	s.remove(ingresses, bystander, moved.name)
}

// expectRefusal fails if any proxy serves the site now.
func (s *scenario) expectRefusal(site *site) {
	s.t.Helper()
	must(s.t, s.client.everyProxy(s.t.Context(), func(proxy *corev1.Pod) error {
		if got, err := s.client.get(s.t.Context(), proxy, site, "/"); err == nil {
			return fmt.Errorf("%s through %s: status %d, want a failed handshake", site.host(), proxy.Name, got.Status)
		}
		return nil
	}))
}
