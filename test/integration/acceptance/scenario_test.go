//go:build integration

package acceptance

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/mtls"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	templateName = "edge"
	hostX        = "x.example"
	firstRelease = "v1"
	// readyTimeout is the time within which ADR-0033 requires a new pod to become Ready.
	readyTimeout = 2 * time.Minute
	poll         = 50 * time.Millisecond
)

var strict = flag.Bool("strict", false, "set spec.recovery.strict in every template")

// strictMode is a patch that turns off the use of an earlier template.
const strictMode = `[{"op": "add", "path": "/spec/recovery", "value": {"strict": true}}]`

// scenario is a namespace with one template, two controllers and two proxies.
type scenario struct {
	t         *testing.T
	namespace string
	core      kubernetes.Interface
	haptic    versioned.Interface
	agents    *client.Client
	web       *http.Client
	pods      *podWatch
	source    *criticalSource
	template  *v1alpha1.HAProxyTemplateConfig
}

// newScenario installs the manifests in a new namespace. It returns once host X is served and the
// first checkpoint is promoted. The JSON patches are applied to the template before it is created.
func newScenario(t *testing.T, patches ...string) *scenario {
	t.Helper()
	s := &scenario{t: t, namespace: "acceptance-" + rand.String(6)}
	s.connect()
	s.createNamespace()
	s.issueCertificates()
	s.pods = watchPods(t, s.core, s.namespace)
	s.source = newCriticalSource(t)
	if *strict {
		patches = append([]string{strictMode}, patches...)
	}
	s.install(append([]string{s.source.patch()}, patches...))
	template, err := s.haptic.HapticV1alpha1().HAProxyTemplateConfigs(s.namespace).Get(t.Context(), templateName, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	s.template = template
	began := time.Now()
	s.await("two controllers are ready", func(context.Context) error { return s.pods.allReady(controllerName, 2) })
	s.awaitRelease(firstRelease, 2)
	s.settle()
	recordTiming(t, "installed → every proxy serves and the checkpoint is promoted", time.Since(began))
	return s
}

func (s *scenario) connect() {
	// This config has no client-side rate limit, which would slow down polling.
	config := owncluster.Config(s.t)
	s.core = kubernetes.NewForConfigOrDie(rest.CopyConfig(config))
	s.haptic = versioned.NewForConfigOrDie(config)
}

func (s *scenario) createNamespace() {
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.namespace}}
	if _, err := s.core.CoreV1().Namespaces().Create(s.t.Context(), namespace, metav1.CreateOptions{}); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if s.t.Failed() {
			s.dumpDiagnostics(ctx)
		}
		// Use a short grace period, so that terminating pods do not slow down the next test.
		grace := int64(1)
		quick := metav1.DeleteOptions{GracePeriodSeconds: &grace}
		if err := s.core.CoreV1().Namespaces().Delete(ctx, s.namespace, metav1.DeleteOptions{}); err != nil {
			s.t.Errorf("deleting the namespace: %v", err)
		}
		if err := s.core.CoreV1().Pods(s.namespace).DeleteCollection(ctx, quick, metav1.ListOptions{}); err != nil {
			s.t.Errorf("deleting the pods: %v", err)
		}
	})
}

// issueCertificates creates the certificates of the controller, the agents and host X. The test
// itself uses the controller's certificate to read the agents' state.
func (s *scenario) issueCertificates() {
	ca := agenttest.NewCA(s.t)
	certs := s.t.TempDir()
	for secret, role := range map[string]string{
		"holdfast-controller-identity": api.ControllerName, "holdfast-agent-identity": api.AgentName, "web-tls": hostX,
	} {
		dir := filepath.Join(certs, secret)
		ca.Issue(s.t, dir, role)
		stored := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: secret}, Data: map[string][]byte{}}
		for _, file := range []string{mtls.CertFile, mtls.KeyFile, mtls.CAFile} {
			content, err := os.ReadFile(filepath.Join(dir, file))
			if err != nil {
				s.t.Fatal(err)
			}
			stored.Data[file] = content
		}
		if _, err := s.core.CoreV1().Secrets(s.namespace).Create(s.t.Context(), stored, metav1.CreateOptions{}); err != nil {
			s.t.Fatal(err)
		}
		if secret == "web-tls" {
			s.web = webClient(stored.Data[mtls.CAFile])
		}
	}
	agents, err := client.New(filepath.Join(certs, "holdfast-controller-identity"))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(agents.Close)
	s.agents = agents
}

// webClient returns a client that expects host X's certificate at any address and opens a new
// connection for each request.
func webClient(ca []byte) *http.Client {
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(ca)
	return &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: trusted, ServerName: hostX}, DisableKeepAlives: true,
	}}
}

// install applies the overlay of testdata/fleet in this namespace.
func (s *scenario) install(patches []string) {
	base, err := filepath.Abs("testdata/fleet")
	if err != nil {
		s.t.Fatal(err)
	}
	overlay := s.t.TempDir()
	// kustomize does not accept absolute paths.
	base, err = filepath.Rel(overlay, base)
	if err != nil {
		s.t.Fatal(err)
	}
	text := fmt.Sprintf("apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\nnamespace: %s\nresources: [%q]\n", s.namespace, base)
	for i, patch := range patches {
		if i == 0 {
			text += "patches:\n"
		}
		text += fmt.Sprintf("- target: {kind: HAProxyTemplateConfig}\n  patch: %q\n", patch)
	}
	if err := os.WriteFile(filepath.Join(overlay, "kustomization.yaml"), []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	out, err := exec.CommandContext(s.t.Context(), "kubectl", "apply", "--server-side", "-k", overlay).CombinedOutput()
	if err != nil {
		s.t.Fatalf("applying the manifests: %v: %s", err, out)
	}
}

// await polls until check returns nil. On timeout it fails the test with the last error.
func (s *scenario) await(what string, check func(ctx context.Context) error) time.Duration {
	s.t.Helper()
	return owncluster.Eventually(s.t, what, readyTimeout, check)
}
