package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	applicationNamespace = "bench-apps"
	// backendPort is the port of every endpoint. One server answers on all addresses.
	backendPort = 9000
	// applicationWriters is high so that etcd can commit many writes at once.
	applicationWriters = 32
)

// applications creates and changes the objects of numbered applications. Each has an Ingress, a
// Service, an EndpointSlice with two endpoints and, if it uses TLS, its own certificate.
type applications struct {
	core             kubernetes.Interface
	namespace, class string
	// next is the number of the next new application or host.
	next int
	// moves counts the endpoint changes, so that each one uses a new address.
	moves int
}

// newApplications creates a namespace for applications of an Ingress class, and the first few of them, which have no TLS.
func (c *cluster) newApplications(ctx context.Context, namespace, class string) (*applications, error) {
	if _, err := c.core.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}, metav1.CreateOptions{}); err != nil {
		return nil, fmt.Errorf("creating namespace %s: %w", namespace, err)
	}
	a := &applications{core: c.core, namespace: namespace, class: class}
	return a, a.grow(ctx, plainRoutes, false)
}

// churned returns the application that the ith change under churn affects.
func churned(i int) int { return plainRoutes + i%churnApplications }

func applicationName(n int) string { return "app-" + strconv.Itoa(n) }
func applicationHost(n int) string { return applicationName(n) + ".example" }

// podAddress returns the nth address of the upper half of the pod network, which no pod uses.
func podAddress(n int) string { return fmt.Sprintf("10.244.%d.%d", 128+n/250%120, 1+n%250) }

// movedAddress returns the address for the nth endpoint change. It counts down from the end of the range, away from
// the addresses of new applications.
func movedAddress(n int) string { return podAddress(250*120 - n) }

// serveBackend responds to every request with the address at which it arrived.
func serveBackend(host string) (io.Closer, error) {
	listener, err := net.Listen("tcp4", net.JoinHostPort(host, strconv.Itoa(backendPort)))
	if err != nil {
		return nil, fmt.Errorf("starting the backend: %w", err)
	}
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr).IP.String())
	})}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	return server, nil
}

// reserve returns the number for a new application or host.
func (a *applications) reserve() int {
	a.next++
	return a.next - 1
}

// grow creates count applications.
func (a *applications) grow(ctx context.Context, count int, withTLS bool) error {
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(applicationWriters)
	p := progress{what: "applications created", total: count}
	for i := range count {
		n := a.reserve()
		writers.Go(func() error {
			if err := createBackend(ctx, a.core, a.namespace, applicationName(n), n); err != nil {
				return err
			}
			return a.createHost(ctx, n, n, withTLS)
		})
		if count > plainRoutes {
			p.update(i + 1)
		}
	}
	return writers.Wait()
}

// createBackend creates the Service and the EndpointSlice of application n.
func createBackend(ctx context.Context, core kubernetes.Interface, namespace, name string, n int) error {
	service := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone, Ports: []corev1.ServicePort{{Name: "http", Port: backendPort}}},
	}
	if _, err := core.CoreV1().Services(namespace).Create(ctx, service, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating a Service: %w", err)
	}
	if _, err := core.DiscoveryV1().EndpointSlices(namespace).Create(ctx, newSlice(name, n, podAddress(2*n+1)), metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating an EndpointSlice: %w", err)
	}
	return nil
}

// newSlice returns the EndpointSlice of application n. Its first endpoint never changes.
func newSlice(name string, n int, second string) *discoveryv1.EndpointSlice {
	ready := discoveryv1.EndpointConditions{Ready: ptr.To(true), Serving: ptr.To(true)}
	return &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: name}},
		AddressType: discoveryv1.AddressTypeIPv4,
		Endpoints:   []discoveryv1.Endpoint{{Addresses: []string{podAddress(2 * n)}, Conditions: ready}, {Addresses: []string{second}, Conditions: ready}},
		Ports:       []discoveryv1.EndpointPort{{Name: ptr.To("http"), Port: ptr.To[int32](backendPort)}},
	}
}

// createHost creates the Ingress of host n, which routes to the Service of another or the same
// application.
func (a *applications) createHost(ctx context.Context, n, backend int, withTLS bool) error {
	ingress := newRoute(applicationHost(n), applicationName(backend))
	// Also set the class annotation. Traefik serves an IngressClass only if it names Traefik's
	// controller, but accepts any class in the annotation.
	ingress.Annotations = map[string]string{"kubernetes.io/ingress.class": a.class}
	ingress.Spec.IngressClassName = nil
	if withTLS {
		secret, err := newTLSSecret(applicationName(n), applicationHost(n))
		if err != nil {
			return err
		}
		if _, err := a.core.CoreV1().Secrets(a.namespace).Create(ctx, secret, metav1.CreateOptions{}); err != nil {
			return fmt.Errorf("creating a TLS Secret: %w", err)
		}
		ingress.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{applicationHost(n)}, SecretName: secret.Name}}
	}
	if _, err := a.core.NetworkingV1().Ingresses(a.namespace).Create(ctx, ingress, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating an Ingress: %w", err)
	}
	return nil
}

func newTLSSecret(name, host string) (*corev1.Secret, error) {
	certificate, key, err := selfSigned(host)
	if err != nil {
		return nil, err
	}
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Type:       corev1.SecretTypeTLS,
		Data:       map[string][]byte{corev1.TLSCertKey: certificate, corev1.TLSPrivateKeyKey: key},
	}, nil
}

// renew replaces the certificate of application n. It returns a pool with only the new one.
func (a *applications) renew(ctx context.Context, n int) (*x509.CertPool, error) {
	secret, err := newTLSSecret(applicationName(n), applicationHost(n))
	if err != nil {
		return nil, err
	}
	if _, err := a.core.CoreV1().Secrets(a.namespace).Update(ctx, secret, metav1.UpdateOptions{}); err != nil {
		return nil, fmt.Errorf("renewing a certificate: %w", err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(secret.Data[corev1.TLSCertKey])
	return pool, nil
}

// moveEndpoint replaces the second endpoint of application n, and returns its new address.
func (a *applications) moveEndpoint(ctx context.Context, n int) (string, error) {
	a.moves++
	address := movedAddress(a.moves)
	if _, err := a.core.DiscoveryV1().EndpointSlices(a.namespace).Update(ctx, newSlice(applicationName(n), n, address), metav1.UpdateOptions{}); err != nil {
		return "", fmt.Errorf("changing an endpoint: %w", err)
	}
	return address, nil
}

// expectation describes the response that shows that a change is served.
type expectation struct {
	// application selects the host, unless host is set.
	application int
	host        string
	// endpoint is the address that must respond. If it is empty, any endpoint may.
	endpoint string
	// roots must verify the certificate. If it is nil, the certificate only has to name the host.
	roots *x509.CertPool
}

func (e expectation) hostName() string { return cmp.Or(e.host, applicationHost(e.application)) }

func (e expectation) newTransport() *http.Transport {
	return &http.Transport{TLSClientConfig: &tls.Config{
		ServerName: e.hostName(), RootCAs: e.roots, InsecureSkipVerify: e.roots == nil,
		VerifyConnection: func(state tls.ConnectionState) error { return state.PeerCertificates[0].VerifyHostname(e.hostName()) },
	}}
}

func (e expectation) check(ctx context.Context, transport *http.Transport, address string) error {
	body, err := owncluster.GetOK(ctx, transport.RoundTrip, "https://"+address, e.hostName())
	if err == nil && e.endpoint != "" && body != e.endpoint {
		return fmt.Errorf("endpoint %s responded, want %s", body, e.endpoint)
	}
	return err
}

// checkOnce is like await, but sends only one request.
func (e expectation) checkOnce(ctx context.Context, address string) error {
	return e.checkWithin(ctx, address, routeTimeout)
}

func (e expectation) checkWithin(ctx context.Context, address string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	transport := e.newTransport()
	defer transport.CloseIdleConnections()
	return e.check(ctx, transport, address)
}

// await sends HTTPS requests to the address until one meets the expectation.
func (e expectation) await(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	transport := e.newTransport()
	defer transport.CloseIdleConnections()
	for began := time.Now(); ; {
		err := e.check(ctx, transport, address)
		if err == nil {
			return nil
		}
		// Poll less often as time passes, to leave the CPU to the proxy. Two endpoints take turns, so this adds
		// two intervals to the result at most: 1 ms or 5%.
		if wait(ctx, max(500*time.Microsecond, time.Since(began)/40)) != nil {
			return fmt.Errorf("waiting for %s at %s: %w", e.hostName(), address, err)
		}
	}
}
