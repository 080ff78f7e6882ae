//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// system and edge are the namespaces that manifests/ uses.
	system, edge    = "holdfast-system", "edge"
	apiService      = "v1alpha1.retained.haproxy-haptic.org"
	group           = "retained.haproxy-haptic.org"
	groupPath       = "/apis/" + group + "/v1alpha1"
	checkpointsPath = groupPath + "/namespaces/" + edge + "/retainedcheckpoints"

	// settleTimeout limits how long a test waits for the cluster to converge. The aggregator
	// retries an availability check after up to 30 seconds, and informers and the namespace
	// controller then retry after up to a minute.
	settleTimeout = 3 * time.Minute
	// openAPITimeout limits the wait for the aggregator to serve our OpenAPI documents. It retries a
	// failed download only after one minute, and doubles that delay after each further failure.
	openAPITimeout = 4 * time.Minute
)

func core(t *testing.T) kubernetes.Interface {
	t.Helper()
	return kubernetes.NewForConfigOrDie(owncluster.Config(t))
}

// impersonate returns a copy of config for an authenticated user who has no RBAC permissions.
func impersonate(config *rest.Config, user string) *rest.Config {
	config = rest.CopyConfig(config)
	config.Impersonate = rest.ImpersonationConfig{UserName: user, Groups: []string{"system:authenticated"}}
	return config
}

func tryKube(ctx context.Context, args ...string) (string, error) {
	return owncluster.Output(owncluster.Command(ctx, "kubectl", args...))
}

var (
	kube       = owncluster.Kubectl
	eventually = owncluster.Eventually
)

// available returns a check that passes when the APIService's Available condition has the given
// status.
func available(t *testing.T, want string) func(ctx context.Context) error {
	t.Helper()
	client := dynamic.NewForConfigOrDie(owncluster.Config(t)).Resource(schema.GroupVersionResource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"})
	return func(ctx context.Context) error {
		found, err := client.Get(ctx, apiService, metav1.GetOptions{})
		if err != nil {
			return err
		}
		conditions, _, err := unstructured.NestedSlice(found.Object, "status", "conditions")
		for _, item := range conditions {
			if c, ok := item.(map[string]any); ok && c["type"] == "Available" && c["status"] == want {
				return nil
			}
		}
		return fmt.Errorf("want Available %s, have %v, error %v", want, conditions, err)
	}
}

// namespaceGone returns a check that passes once the namespace no longer exists.
func namespaceGone(t *testing.T, namespace string) func(ctx context.Context) error {
	t.Helper()
	namespaces := core(t).CoreV1().Namespaces()
	return func(ctx context.Context) error {
		found, err := namespaces.Get(ctx, namespace, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		if err == nil {
			err = fmt.Errorf("the namespace is %s: %v", found.Status.Phase, found.Status.Conditions)
		}
		return err
	}
}

// client sends GET requests to one server.
type client struct {
	*http.Client
	host string
}

// aggregator returns a client for kube-apiserver.
func aggregator(t *testing.T, config *rest.Config) client {
	t.Helper()
	found, err := rest.HTTPClientFor(config)
	if err != nil {
		t.Fatal(err)
	}
	return client{found, config.Host}
}

func (c client) get(ctx context.Context, path string) (owncluster.Response, error) {
	return owncluster.Get(ctx, c.Do, c.host+path, "")
}
