package apiserver

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The server must accept a rotated front-proxy CA without a restart. See
// kubernetes-sigs/metrics-server #314 and kubernetes/kubernetes PR #90360.
func TestAuthentication_ReloadsFrontProxyCA(t *testing.T) {
	d := newAuthFixture(t)
	one := certificates.NewAuthority(t, "one")
	two := certificates.NewAuthority(t, "two")
	d.setAuthConfig(authConfig(nil, one))
	d.serve(nil)
	byOne := proxiedAs(one.Pair(frontProxyName, nil), "ann")
	byTwo := proxiedAs(two.Pair(frontProxyName, nil), "ann")
	d.waitForCode("first CA", byOne, 200)
	d.waitForCode("second CA before it is trusted", byTwo, 401)
	watching := d.watch(byOne.certificate)

	d.setAuthConfig(authConfig(nil, one, two))
	d.waitForCode("second CA while both are trusted", byTwo, 200)
	d.waitForCode("first CA while both are trusted", byOne, 200)
	d.setAuthConfig(authConfig(nil, two))
	d.waitForCode("first CA after its removal", byOne, 401)
	d.waitForCode("second CA after the first was removed", byTwo, 200)
	// Open watches are not authenticated again, as docs/design/threat-model.md describes.
	select {
	case <-watching:
		t.Error("the rotation ended an open watch")
	default:
	}
}

// watch opens a watch as the aggregator would. The returned channel is closed when the watch ends.
func (d *authFixture) watch(certificate *tls.Certificate) <-chan struct{} {
	d.Helper()
	config := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*certificate}}
	ctx, cancel := context.WithCancel(d.Context())
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.url+checkpointsPath+"?watch=true", nil)
	if err != nil {
		d.Fatal(err)
	}
	req.Header.Set("X-Remote-User", "ann")
	response, err := (&http.Transport{TLSClientConfig: config}).RoundTrip(req)
	if err != nil || response.StatusCode != http.StatusOK {
		d.Fatal("opening a watch: ", response, err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body) // an error also ends the watch
	}()
	d.Cleanup(func() { cancel(); <-ended })
	return ended
}

func TestAuthentication_ReloadsAllowedNames(t *testing.T) {
	d := newAuthFixture(t)
	ca := certificates.NewAuthority(t, "one")
	d.setAuthConfig(authConfig(nil, ca))
	d.serve(nil)
	old := proxiedAs(ca.Pair(frontProxyName, nil), "ann")
	renamed := proxiedAs(ca.Pair("aggregator", nil), "ann")
	d.waitForCode("the configured name", old, 200)
	d.waitForCode("another name", renamed, 401)
	changed := authConfig(nil, ca)
	changed["requestheader-allowed-names"] = `["aggregator"]`
	d.setAuthConfig(changed)
	d.waitForCode("the new name", renamed, 200)
	d.waitForCode("the previous name", old, 401)
}

// While the authentication ConfigMap is deleted, the server keeps accepting and rejecting clients
// based on its last content.
func TestAuthentication_KeepsConfigWhileConfigMapIsDeleted(t *testing.T) {
	t.Parallel()
	d := newAuthFixture(t)
	one := certificates.NewAuthority(t, "one")
	two := certificates.NewAuthority(t, "two")
	d.setAuthConfig(authConfig(nil, one))
	d.serve(nil)
	byOne := proxiedAs(one.Pair(frontProxyName, nil), "ann")
	byTwo := proxiedAs(two.Pair(frontProxyName, nil), "ann")
	d.waitForCode("the trusted CA", byOne, 200)
	d.deleteAuthConfig()
	outage := effort.Choose(30*time.Second, 2*time.Second)
	pace := time.Tick(500 * time.Millisecond)
	for began := time.Now(); time.Since(began) < outage; <-pace {
		for _, tc := range []struct {
			who  string
			by   testRequest
			want int
		}{{"the trusted CA", byOne, 200}, {"an untrusted CA", byTwo, 401}, {"an anonymous client", testRequest{}, 401}} {
			if code, body := d.send(tc.by); code != tc.want {
				t.Fatalf("without the ConfigMap, %s: %d, want %d: %.200s", tc.who, code, tc.want, body)
			}
		}
	}
	d.setAuthConfig(authConfig(nil, two))
	d.waitForCode("the CA in the recreated ConfigMap", byTwo, 200)
	d.waitForCode("the previous CA", byOne, 401)
}

// If the server cannot read the authentication ConfigMap at startup, it must exit with a clear
// error instead of serving without it.
func TestAuthentication_StartupFailsIfConfigMapIsForbidden(t *testing.T) {
	d := newAuthFixture(t)
	allowed := d.inner
	d.inner = roundTripper(func(req *http.Request) (*http.Response, error) {
		if strings.Contains(req.URL.Path, "/configmaps") {
			return forbidden(req), nil
		}
		return allowed.RoundTrip(req)
	})
	o, at := d.options(t)
	d.url = at
	err := run(t.Context(), o, prometheus.NewRegistry())
	if err == nil || !strings.Contains(err.Error(), "configmap") || !strings.Contains(err.Error(), "forbidden") {
		t.Errorf("run() = %v, want an error about the forbidden ConfigMap", err)
	}
}
