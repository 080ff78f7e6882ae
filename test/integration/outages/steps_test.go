//go:build integration

package outages

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// rolloutGrace is how long a replaced endpoint keeps responding after all proxies serve the new one.
const rolloutGrace = 500 * time.Millisecond

// moveLimit is the time in which a proxy must have new endpoints, even if it has to change its sender.
const moveLimit = 15 * time.Second

// normalConditions are the template's conditions when nothing is wrong. All except Validated may
// also be absent.
var normalConditions = map[string]metav1.ConditionStatus{
	v1alpha1.ConditionValidated:      metav1.ConditionTrue,
	v1alpha1.ConditionInputsAccepted: metav1.ConditionTrue,
	v1alpha1.ConditionHTTPResources:  metav1.ConditionTrue,
	v1alpha1.ConditionRetained:       metav1.ConditionTrue,
	v1alpha1.ConditionInputsStored:   metav1.ConditionTrue,
	v1alpha1.ConditionStalled:        metav1.ConditionFalse,
}

// Gauges that the alerts read.
const (
	renderBlocked    = "holdfast_controller_render_blocked"
	heldChanges      = "holdfast_controller_held_changes"
	checkpointActive = "haptic_retained_config_active"
	pinned           = "holdfast_controller_pinned"
	recoveryReady    = "holdfast_recovery_ready"
)

// normalMetrics are the values, summed over the controllers, at which no alert fires.
var normalMetrics = map[string]float64{
	"holdfast_controller_leading":      1,
	"holdfast_controller_failing_pods": 0,
	"holdfast_controller_stale_inputs": 0,
	checkpointActive:                   0,
	renderBlocked:                      0,
	pinned:                             0,
	heldChanges:                        0,
}

// scenario provides the steps that scenarios are written in. A step whose expectation is not met
// marks the test as failed but does not end it, so that the clients measure the whole outage.
type scenario struct {
	*suite
	t       *testing.T
	traffic *traffic
	// stopTraffic stops the clients until startTraffic is called again.
	stopTraffic func()
	// repairStartsProxies exempts the proxies from the rule that a repair restarts nothing.
	repairStartsProxies bool
	// withheld is a new site that the outage keeps from being served, if any.
	withheld atomic.Pointer[withheldSite]
	// faultsCompared counts the times that monitorVerdict has read the view during a fault.
	faultsCompared atomic.Int64
	// shownVerdict is what a viewer saw before the repair.
	shownVerdict string
}

func (s *scenario) startTraffic() { s.stopTraffic = inBackground(s.t, s.traffic.run) }

// report logs a measurement, and prints it again below the table of results.
func (s *scenario) report(format string, args ...any) {
	s.t.Helper()
	s.t.Logf(format, args...)
	s.figures = append(s.figures, path.Base(s.t.Name())+": "+fmt.Sprintf(format, args...))
}

// await waits until check succeeds, and reports whether it did.
func (s *scenario) await(what string, check func(ctx context.Context) error) bool {
	s.t.Helper()
	began := time.Now()
	if err := owncluster.Poll(s.t.Context(), what, *waitLimit, check); err != nil {
		// Later steps may replace the controllers, so print their state now.
		if !s.t.Failed() {
			s.logControllers(s.t)
		}
		s.t.Error(err)
		return false
	}
	s.t.Logf("%s: after %.1f s", what, time.Since(began).Seconds())
	return true
}

// served returns a check that every Ready proxy serves the sites, each from the endpoint that is
// the newest now or from a later one.
func (s *scenario) served(sites ...*site) func(ctx context.Context) error {
	revisions := make([]int, len(sites))
	for i, site := range sites {
		revisions[i] = site.app.revision()
	}
	return func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			for i, site := range sites {
				if err := s.client.check(ctx, proxy, site, revisions[i]); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// awaitNormal waits until all sites are served from their newest endpoints, and the conditions, the
// view and the metrics report no problem.
func (s *scenario) awaitNormal(what string) bool {
	s.t.Helper()
	served := s.served(append(s.traffic.watched(), s.background)...)
	return s.await(what, func(ctx context.Context) error {
		template, err := s.templates.Get(ctx, templateName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if _, err := currentCondition(template, v1alpha1.ConditionValidated); err != nil {
			return err
		}
		for _, c := range template.Status.Conditions {
			if want, ok := normalConditions[c.Type]; ok && c.Status != want {
				return fmt.Errorf("%s is %s: %s: %s", c.Type, c.Status, c.Reason, c.Message)
			}
		}
		if err := served(ctx); err != nil {
			return err
		}
		if err := s.checkReady(ctx, template); err != nil {
			return err
		}
		return s.checkMetrics(ctx, normalMetrics)
	})
}

// checkMetrics returns an error unless the metrics, summed over the controllers, have the given values.
func (c *cluster) checkMetrics(ctx context.Context, values map[string]float64) error {
	metrics, err := c.controllerMetrics(ctx)
	if err != nil {
		return err
	}
	for name, want := range values {
		if metrics[name] != want {
			return fmt.Errorf("%s is %v, want %v", name, metrics[name], want)
		}
	}
	return nil
}

func currentCondition(template *v1alpha1.HAProxyTemplateConfig, kind string) (*metav1.Condition, error) {
	c := meta.FindStatusCondition(template.Status.Conditions, kind)
	if c == nil || c.ObservedGeneration != template.Generation {
		return nil, fmt.Errorf("there is no condition %s for generation %d", kind, template.Generation)
	}
	return c, nil
}

// awaitCondition waits until a condition of the template has the given status, and its reason or
// message contains each of the given strings. It returns the message.
func (s *scenario) awaitCondition(kind string, status metav1.ConditionStatus, contains ...string) (message string) {
	s.t.Helper()
	s.await(fmt.Sprintf("%s is %s", kind, status), func(ctx context.Context) error {
		template, err := s.templates.Get(ctx, templateName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		c, err := currentCondition(template, kind)
		if err != nil {
			return err
		}
		message = c.Message
		if text := c.Reason + ": " + c.Message; c.Status != status || !containsAll(text, contains...) {
			return fmt.Errorf("it is %s (%s), want a message with %q", c.Status, text, contains)
		}
		return nil
	})
	return message
}

func containsAll(text string, parts ...string) bool {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return false
		}
	}
	return true
}

// awaitGauge waits until a gauge that an alert reads is above zero, and reports whether it was.
func (s *scenario) awaitGauge(name string) bool {
	s.t.Helper()
	return s.await(name+" is above 0", func(ctx context.Context) error {
		metrics, err := s.controllerMetrics(ctx)
		if err == nil && metrics[name] == 0 {
			return errors.New("it is 0")
		}
		return err
	})
}

// containers describes the fleet's pods. The result changes when a container restarts.
func (s *scenario) containers() string {
	s.t.Helper()
	var text strings.Builder
	selectors := []string{controllerSelector}
	if !s.repairStartsProxies {
		selectors = append(selectors, proxySelector)
	}
	for _, selector := range selectors {
		pods, err := s.pods(s.t.Context(), selector)
		must(s.t, err)
		for _, pod := range pods {
			if pod.DeletionTimestamp == nil {
				fmt.Fprintf(&text, "%s (%d restarts) ", pod.Name, owncluster.Restarts(&pod))
			}
		}
	}
	return text.String()
}

// restartControllers stops all controllers gracefully, calls meanwhile unless it is nil, and starts
// new ones. The next leader knows only what is stored in the cluster.
func (s *scenario) restartControllers(meanwhile func()) {
	s.t.Helper()
	must(s.t, s.scale(s.t.Context(), controllerDeployment, 0))
	s.await("the controllers have stopped", func(ctx context.Context) error {
		pods, err := s.pods(ctx, controllerSelector)
		if err == nil && len(pods) > 0 {
			return fmt.Errorf("%s still exists", pods[0].Name)
		}
		return err
	})
	if meanwhile != nil {
		meanwhile()
	}
	// Clear the conditions, so that later steps see only what the next leader reports.
	_, err := s.templates.Patch(s.t.Context(), templateName, types.MergePatchType, []byte(`{"status":{"conditions":null}}`), metav1.PatchOptions{}, "status")
	must(s.t, err)
	must(s.t, s.scale(s.t.Context(), controllerDeployment, controllerReplicas))
	s.await("new controllers are Ready", func(ctx context.Context) error { return s.checkRolledOut(ctx, controllerDeployment) })
}

// awaitRolledOut waits until all pods of the fleet's Deployments are up to date and Ready.
func (s *scenario) awaitRolledOut(names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.await(name+" is rolled out", func(ctx context.Context) error { return s.checkRolledOut(ctx, name) })
	}
}

// awaitLiveEndpoints waits until the background endpoint that is the newest now is served.
func (s *scenario) awaitLiveEndpoints() {
	s.t.Helper()
	s.await("endpoint changes are served", s.served(s.background))
}

// editTemplate sets the template to the baseline with the given edits.
func (s *scenario) editTemplate(edits ...func(*v1alpha1.HAProxyTemplateConfigSpec)) {
	s.t.Helper()
	spec := s.baseline.DeepCopy()
	for _, edit := range edits {
		edit(spec)
	}
	must(s.t, s.setTemplate(s.t.Context(), spec))
}

func (s *scenario) restoreTemplate() { s.editTemplate() }

func addRequestRules(spec *v1alpha1.HAProxyTemplateConfigSpec, rules string) {
	spec.Ingress.RequestRules += rules
}

// expand turns the spec into the equivalent custom template, so that later edits can change the built-in template's text.
func (s *scenario) expand(spec *v1alpha1.HAProxyTemplateConfigSpec) {
	expanded, err := library.Expand(spec, fleetNamespace)
	must(s.t, err)
	*spec = *expanded
	spec.Ingress = nil
}

// setEntry sets an entry of a map that may be nil.
func setEntry[T any](entries *map[string]T, name string, value T) {
	if *entries == nil {
		*entries = map[string]T{}
	}
	(*entries)[name] = value
}

func (s *scenario) put(resource schema.GroupVersionResource, manifest string) {
	s.t.Helper()
	must(s.t, s.apply(s.t.Context(), resource, manifest))
}

func (s *scenario) remove(resource schema.GroupVersionResource, namespace, name string) {
	s.t.Helper()
	must(s.t, s.dynamic.Resource(resource).Namespace(namespace).Delete(s.t.Context(), name, metav1.DeleteOptions{}))
}

// newSite returns a site whose Service has the same name as its Ingress. It creates the Service but
// not the Ingress.
func (s *scenario) newSite(namespace, name string) *site {
	s.t.Helper()
	return &site{app: s.newApplication(s.t, namespace, name), name: name}
}

// newHTTPSSite is like newSite, and also creates a valid TLS Secret of the same name.
func (s *scenario) newHTTPSSite(namespace, name string) *site {
	s.t.Helper()
	site := s.newSite(namespace, name)
	site.https = true
	site.secret = name
	certificate, key := s.authority.Issue(site.host(), nil)
	s.putSecret(namespace, name, certificate, key)
	return site
}

// serve creates the Ingresses and waits until they are served. From then on, no request for these
// sites may fail.
func (s *scenario) serve(sites ...*site) {
	s.t.Helper()
	for _, site := range sites {
		s.put(ingresses, site.manifest())
	}
	s.keepServing(sites...)
}

// keepServing is like serve for Ingresses that already exist.
func (s *scenario) keepServing(sites ...*site) {
	s.t.Helper()
	s.await(sites[0].host()+" is served", s.served(sites...))
	// A worker that is being replaced by a reload can still accept a connection.
	time.Sleep(trafficInterval)
	s.traffic.add(sites...)
}

// rollOut replaces the endpoint of a site's application. The old endpoint stops when all proxies
// serve the new one, or when that times out.
func (s *scenario) rollOut(site *site) {
	s.t.Helper()
	must(s.t, site.app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
	s.await("the new endpoint of "+site.host()+" is served", s.served(site))
	site.app.stopOldEndpoints(rolloutGrace)
}

// moveApplication gives the background application a new endpoint and stops all of its old ones. It returns the time
// until every proxy served the new one.
func (s *scenario) moveApplication() time.Duration {
	s.t.Helper()
	defer s.churn.pause()()
	if s.repairStartsProxies {
		// There is no proxy now. The first request after the repair must reach the new endpoint.
		must(s.t, s.background.app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
		s.background.app.stopOldEndpoints(0)
		return 0
	}
	began := time.Now()
	s.rollOut(s.background)
	took := time.Since(began)
	if took > moveLimit {
		s.t.Errorf("the application's new endpoint was served after %s, want at most %s", took, moveLimit)
	}
	return took
}

// requestWithoutFailures requests a site in quick succession, as requestEveryProxy does. The requests count as
// the scenario's traffic.
func (s *scenario) requestWithoutFailures(site *site) (stop func()) {
	s.t.Helper()
	stopRequests := s.requestEveryProxy(canaryRequestInterval, func(ctx context.Context, proxy *corev1.Pod) error {
		s.traffic.record(s.client.check(ctx, proxy, site, 0))
		return nil
	})
	return func() { stopRequests() }
}

// requireDevCluster skips the scenario in any other cluster.
func (s *scenario) requireDevCluster(because string) {
	s.t.Helper()
	if *kubeContext != "" {
		s.t.Skip("this scenario needs the development cluster, because it " + because)
	}
}

// requireSignals skips the scenario unless signalContainer works.
func (s *scenario) requireSignals() {
	s.t.Helper()
	if *kubeContext != "" {
		s.requireOwnNodes()
	}
}

func (s *scenario) putSecret(namespace, name string, certificate, key []byte) {
	s.t.Helper()
	s.put(secrets, tlsSecret(namespace, name, certificate, key))
}

func tlsSecret(namespace, name string, certificate, key []byte) string {
	return object{
		"apiVersion": "v1", "kind": "Secret", "type": corev1.SecretTypeTLS, "metadata": object{"namespace": namespace, "name": name},
		"data": object{corev1.TLSCertKey: certificate, corev1.TLSPrivateKeyKey: key},
	}.String()
}

// renewWithWeakKey gives a site a certificate that Go accepts and HAProxy rejects.
func (s *scenario) renewWithWeakKey(site *site) {
	s.t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	must(s.t, err)
	certificate, encodedKey, err := certificates.SelfSigned(key, site.host(), nil)
	must(s.t, err)
	s.putSecret(site.app.namespace, site.secret, certificate, encodedKey)
}

// renew gives each site a new, valid certificate, and waits until every proxy presents it.
func (s *scenario) renew(sites ...*site) {
	s.t.Helper()
	serial := big.NewInt(time.Now().UnixNano())
	for _, site := range sites {
		certificate, key := s.authority.Issue(site.host(), func(c *x509.Certificate) { c.SerialNumber = serial })
		s.putSecret(site.app.namespace, site.secret, certificate, key)
	}
	for _, site := range sites {
		s.await("the new certificate of "+site.host()+" is served", func(ctx context.Context) error {
			return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
				got, err := s.client.get(ctx, proxy, site, "/")
				if err == nil && got.Certificate.SerialNumber.Cmp(serial) != 0 {
					return fmt.Errorf("%s presents an older certificate", proxy.Name)
				}
				return err
			})
		})
	}
}

// addHTTPResource makes the template deny the paths that a critical HTTP resource lists. A nil
// retain selects the default.
func (s *scenario) addHTTPResource(spec *v1alpha1.HAProxyTemplateConfigSpec, retain *bool) {
	spec.HTTPResources = map[string]v1alpha1.HTTPResource{
		"denied": {URL: "http://" + s.backendIP + ":8000/", Critical: true, Retain: retain, Interval: &metav1.Duration{Duration: 5 * time.Second}},
	}
	setEntry(&spec.Maps, "denied.map", v1alpha1.Template{Template: `{{ http "denied" }}`})
	addRequestRules(spec, `
    http-request deny if { path,map_str({{ mapPath "denied.map" }}) -m found }`)
}

// switchHTTPResource turns the server of the HTTP resource "on" or "off".
func (s *scenario) switchHTTPResource(state string) {
	s.t.Helper()
	s.controlBackend("/resource/" + state)
}

// controlBackend requests one of the paths that change the behavior of the backend pod.
func (s *scenario) controlBackend(path string) {
	s.t.Helper()
	s.await("the backend has received "+path, func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			got, err := s.client.get(ctx, proxy, s.background, path)
			if err == nil && got.Status != http.StatusOK {
				return fmt.Errorf("status %d", got.Status)
			}
			return err
		})
	})
}
