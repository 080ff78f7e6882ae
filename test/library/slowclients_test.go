package library

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// A client may be quiet for 60 seconds, even if HAProxy has already closed its side. That happens only near the end
// of a response, so each client pauses at another position.
func TestIngressLibrary_PausingClientGetsWholeResponse(t *testing.T) {
	effort.SkipIfShort(t)
	const size, clients, pause = 512 << 10, 64, 13 * time.Second
	for name, settings := range map[string][]string{"direct": {"gatewayAPI.passthrough: false"}, "passthrough": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startPassthroughPod(t)
			edit := p.edit
			p.edit = func(template *v1alpha1.HAProxyTemplateConfig) {
				edit(template)
				withSetting(settings...)(template)
			}
			p.base = startApp(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Length", fmt.Sprint(size))
				_, _ = w.Write(make([]byte, size))
			})
			p.deploy("")

			var running sync.WaitGroup
			for i := range clients {
				socket := p.dial("")
				_ = socket.(*net.TCPConn).SetReadBuffer(32 << 10)
				connection := tls.Client(socket, &tls.Config{ServerName: "shop.example", InsecureSkipVerify: true})
				unread := int64(i+1) * size / clients
				running.Go(func() {
					if err := readWithPause(connection, size-unread, pause); err != nil {
						t.Errorf("the client that paused %d bytes before the end: %v", unread, err)
					}
				})
			}
			running.Wait()
		})
	}
}

// readWithPause requests a closing response, and stops reading for a while after some bytes of its body.
func readWithPause(connection net.Conn, bytes int64, pause time.Duration) error {
	_, _ = io.WriteString(connection, "GET / HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(connection), nil)
	if err != nil {
		return err
	}

	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	if _, err := io.CopyN(io.Discard, response.Body, bytes); err != nil {
		return err
	}

	time.Sleep(pause)
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
