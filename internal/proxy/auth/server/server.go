// Package server implements holdfast-auth, which authenticates requests for the HAProxy in its pod.
//
// HAProxy sends each protected request, with its policy, over SPOE (its Stream Processing Offload Engine). The server
// responds with variables, on which the built-in template's rules act.
//
// The server reads password files and the addresses of pods from the agent's directory, and
// so needs neither a running agent nor the Kubernetes API.
package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/routes/policy"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

const (
	// requestTimeout must be shorter than "timeout processing" in the built-in template.
	requestTimeout = 15 * time.Second
	// acceptBackoff is the wait after an error such as running out of file descriptors.
	acceptBackoff = 100 * time.Millisecond
)

// Server authenticates requests.
type Server struct {
	basic    *basicAuth
	external *externalAuth
	// logLimit keeps clients from flooding the log.
	logLimit *rate.Limiter
}

// New returns a server for the HAProxy whose configuration is in dir.
func New(dir string) *Server {
	return &Server{basic: newBasicAuth(dir), external: newExternalAuth(dir), logLimit: rate.NewLimiter(1, 10)}
}

// Listen creates a Unix socket, replacing that of an earlier process. HAProxy runs as another user, so only the
// socket's directory restricts access.
func Listen(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("removing stale socket: %w", err)
	}

	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o666); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// Serve answers HAProxy until ctx ends, and closes the listener. No error stops it, because a container that has exited
// makes the whole pod NotReady. HAProxy's request limit bounds the number of connections.
func (s *Server) Serve(ctx context.Context, listener net.Listener) {
	var group sync.WaitGroup
	defer s.external.close()
	defer group.Wait()
	group.Go(func() {
		<-ctx.Done()
		listener.Close()
	})
	for ctx.Err() == nil {
		connection, err := listener.Accept()
		if err != nil {
			s.logError(ctx, err, "")
			time.Sleep(acceptBackoff)
			continue
		}

		group.Go(func() {
			defer connection.Close()
			stop := context.AfterFunc(ctx, func() { connection.Close() })
			defer stop()
			s.logError(ctx, s.serveConnection(ctx, connection), "")
		})
	}
}

func (s *Server) logError(ctx context.Context, err error, ingress string) {
	if err != nil && ctx.Err() == nil && s.logLimit.Allow() {
		klog.FromContext(ctx).Error(err, "Could not authenticate a request", "ingress", ingress)
	}
}

// request is the content of one SPOE message.
type request struct {
	policy.Request
	// ingress identifies the Ingress, and starts with its namespace and a slash.
	ingress string
	// site is the host or wildcard of the matching rule.
	site   string
	policy string
}

// verdict is the response to HAProxy. Only the status 200 lets a request pass.
type verdict struct {
	status int
	// location belongs to the status 302, and challenge to 401.
	location, challenge string
	// spoofed names the client's headers that must not reach the application.
	spoofed []string
	// identity and cookies come from the authentication server's response: its identity headers and Set-Cookie values.
	identity http.Header
	cookies  []string
	// outcome is empty unless the verdict comes from asking an authentication server.
	outcome rows.AuthOutcome
	// err explains a status of 500 or above. It never quotes a request or a response.
	err error
}

func failure(err error) verdict { return verdict{status: http.StatusInternalServerError, err: err} }

var overloaded = verdict{status: http.StatusServiceUnavailable, err: errors.New("too many requests of the namespace are waiting")}

// hostPattern matches a Host header. HAProxy routes on the part before the colon, but an authentication server would
// read the URL https://private.example:@public.example/ as that of another host.
var hostPattern = regexp.MustCompile(`^(?:[\w.-]+|\[[0-9A-Fa-f:.]+\])(?::\d{0,5})?$`)

func (s *Server) authenticate(ctx context.Context, r *request) verdict {
	p, err := policy.Decode(r.policy)
	if err != nil {
		return failure(fmt.Errorf("decoding the policy: %w", err))
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	v := s.applyMethods(ctx, p, r)
	if p.External != nil {
		// This applies to every verdict, because an IP allow list can admit a request that no method accepts.
		v.spoofed = spellingsOf(p.External.IdentityHeaders, r)
	}
	return v
}

// applyMethods checks the password first, and asks the authentication server only if that can change the result. If one
// method suffices (Policy.Any) and both fail, the client gets the sign-in redirect if there is one, or else the password's verdict.
func (s *Server) applyMethods(ctx context.Context, p *policy.Policy, r *request) verdict {
	if !hostPattern.MatchString(r.Header.Get("Host")) || !strings.HasPrefix(r.URI, "/") {
		return verdict{status: http.StatusBadRequest}
	}
	if p.Basic == nil {
		return s.external.check(ctx, p, r)
	}

	basic := s.basic.check(ctx, p, r)
	accepted := basic.status == http.StatusOK
	alreadyAllowed := accepted && p.Any
	alreadyDenied := !accepted && !p.Any
	if p.External == nil || alreadyAllowed || alreadyDenied {
		return basic
	}

	external := s.external.check(ctx, p, r)
	if p.Any && external.status != http.StatusOK && external.status != http.StatusFound {
		// Both checks have failed, and either would suffice. There is no redirect to a sign-in page, so respond with
		// the result of the password check, which lets the browser ask for one.
		basic.err = errors.Join(basic.err, external.err)
		return basic
	}
	return external
}
