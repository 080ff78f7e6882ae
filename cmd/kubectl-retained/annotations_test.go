package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAnnotations_ListsClosedIngressesOfClass(t *testing.T) {
	lists := map[string]string{
		"/apis/networking.k8s.io/v1/ingressclasses": `{"metadata": {"name": "holdfast", "annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}}}`,
		"/api/v1/services":                          `{"metadata": {"namespace": "a", "name": "web", "annotations": {"haproxy.org/allow-list": "10.0.0.0/8"}}}`,
		"/apis/networking.k8s.io/v1/ingresses": `{"metadata": {"namespace": "a", "name": "open", "annotations": {"nginx.org/client-max-body-size": "0"}}},
			{"metadata": {"namespace": "a", "name": "service"}, "spec": {"defaultBackend": {"service": {"name": "web"}}}},
			{"metadata": {"namespace": "a", "name": "other", "annotations": {"nginx.org/basic-auth-secret": "x"}}, "spec": {"ingressClassName": "nginx"}}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"items": [%s]}`, lists[r.URL.Path])
	}))
	defer server.Close()
	for class, want := range map[string]string{"holdfast": "a/service", "": "a/other a/service", "unused": ""} {
		exit, out, errOut := runPlugin(t, "", "kubectl-retained", "annotations", "-A", "--class="+class, "--server", server.URL)
		var got []string
		for line := range strings.Lines(out) {
			if name, ok := strings.CutPrefix(strings.Split(line, ":")[0], "Ingress "); ok {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != want || exit != min(len(want), 1) {
			t.Errorf("--class=%s: exit code %d, want the Ingresses %q:\n%s%s", class, exit, want, out, errOut)
		}
	}
}
