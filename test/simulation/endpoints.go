package simulation

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// churnInterval is the time between two endpoint changes during steady churn.
	churnInterval = 2 * time.Second
	// secondAddress is the address of the endpoint that makes the backend large.
	secondAddress = "10.1.0.0"
)

func endpointAddress(number int) string { return fmt.Sprintf("10.1.%d.%d", number/256, number%256) }

// endpointNumber is the inverse of endpointAddress. It returns 0 for secondAddress.
func endpointNumber(address string) int {
	octets := netip.MustParseAddr(address).As4()
	return int(octets[2])*256 + int(octets[3])
}

// addresses returns the addresses of the current endpoints.
func (w *world) addresses() []string {
	switch {
	case w.endpoint == 0:
		return nil
	case w.large:
		return []string{endpointAddress(w.endpoint), secondAddress}
	}
	return []string{endpointAddress(w.endpoint)}
}

// rendersEndpoints reports whether a template is valid with the current endpoints.
func (w *world) rendersEndpoints(template inputs) bool {
	return template.state != inputsLargeTypo || !w.large
}

// staleEndpoints describes how the servers of an output differ from the current endpoints, or
// returns "". Listed servers go stale while the template cannot render the endpoints.
func (w *world) staleEndpoints(o *output) string {
	want := w.addresses()
	stale := slices.ContainsFunc(o.servers, func(address string) bool { return !slices.Contains(want, address) })
	if (stale || len(o.servers) < len(want)) && w.rendersEndpoints(o.template) {
		return fmt.Sprintf("the endpoints are %v, but the output is %v", want, o)
	}
	return ""
}

// changeEndpoint moves the first endpoint to the next address.
func (s *schedule) changeEndpoint(string) error {
	s.endpoint++
	return s.storeEndpoints()
}

// scaleEndpoints adds or removes the second endpoint.
func (s *schedule) scaleEndpoints(string) error {
	s.large = !s.large
	return s.storeEndpoints()
}

// storeEndpoints writes the EndpointSlice. It shares a namespace with tenants, so that it is affected
// if the controller omits too much of that namespace.
func (s *schedule) storeEndpoints() error {
	s.inputsChanged()
	s.endpointChanged = time.Now()
	s.note("    the endpoints are now %v", s.addresses())
	slice := &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Name: "app", Namespace: "n0"},
		AddressType: discoveryv1.AddressTypeIPv4,
		Ports:       []discoveryv1.EndpointPort{{Port: new(int32(80))}},
	}
	for _, address := range s.addresses() {
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{address}})
	}
	client := s.core.DiscoveryV1().EndpointSlices(slice.Namespace)
	_, err := client.Update(s.t.Context(), slice, metav1.UpdateOptions{})
	if apierrors.IsNotFound(err) {
		_, err = client.Create(s.t.Context(), slice, metav1.CreateOptions{})
	}
	return err
}

// churn changes the endpoint if steady churn is on and the next change is due. It reports whether
// it did.
func (s *schedule) churn() bool {
	due := s.churning && time.Since(s.endpointChanged) >= churnInterval
	if due {
		s.must(s.changeEndpoint(""))
	}
	return due
}
