//go:build integration

package outages

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file has the scenarios in which proxies serve ports 80 and 443 of the nodes. Each installs a
// fleet of its own, because the Pod Security Standard "restricted" forbids that.

// nodeFleet is a fleet with one proxy on each of the two workers. Its Helm release, namespace and
// IngressClass have the same name.
type nodeFleet struct {
	*scenario
	name string
	// sites has one site for HTTP and one for HTTPS.
	sites []*site
}

// A DaemonSet with hostPort serves ports 80 and 443 and survives a rollout.
func daemonSetWithHostPort(s *scenario) (repair func()) {
	f := s.installNodeFleet("host-port", `{kind: DaemonSet, hostPorts: {http: 80, https: 443}}`)
	f.expectFallbackCertificate()
	f.rollOutUnderTraffic("daemonset")
	return func() {}
}

// A Deployment with hostNetwork completes a rollout although no node is free, and keeps its
// internal listeners private.
func hostNetworkRollout(s *scenario) (repair func()) {
	f := s.installNodeFleet("host-network", `{hostNetwork: true, containerPorts: {http: 80, https: 443},
  podSecurityContext: {runAsNonRoot: false, runAsUser: 0}, containerSecurityContext: {capabilities: {add: [NET_BIND_SERVICE]}}}`)
	f.rollOutUnderTraffic("deployment")
	for _, proxy := range f.awaitProxies() {
		for _, port := range []string{"8405", agentMetricsPort} {
			if connection, err := net.DialTimeout("tcp", net.JoinHostPort(proxy.Status.HostIP, port), requestTimeout); err == nil {
				_ = connection.Close()
				s.t.Errorf("port %s of node %s accepts connections from other hosts", port, proxy.Spec.NodeName)
			}
		}
		sockets, err := owncluster.Output(exec.CommandContext(s.t.Context(), *nodeScript, "on", proxy.Spec.NodeName, "cat", "/proc/net/unix"))
		must(s.t, err)
		// Abstract sockets start with "@", and every process of the node can connect to them.
		if strings.Contains(sockets, " @holdfast") || !strings.Contains(sockets, " /var/lib/holdfast/run/handover.sock") {
			s.t.Errorf("node %s: want the handover socket only in the pod's volume, got:\n%s", proxy.Spec.NodeName, sockets)
		}
	}
	return func() {}
}

// installNodeFleet installs a fleet with the given proxy values, and waits until both workers serve
// its sites. The fleet is removed when the scenario ends.
func (s *scenario) installNodeFleet(name, proxyValues string) *nodeFleet {
	s.t.Helper()
	s.requireOwnNodes()
	f := &nodeFleet{scenario: s, name: name}
	applyManifests(s.t, object{"apiVersion": "v1", "kind": "Namespace", "metadata": object{"name": name}}.String())
	s.t.Cleanup(f.uninstall)

	// Use the images and pull secrets of the main release.
	pullSecrets, err := s.core.Secrets(fleetNamespace).List(s.t.Context(), metav1.ListOptions{FieldSelector: "type=" + string(corev1.SecretTypeDockerConfigJson)})
	must(s.t, err)
	for _, secret := range pullSecrets.Items {
		s.put(secrets, object{"apiVersion": "v1", "kind": "Secret", "type": secret.Type, "data": secret.Data, "metadata": object{"namespace": name, "name": secret.Name}}.String())
	}
	inherited, err := f.helm(systemNamespace, "get", "values", "holdfast", "--output=yaml")
	must(s.t, err)
	args := []string{"install", name, *chart, "--wait", "--timeout", setupLimit.String()}
	dir := s.t.TempDir()
	for i, values := range []string{inherited, "proxy: " + proxyValues, fmt.Sprintf(`{mode: full, namespaces: [%[1]s], ingress: {className: %[1]s},
  apiserver: {enabled: false}, controller: {replicaCount: 1}, logging: {format: json},
  proxy: {replicaCount: 2, preStopSleepSeconds: 8, terminationGracePeriodSeconds: 23}}`, name)} {
		file := filepath.Join(dir, fmt.Sprint(i, ".yaml"))
		must(s.t, os.WriteFile(file, []byte(values), 0o600))
		args = append(args, "--values", file)
	}
	_, err = f.helm(name, args...)
	must(s.t, err)

	f.sites = []*site{s.newSite(bystander, "plain"), s.newHTTPSSite(bystander, "secure")}
	for _, site := range f.sites {
		s.put(ingresses, strings.Replace(site.manifest(), `"ingressClassName":"holdfast"`, `"ingressClassName":"`+name+`"`, 1))
	}
	f.awaitProxies()
	// A worker that is being replaced by a reload can still accept a connection.
	time.Sleep(4 * trafficInterval)
	return f
}

// helm runs Helm in a namespace. It also works in cleanup functions.
func (f *nodeFleet) helm(namespace string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*setupLimit)
	defer cancel()
	return owncluster.Output(owncluster.Command(ctx, "helm", append(args, "--kube-context", *kubeContext, "--namespace", namespace)...))
}

// uninstall removes the fleet, and waits until the nodes' ports are free.
func (f *nodeFleet) uninstall() {
	if f.t.Failed() {
		logCluster(f.t)
		for _, selector := range []string{controllerSelector, proxySelector} {
			out, _ := kubectlCommand(context.Background(), "logs", "-n", f.name, "-l", selector, "--all-containers", "--tail=25").CombinedOutput()
			f.t.Logf("logs of %s:\n%s", selector, out)
		}
	}
	if _, err := f.helm(f.name, "uninstall", f.name, "--ignore-not-found"); err != nil {
		f.t.Error(err)
	}
	kubectl(f.t, "", "delete", "namespace", f.name)
}

// readyProxies returns the proxies whose nodes a load balancer would use.
func (f *nodeFleet) readyProxies(ctx context.Context) ([]corev1.Pod, error) {
	return owncluster.ListReadyPods(ctx, f.core, f.name, proxySelector)
}

// awaitProxies waits until two proxies serve all sites on the ports of their nodes.
func (f *nodeFleet) awaitProxies() (proxies []corev1.Pod) {
	f.t.Helper()
	owncluster.Eventually(f.t, "both workers serve ports 80 and 443", setupLimit, func(ctx context.Context) (err error) {
		if proxies, err = f.readyProxies(ctx); err != nil {
			return err
		}
		if len(proxies) != 2 {
			return fmt.Errorf("%d proxies are Ready", len(proxies))
		}
		return errors.Join(f.requestAll(ctx, proxies)...)
	})
	return proxies
}

// requestAll requests every site from the node of every proxy, and returns one result for each.
func (f *nodeFleet) requestAll(ctx context.Context, proxies []corev1.Pod) (results []error) {
	for _, proxy := range proxies {
		for _, site := range f.sites {
			err := f.request(ctx, proxy.Status.HostIP, site)
			if err != nil {
				err = fmt.Errorf("%s through node %s: %w", site.host(), proxy.Spec.NodeName, err)
			}
			results = append(results, err)
		}
	}
	return results
}

// request sends one request to the default port of the site's scheme.
func (f *nodeFleet) request(ctx context.Context, nodeIP string, site *site) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	scheme := "http"
	port := "80"
	if site.https {
		scheme = "https"
		port = "443"
	}
	transport := &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: f.client.roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(nodeIP, port))
		},
	}
	_, err := owncluster.GetOK(ctx, transport.RoundTrip, scheme+"://"+site.host()+"/", "")
	return err
}

// expectFallbackCertificate checks that a host without a certificate gets the issuer's.
func (f *nodeFleet) expectFallbackCertificate() {
	f.t.Helper()
	address := net.JoinHostPort(f.awaitProxies()[0].Status.HostIP, "443")
	f.await("an unknown host gets the fallback certificate", func(ctx context.Context) error {
		connection, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return checkFallbackCertificate(ctx, connection, "unknown.example")
	})
}

// rollOutUnderTraffic replaces both proxies. Like a load balancer, the client uses only the nodes
// that have a Ready proxy. There must always be one, and no request may fail.
func (f *nodeFleet) rollOutUnderTraffic(kind string) {
	f.t.Helper()
	old := f.awaitProxies()
	stop := inBackground(f.t, func(ctx context.Context) {
		wait.UntilWithContext(ctx, func(ctx context.Context) {
			// Finish the round, so that a canceled request does not count as failed.
			ctx = context.WithoutCancel(ctx)
			proxies, err := f.readyProxies(ctx)
			if err == nil && len(proxies) == 0 {
				err = errNoProxy
			}
			if err != nil {
				f.traffic.record(err)
			}
			for _, result := range f.requestAll(ctx, proxies) {
				f.traffic.record(result)
			}
		}, trafficInterval)
	})
	defer stop()

	began := time.Now()
	kubectl(f.t, "", "-n", f.name, "rollout", "restart", kind+"/"+proxyDeployment)
	kubectl(f.t, "", "-n", f.name, "rollout", "status", kind+"/"+proxyDeployment)
	for _, proxy := range f.awaitProxies() {
		if slices.ContainsFunc(old, func(o corev1.Pod) bool { return o.UID == proxy.UID }) {
			f.t.Errorf("%s was not replaced", proxy.Name)
		}
	}
	f.report("%.1f s for the rollout of both proxies", time.Since(began).Seconds())
}
