package apiserver

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	// eventTimeout is how long a fast client may wait for an event while another client is
	// stalled.
	eventTimeout = 20 * time.Second
	// paddingBytes enlarges events, so that unread ones fill the buffers between server and
	// client.
	paddingBytes = 4 << 10
)

// stalledWatch opens a watch and returns its body without reading from it.
func (s *testServer) stalledWatch() io.Reader {
	s.Helper()
	transport := &http.Transport{
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13},
		ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: paddingBytes},
	}
	req, err := http.NewRequestWithContext(s.Context(), http.MethodGet, s.config.Host+checkpointsPath+"?watch=true", nil)
	if err != nil {
		s.Fatal(err)
	}
	req.Header.Set(userHeader, "tester")
	response, err := transport.RoundTrip(req)
	if err != nil || response.StatusCode != http.StatusOK {
		s.Fatal("opening a watch: ", response, err)
	}
	s.Cleanup(func() { _ = response.Body.Close(); transport.CloseIdleConnections() })
	return response.Body
}

// Events for a stalled client must not accumulate in the server beyond the send timeout.
func TestWatch_ClosesStalledClientWithoutDelayingOthers(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	s := startServer(t, "127.0.0.1:0")
	lagging := s.stalledWatch()
	quick, err := s.client.RetainedV1alpha1().RetainedCheckpoints("edge").Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer quick.Stop()
	text := strings.Repeat("x", paddingBytes)
	pace := time.NewTicker(50 * time.Millisecond) // slow enough that the send timeout fires before the history overflows
	defer pace.Stop()
	for i := 0; testutil.ToFloat64(s.metrics.SlowWatchers) == 0; i++ {
		if i == 1000 {
			t.Fatal("the stalled watch was never closed")
		}
		changed := newCheckpoint("x", metav1.ConditionTrue)
		changed.Status.Conditions[0].Message = fmt.Sprint(i, text)
		s.views.Checkpoints.Set(changed)
		select {
		case e := <-quick.ResultChan():
			if v, ok := e.Object.(*views.RetainedCheckpoint); !ok || v.Status.Conditions[0].Message != changed.Status.Conditions[0].Message {
				t.Fatalf("for change %d the fast client got %s %.200v", i, e.Type, e.Object)
			}
		case <-time.After(eventTimeout):
			t.Fatalf("the fast client did not receive change %d within %s", i, eventTimeout)
		}
		<-pace.C
	}
	if _, err := io.Copy(io.Discard, lagging); err != nil {
		t.Logf("the slow client's stream ended: %v", err)
	}
}

// Half of the clients read an event before they disconnect, and half do not.
func TestWatch_DisconnectedClientsLeakNoGoroutines(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.views.Checkpoints.Set(newCheckpoint("x", metav1.ConditionTrue))
	open := func() watch.Interface {
		w, err := s.client.RetainedV1alpha1().RetainedCheckpoints("edge").Watch(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	open().Stop() // the goroutines of the shared connection are part of the baseline
	before := runtime.NumGoroutine()
	var all []watch.Interface
	for i := range 50 {
		w := open()
		if i%2 == 0 {
			<-w.ResultChan()
		}
		all = append(all, w)
	}
	if during := runtime.NumGoroutine(); during < before+len(all) {
		t.Fatalf("%d goroutines with %d watches, and %d without", during, len(all), before)
	}
	for _, w := range all {
		w.Stop()
		w.Stop()
	}
	s.eventually("all watch goroutines have exited", func() bool { return runtime.NumGoroutine() <= before+5 })
}
