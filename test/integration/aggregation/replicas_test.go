//go:build integration

package aggregation

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	haComponent = "../../../manifests/components/high-availability/"
	// recoveryLimit is how soon the EndpointSlice must name an active replica again after a deletion.
	// The aggregator may notice that later, because it retries with a backoff.
	recoveryLimit = 10 * time.Second
	// takeoverLimit is the same after a crash. It includes the Lease's 15 seconds and slow writes.
	takeoverLimit = 30 * time.Second
)

// TestHighAvailability_RecreatesLeaseAndEndpointSlice runs two API servers with only the RBAC
// permissions from the manifests. They must create their Lease and EndpointSlice at startup, and
// recreate them after a deletion.
func TestHighAvailability_RecreatesLeaseAndEndpointSlice(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	replicas := startReplicas(t)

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
	awaitSuccessor(t, dead)
	replicas[serverAddress].awaitServing()
}

// An unavailable aggregated API blocks the deletion of namespaces. See open-policy-agent/gatekeeper#2363.
func TestHighAvailability_SurvivesSlowLeaseWrites(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	replicas := startReplicas(t)
	delayLeaseWrites(t, 2*time.Second)
	stopping, err := activeAddress(t.Context(), t)
	if err != nil {
		t.Fatal(err)
	}

	// 1. A planned restart fails no request.
	replicas[stopping].signal(syscall.SIGTERM)
	eventually(t, "the active replica has stopped", settleTimeout, func(ctx context.Context) error {
		if err := listSucceeds(ctx, t); err != nil {
			t.Errorf("a request failed during the handover: %v", err)
		}
		if replicas[stopping].running() {
			return errors.New("it is still running")
		}
		return nil
	})
	crashing := awaitSuccessor(t, stopping)
	replicas[stopping].start()

	// 2. The API returns after a crash.
	replicas[crashing].kill()
	awaitSuccessor(t, crashing)
	replicas[stopping].awaitServing()
	checkNamespaceDeletion(t)
}

// delayLeaseWrites installs a webhook that delays the updates of the API server's Lease. It returns
// when the webhook has received one.
func delayLeaseWrites(t *testing.T, delay time.Duration) {
	t.Helper()
	var called atomic.Bool
	webhook := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		called.Store(true)
		time.Sleep(delay)
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		_ = json.NewEncoder(w).Encode(review) // the client may have given up
	}))
	t.Cleanup(webhook.Close)

	bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: webhook.Certificate().Raw})
	applyForTest(t, fmt.Sprintf(`apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: slow-leases}
webhooks:
- name: slow-leases.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {url: %q, caBundle: %s}
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %s}}
  rules: [{apiGroups: [coordination.k8s.io], apiVersions: [v1], resources: [leases], operations: [CREATE, UPDATE]}]
`, webhook.URL, base64.StdEncoding.EncodeToString(bundle), system))
	eventually(t, "the webhook is in effect", settleTimeout, func(context.Context) error {
		if !called.Load() {
			return errors.New("it has received no request")
		}
		return nil
	})
}

// startReplicas runs two API servers until the test ends, and returns them by address.
func startReplicas(t *testing.T) map[string]*server {
	t.Helper()
	kube(t, "apply", "--server-side", "-f", "../../../manifests/base/apiserver/service.yaml", "-f", apiServiceFile, "-f", "../../../manifests/base/apiserver/rbac.yaml",
		"-f", haComponent+"rbac.yaml")
	kube(t, "apply", "--server-side", "-n", edge, "-f", "../../../manifests/base/served/rights.yaml", "-f", "../../../manifests/base/served/secret-rights.yaml")
	kube(t, "-n", system, "delete", "--ignore-not-found", "endpointslice", "holdfast-apiserver-process")
	kube(t, "-n", system, "patch", "service/holdfast-apiserver", "-p", `{"spec": {"ports": [{"port": 443, "name": "https"}]}}`)
	ca := certificates.NewAuthority(t, "replicas")
	replicas := map[string]*server{}
	for _, address := range []string{serverAddress, "10.244.77.8"} {
		replicas[address] = newServer(t, apiServerKubeconfig(t), ca, address,
			"--active-lease=holdfast-apiserver", "--active-service=holdfast-apiserver", "--active-namespace="+system, "--shutdown-delay-duration=3s")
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
	return replicas
}

// awaitSuccessor waits until a replica at another address is active, and returns that address.
func awaitSuccessor(t *testing.T, former string) (successor string) {
	t.Helper()
	eventually(t, "the other replica is active", takeoverLimit, func(ctx context.Context) (err error) {
		successor, err = activeAddress(ctx, t)
		if err == nil && successor == former {
			return fmt.Errorf("the active address is still %s", former)
		}
		return err
	})
	return successor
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
	if err == nil && got.Status != http.StatusOK {
		err = fmt.Errorf("%d %s", got.Status, got.Body)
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
