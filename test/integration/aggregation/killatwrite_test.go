//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"sync/atomic"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// killAtWrite runs a binary against the cluster through a proxy. Once the binary's nth write has
// succeeded, the proxy kills it before it receives the response. killAtWrite reports whether the
// binary was killed; false means that it finished with fewer writes.
func killAtWrite(t *testing.T, n int, program string, args ...string) bool {
	t.Helper()
	config := owncluster.Config(t)
	target, err := url.Parse(config.Host)
	if err != nil {
		t.Fatal(err)
	}
	transport, err := rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, kill := context.WithCancel(t.Context())
	defer kill()
	var writes atomic.Int64
	proxy := &httputil.ReverseProxy{
		Transport: transport,
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(target) },
		ModifyResponse: func(r *http.Response) error {
			if r.Request.Method != http.MethodGet && r.StatusCode < http.StatusBadRequest && writes.Add(1) >= int64(n) {
				kill()
				return context.Canceled
			}
			return nil
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}
	server := httptest.NewServer(proxy)
	defer server.Close()

	text := fmt.Sprintf(`{clusters: [{name: c, cluster: {server: "%s"}}], contexts: [{name: c, context: {cluster: c}}], current-context: c}`, server.URL)
	kubeconfig := owncluster.TempFile(t, "kubeconfig", []byte(text))
	cmd := owncluster.Command(ctx, program, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	out, err := cmd.CombinedOutput()
	if err != nil && ctx.Err() == nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
	return ctx.Err() != nil
}
