package upstream

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// No rule runs while HAProxy forwards a body. A limit therefore either misses a chunked body, or has to wait for it,
// which stalls a client that needs the response before it sends more.
func TestBodyLimit_MissesChunksOrStallsStreams(t *testing.T) {
	p := startProxy(t, "body.cfg", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stream" {
			controller := http.NewResponseController(w)
			_ = controller.EnableFullDuplex()
			_ = controller.Flush()
		}
		_, _ = io.Copy(io.Discard, r.Body)
	}, nil)

	chunk := "1000\r\n" + strings.Repeat("x", 0x1000) + "\r\n"
	overLimit := strings.Repeat(chunk, 257) + "0\r\n\r\n"
	for _, tc := range []struct {
		name, address, path, body string
		want                      int
	}{
		{"streaming serves a stream", p.address, "/stream", chunk, http.StatusOK},
		{"streaming misses a large body", p.address, "/", overLimit, http.StatusOK},
		{"waiting refuses a large body", p.otherAddress, "/", overLimit, http.StatusRequestEntityTooLarge},
		{"waiting stalls a stream", p.otherAddress, "/stream", chunk, http.StatusRequestTimeout},
	} {
		t.Run(tc.name, func(t *testing.T) {
			connection := dial(t, tc.address)
			fmt.Fprintf(connection, "POST %s HTTP/1.1\r\nHost: shop.example\r\nTransfer-Encoding: chunked\r\n\r\n%s", tc.path, tc.body)

			response, err := http.ReadResponse(bufio.NewReader(connection), nil)
			if err != nil {
				t.Fatal(err)
			}
			if response.StatusCode != tc.want {
				t.Errorf("status = %d, want %d", response.StatusCode, tc.want)
			}
		})
	}
}
