package main

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestKubeconfig_OIDCAuthProvider(t *testing.T) {
	token := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"exp": 99999999999}`)) + ".signature"
	api := clitest.New(t).WithAPI(t)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer "+token {
			t.Errorf("%s has the authorization %q, want the ID token", r.URL, got)
		}

		api.ServeHTTP(w, r)
	}))
	defer server.Close()

	kubeconfig := t.TempDir() + "/config"
	write(t, kubeconfig, fmt.Sprintf(`{current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}],
  clusters: [{name: a, cluster: {server: %q, insecure-skip-tls-verify: true}}],
  users: [{name: a, user: {auth-provider: {name: oidc, config: {idp-issuer-url: %[1]q, client-id: a, id-token: %q}}}}]}`, server.URL, token))
	if code, _, errOut := runPlugin(t, "", "kubectl-retained", "verify", "-n", "edge", "--kubeconfig", kubeconfig); code != 0 {
		t.Errorf("exit code %d, want 0: %s", code, errOut)
	}
}
