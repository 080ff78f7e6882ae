//go:build integration

package demo

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httputil"
	"strings"
)

// handler forwards a controller's requests until the write at which it is killed. The controller
// writes files concurrently; requests that arrive after the fatal write are dropped.
func (c *controllerProcess) handler() http.Handler {
	forward := &httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(c.upstream) },
		Transport:     c.transport,
		FlushInterval: -1, // flush immediately, for watches
		ErrorHandler:  func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		number, afterWrite, due := c.countWrite(r)
		if due && afterWrite {
			// Detach the context, so that the write completes whatever happens to the controller.
			forward.ServeHTTP(discard{}, r.WithContext(context.WithoutCancel(r.Context())))
		}
		if due {
			c.kill(number, afterWrite, r)
		}
		if c.isDead() {
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	})
}

// countWrite assigns a number to a write and reports whether the controller must be killed at it.
// Events and Lease renewals are not counted, because no stored state depends on them.
func (c *controllerProcess) countWrite(r *http.Request) (countWrite int, afterWrite, due bool) {
	if r.Method == http.MethodGet || strings.Contains(r.URL.Path, "/events") {
		return 0, false, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.URL.Path == "/apis/coordination.k8s.io/v1/namespaces/"+leaderKillName+"/leases/"+leaderKillName+"-leader" {
		c.elections++
		if c.elections > electionWrites {
			return 0, false, false
		}
	}
	c.ownWrites++
	c.writes++
	if c.nth == 0 || c.ownWrites < c.nth || c.dead {
		return c.ownWrites, false, false
	}
	c.nth = 0
	c.dead = true
	return c.ownWrites, c.afterWrite, true
}

func (c *controllerProcess) isDead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

// kill sends SIGKILL to the controller and waits for it to exit.
func (c *controllerProcess) kill(number int, afterWrite bool, r *http.Request) {
	_ = c.cmd.Process.Kill() // it is still running, because it is waiting for this response
	<-c.ended
	when := "before"
	if afterWrite {
		when = "after"
	}
	_, what, _ := strings.Cut(r.URL.Path, "/namespaces/"+leaderKillName+"/")
	c.kills <- fmt.Sprintf("killed %s %s its write %d: %s %s", c.name, when, number, r.Method, what)
}

// discard is an http.ResponseWriter that drops the response.
type discard struct{}

func (d discard) Header() http.Header         { return http.Header{} }
func (d discard) Write(p []byte) (int, error) { return len(p), nil }
func (d discard) WriteHeader(int)             {}
