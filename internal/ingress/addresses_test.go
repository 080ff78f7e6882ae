package ingress

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Tools such as Argo CD wait for an address in the Ingress status. See jcmoraisjr/haproxy-ingress
// #1406 and argoproj/argo-cd #14607.
func TestDecide_PublishedAddresses(t *testing.T) {
	given := corev1.ServiceStatus{LoadBalancer: corev1.LoadBalancerStatus{Ingress: []corev1.LoadBalancerIngress{{IP: "192.0.2.1"}, {Hostname: "lb.example"}}}}
	tests := []struct {
		name    string
		spec    corev1.ServiceSpec
		status  corev1.ServiceStatus
		options Options
		want    string
	}{
		{name: "load balancer addresses", spec: corev1.ServiceSpec{Type: "LoadBalancer", ClusterIPs: []string{"10.0.0.1"}}, status: given, want: "192.0.2.1 lb.example"},
		{name: "none while the load balancer is pending", spec: corev1.ServiceSpec{Type: "LoadBalancer", ClusterIPs: []string{"10.0.0.1"}}},
		{name: "external IPs", spec: corev1.ServiceSpec{Type: "ClusterIP", ClusterIPs: []string{"10.0.0.1"}, ExternalIPs: []string{"192.0.2.2"}}, want: "192.0.2.2"},
		{name: "none for a ClusterIP Service", spec: corev1.ServiceSpec{Type: "ClusterIP", ClusterIPs: []string{"10.0.0.1", "fd00::1"}}},
		{name: "none for a NodePort Service", spec: corev1.ServiceSpec{Type: "NodePort", ClusterIPs: []string{"10.0.0.1"}}},
		{name: "none for a headless Service", spec: corev1.ServiceSpec{Type: "ClusterIP", ClusterIP: "None", ClusterIPs: []string{"None"}}},
		{name: "publishAddresses overrides the Service", status: given, options: Options{PublishAddresses: []string{"192.0.2.3", "www.example"}}, want: "192.0.2.3 www.example"},
		{name: "missing Service", options: Options{PublishService: Object{Namespace: "edge", Name: "other"}}, want: "ServiceNotFound edge/other"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if tc.options.PublishService.Name == "" {
				tc.options.PublishService = Object{Namespace: "edge", Name: "proxy"}
			}
			service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "proxy"}, Spec: tc.spec, Status: tc.status}
			r := decide(t, &Input{Services: []*corev1.Service{service}}, tc.options)
			got := summary(r)
			for i, at := range r.Addresses {
				if i > 0 {
					got += " "
				}
				got += at.IP + at.Hostname
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
	if err := (&Options{PublishAddresses: []string{"192.0.2.1:80"}}).Complete(); err == nil {
		t.Error("Complete() accepted a publish address with a port")
	}
}

func TestDecide_ListsServedIngresses(t *testing.T) {
	in := inputOf(t, "2 a/late x.example/; 1 b/early y.example/; 1 b/other z.example/; held 1 c/held c.example/")
	in.Ingresses[2].Spec.IngressClassName = nil
	got := ""
	for _, i := range decide(t, in, Options{}).Served {
		got += fmt.Sprintf("%s/%s ", i.Namespace, i.Name)
	}
	if diff := cmp.Diff("b/early a/late ", got); diff != "" {
		t.Errorf("served (-want +got):\n%s", diff)
	}
}

func TestDecide_ListsIngressesWithoutHostAsUnserved(t *testing.T) {
	in := inputOf(t, "1 a/owner x.example/; 2 b/taken x.example/; 3 b/partly x.example/ y.example/; held 4 c/held c.example/")
	got := ""
	for _, i := range decide(t, in, Options{}).Unserved {
		got += fmt.Sprintf("%s/%s ", i.Namespace, i.Name)
	}
	if diff := cmp.Diff("b/taken c/held ", got); diff != "" {
		t.Errorf("unserved (-want +got):\n%s", diff)
	}
}
