package httpsource

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// maxRedirects is how many further addresses one fetch may be sent to.
	maxRedirects = 5
	// maxHeaderBytes bounds what a server may say beside the document.
	maxHeaderBytes = 64 << 10
	userAgent      = "holdfast-controller"
)

// ErrTooLarge refuses a document for its size.
var ErrTooLarge = errors.New("the document has too many bytes")

// laterError is an answer without a document, and in how many seconds to ask again.
type laterError struct{ status, seconds int }

func (e *laterError) Error() string { return fmt.Sprintf("the server answered %d", e.status) }

// Content is a document as it was at one time. It is never changed.
type Content struct {
	Text   string
	Digest string
}

func newContent(body []byte) *Content {
	sum := sha256.Sum256(body)
	return &Content{Text: string(body), Digest: "sha256:" + hex.EncodeToString(sum[:])}
}

// validators are what a server gave to ask for news with.
type validators struct{ etag, modified string }

// newTransport connects as Go's own does, with a bound: certificates are verified, and an
// egress proxy of the environment is used.
func newTransport(control func(network, address string, c syscall.RawConn) error) *http.Transport {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = (&net.Dialer{Control: control}).DialContext
	transport.MaxResponseHeaderBytes = maxHeaderBytes
	return transport
}

// checkRedirect bounds where a document may be. A redirect must not take the
// encryption away, and this server's URL is confidential to the next one.
func checkRedirect(next *http.Request, via []*http.Request, others []string) error {
	next.Header.Del("Referer")
	from, to := via[0].URL.Hostname(), next.URL.Hostname()
	if next.URL.User == nil && via[0].URL.Host == next.URL.Host {
		next.URL.User = via[0].URL.User // as for a redirect to a path alone
	}
	switch {
	case len(via) > maxRedirects:
		return fmt.Errorf("more than %d redirects", maxRedirects)
	case next.URL.Scheme != "http" && next.URL.Scheme != "https":
		return fmt.Errorf("a redirect to %q, only http and https are followed", next.URL.Scheme)
	case via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme == "http":
		return errors.New("a redirect from https to http")
	case !strings.EqualFold(from, to) && !slices.ContainsFunc(others, func(host string) bool { return strings.EqualFold(host, to) }):
		return fmt.Errorf("a redirect to the host %q, expected is %q or one of allowRedirectsTo", to, from)
	}
	return nil
}

// fetch gets the document. It is nil when the server says that the one the
// validators belong to is still the newest.
func fetch(ctx context.Context, transport http.RoundTripper, declared v1alpha1.HTTPResource, last validators) (_ *Content, _ validators, err error) {
	ctx, cancel := context.WithTimeout(ctx, declared.Timeout.Duration)
	defer cancel()
	defer func() {
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("it took longer than %s", declared.Timeout.Duration)
		}
	}()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, declared.URL, http.NoBody)
	if err != nil {
		return nil, last, scrub(err)
	}
	request.Header.Set("User-Agent", userAgent)
	if last.etag != "" {
		request.Header.Set("If-None-Match", last.etag)
	}
	if last.modified != "" {
		request.Header.Set("If-Modified-Since", last.modified)
	}
	client := &http.Client{Transport: transport, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		return checkRedirect(next, via, declared.AllowRedirectsTo)
	}}
	response, err := client.Do(request)
	if err != nil {
		return nil, last, scrub(err)
	}
	// Reading has ended by then, one way or the other.
	defer func() { _ = response.Body.Close() }()
	switch {
	case response.StatusCode == http.StatusNotModified && last != (validators{}):
		return nil, last, nil
	case response.StatusCode != http.StatusOK:
		seconds, _ := strconv.Atoi(response.Header.Get("Retry-After")) // a date is as good as none
		return nil, last, &laterError{response.StatusCode, seconds}
	}
	content, err := read(response, declared)
	if err != nil {
		return nil, last, err
	}
	return content, validators{etag: response.Header.Get("ETag"), modified: response.Header.Get("Last-Modified")}, nil
}

func read(response *http.Response, declared v1alpha1.HTTPResource) (*Content, error) {
	limit := *declared.MaxBytes
	if size := response.ContentLength; size > limit {
		return nil, fmt.Errorf("%w: %d, the limit is %d", ErrTooLarge, size, limit)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err != nil {
		return nil, fmt.Errorf("reading the document: %w", scrub(err))
	}
	if size := int64(len(body)); size > limit {
		return nil, fmt.Errorf("%w: at least %d, the limit is %d", ErrTooLarge, size, limit)
	}
	return newContent(body), checkDocument(declared, string(body))
}

// transport keeps the connections of redirected requests apart from all others, so
// that none of them uses a connection whose address was never checked. What a
// template names is its author's choice, what a server names is not.
type transport struct{ named, redirected *http.Transport }

func newTransports() *transport {
	return &transport{named: newTransport(nil), redirected: newTransport(refuseInternal)}
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Response != nil { // the redirect that led here
		return t.redirected.RoundTrip(r)
	}
	return t.named.RoundTrip(r)
}

func (t *transport) CloseIdleConnections() {
	t.named.CloseIdleConnections()
	t.redirected.CloseIdleConnections()
}

// refuseInternal is asked about each address that a name resolved to, right before
// it is connected to: a name can resolve to another address than it just did. They
// are those of this pod itself, and of the services that clouds offer on a link.
func refuseInternal(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if ip := to.Addr().Unmap(); !ip.IsGlobalUnicast() { // private networks are global here
		return fmt.Errorf("a redirect to the address %s, which is loopback or link-local", ip)
	}
	return nil
}

// hidden stands for the query of a URL in messages.
const hidden = "…"

// display is a URL as messages may show it.
func display(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return "an unreadable URL"
	}
	shown := url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}
	if u.RawQuery != "" {
		shown.RawQuery = hidden
	}
	return shown.String()
}

var (
	userInfo = regexp.MustCompile(`//[^/\s@"']*@`)
	query    = regexp.MustCompile(`\?[^\s"']*`)
	// malformed is where net/http begins to quote a server that does not speak HTTP.
	malformed = regexp.MustCompile(`(?s)(malformed (?:HTTP|MIME)[^":]*[^":\s]).*`)
	// ownPort is the port of this side of a connection, which differs from
	// attempt to attempt and would make news of every one.
	ownPort = regexp.MustCompile(`\b(tcp[46]?|udp[46]?) \S+->`)
)

// scrub makes the text of a failed request safe to show: without the URL that
// net/http wraps around it, and without credentials of any other URL in it.
func scrub(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return scrub(wrapped.Err)
	}
	text := malformed.ReplaceAllString(err.Error(), "$1")
	text = userInfo.ReplaceAllString(text, "//")
	text = query.ReplaceAllString(text, "?"+hidden)
	text = ownPort.ReplaceAllString(text, "$1 ")
	if len(text) > maxCauseBytes {
		text = strings.ToValidUTF8(text[:maxCauseBytes], "") + " …"
	}
	return errors.New(text)
}

// maxCauseBytes bounds the text of a failure, parts of which can come from the
// server.
const maxCauseBytes = 512
