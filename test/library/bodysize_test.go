package library

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestIngressLibrary_BodySizeLimitsContentLength(t *testing.T) {
	objects := startApp(t, respondOK) +
		annotatedYAML("/small", "proxy-body-size: 1K") +
		annotatedYAML("/large", "proxy-body-size: 5g") +
		annotatedYAML("/zero", "proxy-body-size: '0'") +
		annotatedYAML("/typo", `proxy-body-size: "1\nx 1"`)
	p := serveBothSchemes(t, objects, unchanged)

	bodies := []struct {
		name  string
		path  string
		bytes int
		want  int
	}{
		{name: "empty body", path: "/small", bytes: 0, want: http.StatusOK},
		{name: "at the limit", path: "/small", bytes: 1024, want: http.StatusOK},
		{name: "one byte over the limit", path: "/small", bytes: 1025, want: http.StatusRequestEntityTooLarge},
		{name: "another path has its own limit", path: "/large", bytes: 1025, want: http.StatusOK},
		{name: "zero means no limit", path: "/zero", bytes: 1025, want: http.StatusOK},
		{name: "invalid limit is ignored", path: "/typo", bytes: 1025, want: http.StatusOK},
	}
	for _, tc := range bodies {
		t.Run(tc.name, func(t *testing.T) {
			body := strings.Repeat("x", tc.bytes)
			for _, origin := range []string{"http://shop.example", "https://shop.example"} {
				if got := p.roundTrip(t, http.MethodPost, origin+tc.path, body).status; got != tc.want {
					t.Errorf("POST %s: status = %d, want %d", origin+tc.path, got, tc.want)
				}
			}
		})
	}

	// These requests are written by hand, so that they can declare a length without sending the body.
	rawRequests := []struct {
		name string
		path string
		// afterHost is the text that follows the Host header.
		afterHost string
		want      int
	}{
		{
			name:      "one byte over a limit that exceeds 32 bits",
			path:      "/large",
			afterHost: "Content-Length: 5368709121",
			want:      http.StatusRequestEntityTooLarge,
		},
		{
			name:      "length with leading zeros",
			path:      "/small",
			afterHost: "Content-Length: 0001025",
			want:      http.StatusRequestEntityTooLarge,
		},
		{
			name:      "length that overflows int64",
			path:      "/small",
			afterHost: "Content-Length: 18446744073709551615",
			want:      http.StatusRequestEntityTooLarge,
		},
		{
			name:      "client waits for 100 Continue",
			path:      "/small",
			afterHost: "Content-Length: 1025\r\nExpect: 100-continue",
			want:      http.StatusRequestEntityTooLarge,
		},
	}
	for _, tc := range rawRequests {
		t.Run(tc.name, func(t *testing.T) {
			connection := dial(t, p.web)
			got := exchange(t, connection, "POST "+tc.path+" HTTP/1.1", "Host: shop.example", tc.afterHost).status
			_ = connection.Close()

			if got != tc.want {
				t.Errorf("status = %d, want %d", got, tc.want)
			}
		})
	}
}

// chunks encodes a part of a chunked body. A size of 0 ends the body.
func chunks(sizes ...int) string {
	var text strings.Builder
	for _, size := range sizes {
		fmt.Fprintf(&text, "%x\r\n%s\r\n", size, strings.Repeat("x", size))
	}
	return text.String()
}

func TestIngressLibrary_BodySizeLimitsReceivedPartOfOtherBodies(t *testing.T) {
	const limit = "proxy-body-size: 1K"
	objects := startApp(t, respondBeforeBody) +
		annotatedYAML("/light", limit) +
		annotatedYAML("/features", limit, "enable-cors: 'true'") +
		annotatedYAML("/wait", limit, bufferRequests) +
		annotatedYAML("/unlimited", bufferRequests)
	plain := serveOnTCP(t, objects, unchanged)
	buffering := serveOnTCP(t, objects, withDefaults(t, "annotations: {"+bufferRequests+"}"))

	for _, tc := range []struct {
		name, address, path string
		// first is sent with the headers, and later after a pause.
		first, later string
		want         int
	}{
		{"at the limit", plain, "/light", chunks(1000, 24, 0), "", http.StatusOK},
		{"over the limit", plain, "/light", chunks(1000, 25, 0), "", http.StatusRequestEntityTooLarge},
		{"over the limit with other annotations", plain, "/features", chunks(2048, 0), "", http.StatusRequestEntityTooLarge},
		{"announced chunk", plain, "/light", "100000\r\nx", "", http.StatusRequestEntityTooLarge},
		{"stream does not wait", plain, "/light", chunks(1), "", http.StatusOK},
		{"buffered, at the limit", plain, "/wait", chunks(1000), chunks(24, 0), http.StatusOK},
		{"buffered, split within a chunk", plain, "/wait", chunks(1024)[:500], chunks(1024)[500:] + chunks(0), http.StatusOK},
		{"buffered, over the limit", plain, "/wait", chunks(1000), chunks(25, 0), http.StatusRequestEntityTooLarge},
		{"buffered, larger than the buffer", plain, "/wait", "", chunks(500, 40000, 0), http.StatusRequestEntityTooLarge},
		{"buffered, without a limit", plain, "/unlimited", "", chunks(2048, 0), http.StatusOK},
		{"buffered by default", buffering, "/light", "", chunks(2048, 0), http.StatusRequestEntityTooLarge},
	} {
		t.Run(tc.name, func(t *testing.T) {
			connection := startPost(t, tc.address, tc.path, "Transfer-Encoding: chunked\r\n\r\n"+tc.first)
			if tc.later != "" {
				if got := statusWithin(t, connection, 50*time.Millisecond); got != 0 {
					t.Fatalf("got status %d before the body was complete", got)
				}
				fmt.Fprint(connection, tc.later)
			}
			if got := statusWithin(t, connection, 10*time.Second); got != tc.want {
				t.Errorf("status = %d, want %d", got, tc.want)
			}
		})
	}

	t.Run("HTTP/2", func(t *testing.T) {
		transport := &http.Transport{Protocols: new(http.Protocols)}
		transport.Protocols.SetUnencryptedHTTP2(true)
		defer transport.CloseIdleConnections()

		// The requests share a connection, and must not be charged for each other.
		for _, tc := range []struct{ bytes, want int }{{1024, http.StatusOK}, {1025, http.StatusRequestEntityTooLarge}, {1024, http.StatusOK}} {
			withoutLength := io.NopCloser(strings.NewReader(strings.Repeat("x", tc.bytes)))
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+plain+"/wait", withoutLength)
			if err != nil {
				t.Fatal(err)
			}
			request.Host = "shop.example"

			response, err := transport.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			_ = response.Body.Close()
			if response.StatusCode != tc.want {
				t.Errorf("%d bytes: status = %d, want %d", tc.bytes, response.StatusCode, tc.want)
			}
		}
	})

	t.Run("requests on one HTTP/1 connection are counted separately", func(t *testing.T) {
		connection := dialTCP(t, "", plain)
		defer connection.Close()
		for _, rest := range []string{
			"Transfer-Encoding: chunked\r\n\r\n" + chunks(1024, 0),
			"Content-Length: 1024\r\n\r\n" + strings.Repeat("x", 1024),
			"Transfer-Encoding: chunked\r\n\r\n" + chunks(1024, 0),
		} {
			fmt.Fprint(connection, "POST /wait HTTP/1.1\r\nHost: shop.example\r\n"+rest)
			if got := statusWithin(t, connection, 10*time.Second); got != http.StatusOK {
				t.Errorf("status = %d, want 200", got)
			}
		}
	})
}
