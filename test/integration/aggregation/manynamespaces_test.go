//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	fleets          = 200
	clusterWideRole = "holdfast-apiserver:cluster-wide-watches"
	serverAccount   = "system:serviceaccount:" + system + ":holdfast-apiserver"
)

// requestCounter is a proxy for kube-apiserver that acts as the server's ServiceAccount.
type requestCounter struct {
	kubeconfig        string
	requests, watches atomic.Int64
}

func newRequestCounter(t *testing.T) *requestCounter {
	t.Helper()
	config := impersonate(owncluster.Config(t), serverAccount)
	target, err := url.Parse(config.Host)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	proxy.Transport, err = rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}
	c := &requestCounter{kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	listener := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.requests.Add(1)
		// The library watches a ConfigMap for authentication.
		if r.URL.Query().Has("watch") && !strings.HasSuffix(r.URL.Path, "/configmaps") {
			c.watches.Add(1)
			defer c.watches.Add(-1)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(listener.Close)
	text := fmt.Sprintf(`{"apiVersion":"v1","kind":"Config","current-context":"c","clusters":[{"name":"c","cluster":{"server":%q}}],"contexts":[{"name":"c","context":{"cluster":"c"}}]}`, listener.URL)
	if err := os.WriteFile(c.kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

// createFleet creates a namespace with a template, a checkpoint and the server's RoleBindings.
func createFleet(t *testing.T, namespace string) {
	t.Helper()
	client := core(t)
	if _, err := client.CoreV1().Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, role := range []string{clusterWideRole, "secret-reader"} {
		_, err := client.RbacV1().RoleBindings(namespace).Create(t.Context(), &rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: role},
			RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: role},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: serverAccount}},
		}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		err := hapticClient(t).HAProxyTemplateConfigs(namespace).Delete(context.WithoutCancel(t.Context()), template, metav1.DeleteOptions{})
		if err != nil {
			t.Error(err)
		}
	})
	storeOutput(t, namespace, newOutput(t, namespace))
}

// TestManyNamespaces_AreCheapAndIndependent prints the figures in docs/tasks/capacity.md.
func TestManyNamespaces_AreCheapAndIndependent(t *testing.T) {
	effort.Require(t, effort.Nightly)
	const rbac = "../../../manifests/base/apiserver/rbac.yaml,../../../manifests/components/cluster-wide-watches/rbac.yaml"
	kube(t, "apply", "-f", rbac)
	defer kube(t, "delete", "--ignore-not-found", "-f", rbac)
	kube(t, "create", "clusterrole", "secret-reader", "--verb=get,list,watch", "--resource=secrets")
	var namespaces []string
	for i := range fleets {
		namespaces = append(namespaces, fmt.Sprint("fleet-", i))
		createFleet(t, namespaces[i])
	}
	counter := newRequestCounter(t)
	s := serve(t, counter.kubeconfig)
	s.namespaces = append(namespaces, "deleted")
	checkpoints := versioned.NewForConfigOrDie(owncluster.Config(t)).RetainedV1alpha1().RetainedCheckpoints("")

	measure := func(permissions string, wantWatches int) {
		const window = 30 * time.Second
		s.kill()
		began := time.Now()
		s.start()
		eventually(t, "all checkpoints are verified", settleTimeout, func(ctx context.Context) error {
			list, err := checkpoints.List(ctx, metav1.ListOptions{FieldSelector: "status.verified=True"})
			if err == nil && len(list.Items) != fleets {
				err = fmt.Errorf("%d are verified", len(list.Items))
			}
			return err
		})
		took := time.Since(began)
		counter.requests.Store(0)
		time.Sleep(window)
		rate := float64(counter.requests.Load()) / window.Seconds()
		watches := int(counter.watches.Load())
		fmt.Printf("%s: %d watches, %.2f requests/s, all verdicts after %.1f s, %d MiB\n", permissions, watches, rate, took.Seconds(), s.memory("VmRSS")>>20)
		if watches != wantWatches || rate >= 1 {
			t.Errorf("%s: want %d watches and less than one request per second", permissions, wantWatches)
		}
	}
	measure("ClusterRoleBinding", len(inventory.Resources)-1+fleets)
	kube(t, "delete", "clusterrolebinding", clusterWideRole)
	measure("RoleBindings", len(inventory.Resources)*fleets)

	out, err := owncluster.Command(t.Context(), "kubectl", "get", "deploymentintents", "-A").CombinedOutput()
	if text := string(out); err != nil || strings.Count(text, "\nfleet-") != fleets || !strings.Contains(text, "their objects are omitted: deleted;") {
		t.Errorf("want %d intents and a warning, got error %v:\n%s", fleets, err, out)
	}
}
