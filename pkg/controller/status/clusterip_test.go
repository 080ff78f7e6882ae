package status

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// serveBehind reports the Ingresses as served by a fleet with the given Service, and waits for a resync.
func (s *fakeIngressAPI) serveBehind(spec corev1.ServiceSpec, all ...*networkingv1.Ingress) {
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "proxy"}, Spec: spec}
	decider := routes.Decider{Options: parse.Options{PublishService: model.Object{Kind: "Service", Namespace: "edge", Name: "proxy"}}}
	report := decider.Decide(&routes.Input{Objects: routes.Objects{Services: []*corev1.Service{service}}}).StatusReport
	report.Served = all
	s.writer.Report(report)
	time.Sleep(resyncInterval)
}

func withClusterIPs(kind corev1.ServiceType, addresses ...string) corev1.ServiceSpec {
	return corev1.ServiceSpec{Type: kind, ClusterIPs: addresses}
}

func TestIngressWriter_ClusterIPReplacesNoOtherAddress(t *testing.T) {
	withIngressWriter(t, func(t *testing.T, s *fakeIngressAPI) {
		shop := s.store(served("shop", "u", "1", ""))
		blog := s.store(served("blog", "v", "1", theirs))
		s.serveBehind(withClusterIPs("ClusterIP", "None"), shop, blog)
		s.expect(t, "the Service is headless")
		s.serveBehind(withClusterIPs("LoadBalancer", "10.0.0.1"), shop, blog)
		s.expect(t, "the load balancer is pending")
		s.serveBehind(withClusterIPs("ClusterIP", "10.0.0.1"), shop, blog)
		s.expect(t, "one Ingress has another controller's address", "shop has [10.0.0.1]")
		s.serve("", shop, blog)
		s.serveBehind(withClusterIPs("NodePort", "10.0.0.2", "fd00::2"), shop, blog)
		s.expect(t, "the Service was recreated with two families", "shop has [10.0.0.2 fd00::2]")

		internal := withClusterIPs("ClusterIP", "10.0.0.2")
		s.serveBehind(internal, shop, blog)
		s.expect(t, "a family was removed", "shop has [10.0.0.2]")
		s.serveBehind(internal, blog)
		s.expect(t, "an Ingress has left the class", "shop has []")

		exposed := internal
		exposed.ExternalIPs = []string{ours}
		s.serveBehind(exposed, blog)
		s.expect(t, "the fleet is exposed", "blog has [192.0.2.1]")
		s.serveBehind(internal, blog)
		s.expect(t, "the fleet is no longer exposed")
		s.serveBehind(internal)
		s.expect(t, "the Ingress with the earlier address has left the class", "blog has []")
	})
}
