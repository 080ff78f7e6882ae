package echo

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// stepTimeout limits each wait for the other side. Only failing tests reach it.
const stepTimeout = 30 * time.Second

// Client describes how to reach an application through a proxy.
type Client struct {
	// Network and Address are those of the proxy, as for net.Dial.
	Network, Address string
	Host             string
	TLS, HTTP2       bool
	// Roots, if set, verifies the certificate of the proxy.
	Roots *x509.CertPool
}

// Conn is one connection to a proxy. It never reconnects or retries, so it hides no failure. It
// carries either gRPC or the other kinds of traffic, and is not safe for concurrent use.
type Conn struct {
	client  Client
	socket  net.Conn
	http2   *http2.ClientConn //nolint:staticcheck // net/http rejects the header :protocol, which WebSockets need
	grpc    *grpc.ClientConn
	running sync.WaitGroup
}

// Dial opens a connection.
func (c Client) Dial(ctx context.Context) (*Conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, c.Network, c.Address)
	if err != nil {
		return nil, err
	}
	if c.TLS {
		config := &tls.Config{ServerName: c.Host, NextProtos: []string{"http/1.1"}, RootCAs: c.Roots, InsecureSkipVerify: c.Roots == nil} //nolint:gosec // test certificates
		if c.HTTP2 {
			config.NextProtos = []string{"h2"}
		}
		socket = tls.Client(socket, config)
	}
	return &Conn{client: c, socket: socket}, nil
}

// Close closes the connection. Call it after its sessions have finished or their context has ended.
func (c *Conn) Close() {
	_ = c.socket.Close()
	if c.grpc != nil {
		_ = c.grpc.Close()
	}
	c.running.Wait()
}

// Get sends an ordinary request and returns the application's name.
func (c *Conn) Get(ctx context.Context) (name string, err error) {
	err = c.withTimeout(func() error {
		body, err := c.send(ctx, http.MethodGet, Request, http.Header{}, http.NoBody)()
		if err != nil {
			return err
		}
		text, err := io.ReadAll(body)
		name = string(text)
		return err
	})
	return name, err
}

// withTimeout breaks the connection if step takes too long.
func (c *Conn) withTimeout(step func() error) error {
	timer := time.AfterFunc(stepTimeout, func() { _ = c.socket.Close() })
	defer timer.Stop()
	return step()
}

func (c *Conn) url(kind Kind) string {
	scheme := "http"
	if c.client.TLS {
		scheme = "https"
	}
	return fmt.Sprintf("%s://%s/%s", scheme, c.client.Host, kind)
}

// send starts a request. The returned function waits for the response, whose status must be 200.
func (c *Conn) send(ctx context.Context, method string, kind Kind, header http.Header, body io.ReadCloser) func() (io.Reader, error) {
	wait := sync.OnceValues(func() (io.Reader, error) {
		request, err := http.NewRequestWithContext(ctx, method, c.url(kind), body)
		if err != nil {
			return nil, err
		}
		request.Header = header
		response, err := c.roundTrip(request) //nolint:bodyclose // the body ends with the connection
		if err != nil {
			return nil, err
		}
		if response.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("status %s", response.Status)
		}
		return response.Body, nil
	})
	c.running.Go(func() {
		if _, err := wait(); err != nil {
			_ = body.Close() // releases its writer
		}
	})
	return wait
}

func (c *Conn) roundTrip(request *http.Request) (*http.Response, error) {
	if !c.client.HTTP2 {
		c.running.Go(func() { _ = request.Write(c.socket) }) // a failure shows in the response
		return http.ReadResponse(bufio.NewReader(c.socket), request)
	}
	if c.http2 == nil {
		connection, err := new(http2.Transport).NewClientConn(c.socket) //nolint:staticcheck // net/http rejects the header :protocol, which WebSockets need
		if err != nil {
			return nil, err
		}
		c.http2 = connection
	}
	return c.http2.RoundTrip(request)
}

func (c *Conn) newGRPCStream(ctx context.Context) (grpc.ClientStream, error) {
	if c.grpc == nil {
		var used atomic.Bool
		dial := func(context.Context, string) (net.Conn, error) {
			if used.Swap(true) {
				return nil, errors.New("the connection was closed")
			}
			return c.socket, nil
		}
		// The socket already provides TLS.
		connection, err := grpc.NewClient("passthrough:///"+c.client.Host, grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return nil, err
		}
		c.grpc = connection
	}
	return c.grpc.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/echo.Echo/Stream")
}
