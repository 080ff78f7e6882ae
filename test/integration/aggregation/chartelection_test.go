//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	twoAPIServers = "--set=mode=audit,apiserver.replicaCount=2"
	activeLease   = "lease/holdfast-apiserver"
	activeSlice   = "endpointslice/holdfast-apiserver-active"
)

// Argo CD ignores Leases and EndpointSlices.
func TestChart_PortChangesWithoutLeasesAndEndpointSlices(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	prepareForChart(t)
	sync := func(port string) string {
		rendered := helm(t, "template", "holdfast", chart, "--namespace", system, "--no-hooks", twoAPIServers,
			"--set=setupJob.enabled=false,apiserver.containerPort="+port)
		objects := strings.Join(slices.DeleteFunc(strings.Split(rendered, "\n---\n"), func(object string) bool {
			return strings.Contains(object, "\nkind: Lease\n") || strings.Contains(object, "\nkind: EndpointSlice\n")
		}), "\n---\n")
		pipeToKubectl(t.Context(), t, objects, "apply", "--server-side")
		awaitAPIServers(t, 2)
		return objects
	}
	sync("10250")
	eventually(t, "the API responds", settleTimeout, auditResponds(t))
	objects := sync("4443")
	eventually(t, "the API responds on the new port", recoveryLimit, auditResponds(t))
	checkNamespaceDeletion(t)

	unregister(t)
	pipeToKubectl(t.Context(), t, objects, "delete", "--ignore-not-found", "--wait=false")
	awaitElectionCollected(t)
}

func TestHelm_TwoAPIServersBecomeOne(t *testing.T) {
	effort.Require(t, effort.Nightly)
	prepareForChart(t)
	helm(t, "install", "holdfast", chart, "--namespace", system, noValidation, twoAPIServers)
	awaitAPIServers(t, 2)
	eventually(t, "the API responds", settleTimeout, auditResponds(t))

	// The EndpointSlice stays behind with a dead address, which must get no requests.
	helm(t, "upgrade", "holdfast", chart, "--namespace", system, noValidation, "--reset-then-reuse-values", "--set=apiserver.replicaCount=1")
	awaitAPIServers(t, 1)
	eventually(t, "a single replica responds", settleTimeout, auditResponds(t))

	helm(t, "uninstall", "holdfast", "--namespace", system)
	awaitElectionCollected(t)
}

// prepareForChart empties the cluster, and creates the release's namespace for the duration of the test.
func prepareForChart(t *testing.T) {
	t.Helper()
	requireHelm(t)
	emptyCluster(t)
	kube(t, "create", "namespace", system)
	t.Cleanup(func() {
		_, err := tryKube(context.Background(), "delete", "--ignore-not-found", "--timeout=2m", "apiservice/"+apiService, "namespace/"+system, "namespace/"+logNamespace)
		if err != nil {
			t.Error(err)
		}
	})
}

// awaitAPIServers waits until the rollout is complete and the earlier pods are gone.
func awaitAPIServers(t *testing.T, want int) {
	t.Helper()
	if want > 0 {
		kube(t, "-n", system, "rollout", "status", "deployment/holdfast-apiserver", "--timeout=3m")
	}
	client := core(t).CoreV1()
	eventually(t, "the earlier API servers are gone", settleTimeout, func(ctx context.Context) error {
		pods, err := owncluster.ListPods(ctx, client, system, "app.kubernetes.io/name=holdfast-apiserver")
		if err != nil {
			return err
		}
		return owncluster.CheckReady(pods, want)
	})
}

func awaitElectionCollected(t *testing.T) {
	t.Helper()
	awaitAPIServers(t, 0)
	kube(t, "-n", system, "wait", "--for=delete", "--timeout=2m", activeLease, activeSlice)
}

// auditResponds returns a check that sends enough requests to reach every endpoint of the Service.
func auditResponds(t *testing.T) func(context.Context) error {
	t.Helper()
	api := aggregator(t, owncluster.Config(t))
	return func(ctx context.Context) error {
		for range 20 {
			got, err := api.get(ctx, groupPath+"/namespaces/haptic/retainedcheckpoints")
			if err != nil {
				return err
			}
			if got.Status != http.StatusOK {
				return fmt.Errorf("%d %s", got.Status, got.Body)
			}
		}
		return nil
	}
}
