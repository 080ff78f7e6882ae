package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// Names of the compared products.
const (
	holdfast         = "Holdfast"
	traefik          = "Traefik"
	minimalHAProxy   = "minimal HAProxy"
	withoutAnnotated = "Holdfast without those routes"
)

// product is an ingress controller or a proxy. It serves HTTP on port 8080 and HTTPS on port 8443.
type product struct {
	name string
	// processes has the name prefixes of all processes whose CPU time counts.
	processes []string
	// controller is the name of the process whose memory counts, together with its children.
	controller string
	// start starts the product with one proxy, and returns the proxy's IP address. It need not serve
	// yet. The caller must call stop unless start fails.
	start func(ctx context.Context) (ip string, stop func() error, err error)
}

func (c *cluster) holdfast() product {
	// The kernel truncates process names to 15 bytes.
	return product{name: holdfast, processes: []string{"holdfast-", "haproxy"}, controller: "holdfast-contro",
		start: func(ctx context.Context) (string, func() error, error) {
			if _, err := c.scale(ctx, "holdfast-controller", "holdfast-controller", 1); err != nil {
				return "", nil, err
			}
			proxies, err := c.scaleProxies(ctx, 1)
			if err != nil {
				return "", nil, err
			}
			return proxies[0].Status.PodIP, func() error {
				if _, err := c.scale(ctx, "holdfast-controller", "holdfast-controller", 0); err != nil {
					return err
				}
				_, err := c.scaleProxies(ctx, 0)
				return err
			}, nil
		}}
}

func (c *cluster) scaleProxies(ctx context.Context, replicas int) ([]corev1.Pod, error) {
	return c.scale(ctx, "proxy", "holdfast-proxy", replicas)
}

// scale scales a Deployment of the fleet, and waits until exactly that many pods exist and are
// Ready. app is the value of their app.kubernetes.io/name label.
func (c *cluster) scale(ctx context.Context, deployment, app string, replicas int) (pods []corev1.Pod, err error) {
	scale := &autoscalingv1.Scale{ObjectMeta: metav1.ObjectMeta{Name: deployment}, Spec: autoscalingv1.ScaleSpec{Replicas: int32(replicas)}}
	if _, err := c.core.AppsV1().Deployments("edge").UpdateScale(ctx, deployment, scale, metav1.UpdateOptions{}); err != nil {
		return nil, fmt.Errorf("scaling %s: %w", deployment, err)
	}
	ready := func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue }
	notReady := func(p corev1.Pod) bool { return !slices.ContainsFunc(p.Status.Conditions, ready) }
	err = owncluster.Poll(ctx, "scaling "+deployment, peerTimeout, func(ctx context.Context) error {
		list, err := c.core.CoreV1().Pods("edge").List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=" + app})
		if err != nil {
			return err
		}
		if pods = list.Items; len(pods) != replicas || slices.ContainsFunc(pods, notReady) {
			return fmt.Errorf("found %d pods, want %d that are all Ready", len(pods), replicas)
		}
		return nil
	})
	return pods, err
}

// localProduct is a single process that listens on the loopback address.
func localProduct(name, program string, args ...string) product {
	return product{name: name, processes: []string{program}, controller: program,
		start: func(ctx context.Context) (string, func() error, error) {
			cmd := exec.CommandContext(ctx, program, args...)
			cmd.Stdout = os.Stderr
			cmd.Stderr = os.Stderr
			if err := cmd.Start(); err != nil {
				return "", nil, fmt.Errorf("starting %s: %w", name, err)
			}
			return "127.0.0.1", func() error {
				err := cmd.Process.Kill()
				_ = cmd.Wait() // reports the signal
				return err
			}, nil
		}}
}

// newTraefik returns Traefik with its default settings, except that it sends no requests to its
// vendor.
func newTraefik() product {
	return localProduct(traefik, "traefik", "--global.checknewversion=false", "--global.sendanonymoususage=false",
		"--entrypoints.web.address=127.0.0.1:8080", "--entrypoints.websecure.address=127.0.0.1:8443", "--entrypoints.websecure.http.tls=true",
		"--providers.kubernetesingress.ingressclass=holdfast")
}
