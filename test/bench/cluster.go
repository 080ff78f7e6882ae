package main

import (
	"errors"
	"fmt"
	"os"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
)

const systemNamespace = "holdfast-system"

// cluster holds the clients and state of the benchmark cluster.
type cluster struct {
	settings
	config *rest.Config
	core   kubernetes.Interface
	stored versioned.Interface
	// ca is the PEM certificate that verifies the API server's serving certificate.
	ca     []byte
	server *server
}

// connect creates clients from KUBECONFIG.
func connect(s settings) (*cluster, error) {
	path := os.Getenv("KUBECONFIG")
	if path == "" {
		return nil, errors.New("KUBECONFIG is not set; run hack/bench/bench.sh, which starts a cluster")
	}
	config, err := clientcmd.BuildConfigFromFlags("", path)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	// Disable client-side rate limiting. The benchmarks pace their own requests.
	config.QPS = -1
	config.UserAgent = "holdfast-bench"
	config.WarningHandler = rest.NoWarnings{} // the class annotation of every Ingress is deprecated
	c := &cluster{settings: s, config: config}
	c.core, err = kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating Kubernetes client: %w", err)
	}
	c.stored, err = versioned.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating Holdfast client: %w", err)
	}
	return c, nil
}
