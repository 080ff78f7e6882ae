//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// partitionDuration exceeds both the time after which the liveness probe in manifests/
	// restarts a container and the lifetime of any cached response from kube-apiserver.
	partitionDuration = time.Minute
	// probePeriod is shorter than the period of any probe in the manifests.
	probePeriod = time.Second
	// probeTimeout is how long the server may take to respond to a liveness probe.
	probeTimeout = 5 * time.Second
)

func hostPort(host string) string {
	parsed, err := url.Parse(host)
	if err != nil || parsed.Port() != "" {
		return strings.TrimPrefix(host, "https://")
	}
	return parsed.Hostname() + ":443"
}

// TestPartition_ServerStaysLiveAndRecovers blocks the server's connections to kube-apiserver. The
// server must stay live, keep serving discovery, and catch up afterwards.
func TestPartition_ServerStaysLiveAndRecovers(t *testing.T) {
	effort.Require(t, effort.Nightly)
	kubeconfig, route := kubeconfigViaRelay(t)
	s := serve(t, kubeconfig)
	createOrphan(t, "before")
	eventually(t, "the existing checkpoint is served", settleTimeout, s.servesCheckpoint(edge, "before"))

	route.block()
	restored := false
	defer func() {
		if !restored {
			route.restore()
		}
	}()
	createOrphan(t, "meanwhile")
	slowest := s.checkLivenessAndDiscovery(t, partitionDuration)
	route.restore()
	restored = true

	ready := eventually(t, "the server is ready", settleTimeout, func(ctx context.Context) error { return s.wantOK(ctx, "/readyz") })
	eventually(t, "the group is available", settleTimeout, available(t, "True"))
	shown := eventually(t, "the checkpoint created during the partition is served", settleTimeout, s.servesCheckpoint(edge, "meanwhile"))
	fmt.Printf("partition: lasted %s, slowest discovery %d ms, ready %.1f s and up to date %.1f s after it ended\n",
		partitionDuration, slowest.Milliseconds(), ready.Seconds(), shown.Seconds())
}

// checkLivenessAndDiscovery repeatedly probes /livez and requests our API group through the
// aggregator. Each request impersonates a new user, so the server cannot use a cached
// authorization decision.
func (s *server) checkLivenessAndDiscovery(t *testing.T, span time.Duration) (slowest time.Duration) {
	t.Helper()
	paths := []string{groupPath, "/apis/" + group}
	end := time.NewTimer(span)
	defer end.Stop()
	ticker := time.NewTicker(probePeriod)
	defer ticker.Stop()
	for i := 0; ; i++ {
		stalled := watchForStalls(t)
		began := time.Now()
		err := s.wantOK(t.Context(), "/livez")
		took := time.Since(began)
		if took -= stalled(); err != nil || took > probeTimeout {
			t.Errorf("after %d s the liveness probe took %s, error %v, want success within %s", i, took, err, probeTimeout)
		}
		visitor := aggregator(t, impersonate(owncluster.Config(t), fmt.Sprintf("visitor-%d", i)))
		stalled = watchForStalls(t)
		got, err := visitor.get(t.Context(), paths[i%len(paths)])
		got.Took -= stalled()
		if err != nil || got.Status != http.StatusOK || got.Took > failFastLimit {
			t.Errorf("after %d s discovery returned %d after %s, error %v, want 200 within %s: %.200s", i, got.Status, got.Took, err, failFastLimit, got.Body)
		}
		slowest = max(slowest, got.Took)
		if !s.running() {
			t.Fatalf("after %d s the process exited", i)
		}
		select {
		case <-end.C:
			return slowest
		case <-ticker.C:
		}
	}
}

// wantOK sends a request directly to the process and returns an error unless the status is 200.
func (s *server) wantOK(ctx context.Context, path string) error {
	got, err := s.direct().get(ctx, path)
	if err == nil && got.Status != http.StatusOK {
		err = fmt.Errorf("%s: %d %s", path, got.Status, got.Body)
	}
	return err
}

// servesCheckpoint returns a check that passes once the checkpoint is served through the
// aggregator.
func (s *server) servesCheckpoint(namespace, name string) func(ctx context.Context) error {
	s.Helper()
	client := aggregator(s.T, owncluster.Config(s.T))
	return func(ctx context.Context) error {
		got, err := client.get(ctx, groupPath+"/namespaces/"+namespace+"/retainedcheckpoints/"+checkpoint.ViewName(name))
		if err == nil && got.Status != http.StatusOK {
			err = fmt.Errorf("%d %s", got.Status, got.Body)
		}
		return err
	}
}

// createOrphan creates a checkpoint whose template does not exist, and deletes it when the test
// ends.
func createOrphan(t *testing.T, name string) {
	t.Helper()
	haptic := hapticClient(t).HAProxyCfgs(edge)
	if _, err := haptic.Create(t.Context(), orphan(name), metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := haptic.Delete(context.WithoutCancel(t.Context()), name, metav1.DeleteOptions{}); err != nil {
			t.Error(err)
		}
	})
}
