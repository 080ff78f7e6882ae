package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	deployment     = "holdfast-apiserver"
	podSelector    = "app.kubernetes.io/name=holdfast-apiserver"
	namespacesFlag = "--namespaces="
	serverPort     = 10250
	// startTimeout limits the startup of the API server.
	startTimeout = 10 * time.Minute
)

// server is a direct connection to one API server pod, bypassing the aggregator.
type server struct {
	pod, base string
	transport http.RoundTripper
}

// kill force-deletes the API server pod and waits for its replacement.
func (c *cluster) kill(ctx context.Context, namespace string) error {
	started := time.Now()
	err := c.core.CoreV1().Pods(systemNamespace).Delete(ctx, c.server.pod, *metav1.NewDeleteOptions(0))
	if err != nil {
		return fmt.Errorf("killing the API server: %w", err)
	}
	return c.waitForNewServer(ctx, namespace, started)
}

// waitForNewServer waits until a new API server pod serves the namespace.
func (c *cluster) waitForNewServer(ctx context.Context, namespace string, started time.Time) error {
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
		if s.UpdatedReplicas != 1 || s.AvailableReplicas != 1 || s.Replicas != 1 {
			return errors.New("API server pod is not ready")
		}
		found, err := c.findServer(ctx, before)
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

func (c *cluster) findServer(ctx context.Context, before string) (*server, error) {
	pods, err := owncluster.ListPods(ctx, c.core.CoreV1(), systemNamespace, podSelector)
	if err != nil {
		return nil, err
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return p.Status.PodIP == "" || p.Name == before })
	if len(pods) != 1 {
		return nil, fmt.Errorf("found %d new API server pods with an IP address, want 1", len(pods))
	}
	s := &server{pod: pods[0].Name, base: fmt.Sprintf("https://%s:%d", pods[0].Status.PodIP, serverPort)}
	s.transport, err = rest.TransportFor(c.serverConfig())
	return s, err
}

// serverConfig returns the configuration for a direct connection to an API server pod.
func (c *cluster) serverConfig() *rest.Config {
	config := rest.CopyConfig(c.config)
	config.CAData = c.ca
	config.ServerName = serverName
	return config
}

// profile saves a pprof profile of the API server in the directory that -profiles names.
func (c *cluster) profile(ctx context.Context, query, name string) error {
	profile, err := owncluster.GetOK(ctx, c.server.transport.RoundTrip, c.server.base+"/debug/pprof/"+query, "")
	if err != nil {
		return fmt.Errorf("reading a profile: %w", err)
	}
	return os.WriteFile(filepath.Join(c.profiles, name+".pprof"), []byte(profile), 0o600)
}
