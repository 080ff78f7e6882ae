package podcheck

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// startRaw starts a pod that passes each connection to handle, and then resets it.
func startRaw(t *testing.T, handle func(net.Conn)) netip.AddrPort {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	go func() {
		for {
			conn, err := listener.AcceptTCP()
			if err != nil {
				return
			}

			go func() {
				handle(conn)
				_ = conn.SetLinger(0)
				_ = conn.Close()
			}()
		}
	}()
	return netip.MustParseAddrPort(listener.Addr().String())
}

// startServer starts a pod that speaks only one protocol, and whose handler crashes.
func startServer(t *testing.T, protocol Protocol, config *tls.Config) netip.AddrPort {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(!protocol.HTTP2)
	server.Config.Protocols.SetHTTP2(protocol.HTTP2)
	server.Config.Protocols.SetUnencryptedHTTP2(protocol.HTTP2)
	server.EnableHTTP2 = protocol.HTTP2
	server.TLS = config
	if protocol.TLS {
		server.StartTLS()
	} else {
		server.Start()
	}

	t.Cleanup(server.Close)
	return netip.MustParseAddrPort(server.Listener.Addr().String())
}

func TestCheck(t *testing.T) {
	plain, h2c, https, h2 := Protocol{}, Protocol{HTTP2: true}, Protocol{TLS: true}, Protocol{TLS: true, HTTP2: true}
	speaking := map[Protocol]netip.AddrPort{}
	for _, protocol := range []Protocol{plain, h2c, https, h2} {
		speaking[protocol] = startServer(t, protocol, nil)
	}

	closed := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(freeport.Reserve(t)))
	resetsAtOnce := startRaw(t, func(net.Conn) {})
	resetsLater := startRaw(t, func(conn net.Conn) { _, _ = conn.Read(make([]byte, 1)) })
	frozen := startRaw(t, func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
	mailServer := startRaw(t, func(conn net.Conn) {
		_, _ = io.WriteString(conn, "220 mail.example ESMTP\r\n")
		_, _ = io.Copy(io.Discard, conn)
	})
	knowsItsNames := startServer(t, https, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return nil, errors.New("unknown server name")
	}})

	type pods = []netip.AddrPort
	for name, tc := range map[string]struct {
		pods     pods
		protocol Protocol
		want     Result
	}{
		"HTTP":                                {pods{speaking[plain]}, plain, NoFault},
		"GRPC":                                {pods{speaking[h2c]}, h2c, NoFault},
		"HTTPS":                               {pods{speaking[https]}, https, NoFault},
		"GRPCS":                               {pods{speaking[h2]}, h2, NoFault},
		"no pods":                             {nil, plain, NoFault},
		"only the last pod works":             {pods{closed, resetsAtOnce, speaking[plain]}, plain, NoFault},
		"alert for an unknown server name":    {pods{knowsItsNames}, https, NoFault},
		"reset for an unknown server name":    {pods{resetsLater}, https, NoFault},
		"frozen":                              {pods{frozen}, plain, Silent},
		"closed port":                         {pods{closed}, h2c, Refuses},
		"reset at once":                       {pods{resetsAtOnce}, plain, Resets},
		"reset at once, with TLS":             {pods{resetsAtOnce}, https, Resets},
		"reset after the first byte":          {pods{resetsLater}, h2c, Resets},
		"no HTTP at all":                      {pods{mailServer}, plain, WrongProtocol},
		"HTTP to a pod with HTTPS":            {pods{speaking[https]}, plain, WrongProtocol},
		"HTTP to a pod with HTTP/2":           {pods{speaking[h2c]}, plain, WrongProtocol},
		"HTTPS to a pod without TLS":          {pods{speaking[plain]}, https, WrongProtocol},
		"GRPC to a pod with HTTP/1.1":         {pods{speaking[plain]}, h2c, WrongProtocol},
		"GRPCS to a pod with HTTP/1.1 in TLS": {pods{speaking[https]}, h2, WrongProtocol},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := Check(t.Context(), tc.pods, tc.protocol); got != tc.want {
				t.Errorf("Check() = %d, want %d", got, tc.want)
			}
		})
	}
}
