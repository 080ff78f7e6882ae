//go:build integration

package conformance

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

const (
	namespace = "conformance"
	// The fixed address and port are free, because the test has its own network namespace.
	address    = "127.0.0.1"
	port       = "16443"
	readyLimit = 2 * time.Minute
	// valueLabel is the label that the script changes and selects by.
	valueLabel = "value"
)

// subject is an API resource that the script runs against.
type subject struct {
	name, group, resource, kind string
	host                        string
	client                      *http.Client
	// write creates or updates an object, and remove deletes it. Both return once the change is
	// visible through the resource.
	write  func(ctx context.Context, name, value string) error
	remove func(ctx context.Context, name string) error
	// hashesNames is true if objects are served under checkpoint.ViewName of their name.
	hashesNames bool
}

func (s *subject) root() string { return "/apis/" + s.group }

func (s *subject) path() string {
	return s.root() + "/namespaces/" + namespace + "/" + s.resource
}

// builtinSubject returns the subject for kube-apiserver's Leases.
func builtinSubject(t *testing.T, config *rest.Config) *subject {
	t.Helper()
	core := kubernetes.NewForConfigOrDie(config)
	leases := core.CoordinationV1().Leases(namespace)
	// Reads that accept an old resourceVersion are served from a cache, which lags behind writes.
	awaitCached := func(ctx context.Context, name, value string) error {
		return eventually(ctx, func(ctx context.Context) bool {
			cached, err := leases.Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
			return apierrors.IsNotFound(err) && value == "" || err == nil && cached.Labels[valueLabel] == value
		})
	}
	return &subject{
		name: "built-in", group: "coordination.k8s.io/v1", resource: "leases", kind: "Lease",
		host: config.Host, client: httpClient(t, config),
		write: func(ctx context.Context, name, value string) error {
			found, err := leases.Get(ctx, name, metav1.GetOptions{})
			switch {
			case apierrors.IsNotFound(err):
				_, err = leases.Create(ctx, &coordinationv1.Lease{ObjectMeta: objectMeta(name, value)}, metav1.CreateOptions{})
			case err == nil:
				found.Labels[valueLabel] = value
				_, err = leases.Update(ctx, found, metav1.UpdateOptions{})
			}
			if err != nil {
				return err
			}
			return awaitCached(ctx, name, value)
		},
		remove: func(ctx context.Context, name string) error {
			if err := leases.Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
				return err
			}
			return awaitCached(ctx, name, "")
		},
	}
}

func objectMeta(name, value string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: map[string]string{valueLabel: value}}
}

func httpClient(t *testing.T, config *rest.Config) *http.Client {
	t.Helper()
	config = rest.CopyConfig(config)
	config.DisableCompression = true
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// holdfastSubject starts our server and returns the subject for its RetainedCheckpoints. They are
// read-only, so write and remove change the underlying HAProxyCfgs.
func holdfastSubject(t *testing.T, config *rest.Config) *subject {
	t.Helper()
	startServer(t)
	direct := rest.CopyConfig(config)
	direct.Host = "https://" + address + ":" + port
	direct.Insecure = true
	direct.CAData = nil
	direct.CAFile = ""
	s := &subject{
		name: "ours", group: "retained.haproxy-haptic.org/v1alpha1", resource: "retainedcheckpoints", kind: "RetainedCheckpoint",
		host: direct.Host, client: httpClient(t, direct), hashesNames: true,
	}
	stored := versioned.NewForConfigOrDie(config).HapticV1alpha1().HAProxyCfgs(namespace)
	views := versioned.NewForConfigOrDie(direct).RetainedV1alpha1().RetainedCheckpoints(namespace)
	s.write = func(ctx context.Context, name, value string) error {
		found, err := stored.Get(ctx, name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			cfg := &v1alpha1.HAProxyCfg{
				ObjectMeta: objectMeta(name, value),
				Spec:       v1alpha1.HAProxyCfgSpec{Path: "haproxy.cfg", Content: "global\n", Checksum: "0123456789abcdef"},
			}
			cfg.Labels[v1alpha1.LabelRetainedFor] = "no-template"
			_, err = stored.Create(ctx, cfg, metav1.CreateOptions{})
		case err == nil:
			found.Labels[valueLabel] = value
			_, err = stored.Update(ctx, found, metav1.UpdateOptions{})
		}
		if err != nil {
			return err
		}
		return eventually(ctx, func(ctx context.Context) bool {
			v, err := views.Get(ctx, checkpoint.ViewName(name), metav1.GetOptions{})
			return err == nil && v.Labels[valueLabel] == value
		})
	}
	s.remove = func(ctx context.Context, name string) error {
		if err := stored.Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
			return err
		}
		return eventually(ctx, func(ctx context.Context) bool {
			_, err := views.Get(ctx, checkpoint.ViewName(name), metav1.GetOptions{})
			return apierrors.IsNotFound(err)
		})
	}
	// Readiness is not enough. Requests that bypass the aggregator are authenticated with the
	// cluster's client CA, which k8s.io/apiserver loads shortly after it reports ready. Only the
	// aggregator's CA is loaded before.
	if err := eventually(t.Context(), func(ctx context.Context) bool {
		ready, err := s.do(ctx, http.MethodGet, "/readyz", "", nil)
		if err != nil || ready.code != http.StatusOK {
			return false
		}
		known, err := s.do(ctx, http.MethodGet, s.root(), "", nil)
		return err == nil && known.code != http.StatusUnauthorized
	}); err != nil {
		t.Fatalf("our server is not ready: %v", err)
	}
	return s
}

// ingressSubject returns the subject for the ServedRoutes of the server of checkpoints. An Ingress without a class
// has a view even if there is no fleet.
func ingressSubject(t *testing.T, config *rest.Config, checkpoints *subject) *subject {
	t.Helper()
	s := &subject{name: "ours", group: checkpoints.group, resource: "servedroutes", kind: "ServedRoute", host: checkpoints.host, client: checkpoints.client}
	await := func(ctx context.Context, path string, code int) error {
		return eventually(ctx, func(ctx context.Context) bool {
			result, err := s.do(ctx, http.MethodGet, s.path()+path, "", nil)
			return err == nil && result.code == code
		})
	}
	ingresses := kubernetes.NewForConfigOrDie(config).NetworkingV1().Ingresses(namespace)
	s.write = func(ctx context.Context, name, value string) error {
		ingress := &networkingv1.Ingress{ObjectMeta: objectMeta(name, value), Spec: networkingv1.IngressSpec{Rules: []networkingv1.IngressRule{{Host: "example.com"}}}}
		_, err := ingresses.Create(ctx, ingress, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			_, err = ingresses.Update(ctx, ingress, metav1.UpdateOptions{})
		}
		if err != nil {
			return err
		}
		return await(ctx, "/"+name, http.StatusOK) // a get never returns an earlier revision
	}
	s.remove = func(ctx context.Context, name string) error {
		if err := ingresses.Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
			return err
		}
		return await(ctx, "/"+name, http.StatusNotFound)
	}
	if err := await(t.Context(), "", http.StatusOK); err != nil {
		t.Fatal(err)
	}
	return s
}

// startServer runs holdfast-apiserver until the test ends.
func startServer(t *testing.T) {
	t.Helper()
	cmd := exec.Command(owncluster.Binary("holdfast-apiserver"),
		"--kubeconfig="+os.Getenv("KUBECONFIG"), "--bind-address="+address, "--secure-port="+port,
		"--namespaces="+namespace, "--route-fleets="+namespace, "--shutdown-delay-duration=0s")
	var log bytes.Buffer
	cmd.Stdout = &log
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		err := cmd.Wait()
		if err != nil || t.Failed() {
			t.Logf("our server exited with %v; its log:\n%.4000s", err, log.String())
		}
	})
}

// eventually polls until the condition holds.
func eventually(ctx context.Context, holds func(ctx context.Context) bool) error {
	return owncluster.Poll(ctx, "waiting for the server", readyLimit, func(ctx context.Context) error {
		return polling.Expect(holds(ctx), "the condition is not met yet")
	})
}

// httpResult is a complete HTTP response.
type httpResult struct {
	code        int
	contentType string
	body        []byte
}

// The script names its objects with single letters. These patterns match such a name in a request,
// and the name of its view in a response.
var (
	nameInRequest  = regexp.MustCompile(`(retainedcheckpoints/|metadata\.name(%21)?%3D)[a-z]\b`)
	nameInResponse = regexp.MustCompile(`"([a-z])-[0-9a-f]{16}"`)
)

func (s *subject) do(ctx context.Context, method, path, accept string, body []byte) (httpResult, error) {
	if s.hashesNames {
		path = nameInRequest.ReplaceAllStringFunc(path, func(match string) string {
			return match[:len(match)-1] + checkpoint.ViewName(match[len(match)-1:])
		})
	}
	request, err := http.NewRequestWithContext(ctx, method, s.host+path, bytes.NewReader(body))
	if err != nil {
		return httpResult{}, err
	}
	if accept != "" {
		request.Header.Set("Accept", accept)
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := s.client.Do(request)
	if err != nil {
		return httpResult{}, err
	}
	defer response.Body.Close()
	read, err := io.ReadAll(response.Body)
	if s.hashesNames {
		read = nameInResponse.ReplaceAll(read, []byte(`"$1"`))
	}
	return httpResult{response.StatusCode, response.Header.Get("Content-Type"), read}, err
}
