package ingress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	discoveryv1 "k8s.io/api/discovery/v1"
)

func TestFairShares(t *testing.T) {
	for _, tc := range []struct {
		total int
		want  []int
	}{{-1, []int{0, 0, 0}}, {2, []int{1, 1, 0}}, {9, []int{4, 2, 3}}, {20, []int{13, 2, 5}}, {1000, []int{100, 2, 5}}} {
		if diff := cmp.Diff(tc.want, fairShares([]int{100, 2, 5}, tc.total)); diff != "" {
			t.Errorf("fairShares(%d) (-want +got):\n%s", tc.total, diff)
		}
	}
}

func TestDecide_LimitsServers(t *testing.T) {
	in := inputOf(t, "1 a/a a.example/ default; 1 b/b b.example/")
	for service, count := range map[Object]int{{"", "a", "web"}: 20, {"", "a", "fallback"}: 3, {"", "b", "web"}: 6} {
		slice := &discoveryv1.EndpointSlice{AddressType: discoveryv1.AddressTypeIPv4, Ports: []discoveryv1.EndpointPort{{Port: new(int32(80))}}}
		slice.Namespace = service.Namespace
		slice.Labels = map[string]string{discoveryv1.LabelServiceName: service.Name}
		for i := range count {
			slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{fmt.Sprint("10.0.0.", i+1)}})
		}
		in.EndpointSlices = append(in.EndpointSlices, slice)
	}
	decider := &Decider{Options: Options{Class: "holdfast", NamespaceLimits: map[string]Limits{"*": {Endpoints: 15}, "b": {}}}}
	for _, tc := range []struct {
		maxServers int
		// want are the servers of a/fallback, a/web and b/web.
		want []int
	}{{0, []int{3, 12, 6}}, {16, []int{3, 7, 6}}, {1, []int{1, 1, 1}}, {21, []int{3, 12, 6}}} {
		decider.MaxServers = tc.maxServers
		result := decider.Decide(in)
		var got []int
		for _, b := range result.Backends {
			got = append(got, len(b.Servers))
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("servers with MaxServers %d (-want +got):\n%s", tc.maxServers, diff)
		}
		if u := result.Usage; u.Servers+u.OmittedServers != 29 || u.AtMaxServers != (u.Servers < 21) {
			t.Errorf("usage with MaxServers %d = %+v", tc.maxServers, u)
		}
	}
}

// Ingresses that were refused because the fleet is full must not fill it with their hosts.
func TestDecide_BoundsHostsOfOmittedIngresses(t *testing.T) {
	lines := []string{"2 b/b b.example/"}
	label := strings.Repeat("a", 60)
	for i := range 500 {
		lines = append(lines, fmt.Sprintf("held 1 n%d/i%d %s.h%d.example/", i/100, i, label, i))
	}
	result := decide(t, inputOf(t, strings.Join(lines, ";")), Options{})
	bytes := 0
	for _, host := range result.Hosts {
		if strings.HasPrefix(host.Name, label) {
			bytes += len(host.Name)
		}
	}
	if got := summary(result); bytes == 0 || bytes > maxHeldHostBytes || got != "b.example/ b_web_80" {
		t.Errorf("omitted hosts take %d bytes, and the routes are %q; want 1 to %d bytes and b.example", bytes, got, maxHeldHostBytes)
	}
}
