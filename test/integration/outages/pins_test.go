//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// A sync prunes every Ingress, and more changes follow than the fleet keeps checkpoints. A rollback brings back the
// sites and their certificates, also in a new proxy.
func rollbackAfterPrune(s *scenario) (repair func()) {
	const (
		unchangedFor   = time.Minute
		changes        = 30
		changeInterval = 1800 * time.Millisecond
	)
	shop := s.newHTTPSSite(bystander, "shop")
	s.serve(shop, s.newHTTPSSite(tenant, "wiki"))
	time.Sleep(unchangedFor)
	good := s.currentCheckpoint()

	s.stopTraffic()
	s.t.Cleanup(func() { must(s.t, s.apply(context.Background(), ingresses, s.background.manifest())) })
	pruned := s.traffic.watched()
	for _, site := range pruned {
		s.remove(ingresses, site.app.namespace, site.name)
	}
	for _, gone := range pruned {
		s.awaitNotServed(&site{name: gone.name}) // without HTTPS, because the certificate is gone too
	}
	app := s.newApplication(s.t, tenant, "later")
	var later *site
	for i := range changes {
		time.Sleep(changeInterval)
		later = &site{app: app, name: fmt.Sprint("later-", i)}
		s.put(ingresses, later.manifest())
	}
	s.await("the last change is served", s.served(later))
	s.currentCheckpoint()
	must(s.t, shop.app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
	shop.app.stopOldEndpoints(0)

	s.rollBack(good, s.served(pruned...))
	s.startTraffic()
	s.awaitNotServed(later)
	s.scaleProxiesTo(proxyReplicas + 1)
	s.rollOut(shop)
	return func() {
		s.serve(pruned...)
		s.resume()
		s.keepServing(later)
	}
}

// A valid template denies one site, and passes its canary. After the rollback, that template must never run again,
// although it is the last known good one.
func rollbackOfValidTemplate(s *scenario) (repair func()) {
	shop := s.newHTTPSSite(tenant, "shop")
	s.put(ingresses, shop.manifest())
	s.serve(s.newSite(bystander, "blog"))
	s.await("the site is served", s.served(shop))
	good := s.currentCheckpoint()
	deny := func(condition string) {
		s.editTemplate(func(spec *v1alpha1.HAProxyTemplateConfigSpec) {
			addRequestRules(spec, "\n    http-request deny if "+condition)
		})
	}
	isShop := "{ hdr(host) " + shop.host() + " }"
	deny(isShop)
	s.awaitStatus(shop, http.StatusForbidden)
	s.awaitNormal("the fleet reports no problem")

	s.rollBack(good, s.served(shop), "--reopen") // the rollback removes a rule that denies requests
	s.traffic.add(shop)
	stopRequests := s.requestWithoutFailures(shop)
	s.restartControllers(nil)
	s.awaitPinned()
	s.rollOut(shop)
	return func() {
		defer stopRequests()
		deny(isShop + " { path /admin }")
		s.awaitPinned()
		s.resume()
		s.keepServing(&site{app: shop.app, name: shop.name, https: true, deniedPath: "/admin"})
	}
}

// The controllers crash after a change has reached the proxies, but before it has a checkpoint. Its delta is lost, so no proxy can start.
// The recovery controller applies a rollback by itself.
func rollbackWithoutControllers(s *scenario) (repair func()) {
	s.requireSignals()
	shop := s.newHTTPSSite(bystander, "shop")
	s.serve(shop)
	good := s.currentCheckpoint()
	allowCheckpoints := s.denyCheckpoints()
	added := s.newSite(tenant, "added")
	s.put(ingresses, added.manifest())
	s.await("the change is served", s.served(added))
	controllers, err := s.readyPods(s.t.Context(), controllerSelector)
	must(s.t, err)
	s.killWithoutReplacement(controllers)
	allowCheckpoints()
	must(s.t, s.core.Secrets(fleetNamespace).DeleteCollection(s.t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: v1alpha1.LabelInputsFor}))
	if out, err := s.plugin("verify"); err == nil || !strings.Contains(out, "difference") {
		s.t.Errorf("verify returned %v, want an error about the delta", err)
	}

	s.restartControllers(func() {
		must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas+1))
		s.awaitVerdict(verdict{views.ConditionRendering: "False/NoLeader", views.ConditionRecoverable: "False"})
		if out, _ := s.plugin("status"); !strings.Contains(out, "kubectl retained rollback") {
			s.t.Error("the status does not suggest a rollback")
		}
		if s.checkRolledOut(s.t.Context(), proxyDeployment) == nil {
			s.t.Error("a proxy started although the intent has no checkpoint and no delta")
		}
		s.rollBack(good, func(ctx context.Context) error {
			return errors.Join(s.checkRolledOut(ctx, proxyDeployment), s.served(shop)(ctx))
		}, "--reopen") // the last change cannot be compared
		s.awaitNotServed(added)
		s.rollOut(shop)
	})
	s.awaitPinned()
	return func() {
		s.resume()
		s.keepServing(added)
	}
}

// One team's typo is held when the fleet is rolled back for another team, whose repair has a typo too. After a restart and
// a resume, the first team's site has failed no request, and the other team's is served as in the pinned checkpoint.
func rollbackWithHeldTypo(s *scenario) (repair func()) {
	shop := s.newHTTPSSite(tenant, "shop")
	blog := s.newSite(bystander, "blog")
	s.serve(shop)
	s.put(ingresses, blog.manifest())
	s.await("the site is served", s.served(blog))
	good := s.currentCheckpoint()
	annotate := func(original *site, annotations map[string]string) {
		edited := *original
		edited.annotations = nginxAnnotations(annotations)
		s.put(ingresses, edited.manifest())
	}

	stopRequests := s.requestWithoutFailures(shop)
	annotate(shop, map[string]string{"proxy-read-timeout": "6O"})
	s.awaitEarlierRevision(tenant+"/"+shop.name, "WouldBreakPath")
	annotate(blog, map[string]string{"temporal-redirect": "https://wrong.example/"})
	s.awaitStatus(blog, http.StatusFound)
	s.currentCheckpoint()

	s.rollBack(good, s.served(blog))
	stopWatching := s.requestEveryProxy(canaryRequestInterval, func(ctx context.Context, proxy *corev1.Pod) error {
		got, err := s.client.get(ctx, proxy, blog, "/")
		if err == nil && got.Status == http.StatusFound {
			s.traffic.record(fmt.Errorf("%s serves the undone redirect again", proxy.Name))
		}
		return nil
	})
	annotate(blog, map[string]string{"backend-protocol": "HTTP2"})
	s.restartControllers(nil)
	s.awaitPinned()
	return func() {
		defer stopRequests()
		defer stopWatching()
		out, err := s.plugin("resume", "--yes")
		must(s.t, err)
		if !containsAll(out, "Edits with a mistake", "* Ingress "+tenant+"/"+shop.name+": ", "* Ingress "+bystander+"/"+blog.name+": ") {
			s.t.Error("the preview does not list both typos")
		}

		s.awaitEarlierRevision(tenant+"/"+shop.name, "WouldBreakPath")
		s.awaitEarlierRevision(bystander+"/"+blog.name, "WouldBreakPath")
		s.await("the pinned revision is served", s.served(blog))
		s.serve(blog)
		s.put(ingresses, shop.manifest())
	}
}

// denyCheckpoints makes kube-apiserver refuse to write HAProxyCfgs until allow is called.
func (s *scenario) denyCheckpoints() (allow func()) {
	s.t.Helper()
	s.t.Cleanup(s.removeAdmissionPolicy)
	applyManifests(s.t, admissionPolicy("{apiGroups: [haproxy-haptic.org], apiVersions: [v1alpha1], operations: [CREATE, UPDATE], resources: [haproxycfgs]}", "false"))
	s.await("the policy is in effect", func(ctx context.Context) error {
		out, _ := kubectlCommand(ctx, "annotate", "haproxycfgs", "--all", "-n", fleetNamespace, "--dry-run=server", "outages.example/edited=true").CombinedOutput()
		if !strings.Contains(string(out), "ValidatingAdmissionPolicy") {
			return fmt.Errorf("an update printed %q", out)
		}
		return nil
	})
	return s.removeAdmissionPolicy
}

// A pause may come before or after a new allow list, but never undoes it.
func pauseRacesWithAllowList(s *scenario) (repair func()) {
	// The change follows the start of the command by these delays, so that either can come first.
	for i, delay := range []time.Duration{0, 100 * time.Millisecond, 500 * time.Millisecond} {
		admin := s.newClosingSite(fmt.Sprint("admin-", i))
		var err error
		awaitCommand := inBackground(s.t, func(context.Context) { _, err = s.plugin("pause", "--yes") })
		time.Sleep(delay)
		s.put(ingresses, admin.manifest())
		awaitCommand()
		must(s.t, err)
		s.awaitPinned()
		s.resume()
		s.keepServing(admin.site)
		admin.stopRequests()
	}

	// Pause as soon as one proxy has the change. Its checkpoint is then the least likely to exist.
	admin := s.newClosingSite("admin")
	s.put(ingresses, admin.manifest())
	select {
	case <-admin.closed:
	case <-time.After(*waitLimit):
		s.t.Fatal("no proxy applied the allow list")
	}
	s.pause()
	s.keepServing(admin.site)
	s.restartControllers(nil)
	s.scaleProxiesTo(proxyReplicas + 1)
	admin.stopRequests()
	return s.resume
}

// closingSite is a site that is open until its manifest, which has an allow list, is applied.
type closingSite struct {
	*site
	// closed is closed when the first request is denied.
	closed       chan struct{}
	stopRequests func()
}

// newClosingSite serves an open site, and requests it in quick succession. A request counts as failed if a proxy
// admits it after denying an earlier one.
func (s *scenario) newClosingSite(name string) *closingSite {
	s.t.Helper()
	c := &closingSite{site: s.newSite(tenant, name), closed: make(chan struct{})}
	s.put(ingresses, c.manifest())
	s.await(c.host()+" is open", s.served(c.site))
	s.currentCheckpoint() // a faulty pause would return to this checkpoint
	c.annotations = map[string]string{"nginx.ingress.kubernetes.io/allowlist-source-range": "192.0.2.0/24"}
	c.deniedPath = "/"

	signalClosed := sync.OnceFunc(func() { close(c.closed) })
	var firstDenials sync.Map // the time, by pod name
	check := func(ctx context.Context, proxy *corev1.Pod) error {
		got, err := s.client.get(ctx, proxy, c.site, "/")
		if err != nil {
			return err
		}
		if got.Status == http.StatusForbidden {
			firstDenials.LoadOrStore(proxy.Name, time.Now())
			signalClosed()
			return nil
		}
		// A worker that is being replaced by a reload can still accept a connection.
		denied, wasDenied := firstDenials.Load(proxy.Name)
		reopened := wasDenied && got.Sent.Sub(denied.(time.Time)) > trafficInterval
		if reopened || got.Status != http.StatusOK {
			return fmt.Errorf("%s through %s: status %d (denied before: %t)", c.host(), proxy.Name, got.Status, wasDenied)
		}
		return nil
	}
	stop := s.requestEveryProxy(canaryRequestInterval, func(ctx context.Context, proxy *corev1.Pod) error {
		s.traffic.record(check(ctx, proxy))
		return nil
	})
	c.stopRequests = func() { stop() }
	return c
}

// The command refuses a misspelled checkpoint, so the operator sets the pin by hand. New proxies start all the same,
// with and without controllers.
func pinMisspelled(s *scenario) (repair func()) {
	s.serve(s.newHTTPSSite(bystander, "shop"))
	misspelled := s.currentCheckpoint() + "x"
	if out, err := s.plugin("rollback", misspelled, "--yes"); err == nil || !strings.Contains(out, misspelled) {
		s.t.Errorf("the rollback returned %v, want an error that names the checkpoint", err)
	}
	s.expectPin("")

	must(s.t, s.setPin(s.t.Context(), &misspelled))
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, "PinUnusable", misspelled)
	s.scaleProxiesTo(proxyReplicas + 1)
	s.restartControllers(func() { s.scaleProxiesTo(proxyReplicas + 2) })
	return s.resume
}

// plugin runs kubectl retained for the fleet, and logs and returns its output.
func (s *scenario) plugin(args ...string) (string, error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), setupLimit)
	defer cancel()
	cmd := owncluster.Command(ctx, "kubectl-retained", args...)
	cmd.Args = append(cmd.Args, "--namespace="+fleetNamespace, "--context="+*kubeContext)
	began := time.Now()
	out, err := cmd.CombinedOutput()
	s.t.Logf("kubectl retained %s, %.1f s:\n%s", strings.Join(args, " "), time.Since(began).Seconds(), out)
	return string(out), err
}

func (s *scenario) pause() {
	s.t.Helper()
	_, err := s.plugin("pause", "--yes")
	must(s.t, err)
}

func (s *scenario) resume() {
	s.t.Helper()
	_, err := s.plugin("resume", "--yes")
	must(s.t, err)
}

// rollBack returns the fleet to a checkpoint, and reports the time from the start of the command until served succeeds.
// Without the flag --reopen, the fleet's current configuration must have a checkpoint.
func (s *scenario) rollBack(name string, served func(ctx context.Context) error, flags ...string) {
	s.t.Helper()
	began := time.Now()
	var err error
	var command sync.WaitGroup
	command.Go(func() { _, err = s.plugin(append([]string{"rollback", name, "--yes"}, flags...)...) })
	if s.await("the rollback is served", served) {
		s.report("%.1f s from the command until every proxy had sent a good response", time.Since(began).Seconds())
	}
	command.Wait()
	must(s.t, err)
	// A worker that is being replaced by a reload can still accept a connection.
	time.Sleep(trafficInterval)
}

// currentCheckpoint waits until the intent has a checkpoint, and returns its name.
func (s *scenario) currentCheckpoint() (name string) {
	s.t.Helper()
	s.await("the intent has a checkpoint", func(ctx context.Context) error {
		// The view may still show the previous intent, so compare it with the Lease.
		lease, err := s.leases.Leases(fleetNamespace).Get(ctx, checkpoint.RetainedStateLeaseName(templateName), metav1.GetOptions{})
		if err != nil {
			return err
		}
		intent, _, err := fencing.ParseIntent(lease.Annotations[v1alpha1.AnnotationDeploymentIntent])
		if err != nil {
			return err
		}
		return s.checkView(ctx, func(status *views.DeploymentIntentStatus) error {
			if status.Intent == nil || status.Intent.PlanID != intent.PlanID {
				return errors.New("the view is out of date")
			}
			name = status.Checkpoint
			return verdict{views.ConditionRecoverable: "True/Recoverable"}.check(status)
		})
	})
	return name
}

// awaitPinned waits until a controller reports that the proxies run the pinned checkpoint. Of the metrics that the
// alerts read, only the pin's own may differ from those of a healthy fleet.
func (s *scenario) awaitPinned() {
	s.t.Helper()
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, "Pinned")
	s.awaitGauge(pinned)
	s.awaitRecoverable()
	want := maps.Clone(normalMetrics)
	delete(want, pinned)
	s.await("no other alert would fire", func(ctx context.Context) error { return s.checkMetrics(ctx, want) })
}

func (s *scenario) expectPin(want string) {
	s.t.Helper()
	template, err := s.templates.Get(s.t.Context(), templateName, metav1.GetOptions{})
	must(s.t, err)
	if got := template.Pin(); got != want {
		s.t.Errorf("the pin is %q, want %q", got, want)
	}
}

// setPin edits the annotation without the plugin. A nil value removes it.
func (c *cluster) setPin(ctx context.Context, value *string) error {
	patch := object{"metadata": object{"annotations": object{v1alpha1.AnnotationPin: value}}}.String()
	_, err := c.templates.Patch(ctx, templateName, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	return err
}

// scaleProxiesTo waits until that many proxies serve the watched sites from their newest endpoints.
func (s *scenario) scaleProxiesTo(replicas int) {
	s.t.Helper()
	must(s.t, s.scale(s.t.Context(), proxyDeployment, replicas))
	s.awaitRolledOut(proxyDeployment)
	s.await("all proxies serve the newest endpoints", s.served(s.traffic.watched()...))
}
