package httpsource

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/holdfast-project/holdfast/internal/haproxy/redact"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// maxRedirects is the number of redirects that one fetch follows.
	maxRedirects = 5
	// maxHeaderBytes limits the size of the response headers.
	maxHeaderBytes = 64 << 10
	userAgent      = "holdfast-controller"
)

// ErrTooLarge means that a document exceeds maxBytes.
var ErrTooLarge = errors.New("the document is too large")

// statusError is an unexpected HTTP status. retryAfterSeconds is the Retry-After header, or 0.
type statusError struct{ status, retryAfterSeconds int }

func (e *statusError) Error() string { return fmt.Sprintf("unexpected HTTP status %d", e.status) }

// Content is one immutable version of a document. Digest is the SHA-256 of Text.
type Content struct {
	Text   string
	Digest string
}

func newContent(body []byte) *Content {
	return &Content{Text: string(body), Digest: fmt.Sprintf("sha256:%x", sha256.Sum256(body))}
}

// validators are the ETag and Last-Modified values for a conditional request.
type validators struct{ etag, modified string }

// newTransport returns a copy of http.DefaultTransport with a header size limit and an optional
// dial check. Like the default, it verifies certificates and honors HTTPS_PROXY and HTTP_PROXY.
func newTransport(control func(network, address string, c syscall.RawConn) error) *http.Transport {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = (&net.Dialer{Control: control}).DialContext
	transport.MaxResponseHeaderBytes = maxHeaderBytes
	return transport
}

// checkRedirect rejects redirects from https to http, to other schemes, and to hosts other than
// the original one or allowedHosts. It removes the Referer header, because the original URL may
// contain a token.
func checkRedirect(next *http.Request, via []*http.Request, allowedHosts []string) error {
	next.Header.Del("Referer")
	from := via[0].URL.Hostname()
	to := next.URL.Hostname()
	if next.URL.User == nil && via[0].URL.Host == next.URL.Host {
		next.URL.User = via[0].URL.User // keep the credentials, as a relative redirect does
	}

	switch {
	case len(via) > maxRedirects:
		return fmt.Errorf("more than %d redirects", maxRedirects)
	case next.URL.Scheme != "http" && next.URL.Scheme != "https":
		return fmt.Errorf("redirect to scheme %q is not allowed; only http and https are supported", next.URL.Scheme)
	case via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme == "http":
		return errors.New("redirect from https to http is not allowed")
	case !strings.EqualFold(from, to) && !slices.ContainsFunc(allowedHosts, func(host string) bool { return strings.EqualFold(host, to) }):
		return fmt.Errorf("redirect to host %q is not allowed; expected %q or a host in allowRedirectsTo", to, from)
	}
	return nil
}

// credentialsVariable names the environment variable with the passwords of HTTP resources. It keeps them
// out of the template, which auditors can read.
const credentialsVariable = "HTTP_RESOURCE_CREDENTIALS"

// authenticate adds the user and password that the environment has for the request's origin, if any. It returns a
// hint about the last malformed entry, or "". Such an entry must not fail the resources that do not need it.
func authenticate(request *http.Request) (hint string) {
	for i, entry := range strings.Fields(os.Getenv(credentialsVariable)) {
		u, err := url.Parse(entry)
		if err != nil || u.User == nil {
			hint = fmt.Sprintf("entry %d of %s is not a percent-encoded URL with a user and password", i+1, credentialsVariable)
		} else if origin(u) == origin(request.URL) {
			request.URL.User = u.User
			return ""
		}
	}
	return hint
}

// origin returns the scheme, host and port of a URL, as RFC 6454 compares them.
func origin(u *url.URL) [3]string {
	defaultPort := "80"
	if u.Scheme == "https" {
		defaultPort = "443"
	}
	return [3]string{u.Scheme, strings.ToLower(u.Hostname()), cmp.Or(u.Port(), defaultPort)}
}

// fetch sends a conditional GET request. It returns nil Content and no error if the server
// responds with 304 Not Modified.
func fetch(
	ctx context.Context, transport http.RoundTripper, spec v1alpha1.HTTPResource, last validators,
) (_ *Content, _ validators, err error) {
	ctx, cancel := context.WithTimeout(ctx, spec.Timeout.Duration)
	defer cancel()
	defer func() {
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("timed out after %s", spec.Timeout.Duration)
		}
	}()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, spec.URL, http.NoBody)
	if err != nil {
		return nil, last, scrub(err)
	}

	hint := authenticate(request)
	request.Header.Set("User-Agent", userAgent)
	if last.etag != "" {
		request.Header.Set("If-None-Match", last.etag)
	}
	if last.modified != "" {
		request.Header.Set("If-Modified-Since", last.modified)
	}

	client := &http.Client{Transport: transport, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		if err := checkRedirect(next, via, spec.AllowRedirectsTo); err != nil {
			return redirectError{err}
		}
		return nil
	}}
	response, err := client.Do(request)
	if err != nil {
		return nil, last, scrub(err)
	}

	defer func() { _ = response.Body.Close() }()
	switch {
	case response.StatusCode == http.StatusNotModified && last != (validators{}):
		return nil, last, nil
	case response.StatusCode == http.StatusUnauthorized && hint != "":
		return nil, last, fmt.Errorf("%w; %s", &statusError{status: response.StatusCode}, hint)
	case response.StatusCode != http.StatusOK:
		seconds, _ := strconv.Atoi(response.Header.Get("Retry-After")) // the HTTP-date form is ignored
		return nil, last, &statusError{response.StatusCode, seconds}
	}

	content, err := readBody(response, spec)
	if err != nil {
		return nil, last, err
	}
	return content, validators{etag: response.Header.Get("ETag"), modified: response.Header.Get("Last-Modified")}, nil
}

func readBody(response *http.Response, spec v1alpha1.HTTPResource) (*Content, error) {
	limit := *spec.MaxBytes
	if size := response.ContentLength; size > limit {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, size, limit)
	}

	body, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("reading the document: %w", scrub(err))
	}
	if size := int64(len(body)); size > limit {
		return nil, fmt.Errorf("%w: at least %d bytes, the limit is %d", ErrTooLarge, size, limit)
	}
	return newContent(body), validateDocument(spec, string(body))
}

// transport uses a separate connection pool for redirected requests, so that they cannot reuse a
// connection whose address rejectInternalAddress never checked. The URL in the template is
// trusted, but a redirect target is not.
type transport struct{ direct, redirected *http.Transport }

func newTransports() *transport {
	return &transport{direct: newTransport(nil), redirected: newTransport(rejectInternalAddress)}
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Response != nil { // Response is set only on redirected requests
		return t.redirected.RoundTrip(r)
	}
	return t.direct.RoundTrip(r)
}

func (t *transport) CloseIdleConnections() {
	t.direct.CloseIdleConnections()
	t.redirected.CloseIdleConnections()
}

// rejectInternalAddress rejects loopback and link-local addresses, which reach this pod itself and
// cloud metadata services. It runs as the dialer's Control function, after name resolution, so DNS
// rebinding cannot bypass it.
func rejectInternalAddress(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if ip := to.Addr().Unmap(); !ip.IsGlobalUnicast() { // IsGlobalUnicast includes private networks
		return fmt.Errorf("redirect to address %s is not allowed: it is loopback or link-local", ip)
	}
	return nil
}

// redactURL returns the scheme and host of a URL, for use in messages. Any other part can hold a
// token.
func redactURL(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return "<invalid URL>"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host}).String()
}

// redirectError is an error of checkRedirect. It quotes only schemes and host names.
type redirectError struct{ error }

var (
	// quoted matches the URLs and response headers that net/http quotes, and unquoted URLs.
	quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"?|\w+://\S+`)
	// malformed matches the net/http errors that quote the response of a non-HTTP server.
	malformed = regexp.MustCompile(`(?s)(malformed (?:HTTP|MIME)[^":]*[^":\s]).*`)
)

// scrub makes a request error safe to show. It removes the URL that net/http wraps around the
// error, any other URL, and quoted server output.
func scrub(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return scrub(wrapped.Err)
	}

	text := malformed.ReplaceAllString(err.Error(), "$1")
	if _, ok := errors.AsType[redirectError](err); !ok {
		text = quoted.ReplaceAllString(text, redact.Placeholder)
	}

	text = textutil.WithoutLocalAddress(text)
	return errors.New(textutil.Truncate(text, maxCauseBytes))
}

// maxCauseBytes limits the length of an error message, parts of which can come from the server.
const maxCauseBytes = 512
