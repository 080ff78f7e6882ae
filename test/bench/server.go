package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	deployment     = "holdfast-apiserver"
	podSelector    = "app.kubernetes.io/name=holdfast-apiserver"
	namespacesFlag = "--namespaces="
	serverPort     = 10250
	// startTimeout limits the startup of the API server.
	startTimeout = verifyTimeout
)

// server is a direct connection to one API server pod, bypassing the aggregator.
type server struct {
	pod, namespace string
	base           string
	client         *http.Client
}

// serve makes the API server serve the namespace. It restarts the server unless it already does.
func (c *cluster) serve(ctx context.Context, namespace string) error {
	if c.server != nil && c.server.namespace == namespace {
		return nil
	}
	return c.restart(ctx, namespace)
}

// restart gracefully replaces the API server with one that serves the namespace.
func (c *cluster) restart(ctx context.Context, namespace string) error {
	started := time.Now()
	deployments := c.core.AppsV1().Deployments(systemNamespace)
	var want *appsv1.Deployment
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		d, err := deployments.Get(ctx, deployment, metav1.GetOptions{})
		if err != nil {
			return err
		}
		pod := &d.Spec.Template
		args := pod.Spec.Containers[0].Args
		pod.Spec.Containers[0].Args = append(slices.DeleteFunc(args, func(arg string) bool {
			return strings.HasPrefix(arg, namespacesFlag)
		}), namespacesFlag+namespace)
		// Force a rollout even if the namespace is unchanged.
		pod.Annotations = map[string]string{"bench/started": started.Format(time.RFC3339Nano)}
		want, err = deployments.Update(ctx, d, metav1.UpdateOptions{})
		return err
	})
	if err != nil {
		return fmt.Errorf("pointing the API server to %s: %w", namespace, err)
	}
	return c.waitForNewServer(ctx, namespace, want.Generation, started)
}

// kill force-deletes the API server pod and waits for its replacement.
func (c *cluster) kill(ctx context.Context, namespace string) error {
	started := time.Now()
	err := c.core.CoreV1().Pods(systemNamespace).Delete(ctx, c.server.pod, *metav1.NewDeleteOptions(0))
	if err != nil {
		return fmt.Errorf("killing the API server: %w", err)
	}
	return c.waitForNewServer(ctx, namespace, 0, started)
}

// waitForNewServer waits until a new API server pod serves the namespace.
func (c *cluster) waitForNewServer(ctx context.Context, namespace string, generation int64, started time.Time) error {
	before := ""
	if c.server != nil {
		before = c.server.pod
	}
	err := owncluster.Poll(ctx, "API server for "+namespace, startTimeout, func(ctx context.Context) error {
		d, err := c.core.AppsV1().Deployments(systemNamespace).Get(ctx, deployment, metav1.GetOptions{})
		if err != nil {
			return err
		}
		s := d.Status
		if s.ObservedGeneration < generation || s.UpdatedReplicas != 1 || s.AvailableReplicas != 1 || s.Replicas != 1 {
			return errors.New("API server pod is not ready")
		}
		found, err := c.findServer(ctx, before, namespace)
		if err != nil {
			return err
		}
		if _, err = c.stored.RetainedV1alpha1().RetainedCheckpoints(namespace).List(ctx, metav1.ListOptions{}); err == nil {
			c.server = found
		}
		return err
	})
	if err != nil {
		return err
	}
	logf("  API server serves %s, %.1f s after the change", namespace, time.Since(started).Seconds())
	return nil
}

func (c *cluster) findServer(ctx context.Context, before, namespace string) (*server, error) {
	pods, err := c.core.CoreV1().Pods(systemNamespace).List(ctx, metav1.ListOptions{LabelSelector: podSelector})
	if err != nil {
		return nil, err
	}
	pods.Items = slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool { return p.Status.PodIP == "" || p.Name == before })
	if len(pods.Items) != 1 {
		return nil, fmt.Errorf("found %d new API server pods with an IP address, want 1", len(pods.Items))
	}
	s := &server{
		pod: pods.Items[0].Name, namespace: namespace,
		base: fmt.Sprintf("https://%s:%d", pods.Items[0].Status.PodIP, serverPort),
	}
	s.client, err = rest.HTTPClientFor(c.serverConfig())
	return s, err
}

// serverConfig returns the configuration for a direct connection to an API server pod.
func (c *cluster) serverConfig() *rest.Config {
	config := rest.CopyConfig(c.config)
	config.CAData = c.ca
	config.ServerName = serverName
	return config
}

// get sends a GET request and returns the response body. The caller must close it.
func (s *server) get(ctx context.Context, path string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.base+path, nil)
	if err != nil {
		return nil, fmt.Errorf("GET %s: %w", path, err)
	}
	response, err := s.client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("GET %s: %w", path, err)
	}
	if response.StatusCode != http.StatusOK {
		_ = response.Body.Close()
		return nil, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return response.Body, nil
}

// usage is the memory usage from the API server's metrics, in bytes.
type usage struct {
	resident float64
	// heap is the live heap after the last garbage collection.
	heap float64
}

func (s *server) usage(ctx context.Context) (usage, error) {
	values, err := s.metrics(ctx, "process_resident_memory_bytes", "go_gc_heap_live_bytes")
	if err != nil {
		return usage{}, err
	}
	return usage{resident: values[0], heap: values[1]}, nil
}

// metrics returns the values of metrics that have no labels. It returns an error if one of them is
// absent or zero.
func (s *server) metrics(ctx context.Context, names ...string) ([]float64, error) {
	body, err := s.get(ctx, "/metrics")
	if err != nil {
		return nil, err
	}
	defer body.Close()
	values := make([]float64, len(names))
	lines := bufio.NewScanner(body)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if i := slices.Index(names, name); i >= 0 {
			values[i], err = strconv.ParseFloat(value, 64)
			if err != nil {
				return nil, fmt.Errorf("reading metric %s: %w", name, err)
			}
		}
	}
	if i := slices.Index(values, 0); i >= 0 {
		return nil, errors.Join(fmt.Errorf("the API server's metric %s has no value", names[i]), lines.Err())
	}
	return values, lines.Err()
}

// profile fetches a pprof profile, and saves it if -profiles is set. Fetching the heap profile
// with gc=1 also forces a garbage collection.
func (c *cluster) profile(ctx context.Context, query, name string) error {
	body, err := c.server.get(ctx, "/debug/pprof/"+query)
	if err != nil {
		return err
	}
	defer body.Close()
	sink := io.Discard
	if c.profiles != "" {
		file, err := os.Create(filepath.Join(c.profiles, name+".pprof"))
		if err != nil {
			return fmt.Errorf("saving a profile: %w", err)
		}
		defer file.Close()
		sink = file
	}
	if _, err := io.Copy(sink, body); err != nil {
		return fmt.Errorf("reading a profile: %w", err)
	}
	return nil
}
