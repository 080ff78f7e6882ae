package probes

import (
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener is a listener whose Accept returns the connection stored in next.
type pipeListener struct {
	net.Listener
	next net.Conn
}

func (l *pipeListener) Accept() (net.Conn, error) { return l.next, nil }

// Idle connections to a health port must not lock out the kubelet. At the limit, only the
// connection that has been idle longest is closed, even if an older one exists that was used
// since.
func TestLimitUnauthenticated_ClosesLongestIdleConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &http.Server{}
		clients := &pipeListener{}
		port := LimitUnauthenticated(server, clients)
		accept := func() (client, accepted net.Conn) {
			client, clients.next = net.Pipe()
			accepted, err := port.Accept()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			return client, accepted
		}
		var open []net.Conn
		_, first := accept()
		for range maxUnauthenticated - 1 {
			client, _ := accept()
			open = append(open, client)
		}
		server.ConnState(first, http.StateIdle)
		accept()
		for i, client := range open {
			_ = client.SetReadDeadline(time.Now().Add(time.Second))
			_, err := client.Read(make([]byte, 1))
			timeout, ok := err.(net.Error)
			if closed := !ok || !timeout.Timeout(); closed != (i == 0) {
				t.Errorf("connection %d: closed = %t, want only connection 0 closed", i, closed)
			}
		}
	})
}
