//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	system = "holdfast-system"
	// takeoverLimit is how soon requests must succeed again after the active replica is killed.
	// cacheSyncLimit is how much later an informer's cache must be up to date.
	takeoverLimit  = 26 * time.Second
	cacheSyncLimit = 30 * time.Second
	rollLimit      = 3 * time.Minute
	// The number of kubectl watches and of rolling restarts to run.
	watches = 100
	rolls   = 3
)

// TestHighAvailability_ReplicasActAsOneServer runs two API server replicas. The aggregator may
// send each request to any endpoint, but clients must see one consistent server through restarts
// and failures.
func TestHighAvailability_ReplicasActAsOneServer(t *testing.T) {
	effort.Require(t, effort.Nightly)
	enableHighAvailability(t)
	t.Run("the server may only write its Lease and EndpointSlice", checkWritePermissions)
	t.Run("kubectl watches do not fail", checkManyWatches)
	t.Run("rolling restarts fail no list request", checkRollingRestarts)
	t.Run("a killed active replica is replaced within seconds", checkFailover)
}

// enableHighAvailability adds the high-availability component to the demo until the test ends.
func enableHighAvailability(t *testing.T) {
	t.Helper()
	overlay := writeKustomization(t, []string{"overlays/demo"}, []string{"components/high-availability"})
	t.Cleanup(func() { restoreSingleReplica(t, "../../../manifests/overlays/demo") })
	kube(t, "apply", "--server-side", "--force-conflicts", "-k", overlay)
	awaitRollout(t)
	runTwoReplicaMigration(t)
	eventually(t, "the Service has exactly one endpoint", func(ctx context.Context) error {
		_, err := activeAddress(ctx)
		return err
	})
	awaitTwoPods(t, system, "holdfast-apiserver")
	eventually(t, "the aggregator reaches the active replica", recoverable)
}

// runTwoReplicaMigration runs the commands that docs/tasks/install.md gives for moving from one replica
// to two.
func runTwoReplicaMigration(t *testing.T) {
	t.Helper()
	for _, c := range documentedCommands(t, docs.UnderHeading("install.md", "Run two API servers")) {
		runDocumented(t, "../../..", c.Text)
	}
}

// restoreSingleReplica returns the demo to the state that the other tests expect.
func restoreSingleReplica(t *testing.T, demo string) {
	ctx, cancel := context.WithTimeout(context.Background(), rollLimit)
	defer cancel()
	for _, args := range [][]string{
		{"apply", "--server-side", "--force-conflicts", "-k", demo},
		{"-n", system, "rollout", "status", "deployment/holdfast-apiserver", "--timeout=2m"},
		{"-n", system, "delete", "endpointslice/holdfast-apiserver-active", "lease/holdfast-apiserver", "pdb/holdfast-apiserver",
			"role/holdfast-apiserver:active", "rolebinding/holdfast-apiserver:active"},
		{"wait", "--for=condition=Available", "--timeout=60s", "apiservice/v1alpha1.retained.haproxy-haptic.org"},
	} {
		if out, err := tryKube(ctx, args...); err != nil {
			t.Errorf("restoring a single replica: %v: %s", err, out)
		}
	}
	if err := owncluster.Poll(ctx, "the verdicts of the single replica", settleTimeout, verdictsKnown); err != nil {
		t.Error(err)
	}
}

func awaitRollout(t *testing.T) {
	t.Helper()
	kube(t, "-n", system, "rollout", "status", "deployment/holdfast-apiserver", "--timeout="+rollLimit.String())
}

// activeAddress returns the Service's only endpoint address. It returns an error unless there is
// exactly one.
func activeAddress(ctx context.Context) (string, error) {
	out, err := tryKube(ctx, "-n", system, "get", "endpointslices", "-l", "kubernetes.io/service-name=holdfast-apiserver", "-o", "json")
	if err != nil {
		return "", err
	}
	var list discoveryv1.EndpointSliceList
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return "", fmt.Errorf("decoding endpoint slices: %w", err)
	}
	if len(list.Items) != 1 || len(list.Items[0].Endpoints) != 1 || len(list.Items[0].Endpoints[0].Addresses) != 1 {
		return "", fmt.Errorf("want exactly one endpoint, got %s", out)
	}
	return list.Items[0].Endpoints[0].Addresses[0], nil
}

// processAt returns the PID of this cluster's API server at the given address. Other clusters on
// the machine may use the same address, so it also checks the process's mounts.
func processAt(address string) (int, error) {
	dirs, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return 0, err
	}
	for _, dir := range dirs {
		line, _ := os.ReadFile(filepath.Join(dir, "cmdline"))
		mounts, _ := os.ReadFile(filepath.Join(dir, "mountinfo"))
		if strings.HasPrefix(string(line), "holdfast-apiserver\x00") && strings.Contains(string(line), "--bind-address="+address+"\x00") &&
			strings.Contains(string(mounts), owncluster.StateDir()) {
			return strconv.Atoi(filepath.Base(dir))
		}
	}
	return 0, fmt.Errorf("no process of this cluster serves at %s", address)
}

// killAt sends SIGKILL to the API server at the given address.
func killAt(address string) error {
	pid, err := processAt(address)
	if err != nil {
		return err
	}
	return syscall.Kill(pid, syscall.SIGKILL)
}

func checkRollingRestarts(t *testing.T) {
	poll := startPoller(t)
	informer := startInformer(t)
	for range rolls {
		before, err := activeAddress(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		kube(t, "-n", system, "rollout", "restart", "deployment/holdfast-apiserver")
		awaitRollout(t)
		eventually(t, "another replica is active and the cache is up to date", func(ctx context.Context) error {
			now, err := activeAddress(ctx)
			if err != nil {
				return err
			}
			if now == before {
				return errors.New("the active replica has not changed")
			}
			return informer.wantUpToDate(ctx)
		})
	}
	results := poll.stop()
	fmt.Printf("ha rolling restarts %d lists %d failed %d empty %d slowest %d ms\n",
		rolls, results.lists, len(results.failures), results.empty, results.slowest.Milliseconds())
	if len(results.failures) > 0 || results.empty > 0 || results.lists < 30*rolls {
		t.Errorf("of %d list requests, %d were empty and these failed:\n%s", results.lists, results.empty, results.formatFailures())
	}
}

func checkFailover(t *testing.T) {
	awaitTwoPods(t, system, "holdfast-apiserver") // a terminating replica may still be the active one
	poll := startPoller(t)
	informer := startInformer(t)
	address, err := activeAddress(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	artifact := artifactOf(t, poll.known, "Map")
	raw := kube(t, "-n", fleet, "get", "haproxymapfile", artifact.Object.Name, "-o", "jsonpath={.spec.entries}")
	defer patchEntries(t, artifact.Object.Name, raw)
	killed := time.Now()
	if err := killAt(address); err != nil {
		t.Fatal(err)
	}
	// Change an object while no replica is active.
	informer.tamper(t, artifact.Object.Name)
	eventually(t, "the other replica has taken over", func(ctx context.Context) error {
		_ = killAt(address) // kill it again if its container restarted, to simulate a failed node
		now, err := activeAddress(ctx)
		if err == nil && now == address {
			err = errors.New("clients are sent to the killed replica")
		}
		return err
	})
	eventually(t, "the cache is up to date", func(ctx context.Context) error {
		err := errors.Join(informer.wantVerified(poll.known.Name, metav1.ConditionFalse), informer.wantUpToDate(ctx))
		if err != nil {
			informer.tamper(t, artifact.Object.Name) // a controller may have repaired it by now
		}
		return err
	})
	upToDate := time.Since(killed)
	results := poll.stop()
	downtime := results.downtime(killed)
	fmt.Printf("ha killed active: serving again after %.1f s, cache up to date after %.1f s, lists %d failed %d empty %d\n",
		downtime.Seconds(), upToDate.Seconds(), results.lists, len(results.failures), results.empty)
	if downtime > takeoverLimit || upToDate > downtime+cacheSyncLimit || results.empty > 0 {
		t.Errorf("down for %s, cache up to date after %s, %d empty lists:\n%s", downtime, upToDate, results.empty, results.formatFailures())
	}
}
