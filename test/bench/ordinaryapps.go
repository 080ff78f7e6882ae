package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

const applicationsPerTeam = 10

var nameWords = []string{"catalog", "checkout", "identity", "payments", "shipping", "inventory", "search", "billing", "accounts", "analytics", "messaging"}

// ordinaryApp is the number of an application such as team-catalog-123/checkout-identity-web-1234. It has a host of
// about 48 characters, its own certificate, two paths and two annotations.
type ordinaryApp int

func nameWord(n ordinaryApp) string { return nameWords[int(n)%len(nameWords)] }

func (n ordinaryApp) namespace() string {
	team := n / applicationsPerTeam
	return fmt.Sprintf("team-%s-%d", nameWord(team), team)
}

func (n ordinaryApp) name() string {
	return fmt.Sprintf("%s-%s-web-%d", nameWord(n), nameWord(n/7), n)
}

func (n ordinaryApp) host() string {
	return n.name() + "." + nameWord(n/applicationsPerTeam) + ".prod.example"
}

func (n ordinaryApp) secretName() string { return n.name() + "-tls" }

func (n ordinaryApp) ingress(class string) *networkingv1.Ingress {
	ingress := newRoute(n.host(), n.name())
	ingress.Name = n.name()
	ingress.Spec.IngressClassName = &class
	ingress.Annotations = map[string]string{
		"nginx.ingress.kubernetes.io/proxy-body-size":    "8m",
		"nginx.ingress.kubernetes.io/proxy-read-timeout": "120",
	}
	ingress.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{n.host()}, SecretName: n.secretName()}}
	rule := ingress.Spec.Rules[0].HTTP
	second := rule.Paths[0]
	second.Path = "/api/v1"
	rule.Paths = append(rule.Paths, second)
	return ingress
}

// ordinaryApps creates and changes ordinary applications. Those from oldest to next-1 exist.
type ordinaryApps struct {
	core         kubernetes.Interface
	class        string
	oldest, next ordinaryApp
	changes      int
	moves        int
	// last shows that the latest renewal or new application is served.
	last expectation
}

func (a *ordinaryApps) count() int { return int(a.next - a.oldest) }

// growTo creates applications until there are at least size.
func (a *ordinaryApps) growTo(ctx context.Context, size int) error {
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(applicationWriters)
	for a.count() < size {
		n := a.next
		if n%applicationsPerTeam == 0 {
			namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: n.namespace()}}
			if _, err := a.core.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{}); err != nil {
				return errors.Join(fmt.Errorf("creating a namespace: %w", err), writers.Wait())
			}
		}
		writers.Go(func() error { return a.create(ctx, n) })
		a.next++
		a.last = expectation{host: n.host()}
	}
	return writers.Wait()
}

// create writes the Ingress last, as Helm does.
func (a *ordinaryApps) create(ctx context.Context, n ordinaryApp) error {
	secret, err := newTLSSecret(n.secretName(), n.host())
	if err != nil {
		return err
	}
	if _, err := a.core.CoreV1().Secrets(n.namespace()).Create(ctx, secret, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating a TLS Secret: %w", err)
	}
	if err := createBackend(ctx, a.core, n.namespace(), n.name(), int(n)); err != nil {
		return err
	}
	if _, err := a.core.NetworkingV1().Ingresses(n.namespace()).Create(ctx, n.ingress(a.class), metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating an Ingress: %w", err)
	}
	return nil
}

// change renews a certificate, adds an application and removes one, in turn.
func (a *ordinaryApps) change(ctx context.Context) error {
	kinds := []func(context.Context) error{a.renew, a.add, a.remove}
	apply := kinds[a.changes%len(kinds)]
	a.changes++
	return apply(ctx)
}

func (a *ordinaryApps) add(ctx context.Context) error { return a.growTo(ctx, a.count()+1) }

// renew replaces the certificate of the second oldest application, which even a full fleet serves.
func (a *ordinaryApps) renew(ctx context.Context) error {
	n := a.oldest + 1
	secret, err := newTLSSecret(n.secretName(), n.host())
	if err != nil {
		return err
	}
	if _, err := a.core.CoreV1().Secrets(n.namespace()).Update(ctx, secret, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("renewing a certificate: %w", err)
	}
	a.last = expectation{host: n.host(), roots: x509.NewCertPool()}
	a.last.roots.AppendCertsFromPEM(secret.Data[corev1.TLSCertKey])
	return nil
}

// moveEndpoint replaces the second endpoint of an application.
func (a *ordinaryApps) moveEndpoint(ctx context.Context, n ordinaryApp) (expectation, error) {
	a.moves++
	address := movedAddress(a.moves)
	if _, err := a.core.DiscoveryV1().EndpointSlices(n.namespace()).Update(ctx, newSlice(n.name(), int(n), address), metav1.UpdateOptions{}); err != nil {
		return expectation{}, fmt.Errorf("changing an endpoint: %w", err)
	}
	return expectation{host: n.host(), endpoint: address}, nil
}

// remove deletes the oldest application. Deleting the newest would bring back an output that is already stored.
func (a *ordinaryApps) remove(ctx context.Context) error {
	n := a.oldest
	a.oldest++
	return errors.Join(
		a.core.NetworkingV1().Ingresses(n.namespace()).Delete(ctx, n.name(), metav1.DeleteOptions{}),
		a.core.DiscoveryV1().EndpointSlices(n.namespace()).Delete(ctx, n.name(), metav1.DeleteOptions{}),
		a.core.CoreV1().Services(n.namespace()).Delete(ctx, n.name(), metav1.DeleteOptions{}),
		a.core.CoreV1().Secrets(n.namespace()).Delete(ctx, n.secretName(), metav1.DeleteOptions{}))
}
