// Package kubeconfig finds the way to the API server, for every process that has one.
package kubeconfig

import (
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// Load reads a kubeconfig file; without one it is the pod's own way. The library does
// the same, but warns of the second as if it were a mistake. Informers that use it notice
// a restore of etcd.
func Load(file string) (*rest.Config, error) {
	config, err := rest.InClusterConfig()
	if file != "" {
		config, err = clientcmd.BuildConfigFromFlags("", file)
	}
	if err != nil {
		return nil, err
	}
	return Relisting(config), nil
}

// Relisting has informers list everything again after an interruption, which may have
// been a restore of etcd. Versions went back then: a watch from the last one that is
// known here would be accepted, and be silent or miss what was changed.
func Relisting(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return &relisting{next: next, interrupted: map[string]int{}}
	})
	return config
}

type relisting struct {
	next http.RoundTripper

	mu sync.Mutex
	// interrupted counts the watches that ended early and were not resumed yet, by what
	// they watch.
	interrupted map[string]int
}

// RoundTrip returns 410 Expired for a watch that would resume an interrupted one.
func (r *relisting) RoundTrip(request *http.Request) (*http.Response, error) {
	query := request.URL.Query()
	if query.Get("watch") != "true" {
		return r.next.RoundTrip(request)
	}
	watched := request.URL.Path + "?" + query.Get("labelSelector") + "&" + query.Get("fieldSelector")
	resumes := query.Get("sendInitialEvents") != "true"
	if resumes && r.wasInterrupted(watched) {
		return nil, apierrors.NewResourceExpired("the last watch was interrupted")
	}
	seconds, _ := strconv.Atoi(query.Get("timeoutSeconds")) // informers name one
	until := time.Now().Add(time.Duration(seconds) * time.Second)
	response, err := r.next.RoundTrip(request)
	if resumes && (err != nil || response.StatusCode >= http.StatusInternalServerError) {
		r.interrupt(watched)
	}
	if err == nil && response.StatusCode == http.StatusOK {
		response.Body = &stream{ReadCloser: response.Body, ended: func() {
			if time.Now().Before(until) && request.Context().Err() == nil {
				r.interrupt(watched)
			}
		}}
	}
	return response, err
}

func (r *relisting) interrupt(watched string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.interrupted[watched]++
}

func (r *relisting) wasInterrupted(watched string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.interrupted[watched] == 0 {
		return false
	}
	r.interrupted[watched]--
	return true
}

// stream is the body of a watch.
type stream struct {
	io.ReadCloser
	// ended is called at its end.
	ended func()
}

// Read reports the end, whatever caused it.
func (s *stream) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	if err != nil {
		s.ended()
	}
	return n, err
}
