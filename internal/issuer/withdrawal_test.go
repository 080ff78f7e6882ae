package issuer

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes/fake"
)

// fakeAggregator stores the APIService, and reports it as Available while reachable is true.
type fakeAggregator struct {
	dynamic.ResourceInterface
	start time.Time
	// deleteErr is returned by Delete, after the deletion has taken effect.
	deleteErr error

	mu        sync.Mutex
	reachable bool
	stored    *unstructured.Unstructured
	history   []string
}

func (a *fakeAggregator) Get(_ context.Context, name string, _ metav1.GetOptions, _ ...string) (*unstructured.Unstructured, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stored == nil {
		return nil, apierrors.NewNotFound(apiServices.GroupResource(), name)
	}
	condition := map[string]any{"type": "Available", "status": "False", "reason": "FailedDiscoveryCheck", "message": "i/o timeout"}
	if a.reachable {
		condition = map[string]any{"type": "Available", "status": "True"}
	}
	found := a.stored.DeepCopy()
	found.Object["status"] = map[string]any{"conditions": []any{condition}}
	return found, nil
}

func (a *fakeAggregator) Apply(_ context.Context, _ string, given *unstructured.Unstructured, _ metav1.ApplyOptions, _ ...string) (*unstructured.Unstructured, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := given.DeepCopy()
	unstructured.RemoveNestedField(next.Object, "spec", "insecureSkipTLSVerify") // false is not stored
	if a.stored == nil {
		a.history = append(a.history, fmt.Sprint("created at ", time.Since(a.start)))
		next.SetUID(types.UID(fmt.Sprint(len(a.history))))
	}
	a.stored = next
	return next.DeepCopy(), nil
}

func (a *fakeAggregator) Delete(context.Context, string, metav1.DeleteOptions, ...string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.history = append(a.history, fmt.Sprint("deleted at ", time.Since(a.start)))
	a.stored = nil
	return a.deleteErr
}

func (a *fakeAggregator) setReachable(reachable bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reachable = reachable
}

func (a *fakeAggregator) newRegistrar() *registrar {
	const namespace = "holdfast-system"
	return &registrar{apiServices: a, namespace: namespace, kube: fake.NewClientset(
		&rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: ownerName, UID: "one"}},
		&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: apiServerDeployment}, Status: appsv1.DeploymentStatus{AvailableReplicas: 1}},
	)}
}

func (a *fakeAggregator) checkHistory(t *testing.T, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, a.history); diff != "" {
		t.Errorf("history of the APIService (-want +got):\n%s", diff)
	}
}

// syncFor syncs like the issuer for the given duration, and returns the last result.
func syncFor(ctx context.Context, r *registrar, duration time.Duration) (err error) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(syncInterval) {
		err = r.sync(ctx, []byte("b"))
	}
	return err
}

// A firewall may keep the control plane from reaching the API server. See
// kubernetes-sigs/metrics-server#45.
func TestRegistrar_WithdrawsUntilAvailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &fakeAggregator{start: time.Now()}
		r := a.newRegistrar()
		if err := syncFor(t.Context(), r, 10*time.Minute); err == nil || !strings.Contains(err.Error(), "FailedDiscoveryCheck: i/o timeout") {
			t.Errorf("sync() = %v, want the aggregator's explanation", err)
		}
		a.setReachable(true)
		if err := syncFor(t.Context(), r, 10*time.Minute); err != nil {
			t.Errorf("after the cause was fixed: %v", err)
		}
		// A later outage does not withdraw it, even after a restart of the issuer.
		a.setReachable(false)
		if err := syncFor(t.Context(), a.newRegistrar(), 10*time.Minute); err != nil {
			t.Errorf("during a later outage: %v", err)
		}
		a.checkHistory(t, "created at 0s", "deleted at 1m0s", "created at 2m30s", "deleted at 3m30s",
			"created at 6m30s", "deleted at 7m30s", "created at 12m30s")
	})
}

func TestRegistrar_WithdrawsAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &fakeAggregator{start: time.Now()}
		if err := syncFor(t.Context(), a.newRegistrar(), 30*time.Second); err != nil {
			t.Error(err)
		}
		if err := syncFor(t.Context(), a.newRegistrar(), 2*time.Minute); err == nil {
			t.Error("the withdrawal was not reported")
		}
		a.checkHistory(t, "created at 0s", "deleted at 1m30s")
	})
}

func TestRegister_RetriesUntilAvailable(t *testing.T) {
	bundle := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(bundle, []byte("b"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		a := &fakeAggregator{start: time.Now()}
		r := a.newRegistrar()
		r.injectFrom = "holdfast-system/ca"
		time.AfterFunc(2*time.Minute, func() { a.setReachable(true) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := r.register(ctx, bundle); err != nil {
			t.Fatal(err)
		}
		a.checkHistory(t, "created at 0s", "deleted at 1m0s", "created at 2m30s")
		if diff := cmp.Diff(map[string]string{injectAnnotation: r.injectFrom}, a.stored.GetAnnotations()); diff != "" {
			t.Errorf("annotations (-want +got):\n%s", diff)
		}
	})
}

func TestRegister_RetriesAfterLostDeleteResponse(t *testing.T) {
	bundle := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(bundle, []byte("b"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		a := &fakeAggregator{start: time.Now(), deleteErr: context.DeadlineExceeded}
		time.AfterFunc(2*time.Minute, func() { a.setReachable(true) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := a.newRegistrar().register(ctx, bundle); err != nil {
			t.Fatal(err)
		}
		a.checkHistory(t, "created at 0s", "deleted at 1m0s", "created at 2m30s")
	})
}
