package apiserver

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	restclient "k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// testFeed is a fake feed. Tests write to the view caches directly.
type testFeed struct {
	// feed is nil. These tests run no recorder, which would call its other methods.
	feed
	ready     atomic.Bool
	stale     atomic.Bool
	verifying atomic.Bool
	omitted   atomic.Value // []string
	texts     map[string]string
	// contentErrors holds the errors that Content returns, by kind and name.
	contentErrors map[string]error
	// complete holds the results of CompleteView by name.
	complete map[string]*views.RetainedCheckpoint
}

func (f *testFeed) CompleteView(_, name string) *views.RetainedCheckpoint {
	return f.complete[name].DeepCopy()
}

func (f *testFeed) Run(ctx context.Context) { <-ctx.Done() }

func (f *testFeed) Ready() error {
	if f.ready.Load() {
		return nil
	}
	return errors.New("waiting for the initial list")
}

func (f *testFeed) CheckVerified(string) error {
	if f.verifying.Load() {
		return errors.New("verifying")
	}
	return f.Ready()
}

func (f *testFeed) CheckFresh(string) error {
	if f.stale.Load() {
		return errors.New("HAProxyCfg could not be watched")
	}
	return f.Ready()
}

func (f *testFeed) OmitUnavailable() []string {
	omitted, _ := f.omitted.Load().([]string)
	return omitted
}

func (f *testFeed) Content(_ context.Context, _, kind, object string, _ int64) ([]byte, error) {
	return []byte(f.texts[kind+"/"+object]), f.contentErrors[kind+"/"+object]
}

// testServer is an in-process API server with a client that connects over TLS.
type testServer struct {
	*testing.T
	views   *viewfeed.Views
	metrics *viewfeed.Metrics
	feed    *testFeed
	config  *restclient.Config
	client  versioned.Interface
	stop    func() error
}

// userHeader carries the user name of a test request. It replaces the real authenticators, which
// need a cluster.
const userHeader = "X-Test-User"

func startServer(t *testing.T, at string, namespaces ...string) *testServer {
	t.Helper()
	config := newConfig()
	listener, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	serving := NewOptions().SecureServing
	serving.Listener = listener
	serving.BindPort = listener.Addr().(*net.TCPAddr).Port
	serving.ServerCert.CertKey = servingFiles(t)
	// Skip the unused loopback certificate, which would generate two RSA keys.
	if err := serving.SecureServingOptions.ApplyTo(&config.SecureServing); err != nil {
		t.Fatal(err)
	}
	config.LoopbackClientConfig = &restclient.Config{}
	config.Authentication.Authenticator = authenticator.RequestFunc(func(req *http.Request) (*authenticator.Response, bool, error) {
		name := req.Header.Get(userHeader)
		if name == "" {
			name = user.Anonymous
		}
		return &authenticator.Response{User: &user.DefaultInfo{Name: name}}, true, nil
	})
	config.Authorization.Authorizer = authorizerfactory.NewAlwaysAllowAuthorizer()

	s := &testServer{T: t, feed: &testFeed{texts: map[string]string{}}, metrics: viewfeed.NewMetrics(prometheus.NewRegistry())}
	s.views = viewfeed.NewViews(time.Now(), s.metrics)
	s.feed.ready.Store(true)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- (&server{config: config, views: s.views, feed: s.feed, namespaces: namespaces}).run(ctx)
	}()
	s.stop = func() error {
		cancel()
		err := <-done
		done <- err
		return err
	}
	t.Cleanup(func() {
		closeIdleConnections(t, s.config)
		_ = s.stop()
	})
	s.config = &restclient.Config{
		Host:            "https://" + listener.Addr().String(),
		TLSClientConfig: restclient.TLSClientConfig{Insecure: true},
		QPS:             -1,
		WrapTransport:   asUser("tester"),
	}
	s.client = versioned.NewForConfigOrDie(s.config)
	s.awaitLive()
	return s
}

// servingFiles writes a serving certificate. Without one, the server generates RSA keys, which
// takes longer than most tests.
func servingFiles(t *testing.T) genericoptions.CertKey {
	t.Helper()
	certificate, key := certificates.NewAuthority(t, "serving").Issue("localhost", nil)
	file := filepath.Join(t.TempDir(), "tls.pem")
	if err := os.WriteFile(file, append(certificate, key...), 0o600); err != nil {
		t.Fatal(err)
	}
	return genericoptions.CertKey{CertFile: file, KeyFile: file}
}

// closeIdleConnections avoids the one-second wait for idle connections during server shutdown.
func closeIdleConnections(t *testing.T, config *restclient.Config) {
	t.Helper()
	transport, err := restclient.TransportFor(&restclient.Config{TLSClientConfig: config.TLSClientConfig})
	if err != nil {
		t.Fatal(err)
	}
	utilnet.CloseIdleConnectionsFor(transport)
}

type userTransport struct {
	name  string
	inner http.RoundTripper
}

func (t userTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	if t.name != "" {
		req.Header.Set(userHeader, t.name)
	}
	return t.inner.RoundTrip(req)
}

func asUser(name string) func(http.RoundTripper) http.RoundTripper {
	return func(inner http.RoundTripper) http.RoundTripper { return userTransport{name, inner} }
}

func (s *testServer) awaitLive() {
	s.Helper()
	s.eventually("the server is live", func() bool {
		code, _, _ := s.get("", "/livez", "")
		return code == http.StatusOK
	})
}

// eventually polls until the condition is true. The timeout is generous to allow for busy
// machines.
func (s *testServer) eventually(what string, holds func() bool) {
	s.Helper()
	polling.Fast.True(s, "waiting until "+what, 30*time.Second, holds)
}

// get sends a GET request as the given user, or anonymously if the name is empty.
func (s *testServer) get(userName, path, accept string) (code int, contentType, body string) {
	s.Helper()
	return s.do(http.MethodGet, userName, path, accept)
}

func (s *testServer) do(method, userName, path, accept string) (code int, contentType, body string) {
	s.Helper()
	config := restclient.CopyConfig(s.config)
	config.WrapTransport = asUser(userName)
	transport, err := restclient.TransportFor(config)
	if err != nil {
		s.Fatal(err)
	}
	req, err := http.NewRequestWithContext(s.Context(), method, s.config.Host+path, nil)
	if err != nil {
		s.Fatal(err)
	}
	if accept != "" {
		req.Header.Set("Accept", accept)
	}
	response, err := transport.RoundTrip(req)
	if err != nil {
		return 0, "", err.Error()
	}
	defer response.Body.Close()
	raw, err := io.ReadAll(response.Body)
	if err != nil {
		s.Logf("reading %s: %v", path, err)
	}
	return response.StatusCode, response.Header.Get("Content-Type"), string(raw)
}

const (
	groupPath       = "/apis/retained.haproxy-haptic.org/v1alpha1"
	checkpointsPath = groupPath + "/namespaces/edge/retainedcheckpoints"
)

func newCheckpoint(name string, verified metav1.ConditionStatus) *views.RetainedCheckpoint {
	return &views.RetainedCheckpoint{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "edge", Name: name, UID: "u-" + "1",
			CreationTimestamp: metav1.NewTime(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)),
			Labels:            map[string]string{"haproxy-haptic.org/template-config": "web"},
		},
		Status: views.RetainedCheckpointStatus{
			State: views.CheckpointRecoverable, Verified: verified, Recoverable: verified, StoredName: "stored-" + name,
			Template: views.TemplateReference{Name: "web", UID: "t1"},
			Checksum: "0123456789abcdef", PlanID: "fedcba9876543210", Position: views.PositionNewest,
			Configuration: &views.ConfigurationSummary{Path: "haproxy.cfg", Size: 7, SHA256: checkpoint.FileChecksum([]byte("global\n"))},
			StoredFiles: []views.ArtifactStatus{
				{Family: "Map", Name: "maps/hosts.map", Path: "maps/hosts.map", Size: ptr.To[int64](4), Checksum: checkpoint.FileChecksum([]byte("a b\n")), Verdict: "Verified", Object: &views.ObjectReference{Kind: "HAProxyMapFile", Name: "hosts"}},
				{Family: "Certificate", Name: "web.pem", Path: "ssl/web.pem", Checksum: "sha256:00", Verdict: "Verified", Object: &views.ObjectReference{Kind: "Secret", Name: "web"}},
				{Family: "General", Name: "503.http", Path: "files/503.http", Checksum: "sha256:00", Verdict: "Damaged", Message: "it is damaged", Object: &views.ObjectReference{Kind: "HAProxyGeneralFile", Name: "503"}},
			},
			Conditions: []metav1.Condition{
				{Type: views.ConditionVerified, Status: verified, Reason: "Because", Message: "of a test"},
				{Type: views.ConditionRecoverable, Status: verified, Reason: "Because", Message: "of a test"},
			},
		},
	}
}

func mustContain(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("missing %q in:\n%.2000s", part, text)
		}
	}
}
