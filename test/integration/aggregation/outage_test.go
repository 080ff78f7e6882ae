//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/discovery/cached/disk"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// failFastLimit is how long a request may take while the server is down. It allows for a busy
	// machine.
	failFastLimit    = 4 * time.Second
	failFastRequests = 20
)

// TestOutage_FailsFastAndUnblocksNamespaceDeletion kills the server. Requests must fail quickly
// instead of hanging. Namespace deletion is blocked while the server is down, and must complete
// once it is back.
//
// See kubernetes/kubernetes#60807 and helm/helm#6361.
func TestOutage_FailsFastAndUnblocksNamespaceDeletion(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	s := serve(t, "")
	namespaces := core(t).CoreV1().Namespaces()
	output := newOutput(t, "outage")
	name, _ := storeOutput(t, edge, output)
	const temporary = "passing"
	if _, err := namespaces.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: temporary}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	s.kill()
	slowest := checkFailsFast(t)
	// Wait for discovery to fail. Until then namespace deletion would succeed, because the
	// namespace controller skips read-only resources.
	eventually(t, "discovery fails for our group", settleTimeout, discoveryFails(t))
	if err := namespaces.Delete(t.Context(), temporary, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	found := checkOtherGroupsDiscovered(t)
	checkPluginFallback(t, "verify", checkpoint.ViewName(name), "")
	checkPluginFallback(t, "check", "not reachable: ", "")
	checkPluginFallback(t, "status", "  Recoverable  ", "the aggregated API is unavailable")
	eventually(t, "the namespace reports the discovery failure", settleTimeout, func(ctx context.Context) error {
		blocked, err := namespaces.Get(ctx, temporary, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			t.Fatal("the namespace was deleted while the server was down, but docs/troubleshooting/controllers.md says that deletion waits")
		}
		if err != nil {
			return err
		}
		for _, c := range blocked.Status.Conditions {
			if c.Type == corev1.NamespaceDeletionDiscoveryFailure && c.Status == corev1.ConditionTrue {
				return nil
			}
		}
		return fmt.Errorf("conditions are %v", blocked.Status.Conditions)
	})
	s.start()
	took := eventually(t, "the namespace is gone", settleTimeout, namespaceGone(t, temporary))
	fmt.Printf("outage: slowest of %d failed requests %d ms, cached discovery %d ms, namespace deleted %.1f s after the restart\n",
		failFastRequests, slowest.Milliseconds(), found.Milliseconds(), took.Seconds())
}

// checkPluginFallback checks that a plugin command still works while the server is down, and that
// stdout and stderr contain the given text.
func checkPluginFallback(t *testing.T, command, wantStdout, wantStderr string) {
	t.Helper()
	cmd := owncluster.Command(t.Context(), "kubectl-retained", command, "-n", edge)
	var out, errOut strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	// Accept exit codes up to 2: the status command exits with its verdict, and no proxy runs in
	// this test.
	if err := cmd.Run(); err != nil && cmd.ProcessState.ExitCode() > 2 || !strings.Contains(out.String(), wantStdout) || !strings.Contains(errOut.String(), wantStderr) {
		t.Errorf("kubectl retained %s while the server is down: %v\n%s%s", command, err, out.String(), errOut.String())
	}
}

// checkFailsFast alternately requests our group's discovery document and a list of checkpoints.
// Each request must return 503 quickly.
func checkFailsFast(t *testing.T) (slowest time.Duration) {
	t.Helper()
	c := aggregator(t, owncluster.Config(t))
	for i := range failFastRequests {
		path := []string{groupPath, checkpointsPath}[i%2]
		stalled := watchForStalls(t)
		got, err := c.get(t.Context(), path)
		got.Took -= stalled()
		if err != nil {
			t.Fatal(err)
		}
		if got.Status != http.StatusServiceUnavailable || got.Took > failFastLimit {
			t.Errorf("GET %s while the server is down: %d after %s, want 503 within %s: %.200s", path, got.Status, got.Took, failFastLimit, got.Body)
		}
		slowest = max(slowest, got.Took)
	}
	return slowest
}

// checkOtherGroupsDiscovered runs discovery as kubectl does, and checks that the other API groups
// are still found quickly.
func checkOtherGroupsDiscovered(t *testing.T) time.Duration {
	t.Helper()
	client, err := disk.NewCachedDiscoveryClientForConfig(owncluster.Config(t), t.TempDir(), t.TempDir(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	stalled := watchForStalls(t)
	began := time.Now()
	lists, err := discovery.ServerPreferredResources(client)
	took := time.Since(began)
	took -= stalled()
	if err != nil && !discovery.IsGroupDiscoveryFailedError(err) {
		t.Errorf("discovery failed for all groups: %v", err)
	}
	if len(lists) < 10 || took > failFastLimit {
		t.Errorf("discovery found %d group versions in %s, want all built-in groups within %s", len(lists), took, failFastLimit)
	}
	return took
}

// discoveryFails returns a check that passes once discovery fails for our group.
func discoveryFails(t *testing.T) func(context.Context) error {
	t.Helper()
	client, err := discovery.NewDiscoveryClientForConfig(owncluster.Config(t))
	if err != nil {
		t.Fatal(err)
	}
	return func(context.Context) error {
		_, err := client.ServerPreferredResources()
		if failed, ok := discovery.GroupDiscoveryFailedErrorGroups(err); ok && failed[views.SchemeGroupVersion] != nil {
			return nil
		}
		return fmt.Errorf("discovery of %s does not fail: %v", views.SchemeGroupVersion, err)
	}
}

// TestFrozenServer_BecomesAvailableAgain suspends the server, which then accepts connections but
// never responds, like a process on an overloaded node. Once it resumes, the APIService must
// become available without intervention.
//
// See kubernetes/kubernetes#141318.
func TestFrozenServer_BecomesAvailableAgain(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	s := serve(t, "")
	frozen := time.Now()
	s.signal(syscall.SIGSTOP)
	// Trigger an availability check now. The aggregator would otherwise take up to 30 seconds.
	kube(t, "annotate", "--overwrite", "apiservice", apiService, "example.com/look=now")
	eventually(t, "the APIService is unavailable", settleTimeout, available(t, "False"))
	noticed := time.Since(frozen)
	s.signal(syscall.SIGCONT)
	took := eventually(t, "the group is available", settleTimeout, available(t, "True"))
	eventually(t, "requests succeed", settleTimeout, func(ctx context.Context) error { return listSucceeds(ctx, t) })
	fmt.Printf("frozen server: unavailable %.1f s after SIGSTOP, available %.1f s after SIGCONT\n", noticed.Seconds(), took.Seconds())
}

// watchForStalls keeps requesting kube-apiserver's version, which does not involve our server. The
// returned function stops the requests and returns the longest delay, which shows how long the
// machine itself stalled.
func watchForStalls(t *testing.T) (stop func() time.Duration) {
	t.Helper()
	c := aggregator(t, owncluster.Config(t))
	stopped := make(chan struct{})
	result := make(chan time.Duration, 1)
	go func() {
		var longest time.Duration
		for done := false; !done; {
			began := time.Now()
			_, _ = c.get(t.Context(), "/version") // only the duration matters
			select {
			case <-stopped:
				done = true
			case <-time.After(pollInterval):
			}
			longest = max(longest, time.Since(began)-pollInterval)
		}
		result <- longest
	}()
	return func() time.Duration {
		close(stopped)
		return <-result
	}
}
