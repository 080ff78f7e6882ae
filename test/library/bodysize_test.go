package library

import (
	"net/http"
	"strings"
	"testing"
)

func TestIngressLibrary_BodySizeLimitsContentLength(t *testing.T) {
	p := serveBothSchemes(t, startApp(t, respondOK)+annotatedYAML("/small", "proxy-body-size: 1K")+annotatedYAML("/large", "proxy-body-size: 5g")+
		annotatedYAML("/zero", "proxy-body-size: '0'")+annotatedYAML("/typo", `proxy-body-size: "1\nx 1"`), unchanged)
	for _, tc := range []struct {
		path        string
		bytes, want int
	}{{"/small", 0, 200}, {"/small", 1024, 200}, {"/small", 1025, 413}, {"/large", 1025, 200}, {"/zero", 1025, 200}, {"/typo", 1025, 200}} {
		for _, origin := range []string{"http://shop.example", "https://shop.example"} {
			if got := p.roundTrip(t, http.MethodPost, origin+tc.path, strings.Repeat("x", tc.bytes)).status; got != tc.want {
				t.Errorf("%d bytes to %s: status = %d, want %d", tc.bytes, origin+tc.path, got, tc.want)
			}
		}
	}
	for _, tc := range []struct {
		path, rest string
		want       int
	}{
		{"/large", "Content-Length: 5368709121", 413},
		{"/small", "Content-Length: 0001025", 413},
		{"/small", "Content-Length: 18446744073709551615", 413},
		{"/small", "Content-Length: 1025\r\nExpect: 100-continue", 413},
		// This is the documented gap.
		{"/small", "Transfer-Encoding: chunked\r\n\r\n800\r\n" + strings.Repeat("x", 0x800) + "\r\n0", 200},
	} {
		connection := dial(t, p.web)
		if got := exchange(t, connection, "POST "+tc.path+" HTTP/1.1", "Host: shop.example", tc.rest).status; got != tc.want {
			t.Errorf("%s with %.40q: status = %d, want %d", tc.path, tc.rest, got, tc.want)
		}
		_ = connection.Close()
	}
}
