//go:build integration

package outages

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var listenerSets = gateways.GroupVersion().WithResource("listenersets")

// The Gateway, the stranger and the tenant have three different namespaces.
const sharedGatewayNamespace, strangerNamespace = fleetNamespace, suiteNamespace

// A team's ListenerSet is deleted and recreated, and so is its Gateway, each time with new controllers. A stranger waits for
// the host with a set, a certificate, a route and an Ingress, which are older than the recreated objects.
func listenerSetRecreated(s *scenario) (repair func()) {
	s.enableGatewayAPI()
	shop := s.newHTTPSSite(tenant, "shop")
	blog := s.newHTTPSSite(tenant, "blog")
	s.putSharedGateway()
	s.putSiteWithSet(shop)
	s.putSiteWithSet(blog)
	s.await("the sites are served", s.served(shop, blog))

	stranger := s.newHTTPSSite(strangerNamespace, shop.name)
	s.t.Cleanup(func() { kubectl(s.t, "", "-n", strangerNamespace, "delete", "ingress,secret", stranger.name) })
	s.putSiteWithSet(stranger)
	s.put(ingresses, stranger.manifest())
	s.awaitSetCondition(stranger, "Accepted=False")
	stopWatching := s.refuseStranger(shop, stranger)
	defer stopWatching()

	// Each step ends with a new leader, which has deployed a change of its own.
	leaders := 0
	replaceLeader := func(meanwhile func()) {
		leaders++
		s.restartControllers(meanwhile)
		s.serve(s.newSite(tenant, fmt.Sprint("wiki", leaders)))
	}

	// 1. The set is deleted and recreated. The team's other site is not affected.
	stopBlog := s.requestWithoutFailures(blog)
	s.remove(listenerSets, tenant, shop.name)
	s.awaitDown(shop)
	replaceLeader(nil)
	s.putSiteWithSet(shop)
	s.await("the site returns with its set", s.served(shop))
	stopBlog()

	// 2. The Gateway is deleted while no controller runs, and recreated under the next but one.
	replaceLeader(func() { s.remove(gateways, sharedGatewayNamespace, "shared") })
	s.awaitDown(shop, blog)
	replaceLeader(nil)
	s.putSharedGateway()
	s.await("the sites return with the Gateway", s.served(shop, blog))
	s.awaitSetCondition(shop, "Programmed=True")
	s.awaitSetCondition(stranger, "Accepted=False")

	// 3. A new proxy serves the sites from the checkpoint.
	good := s.currentCheckpoint()
	s.keepServing(blog)
	stopShop := s.requestWithoutFailures(shop)
	s.restartControllers(func() {
		s.addProxyWithoutLeader()
		s.await("the new proxy serves the site", s.served(shop))
	})
	stopShop()

	// 4. A rollback restores the site of a deleted set.
	s.remove(listenerSets, tenant, shop.name)
	s.awaitDown(shop)
	s.rollBack(good, s.served(shop), "--reopen") // the route still exists, and has lost its listener
	s.traffic.add(shop)
	s.awaitPinned()

	return func() {
		s.putSiteWithSet(shop)
		_, err := s.plugin("resume", "--yes")
		must(s.t, err)
		s.awaitSetCondition(shop, "Programmed=True")
	}
}

// refuseStranger counts a failed request whenever the stranger's certificate or application is served for a site's host.
func (s *scenario) refuseStranger(site, stranger *site) (stop func()) {
	s.t.Helper()
	secret, err := s.core.Secrets(strangerNamespace).Get(s.t.Context(), stranger.secret, metav1.GetOptions{})
	must(s.t, err)
	certificate, _ := pem.Decode(secret.Data[corev1.TLSCertKey])
	plain := *site
	plain.https = false

	stopAll := s.requestEveryProxy(20*time.Millisecond, func(ctx context.Context, proxy *corev1.Pod) error {
		var theft error
		if got, err := s.client.get(ctx, proxy, site, "/"); err == nil {
			port, _ := strconv.Atoi(got.Body) // an error page has no port
			_, otherApplication := stranger.app.revisionOf(port, got.Sent)
			if bytes.Equal(got.Certificate.Raw, certificate.Bytes) || port != 0 && otherApplication == nil {
				theft = fmt.Errorf("%s serves the stranger for https://%s", proxy.Name, site.host())
			}
		}
		if got, err := s.client.get(ctx, proxy, &plain, "/"); err == nil && got.Status != http.StatusNotFound {
			theft = fmt.Errorf("%s responds with %d for http://%s, which only the stranger names", proxy.Name, got.Status, site.host())
		}

		s.traffic.record(theft)
		return nil
	})
	return func() { stopAll() }
}

// putSharedGateway applies a Gateway that admits the ListenerSets of all namespaces.
func (s *scenario) putSharedGateway() {
	s.t.Helper()
	s.put(gateways, fmt.Sprintf("{apiVersion: %s, kind: Gateway, metadata: {namespace: %s, name: shared}, spec: {gatewayClassName: holdfast, "+
		"allowedListeners: {namespaces: {from: All}}, listeners: [{name: http, protocol: HTTP, port: 80}]}}", gateways.GroupVersion(), sharedGatewayNamespace))
}

// putSiteWithSet applies a ListenerSet with one HTTPS listener, and its route.
func (s *scenario) putSiteWithSet(site *site) {
	s.t.Helper()
	metadata := object{"namespace": site.app.namespace, "name": site.name}
	listener := object{
		"name": "https", "protocol": "HTTPS", "port": 443, "hostname": site.host(), "tls": object{"certificateRefs": []object{{"name": site.secret}}},
	}
	s.put(listenerSets, object{
		"apiVersion": listenerSets.GroupVersion().String(), "kind": "ListenerSet", "metadata": metadata,
		"spec": object{"parentRef": object{"namespace": sharedGatewayNamespace, "name": "shared"}, "listeners": []object{listener}},
	}.String())
	s.put(httpRoutes, object{
		"apiVersion": httpRoutes.GroupVersion().String(), "kind": "HTTPRoute", "metadata": metadata,
		"spec": object{
			"parentRefs": []object{{"kind": "ListenerSet", "name": site.name}}, "hostnames": []string{site.host()},
			"rules": []object{{"backendRefs": []object{site.app.backendRef(1)}}},
		},
	}.String())
}

// awaitSetCondition takes the condition as TYPE=STATUS.
func (s *scenario) awaitSetCondition(site *site, condition string) {
	s.t.Helper()
	s.await(fmt.Sprint("the set in ", site.app.namespace, " has ", condition), func(ctx context.Context) error {
		_, err := owncluster.Output(kubectlCommand(ctx, "-n", site.app.namespace, "wait", "--timeout=0", "--for=condition="+condition, "listenerset/"+site.name))
		return err
	})
}
