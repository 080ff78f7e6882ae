//go:build integration

package outages

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	httpPort    = 8080
	httpsPort   = 8443
	servicePort = 80

	requestTimeout = 10 * time.Second
	// Every trafficInterval, each proxy gets one request for up to sitesPerRound random sites.
	trafficInterval = 250 * time.Millisecond
	sitesPerRound   = 8
	// maxExamples bounds the failed requests that a scenario prints.
	maxExamples = 5
)

// client sends requests through proxy pods.
type client struct {
	cluster *cluster
	roots   *x509.CertPool
	// forwards is nil if the addresses of pods are reachable.
	forwards *portForwards
}

func (c *client) dial(ctx context.Context, proxy *corev1.Pod, port int) (net.Conn, error) {
	if c.forwards != nil {
		return c.forwards.dial(ctx, proxy.Name, port)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(proxy.Status.PodIP, strconv.Itoa(port)))
}

// throughPod returns a transport that opens a new connection to a proxy for each request.
func (c *client) throughPod(proxy *corev1.Pod, port int) *http.Transport {
	return &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: c.roots},
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dial(ctx, proxy, port) },
	}
}

// get sends one request on a new connection.
func (c *client) get(ctx context.Context, proxy *corev1.Pod, s *site, path string) (owncluster.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	scheme := "http"
	port := httpPort
	if s.https {
		scheme = "https"
		port = httpsPort
	}
	transport := c.throughPod(proxy, port)
	if s.identity != nil {
		transport.TLSClientConfig.Certificates = []tls.Certificate{*s.identity}
	}
	return owncluster.Get(ctx, transport.RoundTrip, scheme+"://"+s.host()+path, "")
}

// check requests a site, and returns an error unless a running endpoint of its application responds
// that is at least as new as minRevision.
func (c *client) check(ctx context.Context, proxy *corev1.Pod, s *site, minRevision int) error {
	revision, err := c.servedRevision(ctx, proxy, s)
	if err == nil && s.deniedPath == "" && revision < minRevision {
		return fmt.Errorf("%s through %s: endpoint %d of the application is served, want %d or later", s.host(), proxy.Name, revision, minRevision)
	}
	return err
}

// servedRevision requests a site, and returns the revision of the running endpoint that responds.
// It returns 0 for a site with a denied path.
func (c *client) servedRevision(ctx context.Context, proxy *corev1.Pod, s *site) (revision int, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s through %s: %w", s.host(), proxy.Name, err)
		}
	}()
	path := "/"
	want := http.StatusOK
	if s.deniedPath != "" {
		path = s.deniedPath
		want = http.StatusForbidden
	}
	got, err := c.get(ctx, proxy, s, path)
	if err != nil {
		return 0, err
	}
	if got.Status != want {
		return 0, fmt.Errorf("status %d, want %d", got.Status, want)
	}
	if s.deniedPath != "" {
		return 0, nil
	}
	port, err := strconv.Atoi(got.Body)
	if err != nil {
		return 0, err
	}
	return s.app.revisionOf(port, got.Sent)
}

// checkFallbackCertificate returns an error unless a TLS handshake for the host gets the issuer's
// fallback certificate. It closes the connection.
func checkFallbackCertificate(ctx context.Context, connection net.Conn, host string) error {
	secure := tls.Client(connection, &tls.Config{ServerName: host, InsecureSkipVerify: true}) // the name is checked below
	defer secure.Close()
	if err := secure.HandshakeContext(ctx); err != nil {
		return err
	}
	return secure.ConnectionState().PeerCertificates[0].VerifyHostname("fallback.holdfast.invalid")
}

var errNoProxy = errors.New("no proxy is Ready")

// everyProxy calls f for each Ready proxy, and returns the first error.
func (c *client) everyProxy(ctx context.Context, f func(proxy *corev1.Pod) error) error {
	proxies, err := c.cluster.readyPods(ctx, proxySelector)
	if err != nil {
		return err
	}
	if len(proxies) == 0 {
		return errNoProxy
	}
	for i := range proxies {
		if err := f(&proxies[i]); err != nil {
			return err
		}
	}
	return nil
}

// traffic continuously requests the sites that must stay up, and counts the failures.
type traffic struct {
	client *client

	mu           sync.Mutex
	sites        []*site
	sent, failed int
	examples     []string
}

func (tr *traffic) add(sites ...*site) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.sites = append(tr.sites, sites...)
}

// watched returns the sites that must stay up.
func (tr *traffic) watched() []*site {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return slices.Clone(tr.sites)
}

// run sends requests until ctx is done.
func (tr *traffic) run(ctx context.Context) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		// Finish the round, so that a canceled request does not count as failed.
		ctx = context.WithoutCancel(ctx)
		sites := tr.watched()
		rand.Shuffle(len(sites), func(i, j int) { sites[i], sites[j] = sites[j], sites[i] })
		err := tr.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			for _, s := range sites[:min(len(sites), sitesPerRound)] {
				tr.record(tr.client.check(ctx, proxy, s, 0))
			}
			return nil
		})
		if err != nil {
			tr.record(err)
		}
	}, trafficInterval)
}

func (tr *traffic) record(err error) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.sent++
	if err == nil {
		return
	}
	tr.failed++
	if tr.failed <= maxExamples {
		tr.examples = append(tr.examples, time.Now().Format(time.TimeOnly)+" "+err.Error())
	}
}
