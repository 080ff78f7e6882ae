package server

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// Affinity needs the same cookie for a server on all pods, however they learned of the server.
func TestInPlace_AddedServerGetsDynamicCookie(t *testing.T) {
	t.Parallel()
	app := httptest.NewServer(http.NotFoundHandler())
	defer app.Close()
	address := netip.MustParseAddrPort(app.Listener.Addr().String())
	p := newPod(t)
	cookie := func() string {
		t.Helper()
		p.waitForHandover()
		response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + p.frontend())
		must(t, err)
		must(t, response.Body.Close())
		return response.Header.Get("Set-Cookie")
	}
	empty := strings.Replace(p.config("x"), `http-request return status 200 content-type text/plain string "x"`, "default_backend b", 1) +
		"backend b\n    balance roundrobin\n    cookie route insert dynamic\n    dynamic-cookie-key k\n"
	full := empty + "    server s " + address.String() + "\n"
	p.mustLoad(output{api.ConfigPath: full})
	want := cookie()
	p.mustLoad(output{api.ConfigPath: empty})
	p.mustApplyInPlace(output{api.ConfigPath: full}, plan.Operation{Kind: plan.OpServerAdd, Backend: "b", Server: "s", Address: address.Addr().String(), Port: int64(address.Port())})
	if got := cookie(); got != want || got == "" {
		t.Errorf("cookie of the added server = %q, want %q as after a reload", got, want)
	}
}
