package apiserver

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestWebhook_AnswersOnlyAuthorizedCallers(t *testing.T) {
	const review = `{"request": {"uid": "1", "namespace": "web", "dryRun": true, "object": {"metadata": {"name": "shop"}}}}`
	d := newAuthFixture(t)
	d.serve(func(o *Options) {
		o.RouteFleets = []string{"edge"}
		o.Authentication.SkipInClusterLookup = true
	})
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}

	tests := []struct {
		name, user, method, path string
		code                     int
		want                     string
	}{
		{name: "warn", user: "caller", method: http.MethodPost, path: views.WarnPath, code: 200, want: `"allowed":true`},
		{name: "gate", user: "caller", method: http.MethodPost, path: views.GatePath, code: 200, want: `"allowed":false`},
		{name: "tenant at warn", user: unauthorizedUser, method: http.MethodPost, path: views.WarnPath, code: 403},
		{name: "tenant at the gate", user: unauthorizedUser, method: http.MethodPost, path: views.GatePath, code: 403},
		{name: "anonymous", method: http.MethodPost, path: views.WarnPath, code: 401},
		{name: "reader of all views", user: "caller", method: http.MethodGet, path: views.GatePath, code: 404},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(t.Context(), tc.method, d.url+tc.path, strings.NewReader(review))
			if err != nil {
				t.Fatal(err)
			}
			if tc.user != "" {
				req.Header.Set("Authorization", "Bearer "+tokenPrefix+tc.user)
			}

			response, err := transport.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()

			body, err := io.ReadAll(response.Body)
			if err != nil || response.StatusCode != tc.code || !strings.Contains(string(body), tc.want) {
				t.Errorf("status %d, want %d and %q: %s, error %v", response.StatusCode, tc.code, tc.want, body, err)
			}
		})
	}
}
