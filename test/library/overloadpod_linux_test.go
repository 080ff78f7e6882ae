package library

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/fakesender"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	shippedSlots       = 4790
	shippedMemoryLimit = 2 << 30
	// overloadTimeout limits each wait. It is below HAProxy's 60 seconds, after which an overload ends by itself.
	overloadTimeout = 40 * time.Second
)

// scaled returns n for "make overload", and a fifth of it otherwise.
func scaled(n int) int {
	if *fullOverload {
		return n
	}
	return n / 5
}

// overloadPod is a real agent and HAProxy with the shipped template. Each of its sites is a namespace, with a Service
// of the same name and the host "SITE.example".
type overloadPod struct {
	*agenttest.Agent
	t                   *testing.T
	sender              *fakesender.Sender
	httpPort, httpsPort int
	certificate         *unstructured.Unstructured
	objects             string
	edit                func(*v1alpha1.HAProxyTemplateConfig)
	reloads             int

	// load ends when the overload does, and clients has the goroutines that cause it.
	load    context.Context
	endLoad context.CancelFunc
	clients sync.WaitGroup
	// crowds has each *crowd by the value of its requests' header Crowd.
	crowds sync.Map

	// sent and failed count the requests that must succeed.
	sent, failed atomic.Int64
	workers      atomic.Pointer[[]string]
	peakBytes    atomic.Int64
	note         string

	// See controlledCases.
	isControl bool
	losses    losses
}

// tenSites can be overloaded. The other sites are "bystander", and "calls", whose application speaks HTTP/2.
var tenSites = strings.Fields("s0 s1 s2 s3 s4 s5 s6 s7 s8 s9")

func startOverloadPod(t *testing.T, edits ...func(*server.Config)) *overloadPod {
	t.Helper()
	p := &overloadPod{t: t, httpPort: freeport.Reserve(t), httpsPort: freeport.Reserve(t), edit: unchanged}
	certificate, key := certificates.NewAuthority(t, "overload").IssueFor(certificates.RSAKey(t, "edge"), "*.example", nil)
	p.certificate = rendertest.TLSSecret("edge", "tls", certificate, key)
	limitMemory := func(c *server.Config) { c.HAProxyMemoryLimit = int64(scaled(shippedMemoryLimit)) }
	p.Agent = agenttest.Start(t, requires.HAProxy(t), append([]func(*server.Config){limitMemory}, edits...)...)
	p.load, p.endLoad = context.WithCancel(t.Context())

	answers := map[string]endpoints.Answer{}
	for _, site := range append([]string{"bystander", "calls"}, tenSites...) {
		answers[site] = endpoints.Answer{State: endpoints.Known, Ready: []netip.AddrPort{p.startHealthyPod()}}
		objects := strings.NewReplacer("shop", site, "name: web", "name: "+site).Replace(servingYAML(80, ""))
		if site == "calls" {
			objects = withAnnotations(objects, "backend-protocol: GRPC")
		}
		p.objects += objects
	}
	p.sender = fakesender.Start(t, p.EndpointStream(), func(site string) endpoints.Key {
		return endpoints.Key{Namespace: site, Service: site, Port: "80"}
	}, answers)
	p.reload()
	t.Cleanup(p.clients.Wait)
	p.clients.Go(func() { wait.Until(p.measureMemory, 20*time.Millisecond, p.load.Done()) })
	return p
}

func (p *overloadPod) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *overloadPod) await(what string, done func() bool) {
	p.t.Helper()
	polling.Fast.True(p.t, "waiting for "+what, overloadTimeout, done)
}

func (p *overloadPod) reload() {
	p.reloads++
	template := loadStreamedLibrary(p.t)
	rendertest.SetSettings(template, `tls.defaultCertificate: {"namespace":"edge","name":"tls"}`)
	rendertest.SetSettings(template, fmt.Sprint(`listeners.httpsPort: `, p.httpsPort))
	rendertest.SetSettings(template, fmt.Sprint(`limits.maxConnections: `, scaled(shippedSlots)+5000-shippedSlots))
	p.edit(template)
	runLocally(template, p.RunDir(), p.httpPort, p.reloads)
	snapshot := readObjects(p.t, []byte(p.objects), template)
	snapshot["certificates"] = render.Kind{Objects: []*unstructured.Unstructured{p.certificate}}
	p.Deploy(mustRenderOnce(p.t, template, snapshot))
	p.workers.Store(new(p.Workers()))
}

// measureMemory raises peakBytes to the resident memory of all workers.
func (p *overloadPod) measureMemory() {
	p.peakBytes.Store(max(p.residentBytes(), p.peakBytes.Load()))
}

func (p *overloadPod) residentBytes() (sum int64) {
	for _, pid := range *p.workers.Load() {
		sum += residentBytesOf(pid)
	}
	return sum
}

func residentBytesOf(pid string) int64 {
	var size, resident int64
	text, _ := os.ReadFile("/proc/" + pid + "/statm") // A worker that has exited counts as zero.
	_, _ = fmt.Sscan(string(text), &size, &resident)
	return resident * int64(os.Getpagesize())
}

func (p *overloadPod) startPod(handler http.HandlerFunc) netip.AddrPort {
	app := httptest.NewUnstartedServer(handler)
	app.Config.Protocols = new(http.Protocols)
	app.Config.Protocols.SetHTTP1(true)
	app.Config.Protocols.SetUnencryptedHTTP2(true)
	app.Start()
	p.t.Cleanup(func() { _ = app.Config.Close() })
	return netip.MustParseAddrPort(app.Listener.Addr().String())
}

// startHealthyPod starts an echo application, which misbehaves only for the requests that ask for it.
func (p *overloadPod) startHealthyPod() netip.AddrPort {
	healthy := echo.Handler("ok")
	return p.startPod(func(w http.ResponseWriter, r *http.Request) {
		if c, found := p.crowds.Load(r.Header.Get("Crowd")); found {
			c.(*crowd).held.Add(1)
			<-c.(*crowd).released.Done()
		}
		switch r.URL.Path {
		case "/hang":
			<-p.load.Done()
		case "/error":
			w.WriteHeader(http.StatusInternalServerError)
		case "/download":
			_, _ = io.Copy(w, zeros{})
		case "/slowly":
			for p.load.Err() == nil {
				if _, err := io.CopyN(io.Discard, r.Body, 32<<10); err != nil {
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
		default:
			healthy.ServeHTTP(w, r)
		}
	})
}

// setPods changes the endpoints of a site, and waits until HAProxy has them.
func (p *overloadPod) setPods(site string, pods ...netip.AddrPort) {
	p.sender.Set(site, endpoints.Answer{State: endpoints.Known, Ready: pods})
	for _, pod := range pods {
		p.await("the new endpoints", func() bool { return p.HasServer(pod) })
	}
}

// awaitTrafficMetrics waits until HAProxy has connected to the agent, which sees no outcomes before that.
func (p *overloadPod) awaitTrafficMetrics() {
	p.await("the traffic metrics", func() bool {
		return p.get("s1", "/", overloadTimeout) == nil && p.Metric("holdfast_agent_ingress_requests_total") > 0
	})
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// httpVersion is the protocol of a client. HTTP/2 uses TLS, and HTTP/1.1 does not.
type httpVersion int

const (
	overHTTP1 httpVersion = iota
	overHTTP2
)

// connect opens a connection that never retries a request, and is closed when ctx ends.
func (p *overloadPod) connect(ctx context.Context, version httpVersion) (*http.ClientConn, error) {
	transport := &http.Transport{
		ForceAttemptHTTP2: true, TLSHandshakeTimeout: overloadTimeout, DialContext: (&net.Dialer{Timeout: overloadTimeout}).DialContext,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
	}
	scheme := "http"
	port := p.httpPort
	if version == overHTTP2 {
		scheme = "https"
		port = p.httpsPort
	}
	conn, err := transport.NewClientConn(ctx, scheme, fmt.Sprint("127.0.0.1:", port))
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// siteRequest returns a GET request, or a POST request if it has a body.
func siteRequest(ctx context.Context, site, path string, body io.Reader) *http.Request {
	method := http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	request, _ := http.NewRequestWithContext(ctx, method, "https://"+site+".example"+path, body) // The arguments are valid.
	return request
}

// expectOK sends a request, and fails unless the response has the status 200.
func expectOK(conn *http.ClientConn, request *http.Request) error {
	response, err := conn.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", request.URL, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// get sends one request on a new connection.
func (p *overloadPod) get(site, path string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), timeout)
	defer cancel()
	conn, err := p.connect(ctx, overHTTP1)
	if err != nil {
		return err
	}
	return expectOK(conn, siteRequest(ctx, site, path, nil))
}

// record counts a request that must succeed.
func (p *overloadPod) record(err error) {
	p.sent.Add(1)
	if err != nil && p.failed.Add(1) == 1 {
		p.t.Errorf("the first failed request: %v", err)
	}
}

// crowd is a group of requests that the applications hold until it is released.
type crowd struct {
	name     string
	held     atomic.Int64
	results  chan error
	released context.Context
	release  context.CancelFunc
}

func (p *overloadPod) newCrowd(requests int) *crowd {
	c := &crowd{name: rand.Text(), results: make(chan error, requests)}
	c.released, c.release = context.WithCancel(p.load)
	p.crowds.Store(c.name, c)
	return c
}

// hold spreads requests over sites, and waits until each has either reached its application or failed.
func (p *overloadPod) hold(requests int, version httpVersion, sites ...string) *crowd {
	p.t.Helper()
	c := p.newCrowd(requests)
	perConnection := 1
	if version == overHTTP2 {
		perConnection = scaled(100)
	}
	for first := 0; first < requests; first += perConnection {
		conn, err := p.connect(p.load, version)
		p.must(err)
		for range min(perConnection, requests-first) {
			request := siteRequest(p.load, sites[first/perConnection%len(sites)], "/", nil)
			request.Header.Set("Crowd", c.name)
			p.clients.Go(func() { c.results <- expectOK(conn, request) })
		}
	}
	p.await("the proxy to forward or refuse every request", func() bool { return int(c.held.Load())+len(c.results) >= requests })
	return c
}

// finish releases a crowd whose requests must all succeed.
func (p *overloadPod) finish(c *crowd) {
	c.release()
	for range cap(c.results) {
		p.record(<-c.results)
	}
}

// keepRequesting sends requests that must succeed, until the overload ends.
func (p *overloadPod) keepRequesting(site string) {
	p.clients.Go(func() {
		wait.Until(func() { p.record(p.get(site, "/", overloadTimeout)) }, 20*time.Millisecond, p.load.Done())
	})
}

// openSessions opens WebSockets or gRPC streams. The returned function checks that they still work.
func (p *overloadPod) openSessions(count int, kind echo.Kind, site string) (check func()) {
	p.t.Helper()
	client := echo.Client{Network: "tcp", Address: fmt.Sprint("127.0.0.1:", p.httpPort), Host: site + ".example", HTTP2: kind == echo.GRPCStream}
	var sessions []*echo.Session
	var conn *echo.Conn
	for i := range count {
		if !client.HTTP2 || i%50 == 0 {
			var err error
			conn, err = client.Dial(p.load)
			p.must(err)
			p.t.Cleanup(conn.Close)
		}
		session, err := conn.Open(p.load, kind)
		p.must(err)
		sessions = append(sessions, session)
	}
	return func() {
		for _, session := range sessions {
			p.record(session.Step())
		}
	}
}
