package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// Namespaces that the manifests in test/bench/manifests create.
const (
	systemNamespace = "holdfast-system"
	idleNamespace   = "bench-idle"
	largeNamespace  = "bench-large"
	smallNamespace  = "bench-small"
	fleetNamespace  = "bench-fleet"
)

// cluster holds the clients and state of the benchmark cluster.
type cluster struct {
	settings
	config *rest.Config
	core   kubernetes.Interface
	stored versioned.Interface
	// ca is the PEM certificate that verifies the API server's serving certificate.
	ca []byte
	// filled is the set of namespaces whose checkpoints have been created.
	filled map[string]bool
	server *server
}

// connect creates clients from KUBECONFIG and installs the serving certificate that the API server
// needs to start. The demo cluster already has one.
func connect(ctx context.Context, s settings, demo bool) (*cluster, error) {
	path := os.Getenv("KUBECONFIG")
	if path == "" {
		return nil, errors.New("KUBECONFIG is not set; run make bench to start a cluster")
	}
	config, err := clientcmd.BuildConfigFromFlags("", path)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	// Disable client-side rate limiting. The benchmarks pace their own requests.
	config.QPS = -1
	config.UserAgent = "holdfast-bench"
	config.WarningHandler = rest.NoWarnings{} // the class annotation of every Ingress is deprecated
	c := &cluster{settings: s, config: config, filled: map[string]bool{}}
	c.core, err = kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating Kubernetes client: %w", err)
	}
	c.stored, err = versioned.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating Holdfast client: %w", err)
	}
	if demo {
		return c, nil
	}
	return c, c.installServingCert(ctx)
}

// verifyTimeout limits the initial verification of all checkpoints.
const verifyTimeout = 10 * time.Minute

// checkpointsIn returns the number of checkpoints that fill stores in a namespace.
func (c *cluster) checkpointsIn(namespace string) int {
	if namespace == fleetNamespace {
		return 1
	}
	return c.checkpoints
}

// waitVerified waits until every checkpoint in the namespace is verified. Measuring earlier would
// be misleading, because incomplete responses can be faster.
func (c *cluster) waitVerified(ctx context.Context, namespace string) error {
	p := progress{what: "verified checkpoints", total: c.checkpointsIn(namespace)}
	return owncluster.Poll(ctx, "verification in "+namespace, verifyTimeout, func(ctx context.Context) error {
		opts := metav1.ListOptions{FieldSelector: "status.verified=True"}
		list, err := c.stored.RetainedV1alpha1().RetainedCheckpoints(namespace).List(ctx, opts)
		if err != nil {
			return fmt.Errorf("listing verified checkpoints: %w", err)
		}
		p.update(len(list.Items))
		if found := len(list.Items); found != p.total {
			return fmt.Errorf("%d of %d checkpoints are verified", found, p.total)
		}
		return nil
	})
}

// prepareNamespace points the API server at a namespace, fills the namespace with checkpoints, and
// waits until they are verified.
func (c *cluster) prepareNamespace(ctx context.Context, namespace string, s shape) error {
	if err := c.serve(ctx, namespace); err != nil {
		return err
	}
	if err := c.fill(ctx, namespace, s); err != nil {
		return err
	}
	return c.waitVerified(ctx, namespace)
}
