//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	haComponent = "../../../manifests/components/high-availability/"
	// recoveryLimit is how soon the EndpointSlice must name an active replica again after a deletion.
	// The aggregator may notice that later, because it retries with a backoff.
	recoveryLimit = 10 * time.Second
)

// TestHighAvailability_RecreatesLeaseAndEndpointSlice runs two API servers with only the RBAC
// permissions from the manifests. They must create their Lease and EndpointSlice at startup, and
// recreate them after a deletion.
func TestHighAvailability_RecreatesLeaseAndEndpointSlice(t *testing.T) {
	kube(t, "apply", "--server-side", "-f", "../../../manifests/base/apiserver/service.yaml", "-f", apiServiceFile, "-f", "../../../manifests/base/apiserver/rbac.yaml",
		"-f", haComponent+"rbac.yaml")
	kube(t, "apply", "--server-side", "-n", edge, "-f", "../../../manifests/base/served/rights.yaml", "-f", "../../../manifests/base/served/secret-rights.yaml")
	kube(t, "-n", system, "delete", "--ignore-not-found", "endpointslice", "holdfast-apiserver-process")
	kube(t, "-n", system, "patch", "service/holdfast-apiserver", "-p", `{"spec": {"ports": [{"port": 443, "name": "https"}]}}`)
	ca := certificates.NewAuthority(t, "replicas")
	replicas := map[string]*server{}
	for _, address := range []string{serverAddress, "10.244.77.8"} {
		replicas[address] = newServer(t, apiServerKubeconfig(t), ca, address,
			"--active-lease=holdfast-apiserver", "--active-service=holdfast-apiserver", "--active-namespace="+system)
		replicas[address].start()
	}
	t.Cleanup(func() {
		for _, s := range replicas {
			s.kill() // a running replica would recreate the objects deleted below
		}
		if _, err := tryKube(context.Background(), "-n", system, "delete", "--ignore-not-found", activeLease, activeSlice, "service/holdfast-apiserver"); err != nil {
			t.Error(err)
		}
		if _, err := tryKube(context.Background(), "delete", "-f", haComponent+"rbac.yaml"); err != nil {
			t.Error(err)
		}
	})
	replicas[serverAddress].setCABundle(ca.PEM)
	replicas[serverAddress].awaitServing()

	for _, deleted := range []string{activeLease, activeSlice} {
		kube(t, "-n", system, "delete", deleted)
		eventually(t, deleted+" is recreated", recoveryLimit, func(ctx context.Context) error {
			_, err := activeAddress(ctx, t)
			return err
		})
		replicas[serverAddress].awaitServing()
	}

	// If the active replica dies and the Lease is deleted too, the standby must still take over.
	dead, err := activeAddress(t.Context(), t)
	if err != nil {
		t.Fatal(err)
	}
	replicas[dead].kill()
	kube(t, "-n", system, "delete", "lease/holdfast-apiserver")
	eventually(t, "the other replica is active", recoveryLimit, func(ctx context.Context) error {
		if now, err := activeAddress(ctx, t); err != nil || now == dead {
			return fmt.Errorf("the active address is %q, error %w", now, err)
		}
		return nil
	})
	replicas[serverAddress].awaitServing()
}

// activeAddress returns the address in the EndpointSlice. It returns an error unless the Lease has
// a holder.
func activeAddress(ctx context.Context, t *testing.T) (string, error) {
	lease, err := core(t).CoordinationV1().Leases(system).Get(ctx, "holdfast-apiserver", metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	slice, err := core(t).DiscoveryV1().EndpointSlices(system).Get(ctx, "holdfast-apiserver-active", metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	if len(slice.Endpoints) != 1 || lease.Spec.HolderIdentity == nil {
		return "", fmt.Errorf("endpoints %v, Lease %v", slice.Endpoints, lease.Spec)
	}
	return slice.Endpoints[0].Addresses[0], nil
}

func listSucceeds(ctx context.Context, t *testing.T) error {
	got, err := aggregator(t, owncluster.Config(t)).get(ctx, checkpointsPath)
	if err == nil && got.code != http.StatusOK {
		err = fmt.Errorf("%d %s", got.code, got.body)
	}
	return err
}

// apiServerKubeconfig returns the path of a kubeconfig that impersonates the API server's
// ServiceAccount.
func apiServerKubeconfig(t *testing.T) string {
	t.Helper()
	config, err := clientcmd.LoadFromFile(os.Getenv("KUBECONFIG"))
	if err != nil {
		t.Fatal(err)
	}
	for _, user := range config.AuthInfos {
		user.Impersonate = "system:serviceaccount:" + system + ":holdfast-apiserver"
	}
	file := filepath.Join(t.TempDir(), "kubeconfig")
	if err := clientcmd.WriteToFile(*config, file); err != nil {
		t.Fatal(err)
	}
	return file
}
