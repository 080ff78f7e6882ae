package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+proxy.Status.PodIP+":8080/", http.NoBody)
	if err != nil {
		return false, fmt.Errorf("creating a request for %s: %w", host, err)
	}
	request.Host = host
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false, fmt.Errorf("sending a request to proxy %s for %s: %w", proxy.Name, host, err)
	}
	_, _ = io.Copy(io.Discard, response.Body) // drain the body so that the connection is reused
	_ = response.Body.Close()
	if response.StatusCode != http.StatusOK && !slices.Contains(unserved, response.StatusCode) {
		return false, fmt.Errorf("proxy %s returned %s for %s, want %v and then 200", proxy.Name, response.Status, host, unserved)
	}
	return response.StatusCode == http.StatusOK, nil
}
