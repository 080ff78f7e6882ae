//go:build integration

package outages

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file has the scenarios in which a canary is judged by real traffic.

const (
	// visitorInterval gives each proxy about 30 requests a second.
	visitorInterval = 30 * time.Millisecond
	// warmUp is the time after which a proxy with traffic is busy.
	warmUp  = 32 * time.Second
	denyAll = "http-request deny if TRUE"
)

type templateEdit = func(*v1alpha1.HAProxyTemplateConfigSpec)

func withRule(rule string) templateEdit {
	return func(spec *v1alpha1.HAProxyTemplateConfigSpec) { addRequestRules(spec, "\n    "+rule) }
}

func withDefaultAnnotation(key string, value v1alpha1.AnnotationValue) templateEdit {
	return func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		setEntry(&spec.Ingress.Defaults.Annotations, key, value)
	}
}

// startVisitors replaces the scenario's traffic with requests that may fail.
func (s *scenario) startVisitors() (stop func() map[string]*requestLog) {
	s.stopTraffic()
	return s.requestEveryProxy(visitorInterval, func(ctx context.Context, proxy *corev1.Pod) error {
		return s.client.check(ctx, proxy, s.background, 0)
	})
}

func (s *scenario) awaitObservation() {
	s.t.Helper()
	s.awaitView("a pod observes its traffic", func(status *views.DeploymentIntentStatus) error {
		if status.Canary == nil || !strings.Contains(status.Canary.Message, "observes") {
			return fmt.Errorf("the canary is %+v", status.Canary)
		}
		return nil
	})
}

func (s *scenario) awaitLockoutRejected() {
	s.t.Helper()
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, "CanaryFailed", "not in force", v1alpha1.AnnotationOverride+"=")
}

// expectShortTrials checks that each trial has failed requests for less than ten seconds, one after the other.
func (s *scenario) expectShortTrials(logs map[string]*requestLog) {
	s.t.Helper()
	trials := slices.SortedFunc(maps.Values(logs), func(a, b *requestLog) int { return a.firstFailure.Compare(b.firstFailure) })
	for i, trial := range trials {
		took := trial.lastFailure.Sub(trial.firstFailure)
		s.report("trial %d failed %d of the proxy's %d requests, for %.1f s", i+1, trial.failed, trial.sent, took.Seconds())
		if trial.failed == 0 || took >= api.ObservationTime {
			s.t.Errorf("trial %d failed requests for %s: %v", i+1, took, trial.err)
		}
		if i > 0 && trial.firstFailure.Before(trials[i-1].lastFailure) {
			s.t.Error("two proxies failed together")
		}
	}
}

// rejectByTraffic makes an edit that passes the probes and locks all visitors out. It creates an Ingress meanwhile.
func (s *scenario) rejectByTraffic(edit templateEdit) {
	s.t.Helper()
	added := s.newSite(bystander, "added")
	stopVisitors := s.startVisitors()
	time.Sleep(warmUp)
	s.editTemplate(edit)
	s.awaitObservation()
	created := time.Now()
	s.put(ingresses, added.manifest())
	s.awaitLockoutRejected()
	s.keepServing(added)
	if took := time.Since(created); took > 30*time.Second {
		s.t.Errorf("the new Ingress was served after %s", took)
	}
	s.expectShortTrials(stopVisitors())
	s.startTraffic()
}

// forceAndRepair checks that force deploys a rejected template that denies everything, and that the repair then passes its canary.
func (s *scenario) forceAndRepair(force func()) {
	s.t.Helper()
	stopVisitors := s.startVisitors()
	force()
	s.awaitStatus(s.background, http.StatusForbidden)
	s.restoreTemplate()
	s.awaitObservation()
	s.awaitNormal("the repair is deployed")
	stopVisitors()
	time.Sleep(trafficInterval) // see keepServing
	s.startTraffic()
}

func lockoutByRule(s *scenario) (repair func()) {
	s.rejectByTraffic(withRule(denyAll))
	_, _ = s.plugin("status") // for the log
	s.restartControllers(nil)
	s.serve(s.newSite(bystander, "later"))
	s.awaitLockoutRejected()
	return func() {
		s.forceAndRepair(func() {
			template, err := s.templates.Get(s.t.Context(), templateName, metav1.GetOptions{})
			must(s.t, err)
			kubectl(s.t, "", strings.Fields(v1alpha1.OverrideCommand(template, template.Status.Override))[1:]...)
		})
	}
}

func lockoutByAllowList(s *scenario) (repair func()) {
	wrongNetwork := withDefaultAnnotation("allowlist-source-range", "192.0.2.0/24")
	s.rejectByTraffic(wrongNetwork)
	_, _ = s.plugin("status") // for the log
	return func() {
		s.forceAndRepair(func() {
			s.editTemplate(wrongNetwork, func(spec *v1alpha1.HAProxyTemplateConfigSpec) { spec.Rollout.IgnoreTraffic = true })
		})
	}
}

func lockoutByAuthURL(s *scenario) (repair func()) {
	login := s.newApplication(s.t, tenant, "login")
	s.put(endpointSlices, login.endpointSlice(login.name, s.backendIP, 1)) // nothing listens there
	s.rejectByTraffic(withDefaultAnnotation("auth-url", "http://login."+tenant+".svc/auth"))
	return s.restoreTemplate
}

func lockoutByRedirect(s *scenario) (repair func()) {
	s.rejectByTraffic(withRule("http-request redirect location /login if TRUE"))
	return s.restoreTemplate
}

// Twenty harmless changes, and one that blocks a tenth of the requests, each pass their first trial. Meanwhile, a scanner
// requests unknown hosts, one application responds with 500, and one has no pods.
func harmlessChangesAmidErrors(s *scenario) (repair func()) {
	failing := s.newSite(tenant, "failing")
	empty := s.newSite(tenant, "empty")
	port := s.startLocalApplication(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	s.put(endpointSlices, failing.app.endpointSlice(failing.name, s.backendIP, port))
	s.remove(endpointSlices, tenant, empty.name)
	s.put(ingresses, failing.manifest())
	s.put(ingresses, empty.manifest())
	s.awaitStatus(failing, http.StatusInternalServerError)
	s.awaitStatus(empty, http.StatusServiceUnavailable)
	for _, target := range []*site{failing, empty, {name: "unknown"}} {
		s.requestEveryProxy(2*visitorInterval, func(ctx context.Context, proxy *corev1.Pod) error {
			_, err := s.client.get(ctx, proxy, target, "/")
			return err
		})
	}
	stopVisitors := s.startVisitors()
	s.startTraffic()
	time.Sleep(warmUp)

	pass := func(rule string) {
		before := s.countCanaries()
		s.editTemplate(withRule(rule))
		s.awaitObservation()
		s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionTrue)
		if trials := s.countCanaries() - before; trials != 1 {
			s.t.Fatalf("%q needed %v trials, want 1", rule, trials)
		}
	}
	for i := range 20 {
		pass(fmt.Sprint("http-request set-header X-Change ", i))
	}
	s.stopTraffic()
	pass("http-request deny if { src_port,crc32,mod(10) eq 0 }")
	pass("http-request set-header X-Change last")
	stopVisitors()
	s.t.Log(kubectl(s.t, "", "-n", fleetNamespace, "get", "events", "--field-selector=reason=CanaryPassed"))
	s.startTraffic()
	return s.restoreTemplate
}

// passHarmlessChange edits the template, and waits until the edit is in force.
func (s *scenario) passHarmlessChange() {
	s.t.Helper()
	before := s.countCanaries()
	s.editTemplate(withRule("http-request set-header X-Change 1"))
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionTrue)
	s.report("the change passed in trial %v", s.countCanaries()-before)
}

// Responses take eight seconds, and each proxy responds with one 404 a second.
func harmlessChangeOfSlowFleet(s *scenario) (repair func()) {
	slow := s.newSite(tenant, "slow")
	port := s.startLocalApplication(func(http.ResponseWriter, *http.Request) { time.Sleep(8 * time.Second) })
	s.put(endpointSlices, slow.app.endpointSlice(slow.name, s.backendIP, port))
	s.put(ingresses, slow.manifest())
	s.stopTraffic()
	for _, target := range append(slices.Repeat([]*site{slow}, 9), &site{name: "unknown"}) {
		s.requestEveryProxy(time.Second, func(ctx context.Context, proxy *corev1.Pod) error {
			_, err := s.client.get(ctx, proxy, target, "/")
			return err
		})
		time.Sleep(time.Second) // spreads the responses
	}
	time.Sleep(warmUp + 8*time.Second)
	s.passHarmlessChange()
	s.startTraffic()
	return s.restoreTemplate
}

// One proxy gets all traffic, and its only busy site is redirected just before the template changes.
func harmlessChangeWithRedirect(s *scenario) (repair func()) {
	shop := s.newSite(tenant, "shop")
	s.put(ingresses, shop.manifest())
	s.await("the site is served", s.served(shop))
	s.stopTraffic()
	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	stopVisitors := s.requestEveryProxy(visitorInterval, func(ctx context.Context, _ *corev1.Pod) error {
		_, err := s.client.get(ctx, &proxies[0], shop, "/")
		return err
	})
	time.Sleep(warmUp)
	shop.annotations = map[string]string{"nginx.ingress.kubernetes.io/temporal-redirect": "https://elsewhere.example/"}
	s.put(ingresses, shop.manifest())
	s.awaitStatus(shop, http.StatusFound)
	s.passHarmlessChange()
	stopVisitors()
	s.startTraffic()
	return s.restoreTemplate
}

func rollbackDuringObservation(s *scenario) (repair func()) {
	shop := s.newSite(tenant, "shop")
	s.put(ingresses, shop.manifest())
	s.await("the site is served", s.served(shop))
	good := s.currentCheckpoint()
	s.remove(ingresses, tenant, shop.name)
	s.awaitStatus(shop, http.StatusNotFound)
	time.Sleep(warmUp)

	began := time.Now()
	s.editTemplate(withRule("http-request set-header X-Change 1"))
	s.awaitObservation()
	must(s.t, s.setPin(s.t.Context(), &good))
	s.await("the rollback is served", s.served(shop))
	took := time.Since(began)
	s.report("the rollback was served %.1f s after the edit of the template", took.Seconds())
	if took >= api.ObservationTime {
		s.t.Error("the rollback has waited for the observation")
	}
	return func() {
		s.put(ingresses, shop.manifest())
		s.restoreTemplate()
		s.resume()
	}
}

// Helm reports the rejection of a harmful value that replaces no proxy.
func helmLockout(s *scenario) (repair func()) {
	stopVisitors := s.startVisitors()
	time.Sleep(time.Minute)
	s.expectHelmFailure([]string{"upgrade", "holdfast", *chart, "--reuse-values", "--set=spec.ingress.defaults.annotations.allowlist-source-range=192.0.2.0/24"},
		"not in force", v1alpha1.AnnotationOverride)
	s.expectShortTrials(stopVisitors())
	s.startTraffic()
	return func() {
		builtHelm().run(s.t, "rollback", "holdfast")
		s.restoreTemplate()
	}
}
