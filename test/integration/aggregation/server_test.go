//go:build integration

package aggregation

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// serverAddress is an unused address in the pod network.
	serverAddress = "10.244.77.7"
	serverPort    = "6443"

	// apiServiceFile is the APIService manifest that the issuer applies.
	apiServiceFile = "../../../internal/issuer/apiservice.yaml"
)

// server is a holdfast-apiserver process behind the APIService.
type server struct {
	*testing.T
	kubeconfig string
	address    string
	namespaces []string
	// flags are added to the flags that every server gets.
	flags   []string
	ca      *certificates.Authority
	certs   *secretVolume
	bundle  atomic.Pointer[x509.CertPool]
	process *os.Process
	ended   chan struct{}
	log     *logBuffer
}

// serve starts a server and waits until the APIService is available. If kubeconfig is empty, the
// server uses the test's kubeconfig.
func serve(t *testing.T, kubeconfig string, flags ...string) *server {
	t.Helper()
	if kubeconfig == "" {
		kubeconfig = os.Getenv("KUBECONFIG")
	}
	s := newServer(t, kubeconfig, certificates.NewAuthority(t, "first"), serverAddress, flags...)
	kube(t, "apply", "--server-side", "-f", "../../../manifests/base/apiserver/service.yaml", "-f", apiServiceFile)
	s.setCABundle(s.ca.PEM)
	createEndpointSlice(t, serverAddress)
	s.start()
	s.awaitServing()
	return s
}

// newServer returns a server that is not started yet. The server is killed when the test ends.
func newServer(t *testing.T, kubeconfig string, ca *certificates.Authority, address string, flags ...string) *server {
	s := &server{T: t, kubeconfig: kubeconfig, ca: ca, address: address, namespaces: servedNamespaces, flags: flags, log: &logBuffer{}}
	s.certs = newSecretVolume(t, servingKeyPair(ca, 1))
	t.Cleanup(func() {
		if s.process != nil {
			s.kill()
		}
		if t.Failed() {
			output := s.log.String()
			t.Logf("end of the log of the server at %s:\n%s", address, output[max(len(output)-4000, 0):])
		}
	})
	return s
}

// awaitServing waits until requests through the aggregator succeed.
func (s *server) awaitServing() {
	s.Helper()
	t := s.T
	eventually(t, "the group is available", settleTimeout, available(t, "True"))
	// The aggregator's proxy learns about the availability slightly later.
	eventually(t, "requests succeed", settleTimeout, func(ctx context.Context) error { return listSucceeds(ctx, t) })
}

// setCABundle sets the APIService's caBundle.
func (s *server) setCABundle(bundle []byte) {
	s.Helper()
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"caBundle": bundle}})
	if err != nil {
		s.Fatal(err)
	}
	kube(s.T, "patch", "apiservice", apiService, "--type=merge", "-p", string(patch))
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(bundle)
	s.bundle.Store(pool)
}

// createEndpointSlice points the Service at an address, as the EndpointSlice controller would for
// a pod.
func createEndpointSlice(t *testing.T, address string) {
	t.Helper()
	slice := &discoveryv1.EndpointSlice{
		ObjectMeta:  metav1.ObjectMeta{Name: "holdfast-apiserver-process", Labels: map[string]string{discoveryv1.LabelServiceName: "holdfast-apiserver"}},
		AddressType: discoveryv1.AddressTypeIPv4,
		Endpoints:   []discoveryv1.Endpoint{{Addresses: []string{address}, Conditions: discoveryv1.EndpointConditions{Ready: ptr.To(true)}}},
		Ports:       []discoveryv1.EndpointPort{{Name: ptr.To("https-single"), Port: ptr.To[int32](6443), Protocol: ptr.To(corev1.ProtocolTCP)}},
	}
	_, err := core(t).DiscoveryV1().EndpointSlices(system).Create(t.Context(), slice, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		t.Fatal(err)
	}
}

// start starts the process and waits until it is ready.
func (s *server) start() {
	s.Helper()
	s.launch()
	eventually(s.T, "the server is ready", settleTimeout, func(ctx context.Context) error { return s.wantOK(ctx, "/readyz") })
}

func (s *server) launch() {
	s.Helper()
	cmd := exec.Command(owncluster.Binary("holdfast-apiserver"), append([]string{
		"--kubeconfig=" + s.kubeconfig, "--bind-address=" + s.address, "--secure-port=" + serverPort, "--namespaces=" + strings.Join(s.namespaces, ","),
		"--tls-cert-file=" + s.certs.path("tls.crt"), "--tls-private-key-file=" + s.certs.path("tls.key"), "--shutdown-delay-duration=0s",
	}, s.flags...)...)
	cmd.Env = append(os.Environ(), "GOMEMLIMIT=440MiB") // as in the manifests
	cmd.Stdout = s.log
	cmd.Stderr = s.log
	if err := cmd.Start(); err != nil {
		s.Fatal(err)
	}
	s.process = cmd.Process
	s.ended = make(chan struct{})
	go func(ended chan struct{}) {
		defer close(ended)
		_ = cmd.Wait() // tests kill the process, so its exit status is irrelevant
	}(s.ended)
}

// kill stops the process without a graceful shutdown, as a node failure would.
func (s *server) kill() {
	s.Helper()
	s.signal(syscall.SIGKILL)
	<-s.ended
}

func (s *server) signal(sig syscall.Signal) {
	s.Helper()
	if err := s.process.Signal(sig); err != nil && s.running() {
		s.Error(err)
	}
}

func (s *server) running() bool {
	select {
	case <-s.ended:
		return false
	default:
		return true
	}
}

// direct returns a client that bypasses the aggregator and opens a new connection for each
// request.
func (s *server) direct() client {
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: s.ca.Pool(), ServerName: servingName, MinVersion: tls.VersionTLS13}}
	return client{&http.Client{Transport: transport, Timeout: 30 * time.Second}, "https://" + s.address + ":" + serverPort}
}
