//go:build integration

package outages

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// A tenant mistypes annotations, a Service and a port, and then applies its Ingress before a renamed Service. No request fails.
func tenantMistakes(s *scenario) (repair func()) {
	shop := s.newSite(tenant, "shop")
	s.serve(shop)
	s.awaitRecoverable()

	// The edits add /new, whose requests must still reach the path /.
	for name, value := range map[string]string{"ssl-redirect": "no", "backend-protocol": "HTTP2", "proxy-read-timeout": "6O"} {
		mistyped := &site{app: shop.app, name: shop.name, annotations: nginxAnnotations(map[string]string{name: value})}
		s.put(ingresses, mistyped.manifest("/", "/new"))
		s.awaitMistake(shop, name+" is invalid")
	}
	s.put(ingresses, strings.Replace(shop.manifest(), `"number":80`, `"number":81`, 1))
	s.awaitMistake(shop, "has no usable port 81")

	renamed := &site{app: &application{namespace: tenant, name: "next"}, name: shop.name}
	s.put(ingresses, renamed.manifest())
	s.awaitMistake(shop, "Service "+tenant+"/next does not exist")
	s.restartControllers(nil)
	kubectl(s.t, "", "-n", tenant, "delete", "events", "--all")
	s.awaitMistake(shop, "Service "+tenant+"/next does not exist")
	if err := s.waitForServed(shop, "1s"); err == nil {
		s.t.Error("kubectl wait succeeds although the edit is held")
	}
	s.t.Log(kubectl(s.t, "", "-n", tenant, "describe", "servedroute", shop.name))
	s.rollOut(shop)

	return func() {
		app := shop.app
		app.name = renamed.app.name
		must(s.t, app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
		s.put(services, app.service())
		s.await("the renamed Service is served", s.served(shop))
		app.stopOldEndpoints(rolloutGrace)
		must(s.t, s.waitForServed(shop, waitLimit.String()))
	}
}

// awaitMistake waits until the ServedRoute names the cause of a hold. The proxies must then serve the path /new.
func (s *scenario) awaitMistake(site *site, cause string) {
	s.t.Helper()
	s.await("the view says: "+cause, func(ctx context.Context) error {
		out, err := owncluster.Output(kubectlCommand(ctx, "-n", tenant, "get", "servedroute", site.name, "-o",
			`jsonpath={.status.conditions[?(@.type=="Served")].message}`))
		if err == nil && !containsAll(out, "the earlier revision is still served", cause) {
			return fmt.Errorf("its message is %q", out)
		}
		return err
	})
	s.awaitEarlierRevision(tenant+"/"+site.name, "WouldBreakPath")

	must(s.t, s.client.everyProxy(s.t.Context(), func(proxy *corev1.Pod) error {
		response, err := s.client.get(s.t.Context(), proxy, site, "/new")
		if err == nil && response.Status != http.StatusOK {
			return fmt.Errorf("/new gets status %d", response.Status)
		}
		return err
	}))
}

func (s *scenario) waitForServed(site *site, timeout string) error {
	wait := kubectlCommand(s.t.Context(), "-n", tenant, "wait", "servedroute/"+site.name, "--for=condition=Served", "--timeout="+timeout)
	_, err := owncluster.Output(wait)
	return err
}
