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
)

const (
	// promptly is how soon a client that reads gets a change while another does not read.
	promptly = 20 * time.Second
	// bulk makes unread events fill the buffers between server and client.
	bulk = 4 << 10
)

// dull is a client that opens a watch and reads nothing of it.
func (s *testServer) dull() io.Reader {
	s.Helper()
	transport := &http.Transport{
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13},
		ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: bulk},
	}
	req, err := http.NewRequestWithContext(s.Context(), http.MethodGet, s.config.Host+rckpts+"?watch=true", nil)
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

// TestRow10AClientThatDoesNotReadIsClosedAndDelaysNoOther: its events pile up in the
// server no longer than for its bound.
func TestRow10AClientThatDoesNotReadIsClosedAndDelaysNoOther(t *testing.T) {
	t.Parallel()
	s := startServer(t, "127.0.0.1:0")
	lagging := s.dull()
	quick, err := s.client.RetainedV1alpha1().RetainedCheckpoints("edge").Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer quick.Stop()
	text := strings.Repeat("x", bulk)
	pace := time.NewTicker(50 * time.Millisecond) // so that the bound is met before the history ends
	defer pace.Stop()
	for i := 0; testutil.ToFloat64(s.shown.SlowWatchers) == 0; i++ {
		if i == 1000 {
			t.Fatal("a client that reads nothing was never closed")
		}
		changed := newCheckpoint("x", metav1.ConditionTrue)
		changed.Status.Conditions[0].Message = fmt.Sprint(i, text)
		s.views.Checkpoints.Set(changed)
		select {
		case e := <-quick.ResultChan():
			if v, ok := e.Object.(*views.RetainedCheckpoint); !ok || v.Status.Conditions[0].Message != changed.Status.Conditions[0].Message {
				t.Fatalf("for change %d the quick client got %s %.200v", i, e.Type, e.Object)
			}
		case <-time.After(promptly):
			t.Fatalf("the quick client heard nothing of change %d for %s", i, promptly)
		}
		<-pace.C
	}
	if _, err := io.Copy(io.Discard, lagging); err != nil {
		t.Logf("the slow client's stream ended: %v", err)
	}
}

// TestRow12ClientsThatGoAwayLeaveNothingBehind, whether they read or not.
func TestRow12ClientsThatGoAwayLeaveNothingBehind(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	s.views.Checkpoints.Set(newCheckpoint("x", metav1.ConditionTrue))
	open := func() watch.Interface {
		w, err := s.client.RetainedV1alpha1().RetainedCheckpoints("edge").Watch(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	open().Stop() // what a first connection needs stays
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
	s.eventually("no watch has left a goroutine", func() bool { return runtime.NumGoroutine() <= before+5 })
}
