package library

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestChallenges_AcceptNoBodyAndNoUpgrade(t *testing.T) {
	const challenge = "/.well-known/acme-challenge/token"
	site := startApp(t, respondOK) + loginYAML("shop", startLogin(t, fakeLogin))
	locked := withDefaults(t, "annotations: {"+fromOffice+"}, locked: [allowlist-source-range]")
	http2 := &http.Transport{Protocols: new(http.Protocols)}
	http2.Protocols.SetUnencryptedHTTP2(true)
	defer http2.CloseIdleConnections()
	for exemption, address := range map[string]string{
		"defaults":       serveOnTCP(t, site+withPath(challenge, annotatedYAML("/solver", unprotected)), locked),
		"authentication": serveOnTCP(t, site+withPath(challenge, annotatedYAML("/solver", byLogin)), unchanged),
	} {
		for header, want := range map[string]int{
			"Content-Length: 0": 200,
			"Content-Length: 100000\r\nExpect: 100-continue":                                           403,
			"Transfer-Encoding: chunked\r\nExpect: 100-continue":                                       403,
			"Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==": 403,
		} {
			if got := getFrom(t, "127.0.0.1", address, challenge, header).status; got != want {
				t.Errorf("%s, %q: status %d, want %d", exemption, header, got, want)
			}
		}
		for _, tc := range []struct {
			method string
			body   io.Reader
			want   int
		}{
			{http.MethodGet, nil, 200},
			{http.MethodHead, nil, 200},
			{http.MethodDelete, nil, 403},
			{http.MethodGet, io.MultiReader(strings.NewReader("no header announces this body")), 403},
		} {
			request, _ := http.NewRequestWithContext(t.Context(), tc.method, "http://"+address+challenge, tc.body)
			request.Host = "shop.example"
			response, err := http2.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			_ = response.Body.Close()
			if response.StatusCode != tc.want {
				t.Errorf("%s, %s over HTTP/2: status %d, want %d", exemption, tc.method, response.StatusCode, tc.want)
			}
		}
	}
}
