package active

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

type endpointsLink struct{ *link }

func (l endpointsLink) Get(ctx context.Context, name string, _ metav1.GetOptions) (found *legacyEndpoints, err error) {
	err = l.call(ctx, func(c *fakeCluster) error {
		if found = c.endpoints.DeepCopy(); found == nil {
			return apierrors.NewNotFound(corev1.Resource("endpoints"), name)
		}
		return nil
	})
	return found, err
}

func (l endpointsLink) Apply(ctx context.Context, given *legacyEndpointsConfiguration, _ metav1.ApplyOptions) (stored *legacyEndpoints, err error) {
	err = l.call(ctx, func(c *fakeCluster) error {
		if c.endpoints == nil {
			c.endpoints = &legacyEndpoints{ObjectMeta: metav1.ObjectMeta{Name: *given.Name, Labels: given.Labels, ResourceVersion: "1"}}
			for _, owner := range given.OwnerReferences {
				c.endpoints.OwnerReferences = append(c.endpoints.OwnerReferences, metav1.OwnerReference{Kind: *owner.Kind, UID: *owner.UID})
			}
		}
		stored = c.endpoints.DeepCopy()
		return nil
	})
	return stored, err
}

func (l endpointsLink) Update(ctx context.Context, given *legacyEndpoints, _ metav1.UpdateOptions) (*legacyEndpoints, error) {
	return given, l.call(ctx, func(c *fakeCluster) error {
		version, err := c.next(c.endpoints, given)
		if err == nil {
			c.endpoints = given.DeepCopy()
			c.endpoints.ResourceVersion = version
		}
		return err
	})
}

// The aggregator of Kubernetes 1.33 and earlier reads Endpoints instead of EndpointSlices.
func TestReplica_KeepsEndpointsInSync(t *testing.T) {
	for name, existing := range map[string]*legacyEndpoints{
		"missing Endpoints":               nil,
		"Endpoints from a single replica": {ObjectMeta: metav1.ObjectMeta{ResourceVersion: "1"}},
	} {
		runWithCluster(name, t, func(t *testing.T, c *fakeCluster) {
			c.endpoints = existing
			c.slice.Ports = []discoveryv1.EndpointPort{{Name: ptr.To("https"), Port: ptr.To[int32](10250)}}
			expect := func(address string) {
				t.Helper()
				waitUntil(t, "the EndpointSlice has the address "+address, isActive(c, address))
				synctest.Wait()
				c.mu.Lock()
				defer c.mu.Unlock()
				var got, want []any
				for _, subset := range c.endpoints.Subsets {
					got = append(got, subset.Addresses, subset.Ports)
				}
				if address != "" {
					want = []any{[]corev1.EndpointAddress{{IP: address}}, []corev1.EndpointPort{{Name: "https", Port: 10250, Protocol: corev1.ProtocolTCP}}}
				}
				if diff := cmp.Diff(want, got); diff != "" || c.endpoints.Labels[discoveryv1.LabelSkipMirror] != "true" {
					t.Errorf("Endpoints with labels %v (-want +got):\n%s", c.endpoints.Labels, diff)
				}
			}
			a := start(t, c, first)
			expect(first)
			b := start(t, c, second)
			a.kill()
			expect(second)
			b.HandOver(t.Context())
			expect("")
		})
	}
}

// An uninstallation deletes the Service, and with it the Endpoints, before the replicas have stopped.
func TestReplica_RecreatedEndpointsAreGarbageCollected(t *testing.T) {
	runWithCluster("during the last handover", t, func(t *testing.T, c *fakeCluster) {
		a := startActive(t, c)
		synctest.Wait()
		c.mu.Lock()
		c.endpoints = nil
		c.mu.Unlock()
		a.HandOver(t.Context())
		c.mu.Lock()
		defer c.mu.Unlock()
		want := []metav1.OwnerReference{{Kind: "EndpointSlice", UID: c.slice.UID}}
		if diff := cmp.Diff(want, c.endpoints.OwnerReferences); diff != "" {
			t.Errorf("owners of the Endpoints (-want +got):\n%s", diff)
		}
	})
}
