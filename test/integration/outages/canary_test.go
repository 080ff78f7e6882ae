//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file has the scenarios in which a valid template goes to a canary pod first.

const (
	statusPort      = "8404"
	otherStatusPort = "8406"
	// canaryRequestInterval is the resolution with which the failures of a canary pod are timed.
	canaryRequestInterval = 10 * time.Millisecond
	// goodChanges is the number of template changes that are timed with a canary, and without one.
	goodChanges = 3
	// reloadPause exceeds the default of spec.dataplane.minDeploymentInterval.
	reloadPause = 2500 * time.Millisecond
)

// proxyRequest sends one request to a proxy, and returns an error if the response is wrong.
type proxyRequest func(ctx context.Context, proxy *corev1.Pod) error

// harmfulEdit is a replacement in the template that haproxy -c accepts.
type harmfulEdit struct {
	from, to string
	// probe is the probe that must fail, and breaks is a request that the edit breaks.
	probe  string
	breaks proxyRequest
}

// readinessPathRenamed renames the readiness path in the template. Without a canary, every proxy
// would fail its readiness probe.
func readinessPathRenamed(s *scenario) (repair func()) {
	shop := s.newSite(bystander, "shop")
	s.serve(shop)
	s.rejectByCanary(shop, harmfulEdit{from: "{ path /ready }", to: "{ path /readyz }", probe: "kubelet-readiness", breaks: s.getReady(statusPort)})
	return s.restoreTemplate
}

func (s *scenario) getReady(port string) proxyRequest {
	return func(ctx context.Context, proxy *corev1.Pod) error {
		_, err := s.core.Pods(fleetNamespace).ProxyGet("http", proxy.Name, port, "/ready", nil).DoRaw(ctx)
		return err
	}
}

// statusPortReplaced replaces the status port in the template, but not in the pods. Only the kubelet's probes name it.
func statusPortReplaced(s *scenario) (repair func()) {
	shop := s.newSite(bystander, "shop")
	s.serve(shop)
	s.rejectByCanary(shop, harmfulEdit{from: ":" + statusPort, to: ":" + otherStatusPort, probe: "kubelet-readiness", breaks: s.getReady(statusPort)})
	return s.restoreTemplate
}

// statusPortMovedInSteps follows "Move the status port" in docs/concepts/canary.md, and then moves the port back.
// The replaced proxies must finish their requests.
func statusPortMovedInSteps(s *scenario) (repair func()) {
	listenOn := func(ports ...string) {
		const address = "{{ . }}:"
		marker := strings.Join(ports, "-")
		s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
			addMarker(spec, marker)
			s.expand(spec)
			spec.HAProxyConfig.Template = strings.ReplaceAll(spec.HAProxyConfig.Template, address+statusPort, address+strings.Join(ports, ","+address))
		})
		s.awaitMarker(marker)
	}
	moveTo := func(port string) {
		listenOn(statusPort, otherStatusPort)
		s.underSlowRequests("", func() {
			kubectl(s.t, "", "-n", fleetNamespace, "patch", "deployment", proxyDeployment, "--type=json", "-p",
				`[{"op": "replace", "path": "/spec/template/spec/containers/0/ports/2/containerPort", "value": `+port+`}]`)
		})
		s.awaitRolledOut(proxyDeployment)
		listenOn(port)
	}
	moveTo(otherStatusPort)
	moveTo(statusPort)
	return s.restoreTemplate
}

// httpsPortMoved changes the HTTPS port in the template. Without a canary, every proxy would stay
// Ready and refuse HTTPS connections.
func httpsPortMoved(s *scenario) (repair func()) {
	shop := s.newHTTPSSite(bystander, "shop")
	s.put(ingresses, shop.manifest())
	s.await(shop.host()+" is served", s.served(shop))
	time.Sleep(trafficInterval) // see keepServing
	s.rejectByCanary(shop, harmfulEdit{from: `":" $.ingress.listeners.httpsPort`, to: `":8444"`, probe: "https", breaks: func(ctx context.Context, proxy *corev1.Pod) error {
		return s.client.check(ctx, proxy, shop, 0)
	}})
	return s.restoreTemplate
}

// rejectByCanary makes a harmful edit to the template. It checks that only the canary pod is
// affected, and that the edit stays rejected after the controllers are replaced.
func (s *scenario) rejectByCanary(shop *site, edit harmfulEdit) {
	s.t.Helper()
	inBackground(s.t, func(ctx context.Context) {
		err := wait.PollUntilContextCancel(ctx, trafficInterval, true, func(ctx context.Context) (bool, error) {
			return false, errors.Join(s.checkIntentIsNotRejected(ctx), s.checkStoredOutputsLack(ctx, edit.to))
		})
		if ctx.Err() == nil {
			s.t.Error(err)
		}
	})
	stopRequests := s.requestEveryProxy(canaryRequestInterval, edit.breaks)
	s.editTemplate(s.expand, func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
		spec.HAProxyConfig.Template = strings.ReplaceAll(spec.HAProxyConfig.Template, edit.from, edit.to)
	})
	canary := s.awaitRejection(edit.probe)
	s.awaitLiveEndpoints()
	s.await("every proxy responds correctly again", func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error { return edit.breaks(ctx, proxy) })
	})
	for pod, log := range stopRequests() {
		if pod == canary.Pod {
			s.report("the canary pod failed %d of %d requests, for %.2f s", log.failed, log.sent, log.lastFailure.Sub(log.firstFailure).Seconds())
		} else if log.failed > 0 {
			s.t.Errorf("%s is not the canary, but failed %d of %d requests: %v", pod, log.failed, log.sent, log.err)
		}
	}

	s.keepServing(shop)
	s.restartControllers(nil)
	if again := s.awaitRejection(edit.probe); !again.Since.Equal(&canary.Since) {
		s.t.Errorf("the next leader repeated the canary at %s", again.Since)
	}
	s.rollOut(shop)

	must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas+1))
	s.await("the added proxy is Ready", func(ctx context.Context) error { return s.checkRolledOut(ctx, proxyDeployment) })
	s.await("the added proxy serves", s.served(shop, s.background))
	s.awaitRecoverable()
}

// awaitRejection waits until the template, the metrics and the DeploymentIntent report that a probe
// has failed. It returns the canary.
func (s *scenario) awaitRejection(probe string) (canary views.Canary) {
	s.t.Helper()
	message := s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "CanaryFailed", strconv.Quote(probe))
	s.awaitEarlierRevision("template", "CanaryFailed")
	s.awaitGauge(heldChanges)
	s.await("the DeploymentIntent shows the rejection", func(ctx context.Context) error {
		intent, err := s.views.DeploymentIntents(fleetNamespace).Get(ctx, templateName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		c := intent.Status.Canary
		if c == nil || c.State != views.CanaryRejected || c.Probe != probe || !strings.Contains(message, c.Message) {
			return fmt.Errorf("its canary is %+v, want that of the condition %q", c, message)
		}
		canary = *c
		return nil
	})
	return canary
}

// requestLog summarizes the requests to one pod.
type requestLog struct {
	sent, failed int
	// firstFailure is when the first failed request began, and lastFailure when the last one ended.
	firstFailure, lastFailure time.Time
	err                       error
}

// requestEveryProxy repeats a request for each proxy that is Ready now, even if it becomes NotReady.
// The returned function stops that and returns the results by pod name.
func (s *scenario) requestEveryProxy(interval time.Duration, request proxyRequest) (stop func() map[string]*requestLog) {
	s.t.Helper()
	// An earlier scenario may have added a proxy, which must not be removed during the requests.
	s.await("the number of proxies is stable", func(ctx context.Context) error { return s.checkRolledOut(ctx, proxyDeployment) })
	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	logs := map[string]*requestLog{}
	for i := range proxies {
		logs[proxies[i].Name] = &requestLog{}
	}
	stopAll := inBackground(s.t, func(ctx context.Context) {
		var clients sync.WaitGroup
		for i := range proxies {
			clients.Go(func() {
				wait.UntilWithContext(ctx, func(ctx context.Context) {
					began := time.Now()
					logs[proxies[i].Name].record(began, request(context.WithoutCancel(ctx), &proxies[i]))
				}, interval)
			})
		}
		clients.Wait()
	})
	return func() map[string]*requestLog { stopAll(); return logs }
}

func (l *requestLog) record(began time.Time, err error) {
	l.sent++
	if err == nil {
		return
	}
	l.failed++
	if l.failed == 1 {
		l.firstFailure = began
		l.err = err
	}
	l.lastFailure = time.Now()
}

func (c *cluster) readIntent(ctx context.Context) (fencing.Intent, error) {
	lease, err := c.dynamic.Resource(coordinationv1.SchemeGroupVersion.WithResource("leases")).Namespace(fleetNamespace).
		Get(ctx, checkpoint.RetainedStateLeaseName(templateName), metav1.GetOptions{})
	if err != nil {
		return fencing.Intent{}, err
	}
	intent, _, err := fencing.ParseIntent(lease.GetAnnotations()[v1alpha1.AnnotationDeploymentIntent])
	return intent, err
}

// checkIntentIsNotRejected returns an error if the intent names the plan or the template of a
// rejected canary.
func (c *cluster) checkIntentIsNotRejected(ctx context.Context) error {
	intent, err := c.readIntent(ctx)
	if err != nil {
		return err
	}
	for _, rejected := range intent.RejectedCanaries {
		if rejected.PlanID == intent.PlanID || rejected.Template == intent.Inputs.Template {
			return fmt.Errorf("the intent names the rejected generation %d", rejected.Generation)
		}
	}
	return nil
}

// checkStoredOutputsLack returns an error if a checkpoint or the ordinary output contains the text.
func (c *cluster) checkStoredOutputsLack(ctx context.Context, text string) error {
	list, err := c.dynamic.Resource(v1alpha1.SchemeGroupVersion.WithResource("haproxycfgs")).Namespace(fleetNamespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, cfg := range list.Items {
		stored, _, _ := unstructured.NestedString(cfg.Object, "spec", "content")
		compressed, _, _ := unstructured.NestedBool(cfg.Object, "spec", "compressed")
		switch content, err := checkpoint.DecodeContent(stored, compressed, nil); {
		case err != nil:
			return fmt.Errorf("decoding HAProxyCfg %s: %w", cfg.GetName(), err)
		case !strings.Contains(string(content), "frontend web"):
			return fmt.Errorf("HAProxyCfg %s does not contain the expected frontend", cfg.GetName())
		case strings.Contains(string(content), text):
			return fmt.Errorf("HAProxyCfg %s contains %q", cfg.GetName(), text)
		}
	}
	return nil
}

// A harmless change reaches every proxy without a failed request, with and without a canary. Each change also
// turns strict mode on or off.
func goodTemplateChange(s *scenario) (repair func()) {
	s.serve(s.newHTTPSSite(bystander, "shop"))
	var tested, untested []time.Duration
	for i := range goodChanges {
		untested = append(untested, s.timeTemplateChange(fmt.Sprint("untested-", i), true))
		tested = append(tested, s.timeTemplateChange(fmt.Sprint("tested-", i), false))
	}
	median := func(d []time.Duration) float64 { return slices.Sorted(slices.Values(d))[len(d)/2].Seconds() }
	s.report("a change reached every proxy in %.2f s with a canary and in %.2f s without one, so the canary adds %.2f s (medians of %v and %v)",
		median(tested), median(untested), median(tested)-median(untested), tested, untested)
	return s.restoreTemplate
}

// timeTemplateChange makes the template respond with a marker, and returns the time until every
// proxy does so. Strict mode has no canary.
func (s *scenario) timeTemplateChange(marker string, strict bool) time.Duration {
	s.t.Helper()
	time.Sleep(reloadPause)
	spec := s.baseline.DeepCopy()
	addMarker(spec, marker)
	before := s.countCanaries()
	var began time.Time
	owncluster.Eventually(s.t, "updating the template", *waitLimit, func(ctx context.Context) error {
		template, err := s.templates.Get(ctx, templateName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		template.Spec = *spec
		template.Spec.Recovery.Strict = strict
		began = time.Now()
		_, err = s.templates.Update(ctx, template, metav1.UpdateOptions{})
		return err
	})
	s.awaitMarker(marker)
	took := time.Since(began).Round(time.Millisecond)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionTrue)
	if hadCanary := s.countCanaries() > before; hadCanary == strict {
		s.t.Errorf("change %s had a canary: %t, want %t", marker, hadCanary, !strict)
	}
	return took
}

// addMarker makes the template respond to the path /marker with a text.
func addMarker(spec *v1alpha1.HAProxyTemplateConfigSpec, marker string) {
	addRequestRules(spec, "\n    http-request return status 200 content-type text/plain string "+marker+" if { path /marker }")
}

func (s *scenario) awaitMarker(marker string) {
	s.t.Helper()
	s.await("every proxy responds with "+marker, func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			got, err := s.client.get(ctx, proxy, s.background, "/marker")
			if err == nil && got.Body != marker {
				return fmt.Errorf("%s responds with %q", proxy.Name, got.Body)
			}
			return err
		})
	})
}

func (s *scenario) countCanaries() float64 {
	s.t.Helper()
	metrics, err := s.controllerMetrics(s.t.Context())
	must(s.t, err)
	return metrics["holdfast_controller_canaries_total"]
}
