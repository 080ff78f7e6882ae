// Package kubeconfig loads the client configuration for the Kubernetes API server.
package kubeconfig

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// Load reads a kubeconfig file, or uses the in-cluster configuration if file is empty. clientcmd
// has the same fallback but logs a misleading warning for it. The result is wrapped with
// WithRelistOnInterrupt.
func Load(file string) (*rest.Config, error) {
	config, err := rest.InClusterConfig()
	if file != "" {
		config, err = clientcmd.BuildConfigFromFlags("", file)
	}
	if err != nil {
		return nil, err
	}
	return WithRelistOnInterrupt(config), nil
}

// WithRelistOnInterrupt returns a copy of config that makes informers relist after a watch is
// interrupted.
//
// The interruption may have been an etcd restore, which moves resourceVersions backwards. The API
// server accepts a watch from a resourceVersion seen before the restore, but the watch then
// delivers no events or misses changes.
func WithRelistOnInterrupt(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return &relistTransport{next: next, interrupted: map[string]int{}}
	})
	return config
}

// relistTransport notices interrupted watches, and fails the next attempt to resume each one. A watch is interrupted if:
//
//   - the request to resume it fails or gets a 5xx status, or
//   - its response ends before timeoutSeconds, although the client did not cancel it.
//
// A streaming list (sendInitialEvents=true) reads the current state and resumes nothing, so it is never failed.
type relistTransport struct {
	next http.RoundTripper

	mu sync.Mutex
	// interrupted counts the watches that ended early and have not been resumed, keyed by path and
	// selectors.
	interrupted map[string]int
}

// RoundTrip returns a 410 Expired error for a watch that would resume an interrupted one. This
// makes the informer relist.
func (r *relistTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	query := request.URL.Query()

	// Informers always set a timeout. Other watchers do not resume.
	if query.Get("watch") != "true" || !query.Has("timeoutSeconds") {
		return r.next.RoundTrip(request)
	}

	key := request.URL.Path + "?" + query.Get("labelSelector") + "&" + query.Get("fieldSelector")
	resumes := query.Get("sendInitialEvents") != "true"
	if resumes && r.consumeInterruption(key) {
		return nil, apierrors.NewResourceExpired("the previous watch was interrupted")
	}

	seconds, _ := strconv.Atoi(query.Get("timeoutSeconds"))
	deadline := time.Now().Add(time.Duration(seconds) * time.Second)
	response, err := r.next.RoundTrip(request)
	if resumes && (err != nil || response.StatusCode >= http.StatusInternalServerError) {
		r.recordInterruption(key)
	}
	if err == nil && response.StatusCode == http.StatusOK {
		response.Body = &watchBody{ReadCloser: response.Body, resumable: resumes, onEnd: func() {
			if time.Now().Before(deadline) && request.Context().Err() == nil {
				r.recordInterruption(key)
			}
		}}
	}
	return response, err
}

// WrappedRoundTripper lets client-go reach the transport to cancel a request.
func (r *relistTransport) WrappedRoundTripper() http.RoundTripper { return r.next }

func (r *relistTransport) recordInterruption(key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.interrupted[key]++
}

func (r *relistTransport) consumeInterruption(key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.interrupted[key] == 0 {
		return false
	}
	r.interrupted[key]--
	return true
}

// watchBody wraps the response body of a watch.
type watchBody struct {
	io.ReadCloser
	// resumable is false until a streaming list has sent its initial events. If it fails earlier,
	// the informer falls back to a regular list, and the watch after that list must be allowed.
	resumable bool
	// tail holds the last bytes read, because the end marker may span several reads.
	tail []byte
	// onEnd is called when a resumable watch ends, with or without an error.
	onEnd func()
}

// initialEventsEnd marks the end of the initial events. It is the same in JSON and protobuf.
var initialEventsEnd = []byte(metav1.InitialEventsAnnotationKey)

func (s *watchBody) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	if !s.resumable {
		s.tail = append(s.tail, p[:n]...)
		s.resumable = bytes.Contains(s.tail, initialEventsEnd)
		s.tail = bytes.Clone(s.tail[max(0, len(s.tail)-len(initialEventsEnd)):])
	}
	if err != nil && s.resumable {
		s.onEnd()
	}
	return n, err
}
