package brokensites

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// pod is an application or an authentication server. It keeps its port when its behavior changes, as a pod stays Ready.
type pod struct {
	t    *testing.T
	port int
	// stop closes the port and all connections.
	stop func()
}

func newPod(t *testing.T) *pod {
	p := &pod{t: t, port: freeport.Reserve(t), stop: func() {}}
	t.Cleanup(func() { p.stop() })
	return p
}

func (p *pod) listen() net.Listener {
	p.stop()
	listener, err := new(net.ListenConfig).Listen(p.t.Context(), "tcp", fmt.Sprint("127.0.0.1:", p.port))
	if err != nil {
		p.t.Fatal(err)
	}
	return listener
}

// serve speaks only HTTP/1.1, or only HTTP/2. config may be nil.
func (p *pod) serve(handler http.Handler, http2 bool, config *tls.Config) {
	server := &http.Server{
		Handler: handler, TLSConfig: config, Protocols: new(http.Protocols), ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0),
	}
	server.Protocols.SetHTTP1(!http2)
	server.Protocols.SetHTTP2(http2)
	server.Protocols.SetUnencryptedHTTP2(http2)

	listener := p.listen()
	p.stop = func() {
		_ = listener.Close()
		_ = server.Close()
	}
	go func() {
		if config != nil {
			_ = server.ServeTLS(listener, "", "")
		} else {
			_ = server.Serve(listener)
		}
	}()
}

// serveRaw passes each connection to handle, and then resets it.
func (p *pod) serveRaw(handle func(net.Conn)) {
	p.stop = serveConnections(p.t, p.listen(), func(conn net.Conn) {
		handle(conn)
		_ = conn.(*net.TCPConn).SetLinger(0)
	})
}

// serveConnections calls handle for each connection, until stop is called or the test ends. Both close all connections.
func serveConnections(t *testing.T, listener net.Listener, handle func(net.Conn)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	stop = func() {
		cancel()
		_ = listener.Close()
	}
	t.Cleanup(stop)

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}

			go func() {
				defer conn.Close()
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				handle(conn)
			}()
		}
	}()
	return stop
}
