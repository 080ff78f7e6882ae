package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const routeTimeout = 10 * time.Second

func newRoute(host, service string) *networkingv1.Ingress {
	class := "holdfast"
	prefix := networkingv1.PathTypePrefix
	path := networkingv1.HTTPIngressPath{Path: "/", PathType: &prefix, Backend: networkingv1.IngressBackend{
		Service: &networkingv1.IngressServiceBackend{Name: service, Port: networkingv1.ServiceBackendPort{Name: "http"}},
	}}
	return &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Name: host}, Spec: networkingv1.IngressSpec{
		IngressClassName: &class,
		Rules: []networkingv1.IngressRule{{Host: host, IngressRuleValue: networkingv1.IngressRuleValue{
			HTTP: &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{path}},
		}}},
	}}
}

// servesHost reports whether a proxy responds with 200 for the host.
func servesHost(ctx context.Context, proxy *corev1.Pod, host string, unserved []int) (bool, error) {
	response, err := owncluster.Get(ctx, http.DefaultClient.Do, "http://"+proxy.Status.PodIP+":8080/", host)
	if err != nil {
		return false, fmt.Errorf("sending a request to proxy %s for %s: %w", proxy.Name, host, err)
	}
	if response.Status != http.StatusOK && !slices.Contains(unserved, response.Status) {
		return false, fmt.Errorf("proxy %s returned status %d for %s, want %v and then 200", proxy.Name, response.Status, host, unserved)
	}
	return response.Status == http.StatusOK, nil
}
