// Package echo has applications and clients for tests that send requests, uploads, streams,
// WebSockets and gRPC calls through a proxy.
package echo

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Protocol is what an application speaks.
type Protocol string

// The protocols of applications. Like most real servers, they accept WebSockets only over HTTP/1.1.
const (
	// HTTP is HTTP/1.1 without TLS.
	HTTP Protocol = "http"
	// HTTPS is HTTP/1.1, HTTP/2 and gRPC with TLS.
	HTTPS Protocol = "https"
	// H2C is HTTP/1.1, HTTP/2 and gRPC without TLS.
	H2C Protocol = "h2c"
	// GRPC is only gRPC, without TLS.
	GRPC Protocol = "grpc"
)

// Start runs an application on address until the test ends, and returns its port. The application
// responds to ordinary requests with its name.
func Start(t testing.TB, protocol Protocol, address, name string) int {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	port := listener.Addr().(*net.TCPAddr).Port
	if protocol == GRPC {
		server := newGRPCServer()
		go func() { _ = server.Serve(listener) }() // returns when the server stops
		t.Cleanup(server.Stop)
		return port
	}
	config := &http.Server{Handler: Handler(name), ReadHeaderTimeout: stepTimeout, Protocols: new(http.Protocols), ErrorLog: log.New(io.Discard, "", 0)}
	config.Protocols.SetHTTP1(true)
	config.Protocols.SetHTTP2(protocol == HTTPS)
	config.Protocols.SetUnencryptedHTTP2(protocol == H2C)
	server := &httptest.Server{Listener: listener, Config: config, EnableHTTP2: true}
	if protocol == HTTPS {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(func() { _ = config.Close() })
	return port
}

// Handler serves every Kind at a path that ends with the kind's name.
func Handler(name string) http.Handler {
	calls := newGRPCServer()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The clients notice failed writes.
		switch kind := Kind(path.Base(r.URL.Path)); {
		case strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc"):
			calls.ServeHTTP(w, r)
		case kind == WebSocket && r.ProtoMajor == 1:
			websocket.Server{Handler: func(c *websocket.Conn) { _, _ = io.Copy(c, c) }}.ServeHTTP(w, r)
		case kind == Upload:
			sum := sha256.New()
			_, _ = io.Copy(sum, r.Body)
			_, _ = fmt.Fprintf(w, "%x", sum.Sum(nil))
		case kind == Stream:
			_ = http.NewResponseController(w).EnableFullDuplex()
			_, _ = io.Copy(flushingWriter{w}, r.Body)
		default:
			_, _ = io.WriteString(w, name)
		}
	})
}

type flushingWriter struct{ w http.ResponseWriter }

func (f flushingWriter) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	return n, errors.Join(err, http.NewResponseController(f.w).Flush())
}

// newGRPCServer returns a server on which every method is a bidirectional stream of strings.
func newGRPCServer() *grpc.Server {
	return grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		for {
			message := new(wrapperspb.StringValue)
			err := stream.RecvMsg(message)
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return err
			}
			if err := stream.SendMsg(message); err != nil {
				return err
			}
		}
	}))
}
