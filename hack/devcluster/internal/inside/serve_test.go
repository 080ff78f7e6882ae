package inside

import (
	"net"
	"syscall"
	"testing"
)

// exhaustedListener fails its first Accept calls with EMFILE.
type exhaustedListener struct {
	net.Listener
	failures int
}

func (f *exhaustedListener) Accept() (net.Conn, error) {
	if f.failures > 0 {
		f.failures--
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return f.Listener.Accept()
}

func TestAcceptAll_RetriesAfterTooManyOpenFiles(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	handled := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		AcceptAll(t.Context(), &exhaustedListener{listener, 2}, func(conn net.Conn) {
			_ = conn.Close()
			close(handled)
		})
	}()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	select {
	case <-handled:
	case <-ended:
		t.Error("AcceptAll returned after a transient error")
	}
	_ = listener.Close()
	<-ended
}
