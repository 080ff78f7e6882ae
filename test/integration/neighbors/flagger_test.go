//go:build integration

package neighbors

import (
	"context"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	prometheusURL = "http://" + prometheusAddress
	storeHost     = "store.example"
	// brokenVersion of the store is ready, but responds with 500.
	brokenVersion = "broken"
)

func (c cluster) testFlagger(t *testing.T) {
	c.startPrometheus(t)
	// Flagger listens on all addresses, and the proxies use its default port.
	start(t, owncluster.Binary("flagger"), "-kubeconfig="+os.Getenv("KUBECONFIG"), "-port=18080", "-metrics-server="+prometheusURL,
		"-control-loop-interval=1s", "-zap-encoding=console")
	client := visitor{proxies: c.podIPs(t, "holdfast-proxy"), roots: pool(c.secret(t, web, "web-tls")["tls.crt"])}

	t.Run("Ingress", func(t *testing.T) {
		t.Parallel()
		c.testIngressCanary(t, client)
	})
	t.Run("HTTPRoute", func(t *testing.T) {
		t.Parallel()
		c.testRouteCanary(t, client)
	})
}

// installStore installs the application, the MetricTemplates and a file that exposes the application, until the test ends.
func installStore(t *testing.T, namespace, exposure string) {
	t.Helper()
	const metricTemplates = root + "manifests/examples/flagger/metric-templates.yaml"
	apply(t, namespace, metricTemplates, "testdata/store.yaml")
	apply(t, "", exposure)
	kube(t, "-n", namespace, "patch", "-f", metricTemplates, "--type=merge", "-p", `{"spec": {"provider": {"address": "`+prometheusURL+`"}}}`)
	t.Cleanup(func() { kube(t, "-n", namespace, "delete", "--ignore-not-found", "canary/store") })
}

func (c cluster) testIngressCanary(t *testing.T, client visitor) {
	installStore(t, web, "testdata/store-ingress.yaml")
	owncluster.Eventually(t, "the store is served", *waitLimit, func(ctx context.Context) error {
		return client.expect(ctx, storeHost, http.StatusOK)
	})

	// Flagger moves the Service to its own copy of the Deployment.
	c.followRollout(t, client, rollout{
		command:  []string{"create", "-f", "testdata/canary.yaml"},
		phase:    "Initialized",
		sessions: [][]string{{"v1"}},
	})
	c.followRollout(t, client, rollout{
		command:  []string{"-n", web, "set", "env", "deployment/store", "VERSION=v2"},
		phase:    "Succeeded",
		sessions: [][]string{{"v1", "v2"}, {"v2"}},
	})
	c.followRollout(t, client, rollout{
		command:  []string{"-n", web, "set", "env", "deployment/store", "VERSION=" + brokenVersion, "STATUS=500"},
		phase:    "Failed",
		sessions: [][]string{{"v2"}, {brokenVersion, "v2"}},
	})
	expectAbortedForErrors(t, web)
}

// expectAbortedForErrors checks why a rollout failed, because a query without data would also have failed it.
func expectAbortedForErrors(t *testing.T, namespace string) {
	t.Helper()
	const cause = "success-rate 0.00 < 99"
	if events := kube(t, "-n", namespace, "get", "events", "--field-selector=involvedObject.kind=Canary"); !strings.Contains(events, cause) {
		t.Errorf("no event says %q:\n%s", cause, events)
	}
}

// rollout is a change to which Flagger reacts, and its expected result.
type rollout struct {
	// command has the arguments of kubectl.
	command []string
	// phase is the Canary's final phase.
	phase string
	// sessions has the versions that a session sees if it began before the rollout, and then those
	// that it sees if it began on the new version. Without affinity, the versions would alternate.
	sessions [][]string
}

// followRollout starts a rollout, and sends requests through every proxy until it has ended.
func (c cluster) followRollout(t *testing.T, client visitor, r rollout) {
	t.Helper()
	sessions := map[string][]*session{} // by proxy
	responses := map[string]int{}       // by version
	// visit continues all sessions and begins one on each proxy. It keeps the first to begin on each version.
	visit := func() {
		for _, proxy := range client.proxies {
			for _, s := range sessions[proxy] {
				responses[s.request(t)]++
			}
			newcomer := newSession(t, client, proxy)
			version := newcomer.request(t)
			responses[version]++
			if !slices.ContainsFunc(sessions[proxy], func(s *session) bool { return s.versions[0] == version }) {
				sessions[proxy] = append(sessions[proxy], newcomer)
			}
		}
	}
	visit()
	kube(t, r.command...)
	owncluster.Eventually(t, "the Canary's phase is "+r.phase, *waitLimit, func(ctx context.Context) error {
		err := c.checkRolloutEnded(ctx, web, r.phase)
		visit()
		return err
	})
	t.Logf("responses by version: %v", responses)
	for _, proxy := range client.proxies {
		var got [][]string
		for _, s := range sessions[proxy] {
			got = append(got, s.versions)
		}
		if diff := cmp.Diff(r.sessions, got); diff != "" {
			t.Errorf("versions that the sessions saw through %s (-want +got):\n%s", proxy, diff)
		}
	}
}

// checkRolloutEnded returns an error unless the Canary has the phase and only Flagger's copy of the Deployment has pods.
func (c cluster) checkRolloutEnded(ctx context.Context, namespace, phase string) error {
	var canary struct{ Status struct{ Phase string } }
	if err := c.read(ctx, &canary, "/apis/flagger.app/v1beta1/namespaces", namespace, "canaries/store"); err != nil {
		return err
	}
	if canary.Status.Phase != phase {
		return fmt.Errorf("it is %q", canary.Status.Phase)
	}
	pods, err := owncluster.ListPods(ctx, c, namespace, "app=store")
	if err == nil && len(pods) > 0 {
		return fmt.Errorf("pod %s still exists", pods[0].Name)
	}
	return err
}

// session is a client of the store that keeps its cookies. It uses one proxy, because the proxies
// do not change a weight at the same instant.
type session struct {
	client visitor
	proxy  string
	// versions has the versions that responded, without consecutive duplicates.
	versions []string
}

func newSession(t *testing.T, client visitor, proxy string) *session {
	t.Helper()
	jar, err := cookiejar.New(nil)
	must(t, err)
	client.cookies = jar
	return &session{client: client, proxy: proxy}
}

// request sends a request and returns the version that responded. Only the broken version may fail it.
func (s *session) request(t *testing.T) string {
	t.Helper()
	response, err := s.client.get(t.Context(), s.proxy, storeHost)
	must(t, err)
	version := response.Header.Get("Version")
	if response.StatusCode != http.StatusOK && version != brokenVersion {
		t.Errorf("%s through %s: status %d from version %q", storeHost, s.proxy, response.StatusCode, version)
	}
	s.versions = slices.Compact(append(s.versions, version))
	return version
}
