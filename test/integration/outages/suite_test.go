//go:build integration

package outages

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// logLevelRules is the suite's addition to the built-in template. It lets an Ingress be invalid.
const logLevelRules = `
{{- range resources "ingresses" }}
{{- with dig "metadata" "annotations" "` + logLevelAnnotation + `" "" . }}
    http-request set-log-level {{ quote . }} if FALSE
{{- end }}
{{- end }}`

// suite is the state that all scenarios share.
type suite struct {
	*cluster
	client    *client
	authority *certificates.Authority
	backendIP string
	// original is the installed template. baseline is the template that every scenario starts with.
	original, baseline *v1alpha1.HAProxyTemplateConfigSpec
	// background is the site whose endpoint keeps changing.
	background *site
	churn      *churn
	results    []result
	// figures are measurements to print below the table.
	figures []string
	// previousSites are the sites that the last scenario sent requests to.
	previousSites []*site
}

// result is one row of the printed table.
type result struct {
	name, verdict   string
	passed, skipped bool
	sent, failed    int
	// recovery is the time from the repair until everything was normal. It is zero if that never
	// happened.
	recovery time.Duration
}

// newSuite creates the fixtures in a cluster in which Holdfast has been installed.
func newSuite(t *testing.T) *suite {
	t.Helper()
	ctx := t.Context()
	s := &suite{cluster: connect(t), authority: certificates.NewAuthority(t, "outages")}
	s.client = &client{cluster: s.cluster, roots: s.authority.Pool()}
	template, err := s.templates.Get(ctx, templateName, metav1.GetOptions{})
	must(t, err)
	s.original = &template.Spec
	if *kubeContext != "" {
		s.prepareExistingCluster(t)
	}
	applyManifests(t, s.fixtures(t))
	s.baseline = template.Spec.DeepCopy()
	if s.baseline.Ingress != nil { // it is nil before an upgrade from a full template
		addRequestRules(s.baseline, logLevelRules)
		must(t, s.setTemplate(ctx, s.baseline))
	}
	owncluster.Eventually(t, "the backend and the proxies are Ready", setupLimit, func(ctx context.Context) error {
		pod, err := s.core.Pods(suiteNamespace).Get(ctx, "backend", metav1.GetOptions{})
		if err != nil || !owncluster.IsReady(pod) {
			return fmt.Errorf("the backend pod is not Ready (error: %v)", err)
		}
		s.backendIP = pod.Status.PodIP
		return s.checkRolledOut(ctx, proxyDeployment)
	})
	owncluster.Eventually(t, "the viewer can read the views", setupLimit, func(ctx context.Context) error {
		_, err := s.views.DeploymentIntents(fleetNamespace).Get(ctx, templateName, metav1.GetOptions{})
		return err
	})

	s.background = &site{app: s.newApplication(t, suiteNamespace, "background"), name: "background"}
	must(t, s.apply(ctx, ingresses, s.background.manifest()))
	s.churn = &churn{sites: []*site{s.background}, rate: defaultChurnRate}
	inBackground(t, func(ctx context.Context) {
		s.churn.run(ctx, func(app *application) {
			if err := app.replaceEndpoint(ctx, s.cluster, s.backendIP); err == nil {
				app.stopOldEndpoints(churnGrace)
			} else if ctx.Err() == nil {
				t.Errorf("changing the endpoint of %s: %v", app.name, err)
			}
		})
	})
	t.Cleanup(s.printResults)
	return s
}

// fixtures returns the manifests of the shared objects. The backend runs the proxies' HAProxy image,
// on a node that no scenario drains or stops.
func (s *suite) fixtures(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("testdata/fixtures.yaml")
	must(t, err)
	image := kubectl(t, "", "-n", fleetNamespace, "get", "deployment", proxyDeployment, "-o", "jsonpath={.spec.template.spec.containers[0].image}")
	manifests := strings.Replace(string(text), "image: haproxy:3.4", "image: "+image, 1)
	if *nodeScript != "" {
		manifests = strings.Replace(manifests, "  containers:", "  nodeName: "+s.nodes(t, controlPlaneLabel)[0].Name+"\n  containers:", 1)
	}
	if *credentials != "" {
		manifests = strings.Replace(manifests, "  containers:", "  imagePullSecrets: [{name: "+pullSecret+"}]\n  containers:", 1)
	}
	return manifests
}

// prepareExistingCluster verifies that the fleet was installed for testing, and arranges to undo the
// suite's changes.
func (s *suite) prepareExistingCluster(t *testing.T) {
	t.Helper()
	if *chart == "" && kubectl(t, "", "get", "namespaces", "-l", "app.kubernetes.io/part-of=holdfast-demo", "-o", "name") == "" {
		t.Fatalf("context %[1]s does not run the demo, and the suite would disrupt its proxies: run make demo CONTEXT=%[1]s", *kubeContext)
	}
	// hack/e2e/nodes.sh sets this variable when it runs the tests in the network of a node.
	if os.Getenv("HOLDFAST_PODS_REACHABLE") == "" {
		s.client.forwards = &portForwards{ctx: t.Context(), addresses: map[string]string{}}
		t.Cleanup(s.client.forwards.processes.Wait)
	}
	t.Cleanup(func() {
		if err := s.setTemplate(context.Background(), s.original); err != nil {
			t.Error(err)
		}
		kubectl(t, "", "delete", "--ignore-not-found", "-f", "testdata/fixtures.yaml")
	})
}

// inBackground runs f until the test ends or stop is called. stop waits for f to return.
func inBackground(t *testing.T, f func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

func (s *suite) newApplication(t *testing.T, namespace, name string) *application {
	t.Helper()
	a := &application{namespace: namespace, name: name}
	must(t, s.apply(t.Context(), services, a.service()))
	must(t, a.replaceEndpoint(t.Context(), s.cluster, s.backendIP))
	return a
}

// run runs one scenario as a subtest. play causes the outage and returns the repair.
func (s *suite) run(t *testing.T, name string, play func(*scenario) (repair func())) {
	t.Run(name, func(t *testing.T) {
		hasRunScenario = true
		row := result{name: name}
		sc := &scenario{suite: s, t: t, traffic: &traffic{client: s.client}}
		t.Cleanup(func() {
			row.verdict = cmp.Or(sc.shownVerdict, "-")
			row.sent = sc.traffic.sent
			row.failed = sc.traffic.failed
			if row.failed > 0 {
				t.Errorf("%d of %d requests failed. The first were:\n%s", row.failed, row.sent, strings.Join(sc.traffic.examples, "\n"))
			}
			row.passed = !t.Failed()
			row.skipped = t.Skipped()
			s.results = append(s.results, row)
			s.previousSites = sc.traffic.watched()
			s.reset(t)
		})
		// The restored template must pass its canary first. Otherwise, the requests to the deleted sites are all the
		// traffic that the canary sees, and it takes their 404s for a lockout.
		if !sc.awaitNormal("the template is restored") {
			t.FailNow()
		}
		if !sc.await("the previous sites are gone", s.checkPreviousSitesAreGone) || !sc.awaitNormal("the scenario can start") {
			t.FailNow()
		}
		sc.traffic.add(s.background)
		sc.startTraffic()
		inBackground(t, sc.monitorVerdict)

		repair := play(sc)
		sc.moveApplication()
		// Give the clients time to notice damage that the repair would hide.
		time.Sleep(4 * trafficInterval)

		before := sc.containers()
		began := time.Now()
		repair()
		if sc.awaitNormal("everything is normal after the repair") {
			row.recovery = time.Since(began)
			sc.awaitRecoverable()
		}
		if after := sc.containers(); after != before {
			t.Errorf("containers restarted during the repair:\nbefore: %s\nafter:  %s", before, after)
		}
	})
}

// reset removes a scenario's objects and restores the template and the number of proxies. After a
// failure, it also prints the controllers' logs and replaces the controllers, so that the next
// scenario does not inherit the failure.
func (s *suite) reset(t *testing.T) {
	ctx := context.Background()
	if t.Failed() {
		s.logControllers(t)
	}
	must(t, s.setTemplate(ctx, s.baseline))
	must(t, s.setPin(ctx, nil))
	must(t, s.scale(ctx, proxyDeployment, proxyReplicas))
	for _, resource := range []schema.GroupVersionResource{ingresses, services, endpointSlices, secrets, configMaps} {
		for _, namespace := range []string{tenant, bystander} {
			must(t, s.dynamic.Resource(resource).Namespace(namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}))
		}
	}
	if t.Failed() {
		must(t, s.core.Pods(fleetNamespace).DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: controllerSelector}))
		must(t, s.scale(ctx, controllerDeployment, controllerReplicas))
	}
}

// checkPreviousSitesAreGone returns an error while a proxy has a route that reset has deleted. Scenarios reuse
// names, and new endpoints do not wait for deletions. A new site could therefore seem to be served through the route
// of its namesake, just before that route is removed.
func (s *suite) checkPreviousSitesAreGone(ctx context.Context) error {
	return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
		for _, previous := range s.previousSites {
			if previous.app.namespace == suiteNamespace { // reset keeps these
				continue
			}
			got, err := s.client.get(ctx, proxy, &site{name: previous.name}, "/")
			if err != nil {
				return err
			}
			if got.Status != http.StatusNotFound {
				return fmt.Errorf("%s through %s: status %d, want 404", previous.host(), proxy.Name, got.Status)
			}
		}
		return nil
	})
}

// logControllers prints the conditions of the template and its view, and the controllers' recent logs.
func (s *suite) logControllers(t *testing.T) {
	t.Helper()
	for _, args := range [][]string{
		{"get", "haproxytemplateconfig", templateName, "-o", `jsonpath={range .status.conditions[*]}{.type}={.status}: {.message}{"\n"}{end}`},
		{"get", "deploymentintent", templateName, "-o", `jsonpath={range .status.conditions[*]}{.type}={.status}: {.message}{"\n"}{end}`},
		{"logs", "-l", controllerSelector, "--tail=25"},
		{"logs", "-l", recoverySelector, "--tail=10"},
	} {
		out, _ := kubectlCommand(context.Background(), append(args, "-n", fleetNamespace)...).CombinedOutput()
		t.Logf("kubectl %s:\n%s", args[0], out)
	}
}

func (s *suite) printResults() {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintln(w, "\nSCENARIO\tRESULT\tFAILED REQUESTS\tSECONDS TO RECOVER\tREADY BEFORE THE REPAIR")
	for _, r := range s.results {
		outcome := "FAIL"
		recovery := "-"
		switch {
		case r.passed && r.skipped:
			outcome = "skipped"
		case r.passed:
			outcome = "ok"
		}
		if r.recovery > 0 {
			recovery = fmt.Sprintf("%.1f", r.recovery.Seconds())
		}
		fmt.Fprintf(w, "%s\t%s\t%d of %d\t%s\t%s\n", r.name, outcome, r.failed, r.sent, recovery, r.verdict)
	}
	fmt.Fprintln(w)
	_ = w.Flush()
	for _, figure := range s.figures {
		fmt.Println(figure)
	}
}
