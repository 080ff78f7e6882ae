//go:build integration

package neighbors

import (
	"context"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const routeHost = "team-store.example"

func (c cluster) testRouteCanary(t *testing.T, stranger visitor) {
	member := stranger
	member.member = true
	installStore(t, team, "testdata/store-gateway.yaml")
	owncluster.Eventually(t, "the store is served", *waitLimit, func(ctx context.Context) error {
		return member.expect(ctx, routeHost, http.StatusOK)
	})

	// Flagger takes over the existing route. The stranger then leaves, because its 401 responses would count as successes.
	t.Run("Takeover", func(t *testing.T) {
		stranger.awaitAndKeep(t, routeHost, http.StatusUnauthorized) // the default allow list of an earlier test may still apply
		kube(t, "create", "-f", "testdata/route-canary.yaml")
		c.followWeights(t, member, routeRollout{phase: "Initialized", weights: []int32{0}, version: "v1"})
	})

	kube(t, "-n", team, "set", "env", "deployment/store", "VERSION=v2")
	c.followWeights(t, member, routeRollout{phase: "Succeeded", weights: []int32{0, 25, 50}, version: "v2"})

	kube(t, "-n", team, "set", "env", "deployment/store", "VERSION="+brokenVersion, "STATUS=500")
	c.followWeights(t, member, routeRollout{phase: "Failed", weights: []int32{0, 25}, version: "v2"})
	expectAbortedForErrors(t, team)
	must(t, stranger.expect(t.Context(), routeHost, http.StatusUnauthorized))
}

// routeRollout is the expected course of a rollout through an HTTPRoute.
type routeRollout struct {
	// phase is the Canary's final phase.
	phase string
	// weights has the canary's weights, in ascending order.
	weights []int32
	// version is the only one that responds afterwards.
	version string
}

// followWeights sends requests until a rollout has ended. From the time when the route's status reports a weight as
// Accepted, the canary must get that share of them.
func (c cluster) followWeights(t *testing.T, client visitor, want routeRollout) {
	t.Helper()
	responses := map[int32][]http.Header{} // by the canary's weight
	owncluster.Eventually(t, "the Canary's phase is "+want.phase, *waitLimit, func(ctx context.Context) error {
		route := c.storeRoute(t)
		sample := sampleRoute(t, client)
		weight, isAccepted := acceptedWeight(route)
		if isAccepted && c.storeRoute(t).Generation == route.Generation {
			responses[weight] = append(responses[weight], sample...)
		}
		return c.checkRolloutEnded(ctx, team, want.phase)
	})

	weights := slices.Sorted(maps.Keys(responses))
	if diff := cmp.Diff(want.weights, weights); diff != "" {
		t.Errorf("accepted weights of the canary (-want +got):\n%s", diff)
	}
	for _, weight := range weights {
		expectShare(t, weight, responses[weight])
	}

	for _, header := range sampleRoute(t, client) {
		if got := header.Get("Version"); got != want.version {
			t.Fatalf("version %q responds after the rollout, want %q", got, want.version)
		}
	}
}

func (c cluster) storeRoute(t *testing.T) *gatewayv1.HTTPRoute {
	t.Helper()
	var route gatewayv1.HTTPRoute
	must(t, c.read(t.Context(), &route, "/apis/gateway.networking.k8s.io/v1/namespaces", team, "httproutes/store"))
	return &route
}

// acceptedWeight returns the canary's weight, if the route has a canary and its current generation is Accepted.
func acceptedWeight(route *gatewayv1.HTTPRoute) (weight int32, ok bool) {
	backends := route.Spec.Rules[0].BackendRefs
	if len(backends) < 2 || len(route.Status.Parents) == 0 {
		return 0, false
	}
	accepted := meta.FindStatusCondition(route.Status.Parents[0].Conditions, "Accepted")
	ok = accepted != nil && accepted.Status == "True" && accepted.ObservedGeneration == route.Generation
	return *backends[1].Weight, ok
}

// sampleRoute sends a few requests through every proxy. Only the broken version may fail them.
func sampleRoute(t *testing.T, client visitor) (responses []http.Header) {
	t.Helper()
	for _, proxy := range slices.Repeat(client.proxies, 5) {
		response, err := client.get(t.Context(), proxy, routeHost)
		must(t, err)
		version := response.Header.Get("Version")
		if response.StatusCode != http.StatusOK && version != brokenVersion {
			t.Errorf("%s through %s: status %d from version %q", routeHost, proxy, response.StatusCode, version)
		}
		responses = append(responses, response.Header)
	}
	return responses
}

// expectShare allows five standard deviations, so a canary with the weight 0 may get no request.
func expectShare(t *testing.T, weight int32, responses []http.Header) {
	t.Helper()
	var got float64
	for _, header := range responses {
		if !strings.HasPrefix(header.Get("Pod"), "store-primary-") {
			got++
		}
	}
	t.Logf("weight %d: the canary got %.0f of %d requests", weight, got, len(responses))

	share := float64(weight) / 100
	want := share * float64(len(responses))
	tolerance := 5 * math.Sqrt(want*(1-share))
	if math.Abs(got-want) > tolerance {
		t.Errorf("weight %d: the canary got %.0f requests, want %.0f ± %.0f", weight, got, want, tolerance)
	}
}
