package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCheck_RetriesErrorsUntilTimeout(t *testing.T) {
	refused := errors.New("connection refused")
	for _, tc := range []struct {
		name    string
		timeout time.Duration
		want    error
		calls   int
	}{
		{"without --wait", 0, refused, 1},
		{"error outlasts the timeout", 3 * time.Second, refused, 2},
		{"transient error", time.Minute, nil, 4},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := &options{exitCode: new(int)}
				calls := 0
				o.Out = io.Discard
				o.ErrOut = io.Discard
				err := o.runChecks(t.Context(), func(context.Context) ([]string, error) {
					if calls++; calls <= 3 {
						return nil, refused
					}
					return nil, nil
				}, tc.timeout)
				if !errors.Is(err, tc.want) || calls != tc.calls || *o.exitCode != 0 {
					t.Errorf("runChecks() = %v with exit code %d after %d calls, want %v after %d", err, *o.exitCode, calls, tc.want, tc.calls)
				}
			})
		})
	}
}

func TestCheck_WarnsOfClusterPolicyAndPasses(t *testing.T) {
	t.Setenv("KUBECONFIG", os.DevNull)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews"):
			fmt.Fprint(w, `{"kind":"SelfSubjectAccessReview","apiVersion":"authorization.k8s.io/v1","status":{"allowed":true}}`)
		case strings.HasSuffix(r.URL.Path, "/namespaces/edge/services"):
			fmt.Fprint(w, `{"items":[{"metadata":{"namespace":"edge","name":"proxy"},
				"spec":{"selector":{"app.kubernetes.io/name":"holdfast-proxy"},"externalTrafficPolicy":"Cluster"}}]}`)
		default:
			fmt.Fprint(w, `{}`)
		}
	}))
	defer server.Close()

	code, out, errOut := runPlugin(t, "", "kubectl-retained", "check", "--server", server.URL, "-n", "edge")

	if want := "Warning: the Service edge/proxy has externalTrafficPolicy Cluster"; code != 0 || !strings.Contains(errOut, want) {
		t.Errorf("exit code %d, want 0 and %q:\n%s%s", code, want, out, errOut)
	}
}

func TestHints_SayWhenNamespaceComesFromKubeconfig(t *testing.T) {
	t.Setenv("KUBECONFIG", os.DevNull)
	const hint = "comes from your kubeconfig, so you probably need -n"
	for _, tc := range []struct {
		name      string
		args      []string
		permitted bool
		wantHint  bool
	}{
		{name: "not permitted", args: []string{"check"}, wantHint: true},
		{name: "not permitted with -n", args: []string{"check", "-n", "default"}},
		{name: "not permitted with -A", args: []string{"check", "-A"}},
		{name: "not served", args: []string{"check"}, permitted: true, wantHint: true},
		{name: "status is not served", args: []string{"status"}, permitted: true, wantHint: true},
		{name: "status is not permitted", args: []string{"status"}, wantHint: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				switch {
				case strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews"):
					_, _ = fmt.Fprintf(w, `{"kind":"SelfSubjectAccessReview","apiVersion":"authorization.k8s.io/v1","status":{"allowed":%t}}`, tc.permitted)
				case strings.HasSuffix(r.URL.Path, "/retainedcheckpoints") && tc.permitted:
					w.Header().Set("Warning", `299 - "this namespace is not served by holdfast-apiserver"`)
					_, _ = fmt.Fprint(w, `{"items":[]}`)
				default:
					w.WriteHeader(http.StatusForbidden)
				}
			}))
			defer server.Close()
			code, out, errOut := runPlugin(t, "", append([]string{"kubectl-retained", tc.args[0], "--server", server.URL}, tc.args[1:]...)...)
			if text := strings.Join(strings.Fields(out+errOut), " "); code == 0 || strings.Contains(text, hint) != tc.wantHint {
				t.Errorf("exit code %d, want a failure; want the hint: %t\n%s", code, tc.wantHint, text)
			}
		})
	}
}
