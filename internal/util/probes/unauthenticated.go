package probes

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"
)

// maxUnauthenticated limits the connections without a verified client certificate. It is generous
// because a new client must authenticate before this many newer connections arrive. Each
// connection costs about 20 KiB.
const maxUnauthenticated = 256

// LimitUnauthenticated prevents idle connections from locking new clients out of a server. When
// 256 connections without a verified client certificate are open, accepting another closes the one
// that has been idle longest. It sets server.ConnState, and the server must serve the returned
// listener.
func LimitUnauthenticated(server *http.Server, listener net.Listener) net.Listener {
	p := &limitedListener{listener, NewUnauthenticatedConns[net.Conn](maxUnauthenticated)}
	server.ConnState = p.onConnState
	return p
}

type limitedListener struct {
	net.Listener
	unauthenticated *UnauthenticatedConns[net.Conn]
}

func (l *limitedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	plain := conn
	if secure, ok := conn.(*tls.Conn); ok {
		plain = secure.NetConn() // closing a tls.Conn would block on a peer that does not read
	}
	l.unauthenticated.Add(conn, plain)
	return conn, nil
}

func (l *limitedListener) onConnState(conn net.Conn, state http.ConnState) {
	secure, ok := conn.(*tls.Conn)
	authenticated := ok && state == http.StateActive && len(secure.ConnectionState().VerifiedChains) > 0
	if state == http.StateClosed || authenticated {
		l.unauthenticated.Remove(conn)
		return
	}
	l.unauthenticated.Touch(conn)
}

// UnauthenticatedConns tracks open connections whose clients have not authenticated, under a key
// chosen by the server. At the limit, a new connection evicts the one that has been idle longest,
// so new clients can always connect. It is safe for concurrent use.
type UnauthenticatedConns[K comparable] struct {
	limit int
	mu    sync.Mutex
	open  map[K]trackedConn
}

type trackedConn struct {
	net.Conn
	lastActive time.Time
}

// NewUnauthenticatedConns returns a tracker for at most limit connections. limit must be positive.
func NewUnauthenticatedConns[K comparable](limit int) *UnauthenticatedConns[K] {
	return &UnauthenticatedConns[K]{limit: limit, open: map[K]trackedConn{}}
}

// Add tracks a new connection, evicting another one if the limit is reached. conn should be the
// raw connection underneath TLS, so that closing it cannot block.
func (s *UnauthenticatedConns[K]) Add(key K, conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) >= s.limit {
		s.closeLongestIdle()
	}
	s.open[key] = trackedConn{conn, time.Now()}
}

func (s *UnauthenticatedConns[K]) closeLongestIdle() {
	var oldestKey K
	var oldest trackedConn
	for key, tracked := range s.open {
		if oldest.Conn == nil || tracked.lastActive.Before(oldest.lastActive) {
			oldestKey = key
			oldest = tracked
		}
	}
	delete(s.open, oldestKey)
	_ = oldest.Close() // the server sees the closed connection and logs it if necessary
}

// Touch records activity on a connection.
func (s *UnauthenticatedConns[K]) Touch(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if tracked, ok := s.open[key]; ok {
		s.open[key] = trackedConn{tracked.Conn, time.Now()}
	}
}

// Remove stops tracking a connection without closing it, typically because its client has
// authenticated.
func (s *UnauthenticatedConns[K]) Remove(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, key)
}

// RemoveClosed stops tracking a closed connection, unless its key has been reused by a newer one.
func (s *UnauthenticatedConns[K]) RemoveClosed(key K, conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[key].Conn == conn {
		delete(s.open, key)
	}
}
