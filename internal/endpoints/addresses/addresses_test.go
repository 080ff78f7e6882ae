package addresses

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

// Only an Absent answer lets a backend keep its servers until the slices have followed the Service.
func TestResolve_RenamedPort(t *testing.T) {
	service := &corev1.Service{Spec: corev1.ServiceSpec{
		Selector: map[string]string{"app": "shop"},
		Ports:    []corev1.ServicePort{{Name: "http", Port: 80}, {Name: "metrics", Port: 90}},
	}}
	for _, tc := range []struct {
		name       string
		slicePorts []string
		want       endpoints.State
	}{
		{"no slice has the new name", []string{""}, endpoints.Absent},
		{"one slice has the new name", []string{"", "http"}, endpoints.Known},
		{"no pod has the port", []string{"metrics"}, endpoints.Known},
	} {
		var from []*discoveryv1.EndpointSlice
		for _, name := range tc.slicePorts {
			from = append(from, &discoveryv1.EndpointSlice{
				Ports:     []discoveryv1.EndpointPort{{Name: &name, Port: new(int32(8080))}},
				Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"192.0.2.1"}}},
			})
		}
		if got := Resolve(endpoints.Key{Port: "80"}, service, from, nil); got.State != tc.want {
			t.Errorf("%s: got %+v, want %s", tc.name, got, tc.want)
		}
	}
}

func TestResolve_EndpointWithoutServing(t *testing.T) {
	service := &corev1.Service{Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}}
	for _, tc := range []struct {
		name       string
		conditions discoveryv1.EndpointConditions
		want       int
	}{
		{"terminating", discoveryv1.EndpointConditions{Ready: new(false), Terminating: new(true)}, 1},
		{"only not ready", discoveryv1.EndpointConditions{Ready: new(false)}, 0},
	} {
		slice := &discoveryv1.EndpointSlice{
			Ports:     []discoveryv1.EndpointPort{{Name: new(""), Port: new(int32(8080))}},
			Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"192.0.2.1"}, Conditions: tc.conditions}},
		}
		if got := Resolve(endpoints.Key{Port: "80"}, service, []*discoveryv1.EndpointSlice{slice}, nil); len(got.Ready) != tc.want {
			t.Errorf("%s: got %+v, want %d servers", tc.name, got, tc.want)
		}
	}
}
