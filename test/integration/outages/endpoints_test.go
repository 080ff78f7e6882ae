//go:build integration

package outages

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	auditv1 "k8s.io/apiserver/pkg/apis/audit/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file has the scenarios in which Services and their endpoints change.

// An authentication server moves while nothing can be rendered, and its old address admits everyone.
func authServerMoved(s *scenario) (repair func()) {
	login := s.newApplication(s.t, tenant, "login")
	vault := s.newSite(tenant, "vault")
	vault.annotations = map[string]string{"nginx.ingress.kubernetes.io/auth-url": "http://login/authorize"}
	vault.deniedPath = "/"
	s.put(ingresses, vault.manifest())
	s.awaitStatus(vault, http.StatusForbidden)
	s.dependOnHTTPResource()
	s.restartControllers(func() { s.switchHTTPResource("off") })

	s.controlBackend(fmt.Sprint("/admit-everyone?port=", login.endpoints[0].port))
	s.awaitStatus(vault, http.StatusOK) // proves that a stale address would be noticed
	began := time.Now()
	must(s.t, login.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
	s.keepServing(vault)
	s.reportWithin(moveLimit, time.Since(began), "until every proxy used the new authentication server")
	s.addProxy()
	must(s.t, s.client.everyProxy(s.t.Context(), func(proxy *corev1.Pod) error {
		return s.client.checkProtection(s.t.Context(), proxy, protectionCheck{site: vault, password: "any", status: http.StatusOK})
	}))
	return func() { s.switchHTTPResource("on") }
}

// One sync points a route at a new Service and deletes the old one. No request fails.
func serviceSwitched(s *scenario) (repair func()) {
	shop := s.newSite(tenant, "shop")
	s.serve(shop)
	stop := s.requestWithoutFailures(shop)
	s.switchService(shop, "green")
	s.switchService(shop, "blue")
	stop()
	return func() {}
}

// The template needs a reload for every new backend. Old workers must not delay the switch to a new Service.
func serviceSwitchedWithOldWorkers(s *scenario) (repair func()) {
	const oldWorkers = 5
	s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		addRequestRules(spec, `
{{- range (ingress).Backends }}
    http-request set-header X-Backend {{ quote .Name }} if FALSE
{{- end }}`)
	})
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue)
	s.awaitRolledOut(proxyDeployment)
	shop := s.newSite(tenant, "shop")
	s.put(ingresses, shop.manifest())
	s.await(shop.host()+" is served", s.served(shop))
	for i := range oldWorkers {
		s.occupyWorkers()
		s.switchService(shop, fmt.Sprint("release-", i))
	}
	s.await("the old workers are still running", func(context.Context) error {
		if got := s.sumOverAgents("holdfast_agent_old_workers"); got < oldWorkers*proxyReplicas {
			return fmt.Errorf("the proxies have %v, want %d each", got, oldWorkers)
		}
		return nil
	})
	began := time.Now()
	s.switchService(shop, "last")
	s.reportWithin(moveLimit, time.Since(began), "until the new Service was served")
	return s.restoreTemplate
}

// switchService moves a site to a new Service, deletes the old one at once, and waits until the new one is served.
func (s *scenario) switchService(site *site, name string) {
	s.t.Helper()
	app := site.app
	old := app.name
	app.name = name
	s.put(services, app.service())
	must(s.t, app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
	s.put(ingresses, site.manifest())
	s.remove(services, app.namespace, old)
	s.remove(endpointSlices, app.namespace, old)
	s.await("Service "+name+" is served", s.served(site))
	app.stopOldEndpoints(rolloutGrace)
}

// occupyWorkers keeps a request open on the current worker of every proxy until the scenario ends.
func (s *scenario) occupyWorkers() {
	s.t.Helper()
	must(s.t, s.client.everyProxy(s.t.Context(), func(proxy *corev1.Pod) error {
		conn, err := s.client.dial(s.t.Context(), proxy, httpPort)
		if err != nil {
			return err
		}
		fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Length: 1000\r\n\r\n", s.background.host())
		inBackground(s.t, func(ctx context.Context) {
			defer conn.Close()
			wait.UntilWithContext(ctx, func(context.Context) { fmt.Fprint(conn, "x") }, time.Second)
		})
		return nil
	}))
}

// sumOverAgents returns the sum of a metric over its labels and all Ready proxies.
func (s *scenario) sumOverAgents(metric string) float64 {
	s.t.Helper()
	sums := map[string]float64{}
	must(s.t, s.client.everyProxy(s.t.Context(), func(proxy *corev1.Pod) error { return s.client.addAgentMetrics(s.t.Context(), sums, proxy) }))
	sum, found := sums[metric]
	if !found {
		s.t.Fatalf("the agents do not report %s", metric)
	}
	return sum
}

// A tenant lists the fleet's administrative ports as endpoints, to publish metrics that name other tenants.
func adminPortsAsEndpoints(s *scenario) (repair func()) {
	spy := s.newSite(tenant, "spy")
	s.serve(spy)
	s.awaitRolledOut(proxyDeployment)
	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	senders, err := s.readyPods(s.t.Context(), senderSelector)
	must(s.t, err)
	listed := 0
	for _, pod := range slices.Concat(proxies, senders) {
		for _, container := range pod.Spec.Containers {
			for _, port := range container.Ports {
				if port.ContainerPort != httpPort && port.ContainerPort != httpsPort {
					listed++
					s.put(endpointSlices, spy.app.endpointSlice(fmt.Sprint("admin-", listed), pod.Status.PodIP, int(port.ContainerPort)))
				}
			}
		}
	}
	s.rollOut(spy) // this change arrives after the others
	for range 10 * listed {
		must(s.t, s.served(spy)(s.t.Context()))
	}
	return func() {}
}

// Endpoint changes cause no render, no reload, and no write to etcd except the periodic ones.
func thousandEndpointChanges(s *scenario) (repair func()) {
	const (
		changes = 1000
		// quietPeriod exceeds the time from a deployment to the last write that follows from it.
		quietPeriod = 10 * time.Second
		renders     = "holdfast_controller_renders_total"
		reloads     = "holdfast_agent_reloads_total"
	)
	s.requireDevCluster("reads the audit log of kube-apiserver")
	s.awaitRolledOut(proxyDeployment)
	s.awaitRecoverable()
	defer s.churn.pause()()
	s.await("earlier changes are stored", func(context.Context) error { return checkOnlyPeriodicWrites(time.Now().Add(-quietPeriod)) })
	before, err := s.controllerMetrics(s.t.Context())
	must(s.t, err)
	reloadsBefore := s.sumOverAgents(reloads)

	began := time.Now()
	for range changes {
		must(s.t, s.background.app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
	}
	s.rollOut(s.background)
	s.report("%d changes took %.1f s", changes, time.Since(began).Seconds())
	time.Sleep(quietPeriod)

	after, err := s.controllerMetrics(s.t.Context())
	must(s.t, err)
	if before[renders] == 0 || after[renders] != before[renders] {
		s.t.Errorf("%s went from %v to %v, want a constant above 0", renders, before[renders], after[renders])
	}
	if count := s.sumOverAgents(reloads) - reloadsBefore; count != 0 {
		s.t.Errorf("the proxies reloaded %v times", count)
	}
	must(s.t, checkOnlyPeriodicWrites(began))
	return func() {}
}

// checkOnlyPeriodicWrites returns an error if Holdfast has stored anything since the given time, except for renewing
// Leases at most once a second. The Lease with the intent is never renewed. The periodic resync may also add each pod
// once to the status of each file of an earlier output.
func checkOnlyPeriodicWrites(since time.Time) error {
	renewals, err := countRenewals(since)
	if err != nil {
		return err
	}
	if renewals[leaderLease] == 0 {
		return errors.New("the audit log lacks the leader's renewals")
	}
	for name, count := range renewals {
		if elapsed := time.Since(since); count > int(elapsed.Seconds())+1 {
			return fmt.Errorf("the Lease %s was written %d times in %s", name, count, elapsed)
		}
	}
	return nil
}

// countRenewals returns the number of writes of each Lease. It fails if it finds a write that is not periodic.
func countRenewals(since time.Time, ignoredVerbs ...string) (map[string]int, error) {
	log, err := os.ReadFile(filepath.Join(owncluster.StateDir(), "logs", "audit.log"))
	if err != nil {
		return nil, err
	}
	renewals := map[string]int{}
	resynced := map[string]bool{}
	for _, line := range slices.Backward(bytes.Split(log, []byte("\n"))) {
		var event auditv1.Event
		if json.Unmarshal(line, &event) != nil { // the last line may be incomplete
			continue
		}
		if event.StageTimestamp.Time.Before(since) {
			break
		}
		target := event.ObjectRef
		switch {
		case target == nil, !strings.Contains(event.User.Username, ":holdfast-"), slices.Contains(ignoredVerbs, event.Verb):
		case strings.HasSuffix(target.Resource, "reviews"), strings.Contains(event.RequestURI, "dryRun="): // not stored
		case target.Resource == "leases" && target.Name != checkpoint.RetainedStateLeaseName(templateName):
			renewals[target.Name]++
		case strings.HasSuffix(target.Resource, "files") && target.Subresource == "status" && !resynced[event.RequestURI]:
			resynced[event.RequestURI] = true
		default:
			return nil, fmt.Errorf("%s sent %s %s", event.User.Username, event.Verb, event.RequestURI)
		}
	}
	return renewals, nil
}
