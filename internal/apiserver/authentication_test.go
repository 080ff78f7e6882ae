package apiserver

import (
	"crypto/tls"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// forgedHeaders returns identity headers that would make a client a cluster administrator if they
// were trusted.
func forgedHeaders(more ...map[string][]string) map[string][]string {
	headers := map[string][]string{"X-Remote-User": {"kubernetes-admin"}, "X-Remote-Group": {"system:masters"}}
	for _, m := range more {
		for name, values := range m {
			headers[name] = values
		}
	}
	return headers
}

// Identity headers are trusted only together with the aggregator's client certificate. Any other
// client is identified by its own certificate or token, or is anonymous. See Adyen/kubectl-rexec
// PR #171 and agones-dev/agones PR #4557.
func TestAuthentication_IgnoresForgedIdentityHeaders(t *testing.T) {
	d := newAuthFixture(t)
	frontProxyCAs := certificates.NewAuthority(t, "fronts")
	clients := certificates.NewAuthority(t, "clients")
	unknownCA := certificates.NewAuthority(t, "stranger")
	d.setAuthConfig(authConfig(clients, frontProxyCAs))
	d.serve(nil)
	aggregator := frontProxyCAs.Pair(frontProxyName, nil)
	d.waitForCode("the aggregator's certificate is trusted", proxiedAs(aggregator, "first"), 200)
	d.waitForCode("user certificates are trusted", testRequest{certificate: clients.Pair("first", nil)}, 200)
	token := func(name string) map[string][]string { return map[string][]string{"Authorization": {"Bearer " + name}} }

	const notReviewed = "" // the server sent no SubjectAccessReview
	tests := []struct {
		name        string
		certificate *tls.Certificate
		headers     map[string][]string
		code        int
		reviewed    string
	}{
		{"no certificate", nil, forgedHeaders(), 401, notReviewed},
		{"a certificate from an unknown CA", unknownCA.Pair(frontProxyName, nil), forgedHeaders(), 401, notReviewed},
		{"the front-proxy CA with a name that is not allowed", frontProxyCAs.Pair("front-proxy-client2", nil), forgedHeaders(), 401, notReviewed},
		{"a user certificate identifies its user", clients.Pair("cate", nil), forgedHeaders(), 200, "cate [system:authenticated] map[]"},
		{"a user certificate with the aggregator's name", clients.Pair(frontProxyName, nil), forgedHeaders(), 200, frontProxyName + " [system:authenticated] map[]"},
		{"a token identifies its owner", nil, forgedHeaders(token(tokenPrefix + "toni")), 200, "toni [users system:authenticated] map[]"},
		{"a token identifies its owner despite an untrusted certificate", unknownCA.Pair(frontProxyName, nil), forgedHeaders(token(tokenPrefix + "tess")), 200, "tess [users system:authenticated] map[]"},
		{"an invalid token", nil, forgedHeaders(token("x")), 401, notReviewed},
		{"header names in different case", nil, map[string][]string{"x-remote-user": {"kubernetes-admin"}, "X-REMOTE-GROUP": {"system:masters"}}, 401, notReviewed},
		{"repeated headers", nil, map[string][]string{"X-Remote-User": {"a", "kubernetes-admin"}, "X-Remote-Group": {"a", "system:masters"}}, 401, notReviewed},
		{"extra headers with escapes", nil, forgedHeaders(map[string][]string{"X-Remote-Extra-%2e%2e%2fscopes": {"all\tof\tit"}}), 401, notReviewed},
		{"an empty name from the aggregator", aggregator, map[string][]string{"X-Remote-User": {""}, "X-Remote-Group": {"system:masters"}}, 401, notReviewed},
		{"no name from the aggregator", aggregator, map[string][]string{"X-Remote-Group": {"system:masters"}}, 401, notReviewed},
		{"the first of two names from the aggregator is used", aggregator, map[string][]string{"X-Remote-User": {"one", "two"}}, 200, "one [system:authenticated] map[]"},
		{
			"an extra from the aggregator is unescaped once", aggregator,
			map[string][]string{"X-Remote-User": {"ann"}, "X-Remote-Group": {"dev", "ops"}, "X-Remote-Extra-Acme%2ecom%2fproject": {"a%2eb"}},
			200, "ann [dev ops system:authenticated] map[acme.com/project:[a%2eb]]",
		},
		{"headers that are not configured are ignored", aggregator, map[string][]string{"X-Forwarded-User": {"ann"}}, 401, notReviewed},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			d.resetReviews()
			code, body := d.send(testRequest{certificate: tc.certificate, headers: tc.headers})
			if code != tc.code {
				t.Errorf("code %d, want %d: %.200s", code, tc.code, body)
			}
			if diff := cmp.Diff(tc.reviewed, d.lastReviewed()); diff != "" {
				t.Errorf("user in the SubjectAccessReview (-want +got):\n%s", diff)
			}
		})
	}
}

// The names of the identity headers are cluster configuration, not constants. See
// kubernetes/kubernetes #119631.
func TestAuthentication_UsesConfiguredHeaderNames(t *testing.T) {
	d := newAuthFixture(t)
	ca := certificates.NewAuthority(t, "fronts")
	data := authConfig(nil, ca)
	d.setAuthConfig(data)
	d.serve(nil)
	aggregator := ca.Pair(frontProxyName, nil)
	plain := proxiedAs(aggregator, "ann")
	renamed := testRequest{certificate: aggregator, headers: map[string][]string{"X-Acme-User": {"bob"}, "X-Acme-Group": {"dev"}}}
	d.waitForCode("the configured name", plain, 200)
	d.waitForCode("another name", renamed, 401)
	data["requestheader-username-headers"] = `["X-Acme-User"]`
	data["requestheader-group-headers"] = `["X-Acme-Group"]`
	d.setAuthConfig(data)
	d.waitForCode("the new name", renamed, 200)
	if want := "bob [dev system:authenticated] map[]"; d.lastReviewed() != want {
		t.Errorf("authenticated as %q, want %q", d.lastReviewed(), want)
	}
	d.waitForCode("the previous name", plain, 401)
}

// An authenticated user still needs permissions, also when bypassing the aggregator.
// docs/design/threat-model.md lists the paths that need none.
func TestAuthorization_DeniesUserWithoutPermissions(t *testing.T) {
	d := newAuthFixture(t)
	ca := certificates.NewAuthority(t, "fronts")
	d.setAuthConfig(authConfig(nil, ca))
	d.serve(func(o *Options) { o.Profiling = true })
	aggregator := ca.Pair(frontProxyName, nil)
	d.waitForCode("the aggregator's certificate is trusted", proxiedAs(aggregator, "ann"), 200)
	for path, want := range map[string]int{
		checkpointsPath: 403, checkpointsPath + "/x": 403, checkpointsPath + "?watch=true": 403, checkpointsPath + "/x/config": 403, groupPath + "/deploymentintents": 403,
		"/metrics": 403, "/debug/pprof/": 403, "/openapi/v2": 403, "/openapi/v3": 403, "/version": 403, "/": 403, "/apis/other": 403,
		"/apis": 200, "/apis/retained.haproxy-haptic.org": 200, groupPath: 200, "/livez": 200, "/readyz": 200,
	} {
		v := proxiedAs(aggregator, unauthorizedUser)
		v.path = path
		if code, body := d.send(v); code != want {
			t.Errorf("%s without permission: %d, want %d: %.200s", path, code, want, body)
		}
		v = testRequest{headers: forgedHeaders(), path: path}
		if code, _ := d.send(v); code != 401 && path != "/livez" && path != "/readyz" {
			t.Errorf("%s with forged headers: %d, want 401", path, code)
		}
	}
}
