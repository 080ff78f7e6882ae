package simulation

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	invariantStreams = "streams"
	// streamedShare is the number of schedules without tenants of which one has a backend that names a Service.
	streamedShare = 3
	// streamLimit is the time within which a pod gets an endpoint change, even if it must change its sender.
	streamLimit = 15 * time.Second

	streamedName    = "streamed"
	streamedBackend = `{{ backend (dict "name" "streamed" "service" (dict "namespace" "n0" "name" "streamed" "port" 80)) }}` + "\n"
)

func (s *schedule) streamedSlice() *discoveryv1.EndpointSlice {
	return &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Name: streamedName, Labels: map[string]string{discoveryv1.LabelServiceName: streamedName}},
		AddressType: discoveryv1.AddressTypeIPv4, Ports: []discoveryv1.EndpointPort{{Port: new(int32(80))}},
		Endpoints: []discoveryv1.Endpoint{{Addresses: []string{endpointAddress(s.streamedMoves)}}},
	}
}

func (s *schedule) createStreamedService() {
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: streamedName}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}}
	_, err := s.core.CoreV1().Services("n0").Create(s.t.Context(), service, metav1.CreateOptions{})
	s.must(err)
	_, err = s.core.DiscoveryV1().EndpointSlices("n0").Create(s.t.Context(), s.streamedSlice(), metav1.CreateOptions{})
	s.must(err)
}

// checkStreams moves the application of a converged fleet, which may be blocked. Every reachable pod must follow.
func (s *schedule) checkStreams() {
	s.streamedMoves++
	_, err := s.core.DiscoveryV1().EndpointSlices("n0").Update(s.t.Context(), s.streamedSlice(), metav1.UpdateOptions{})
	s.must(err)
	if !s.settle(streamLimit, func() bool { return s.staleStream() == "" }) {
		s.violate(invariantStreams, "%s after a move: %s", streamLimit, s.staleStream())
	}
}

func (s *schedule) staleStream() string {
	want := []string{endpointAddress(s.streamedMoves) + ":80"}
	for _, a := range s.proxies() {
		if got, streamed := a.Servers(streamedName); streamed && !a.unreachable && !slices.Equal(got, want) {
			return fmt.Sprintf("pod %s has the servers %v, want %v", a.name, got, want)
		}
	}
	return ""
}
