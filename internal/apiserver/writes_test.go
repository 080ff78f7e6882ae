package apiserver

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	coordinationv1 "k8s.io/api/coordination/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	restclient "k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// recordingCluster is a fake Kubernetes API server that counts requests. It serves the
// EndpointSlice itself and forwards other requests to fakeapi.
type recordingCluster struct {
	*httptest.Server
	inner http.RoundTripper
	admin *restclient.Config
	// reviews handles TokenReviews and SubjectAccessReviews.
	reviews http.Handler

	mu     sync.Mutex
	slice  discoveryv1.EndpointSlice
	writes map[string]int
	reads  int
}

const slicePath = "/apis/discovery.k8s.io/v1/namespaces/system/endpointslices/views-active"

func newRecordingCluster(t *testing.T) *recordingCluster {
	t.Helper()
	fake := fakeapi.New(fakeapi.Options{})
	r := &recordingCluster{inner: fake.Config("apiserver").Transport, admin: fake.Config(fakeapi.Admin), writes: map[string]int{}}
	r.slice = discoveryv1.EndpointSlice{
		TypeMeta:    metav1.TypeMeta{APIVersion: "discovery.k8s.io/v1", Kind: "EndpointSlice"},
		ObjectMeta:  metav1.ObjectMeta{Namespace: "system", Name: "views-active", ResourceVersion: "1"},
		AddressType: discoveryv1.AddressTypeIPv4,
	}
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: "active"}}
	_, err := kubernetes.NewForConfigOrDie(r.admin).CoordinationV1().Leases("system").Create(t.Context(), lease, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	r.Server = httptest.NewServer(r)
	t.Cleanup(r.CloseClientConnections)
	return r
}

func (r *recordingCluster) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	if req.Method == http.MethodGet {
		r.reads++
	} else {
		r.writes[req.Method+" "+req.URL.Path]++
	}
	r.mu.Unlock()
	if err := convertProtobufBody(req); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if r.reviews != nil && strings.HasSuffix(req.URL.Path, "reviews") {
		r.reviews.ServeHTTP(w, req)
		return
	}
	if req.URL.Path == slicePath {
		r.serveSlice(w, req)
		return
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "cluster"})
	proxy.Transport = r.inner
	proxy.FlushInterval = -1
	proxy.ServeHTTP(w, req)
}

// convertProtobufBody converts a protobuf request body to JSON. Clients of built-in kinds send
// protobuf, which fakeapi does not support.
func convertProtobufBody(req *http.Request) error {
	if req.Header.Get("Content-Type") != runtime.ContentTypeProtobuf {
		return nil
	}
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return err
	}
	sent, _, err := scheme.Codecs.UniversalDeserializer().Decode(body, nil, nil)
	if err != nil {
		return err
	}
	if body, err = json.Marshal(sent); err != nil {
		return err
	}
	req.Body = io.NopCloser(bytes.NewReader(body))
	req.ContentLength = int64(len(body))
	req.Header.Set("Content-Type", runtime.ContentTypeJSON)
	return nil
}

func (r *recordingCluster) serveSlice(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if req.Method == http.MethodPut {
		body, _ := io.ReadAll(req.Body)
		var given discoveryv1.EndpointSlice
		if err := json.Unmarshal(body, &given); err != nil {
			http.Error(w, err.Error(), http.StatusUnsupportedMediaType)
			return
		}
		if given.ResourceVersion != r.slice.ResourceVersion {
			http.Error(w, "conflict", http.StatusConflict)
			return
		}
		given.ResourceVersion += "1"
		given.TypeMeta = r.slice.TypeMeta
		r.slice = given
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(&r.slice) // fails only if the client disconnected
}

func (r *recordingCluster) activeAddress() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.slice.Endpoints) == 0 {
		return ""
	}
	return r.slice.Endpoints[0].Addresses[0]
}

// options returns server options for this cluster and the URL at which the server will listen.
func (r *recordingCluster) options(t *testing.T) (o *Options, at string) {
	t.Helper()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	text := fmt.Sprintf(`{"apiVersion":"v1","kind":"Config","current-context":"c","clusters":[{"name":"c","cluster":{"server":%q}}],"contexts":[{"name":"c","context":{"cluster":"c"}}]}`, r.URL)
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o = NewOptions()
	o.Kubeconfig = kubeconfig
	o.Namespaces = []string{"edge"}
	o.ShutdownDelay = 0
	o.SecureServing.ServerCert.CertKey = servingFiles(t)
	o.SecureServing.Listener = listener
	o.SecureServing.BindPort = listener.Addr().(*net.TCPAddr).Port
	return o, "https://" + listener.Addr().String()
}

// serve runs a complete server against the cluster and returns its URL. A non-empty address
// enables active-replica election.
func (r *recordingCluster) serve(t *testing.T, address string) (at string, stop func()) {
	t.Helper()
	o, at := r.options(t)
	o.Authentication.SkipInClusterLookup = true
	if address != "" {
		o.ShutdownDelay = time.Second
		o.Active.Lease = "active"
		o.Active.Service = "views"
		o.Active.Namespace = "system"
		o.Active.Address = address
		o.Active.HandOverLimit = time.Minute
		if address == "10.0.0.2" {
			o.Active.HandOverLimit = time.Second // this replica stops last and has no successor to wait for
		}
	}
	return at, runUntilStopped(t, o)
}

func runUntilStopped(t *testing.T, o *Options) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx, o, prometheus.NewRegistry()) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// written returns the number of write requests by method and path, excluding token and access
// reviews.
func (r *recordingCluster) written() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := map[string]int{}
	for request, count := range r.writes {
		if !strings.HasSuffix(request, "reviews") {
			found[request] = count
		}
	}
	return found
}

func awaitReady(t *testing.T, at string) {
	t.Helper()
	s := &testServer{T: t, config: &restclient.Config{Host: at, TLSClientConfig: restclient.TLSClientConfig{Insecure: true}}}
	s.eventually("the server is ready", func() bool {
		code, _, _ := s.get("", "/readyz", "")
		return code == http.StatusOK
	})
	closeIdleConnections(t, s.config)
}

func TestServer_SingleReplicaWritesNothing(t *testing.T) {
	r := newRecordingCluster(t)
	at, stop := r.serve(t, "")
	awaitReady(t, at)
	stop()
	r.mu.Lock()
	reads := r.reads
	r.mu.Unlock()
	if diff := cmp.Diff(map[string]int{}, r.written()); diff != "" || reads == 0 {
		t.Errorf("after %d reads, writes (-want +got):\n%s", reads, diff)
	}
}

func TestServer_ReplicasWriteOnlyLeaseAndOwnEndpoints(t *testing.T) {
	const one, two = "10.0.0.1", "10.0.0.2"
	const createEndpoints = "PATCH /api/v1/namespaces/system/endpoints/views"
	r := newRecordingCluster(t)
	wait := &testServer{T: t}
	at, stop := r.serve(t, one)
	awaitReady(t, at)
	wait.eventually("the first replica is active", func() bool { return r.activeAddress() == one })
	wait.eventually("it has tried to create the Endpoints", func() bool { return r.written()[createEndpoints] > 0 })
	other, _ := r.serve(t, two)
	awaitReady(t, other)
	stop()
	if r.activeAddress() != two {
		t.Errorf("after the first replica stopped, the EndpointSlice points to %q, want the second", r.activeAddress())
	}
	got := slices.Sorted(maps.Keys(r.written()))
	want := []string{
		createEndpoints,
		"PUT /apis/coordination.k8s.io/v1/namespaces/system/leases/active",
		"PUT " + slicePath,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("writes (-want +got):\n%s", diff)
	}
}
