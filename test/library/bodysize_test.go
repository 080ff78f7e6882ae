package library

import (
	"net/http"
	"strings"
	"testing"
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
		{
			name:      "chunked body is not limited, as documented",
			path:      "/small",
			afterHost: "Transfer-Encoding: chunked\r\n\r\n800\r\n" + strings.Repeat("x", 0x800) + "\r\n0",
			want:      http.StatusOK,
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
