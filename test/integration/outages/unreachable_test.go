//go:build integration

package outages

import (
	"context"
	"crypto/x509"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var healthyApps = flag.Int("healthy-apps", 1000, "number of applications in the test for false reports of unreachable pods")

var servedRoutes = views.SchemeGroupVersion.WithResource("servedroutes")

const (
	// closedPort is a port of the backend pod on which nothing listens.
	closedPort = firstPort - 1

	// A view shows a failure within showLimit. It ends within repairLimit of the repair, and within forgetLimit of the
	// last request or the last leader.
	showLimit, repairLimit, forgetLimit = 45 * time.Second, 30 * time.Second, 90 * time.Second

	// A certificate with expiringLifetime outlasts the start of a pause. A view shows its expiry within expiryLimit.
	expiringLifetime, expiryLimit = time.Minute, 30 * time.Second

	connectionFailed, backendTLSFailed = "Unavailable ConnectionFailed", "Unavailable BackendTLSFailed"
)

// Services get a wrong port, policies get a wrong CA and a wrong hostname, and a certificate expires.
func unreachablePods(s *scenario) (repair func()) {
	s.enableBackendTLS()
	ca := certificates.NewAuthority(s.t, "ca")
	port, idle := s.newSite(tenant, "port"), s.newSite(tenant, "idle")
	wrongCA, wrongName := s.newSite(tenant, "ca"), s.newSite(tenant, "name")
	for _, site := range []*site{wrongCA, wrongName} {
		s.moveToPod(site, ca.Pair(verifiedName, nil))
		s.putCA(site.name, ca)
		s.putTLSPolicy(site, site.name)
	}

	s.putRoutes(wrongCA, wrongName)
	s.put(ingresses, port.manifest())
	s.put(ingresses, idle.manifest())
	s.await("the sites are served", s.served(port, idle, wrongCA, wrongName))

	s.requestEverySecond(requestTimeout, port, wrongCA, wrongName)
	stopIdle := s.requestEverySecond(time.Second, idle) // these clients leave before HAProxy gives up
	breakPort := func(site *site) { s.put(endpointSlices, site.app.endpointSlice(site.name, s.backendIP, closedPort)) }
	repairPort := func(site *site) { must(s.t, site.app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP)) }
	setHostname := func(hostname string) {
		kubectl(s.t, "", "-n", tenant, "patch", "backendtlspolicy", wrongName.name, "--type=merge", "-p", `{"spec":{"validation":{"hostname":"`+hostname+`"}}}`)
	}

	// 1. The handshakes fail.
	s.putCA(wrongCA.name, certificates.NewAuthority(s.t, "other"))
	setHostname("other.outages.internal")
	s.awaitStates("a wrong CA and hostname show", showLimit, backendTLSFailed, "httproute:ca", "httproute:name")

	// 2. The connections fail. Nothing is stored because of that.
	s.await("earlier changes are stored", func(context.Context) error { return checkOnlyPeriodicWrites(time.Now().Add(-10 * time.Second)) })
	began := time.Now()
	breakPort(port)
	breakPort(idle)
	s.awaitStates("a wrong port shows", showLimit, connectionFailed, "port", "idle")
	s.checkNoExtraWrites(began)

	s.expectPluginOutput([]string{"routes", port.host()}, "ConnectionFailed: 2 of 2 proxies cannot connect to the pods of Service port:80")
	s.expectPluginOutput([]string{"routes", wrongCA.host()}, "BackendTLSFailed: the TLS handshake with the pods of Service ca:80 fails")
	s.expectPluginOutput([]string{"routes", wrongName.host()}, "BackendTLSFailed", "hostname of the BackendTLSPolicy")
	s.expectPluginOutput([]string{"status"}, "("+port.host()+"): ConnectionFailed", "("+wrongCA.host()+"): BackendTLSFailed")

	// 3. One site gets no more requests, and the others are repaired.
	stopIdle()
	var forgetting sync.WaitGroup
	defer forgetting.Wait()
	forgetting.Go(func() { s.awaitStates("a failure ends without requests", forgetLimit, "Served", "idle") })

	repairPort(port)
	s.putCA(wrongCA.name, ca)
	setHostname(verifiedName)
	s.awaitStates("the repairs show", repairLimit, "Served", "port", "httproute:ca", "httproute:name")

	// 4. The fleet is paused, and a certificate expires.
	expiring := s.newHTTPSSite(tenant, "expiring")
	expiry := time.Now().Add(expiringLifetime)
	certificate, key := s.authority.Issue(expiring.host(), func(c *x509.Certificate) { c.NotAfter = expiry })
	s.putSecret(tenant, expiring.secret, certificate, key)
	s.put(ingresses, expiring.manifest())
	s.await("the expiring certificate is served", s.served(expiring))
	s.currentCheckpoint()

	s.pause()
	s.awaitPinned()
	s.awaitStates("a certificate is valid when the pause begins", time.Until(expiry), "Served", "expiring")
	breakPort(port)
	s.awaitStates("a wrong port shows during a pause", showLimit, connectionFailed, "port")
	repairPort(port)
	s.awaitStates("the repair shows during a pause", repairLimit, "Served", "port")
	s.awaitStates("an expiry shows during a pause", max(0, time.Until(expiry))+expiryLimit, "Degraded CertificateInvalid", "expiring")
	s.expectPluginOutput([]string{"routes", expiring.host()}, "CertificateInvalid", "expired")
	s.resume()
	s.renew(expiring)

	// 5. The requests keep failing, but no leader reports that.
	breakPort(port)
	s.awaitStates("a wrong port shows again", showLimit, connectionFailed, "port")
	s.restartControllers(func() { s.awaitStates("a failure ends without a leader", forgetLimit, "Served", "port") })
	return func() { repairPort(port) }
}

// requestEverySecond requests each site through each proxy, without waiting for earlier responses.
func (s *scenario) requestEverySecond(timeout time.Duration, sites ...*site) (stop func()) {
	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	return inBackground(s.t, func(ctx context.Context) {
		var requests sync.WaitGroup
		defer requests.Wait()
		wait.UntilWithContext(ctx, func(ctx context.Context) {
			for _, site := range sites {
				s.startRequests(ctx, &requests, proxies, site, timeout)
			}
		}, time.Second)
	})
}

// startRequests sends one request through each proxy in the background. The views must show the result, so it is ignored.
func (s *scenario) startRequests(ctx context.Context, requests *sync.WaitGroup, proxies []corev1.Pod, site *site, timeout time.Duration) {
	for i := range proxies {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			_, _ = s.client.get(ctx, &proxies[i], site, "/")
		})
	}
}

// stateOf returns the state of a ServedRoute, followed by its reason.
func stateOf(view *unstructured.Unstructured) string {
	state, _, _ := unstructured.NestedString(view.Object, "status", "state")
	reason, _, _ := unstructured.NestedString(view.Object, "status", "reason")
	return state + " " + reason
}

// awaitStates waits until the stateOf each of the tenant's named views starts with want.
func (s *scenario) awaitStates(what string, limit time.Duration, want string, names ...string) {
	s.t.Helper()
	began := time.Now()
	err := owncluster.Poll(s.t.Context(), what, limit, func(ctx context.Context) error {
		for _, name := range names {
			view, err := s.dynamic.Resource(servedRoutes).Namespace(tenant).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			if got := stateOf(view); !strings.HasPrefix(got, want) {
				return fmt.Errorf("%s is %s, want %s", name, got, want)
			}
		}
		return nil
	})
	if err != nil {
		s.t.Error(err)
		return
	}
	s.t.Logf("%s: after %.1f s", what, time.Since(began).Seconds())
}

// expectPluginOutput ignores line breaks, and requires the exit code 0.
func (s *scenario) expectPluginOutput(args []string, want ...string) {
	s.t.Helper()
	if out, err := s.plugin(args...); err != nil || !containsAll(strings.Join(strings.Fields(out), " "), want...) {
		s.t.Errorf("%v: error = %v, want none, and an output with %q", args, err, want)
	}
}

// checkNoExtraWrites allows only periodic writes, and limits the leader's report to its interval.
func (s *scenario) checkNoExtraWrites(since time.Time) {
	s.t.Helper()
	renewals, err := countRenewals(since, "delete") // the files of earlier configurations are deleted late
	must(s.t, err)

	elapsed := time.Since(since)
	s.report("writes in %.0f s: %v", elapsed.Seconds(), renewals)
	if got, limit := renewals[checkpoint.ReportLeaseName(templateName)], int(elapsed/fleetstatus.Interval)+1; got > limit {
		s.t.Errorf("the report was written %d times, want at most %d", got, limit)
	}
}

// Of many applications with ordinary troubles, only the one with a wrong port may be reported as unreachable.
func TestServedRoutes_ReportNoHealthyApplication(t *testing.T) {
	requireMode(t, "healthy-apps")
	requireOwnCluster(t)

	applyManifests(t, shippedManifests(t))
	newSuite(t).run(t, "HealthyApplications", func(s *scenario) (repair func()) {
		// In each round, every proxy gets one request for each application.
		const rounds, roundTime = 8, 10 * time.Second
		var errorResponses, aborts atomic.Int64
		failingPort := s.startPod(func(w http.ResponseWriter, _ *http.Request) {
			errorResponses.Add(1)
			w.WriteHeader(http.StatusInternalServerError)
		})
		hangingPort := s.startPod(func(_ http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			aborts.Add(1)
		})

		// The backend pod accepts too few connections for so many applications.
		var healthyPorts []int
		for range 4 {
			healthyPorts = append(healthyPorts, s.startPod(func(http.ResponseWriter, *http.Request) {}))
		}

		// 1. Create the applications. Their number decides their trouble.
		const kinds, rollsOut, scales, fails, hangs, hasBadPod = 20, 1, 2, 3, 4, 5
		setPort := func(app *application, slice string, port int) {
			s.put(endpointSlices, app.endpointSlice(slice, s.backendIP, port))
		}
		var sites []*site
		for i := range *healthyApps {
			app := &application{namespace: []string{tenant, bystander}[i/kinds%2], name: fmt.Sprint("app-", i)}
			port := healthyPorts[i%len(healthyPorts)]
			switch i % kinds {
			case fails:
				port = failingPort
			case hangs:
				port = hangingPort
			case hasBadPod:
				setPort(app, app.name+"-bad", closedPort)
			}

			sites = append(sites, &site{app: app, name: app.name})
			s.put(services, app.service())
			setPort(app, app.name, port)
			s.put(ingresses, sites[i].manifest())
		}

		broken := s.newSite(tenant, "broken")
		s.put(ingresses, broken.manifest())
		s.awaitStates("the applications are deployed", setupLimit, "Served", broken.name)
		isQuiet := func(context.Context) error { return checkOnlyPeriodicWrites(time.Now().Add(-10 * time.Second)) }
		owncluster.Eventually(s.t, "earlier changes are stored", setupLimit, isQuiet)

		// The leader can drop an earlier checkpoint as late as its next verification, which follows after a minute.
		time.Sleep(time.Minute)
		owncluster.Eventually(s.t, "earlier checkpoints are dropped", setupLimit, isQuiet)

		// 2. Send requests, and change endpoints.
		reported := sets.New[string]()
		stopWatch := inBackground(s.t, func(ctx context.Context) { s.watchUnreachable(ctx, reported) })
		proxies, err := s.readyPods(s.t.Context(), proxySelector)
		must(s.t, err)

		began := time.Now()
		setPort(broken.app, broken.name, closedPort)
		var requests sync.WaitGroup
		for round := range rounds {
			s.t.Logf("round %d: after %.0f s", round, time.Since(began).Seconds())
			s.startRequests(s.t.Context(), &requests, proxies, broken, requestTimeout)
			for i, site := range sites {
				timeout := requestTimeout
				switch kind := i % kinds; {
				case kind == hangs, kind == hasBadPod && round%2 == 0:
					timeout = time.Second
				case kind == rollsOut: // the old pod stops before its successor is listed
					setPort(site.app, site.name, closedPort)
				case kind == scales && round == 1:
					s.remove(endpointSlices, site.app.namespace, site.name)
				case kind == scales && round == rounds-3:
					setPort(site.app, site.name, healthyPorts[0])
				}

				s.startRequests(s.t.Context(), &requests, proxies, site, timeout)
				time.Sleep(time.Until(began.Add(time.Duration(round*len(sites)+i+1) * roundTime / time.Duration(len(sites)))))
				if i%kinds == rollsOut {
					setPort(site.app, site.name, healthyPorts[round%len(healthyPorts)])
				}
			}
		}

		requests.Wait()
		time.Sleep(fleetstatus.Interval + 5*time.Second)
		stopWatch()

		// 3. Check the views and the writes.
		s.report("%d applications, %d responses with 500, %d aborted requests", len(sites), errorResponses.Load(), aborts.Load())
		if errorResponses.Load() == 0 || aborts.Load() == 0 {
			s.t.Error("the requests did not reach the troubled applications")
		}
		if diff := cmp.Diff([]string{broken.name}, sets.List(reported)); diff != "" {
			s.t.Errorf("views that reported unreachable pods (-want +got):\n%s", diff)
		}

		s.checkNoExtraWrites(began)
		return func() {}
	})
}

// startPod starts a server at the address of the backend pod.
func (s *scenario) startPod(handler http.HandlerFunc) (port int) {
	listener, err := net.Listen("tcp", net.JoinHostPort(s.backendIP, "0"))
	must(s.t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	s.t.Cleanup(func() { _ = server.Config.Close() })
	return listener.Addr().(*net.TCPAddr).Port
}

// watchUnreachable collects the names of the views that report unreachable pods in any revision, until ctx is done.
func (s *scenario) watchUnreachable(ctx context.Context, names sets.Set[string]) {
	client := s.dynamic.Resource(servedRoutes)
	list, err := client.List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		s.t.Error(err)
		return
	}

	watcher, err := watchtools.NewRetryWatcherWithContext(ctx, list.GetResourceVersion(), &cache.ListWatch{WatchFuncWithContext: client.Watch})
	if err != nil {
		s.t.Error(err)
		return
	}

	defer watcher.Stop()
	for event := range watcher.ResultChan() {
		view, ok := event.Object.(*unstructured.Unstructured)
		if !ok {
			break
		}
		if status := fmt.Sprint(view.Object["status"]); strings.Contains(status, "ConnectionFailed") || strings.Contains(status, "BackendTLSFailed") {
			names.Insert(view.GetName())
		}
	}

	if ctx.Err() == nil {
		s.t.Error("the watch ended early")
	}
}
