//go:build integration

package demo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// TestIngressStatus_OwnerSeesAddressAndProblems creates four broken Ingresses and checks that
// "kubectl describe" shows their owner the address and the problem of each.
//
// See jcmoraisjr/haproxy-ingress#1406 and argoproj/argo-cd#14607.
func TestIngressStatus_OwnerSeesAddressAndProblems(t *testing.T) {
	effort.Require(t, effort.Nightly)
	const tenant = "owner"
	kube(t, "create", "namespace", tenant)
	defer kube(t, "delete", "namespace", tenant)
	s := &tenants{tenant: tenant}
	service := &corev1.Service{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Service"}, ObjectMeta: metav1.ObjectMeta{Name: "app"},
		Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}},
	}
	secret := ingress("app.secret", "secret.owner.example", "/")
	port := ingress("app.port", "port.owner.example", "/")
	secret.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{"secret.owner.example"}, SecretName: "absent"}}
	port.Spec.Rules[0].HTTP.Paths[0].Backend.Service.Port.Number = 81
	s.create(t, tenant, service, secret, port, ingress("absent", "service.owner.example", "/"), ingress("app.path", "shop.example", "/cart"))

	// An external IP replaces the cluster IP.
	const address = "192.0.2.10"
	kube(t, "-n", fleet, "patch", "service", "proxy", "--type=merge", "-p", `{"spec":{"externalIPs":["`+address+`"]}}`)
	defer kube(t, "-n", fleet, "patch", "service", "proxy", "--type=merge", "-p", `{"spec":{"externalIPs":null}}`)
	want := map[string]string{
		"absent":     "ServiceNotFound Service owner/absent does not exist",
		"app.secret": "SecretNotFound Secret owner/absent of type kubernetes.io/tls does not exist",
		"app.path":   "HostTaken host shop.example belongs to another namespace, so this Ingress is ignored for that host",
		"app.port":   "ServiceNotFound Service owner/app has no TCP port 81; its TCP ports are [80]",
	}
	eventually(t, "each Ingress shows its address and its problem", func(ctx context.Context) error {
		var problems []error
		for name, text := range want {
			described, err := tryKube(ctx, "-n", tenant, "describe", "ingress", name)
			wantAddress := "Address: " + address + " "
			if name == "app.path" {
				wantAddress = "Address: Ingress Class:" // none of its hosts is served, so it has no address
			}
			if words := strings.Join(strings.Fields(described), " "); err != nil || !strings.Contains(words, wantAddress) || !hasWarning(words, text) {
				problems = append(problems, fmt.Errorf("error %v, want %q and %q in:\n%s", err, wantAddress, text, described))
			}
		}
		return errors.Join(problems...)
	})
	t.Log("\n" + kube(t, "get", "ingress", "-A"))
}

// hasWarning reports whether the output of "kubectl describe" contains a Warning event. text is
// the reason followed by the message; kubectl prints the event's age and source between them.
func hasWarning(words, text string) bool {
	reason, message, _ := strings.Cut(text, " ")
	_, after, found := strings.Cut(words, "Warning "+reason+" ")
	return found && strings.Contains(after, "holdfast-controller "+message)
}
