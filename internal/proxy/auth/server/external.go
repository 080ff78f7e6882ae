package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/holdfast-project/holdfast/internal/routes/policy"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

const (
	// A pod either accepts a connection quickly or is gone. Other servers need DNS, and may be far away.
	podConnectTimeout    = time.Second
	remoteConnectTimeout = 7 * time.Second
	// maxSends is how often a request is sent if connections break. Failures to connect do not count.
	maxSends = 2
	// maxAttempts bounds all attempts. During a rollout, several listed pods may already be gone.
	maxAttempts = 10
	// maxBodyBytes bounds the body that is read to reuse the connection.
	maxBodyBytes = 64 << 10
	// bodyTimeout bounds the wait for that body.
	bodyTimeout = 100 * time.Millisecond
)

// externalAuth asks authentication servers. It uses transports directly, so it follows no redirects and keeps no cookies.
type externalAuth struct {
	admission    admission
	backends     backends
	pods, remote *http.Transport
}

func newExternalAuth(dir string) *externalAuth {
	return &externalAuth{
		backends: backends{dir: dir},
		// As for other backends, the Ingress API provides no CA with which to verify pods.
		pods:   newTransport(podConnectTimeout, &tls.Config{InsecureSkipVerify: true}),
		remote: newTransport(remoteConnectTimeout, nil),
	}
}

func newTransport(connectTimeout time.Duration, config *tls.Config) *http.Transport {
	return &http.Transport{
		DialContext:            (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig:        config,
		TLSHandshakeTimeout:    remoteConnectTimeout,
		DisableCompression:     true,
		MaxResponseHeaderBytes: policy.MaxResponseBytes,
		MaxIdleConns:           maxWaiting,
		MaxIdleConnsPerHost:    maxWaitingPerNamespace,
		IdleConnTimeout:        30 * time.Second,
	}
}

func (e *externalAuth) close() {
	e.pods.CloseIdleConnections()
	e.remote.CloseIdleConnections()
}

func (e *externalAuth) check(ctx context.Context, p *policy.Policy, r *request) verdict {
	target := cmp.Or(p.External.Targets[r.site], p.External.Targets[policy.AllHosts])
	if target == (policy.Target{}) {
		return verdict{status: http.StatusForbidden}
	}

	groups := groupsOf(p.Namespace, r)
	if _, ok := e.admission.enter(groups); !ok {
		return overloaded
	}

	defer e.admission.leave(groups)
	subrequest, ok := newSubrequest(p.External, r)
	if !ok {
		return verdict{status: http.StatusBadRequest}
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	response, err := e.send(httptrace.WithClientTrace(ctx, trace), target, subrequest)
	if err != nil {
		v := failure(err)
		v.outcome = rows.AuthUnreachable
		if connected.Load() {
			v.outcome = rows.AuthFailed
		}
		return v
	}

	defer response.Body.Close()

	// Drain the body, so that the connection can be reused. Skip that after the status 101: the body is then the
	// connection itself, and the context would not interrupt the read.
	if response.StatusCode >= http.StatusOK {
		defer time.AfterFunc(bodyTimeout, cancel).Stop()
		_, _ = io.CopyN(io.Discard, response.Body, maxBodyBytes)
	}

	v := interpret(p.External, r, response)
	v.outcome = rows.AuthAnswered
	if v.err != nil {
		v.outcome = rows.AuthFailed
	}
	return v
}

// queryValue keeps a client from adding parameters to the query of the authentication URL, or hiding them.
var queryValue = strings.NewReplacer("&", "%26", ";", "%3B", "#", "%23", " ", "%20", "\t", "%09")

// newSubrequest returns the request to the authentication server, without an address. ok is false if the client's
// values make it too large, or lead it to another path.
func newSubrequest(p *policy.External, r *request) (subrequest *http.Request, ok bool) {
	host, hostOK := p.Host.Expand(r.Variable)
	uri, pathOK := p.Path.Expand(r.Variable)
	query, queryOK := p.Query.Expand(func(name string) (string, bool) {
		value, known := r.Variable(name)
		return queryValue.Replace(value), known
	})
	path, _, _ := strings.Cut(uri, "?")
	if query != "" {
		uri = path + "?" + query
	}

	target, err := url.ParseRequestURI(uri)
	expanded := hostOK && pathOK && queryOK
	if !expanded || err != nil || policy.HasParentSegment(path) || strings.ContainsAny(uri, " #") {
		return nil, false
	}

	header := forwardedHeaders(r)
	size := len(host) + len(uri)
	for name, template := range p.RequestHeaders {
		value, ok := template.Expand(r.Variable)
		size += len(value)
		if !ok || size > policy.MaxExpandedBytes {
			return nil, false
		}

		header.Del(name)
		if value != "" {
			header.Set(name, value)
		}
	}
	return &http.Request{Method: cmp.Or(p.Method, http.MethodGet), URL: target, Host: host, Header: header}, true
}

// forwardedHeaders returns the client's headers, and those that describe its request to the authentication server.
func forwardedHeaders(r *request) http.Header {
	header := http.Header{"User-Agent": nil} // suppresses Go's default
	for name, values := range r.Header {
		// Like nginx, drop names that a server could confuse with others, such as X_Real_IP.
		if !policy.IsTransportHeader(name) && strings.EqualFold(name, foldName(name)) {
			header[name] = values
		}
	}

	// Always overwrite these headers. Authentication servers trust them, and a client can forge them even behind a
	// trusted load balancer.
	header.Set("X-Original-URL", r.Scheme+"://"+r.Header.Get("Host")+r.URI)
	header.Set("X-Original-URI", r.URI)
	header.Set("X-Original-Method", r.Method)
	header.Set("X-Auth-Request-Redirect", r.URI)
	header.Set("X-Scheme", r.Scheme)
	header.Set("X-Real-IP", r.Client)
	header.Set("X-Forwarded-For", r.Client)
	header.Set("X-Forwarded-Proto", r.Scheme)
	header.Set("X-Forwarded-Host", r.Header.Get("Host"))
	header.Set("X-Forwarded-Method", r.Method)
	header.Del("X-Forwarded-Uri")
	header.Set("X-Sent-From", "nginx-ingress-controller")
	return header
}

// send tries the addresses of a target in turn, starting with a random one.
func (e *externalAuth) send(ctx context.Context, target policy.Target, subrequest *http.Request) (response *http.Response, err error) {
	transport := e.remote
	addresses := []string{target.Address}
	if target.Backend != "" {
		transport = e.pods
		addresses, err = e.backends.serversOf(target.Backend)
		if err != nil {
			return nil, fmt.Errorf("reading the addresses of the authentication Service: %w", err)
		}
		if len(addresses) == 0 {
			return nil, errors.New("the authentication Service has no ready endpoints")
		}
	}

	first := rand.IntN(len(addresses))
	sends := 0

	// The extra attempt allows a retry even if there is only one address.
	for i := 0; i < min(len(addresses)+1, maxAttempts) && sends < maxSends && ctx.Err() == nil; i++ {
		attempt := subrequest.Clone(ctx)
		attempt.URL.Host = addresses[(first+i)%len(addresses)]
		attempt.URL.Scheme = "http"
		if target.TLS {
			attempt.URL.Scheme = "https"
		}

		response, err = transport.RoundTrip(attempt)
		if err == nil {
			return response, nil
		}

		network, ok := errors.AsType[*net.OpError](err)
		failedToConnect := ok && network.Op == "dial"
		if !failedToConnect {
			sends++
		}
	}
	return nil, fmt.Errorf("calling the authentication server: %w", cmp.Or(ctx.Err(), redact(err)))
}

// redact replaces the errors of net/http that can quote a header.
func redact(err error) error {
	if network, ok := errors.AsType[*net.OpError](err); ok {
		return network
	}
	if certificate, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return certificate
	}
	return errors.New("no valid HTTP response")
}

// interpret follows nginx's auth_request: 2xx accepts, 401 and 403 deny, and every other status is an error.
func interpret(p *policy.External, r *request, response *http.Response) verdict {
	v := verdict{status: response.StatusCode, cookies: response.Header.Values("Set-Cookie")}
	switch {
	case v.status >= 200 && v.status < 300:
		v.status = http.StatusOK
		var err error
		v.identity, err = identityOf(p, response.Header)
		if err != nil {
			return failure(err)
		}
	case v.status == http.StatusUnauthorized && p.SignIn != "":
		r.Response = textproto.MIMEHeader(response.Header)
		location, ok := p.SignIn.Expand(r.Variable)
		if !ok || !httpguts.ValidHeaderFieldValue(location) {
			return verdict{status: http.StatusBadRequest}
		}

		v.status = http.StatusFound
		v.location = location
	case v.status == http.StatusUnauthorized:
		v.challenge = strings.Join(response.Header.Values("WWW-Authenticate"), ", ")
	case v.status != http.StatusForbidden:
		return failure(fmt.Errorf("the authentication server responded with status %d; expected 2xx, 401 or 403", v.status))
	}
	return v
}

// identityOf returns the headers for the application. It limits their size, because a policy can copy one header many times.
func identityOf(p *policy.External, response http.Header) (http.Header, error) {
	identity := http.Header{}
	size := 0
	for _, name := range p.IdentityHeaders {
		source := p.IdentitySources[name]
		value := strings.Join(response.Values(cmp.Or(source.Name, name)), ", ")
		size += len(value)
		if size > policy.MaxResponseBytes {
			return nil, fmt.Errorf("the headers for the application exceed %d bytes", policy.MaxResponseBytes)
		}
		if value != "" {
			identity.Set(name, source.Prefix+value)
		}
	}
	return identity, nil
}

// spellingsOf returns the names of the request's headers that an application could take for one of the given headers.
func spellingsOf(names []string, r *request) (found []string) {
	for sent := range r.Header {
		folded := foldName(sent)
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(foldName(name), folded) }) {
			found = append(found, strings.ToLower(sent))
		}
	}
	return found
}

// foldName replaces all punctuation with dashes. CGI, PHP and WSGI map X-User, X_User and X.User to one variable.
func foldName(name string) string {
	return strings.Map(func(c rune) rune {
		if textutil.IsAlphanumeric(c) {
			return c
		}
		return '-'
	}, name)
}
