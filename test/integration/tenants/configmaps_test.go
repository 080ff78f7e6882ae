package tenants

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// configMapNames are the values of the annotations that name a ConfigMap with headers.
var configMapNames = []string{"headers", "headers", "headers", "absent", "b-tenant/headers", victimNamespace + "/headers", "../headers"}

// headerConfigMap returns a ConfigMap for custom-headers and auth-proxy-set-headers, which is often invalid.
func (h hostile) headerConfigMap() *corev1.ConfigMap {
	names := []string{"X-A", "X-A", "X_A", "X-Victim", "Set-Cookie", "Host", "Content-Length", "X-Forwarded-For", "ca.crt", strings.Repeat("a", 64)}
	values := []string{
		"b", "b", "", "$host", "${" + injected + "}", "%[env(HOME)]|,auth,", `"\`, "<no value>", "a\r\n" + injected + ": x", "a\nbackend " + injected,
		strings.Repeat("<", h.near(2048)), strings.Repeat("a", h.near(4995)),
	}

	data := map[string]string{}
	for range h.IntN(4) {
		data[h.oneOf(names)] = h.oneOf(values)
	}
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: h.namespace, Name: "headers"}, Data: data}
}
