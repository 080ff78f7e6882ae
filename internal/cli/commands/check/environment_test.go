package check

import (
	"fmt"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/haproxy/redact"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// clusterWith returns a cluster in which one resource has one item, given as JSON.
func clusterWith(t *testing.T, isInstalled bool, resource, item string) *source.Cluster {
	t.Helper()
	return clitest.ClusterOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case path.Base(r.URL.Path) == "selfsubjectaccessreviews":
			fmt.Fprint(w, `{"kind":"SelfSubjectAccessReview","apiVersion":"authorization.k8s.io/v1","status":{"allowed":true}}`)
		case !isInstalled && strings.Contains(r.URL.Path, views.GroupName):
			w.WriteHeader(http.StatusNotFound)
		case path.Base(r.URL.Path) == resource:
			fmt.Fprintf(w, `{"items":[%s]}`, item)
		default:
			fmt.Fprint(w, `{}`)
		}
	}), "edge")
}

func TestCheck_NamesTheValueForTheKubeletsPort(t *testing.T) {
	for name, tc := range map[string]struct {
		labels, podIP string
		port          int
		want          bool
	}{
		"the node's address": {podIP: "192.0.2.1", port: 10250, want: true},
		"Fargate":            {labels: `"eks.amazonaws.com/fargate-profile":"a"`, port: 10250, want: true},
		"another port":       {podIP: "192.0.2.1", port: 10251},
		"its own address":    {podIP: "192.0.2.2", port: 10250},
	} {
		t.Run(name, func(t *testing.T) {
			pod := fmt.Sprintf(`{"metadata":{"labels":{%s}},"spec":{"containers":[{"ports":[{"containerPort":%d}]}]},"status":{"hostIP":"192.0.2.1","podIP":%q}}`,
				tc.labels, tc.port, tc.podIP)

			problems, err := Run(t.Context(), clusterWith(t, false, "pods", pod))

			if got := strings.Contains(fmt.Sprint(problems), "apiserver.containerPort"); err != nil || got != tc.want {
				t.Errorf("Run() = %q, %v; want the value: %t", problems, err, tc.want)
			}
		})
	}
}

func TestCheck_NamesTheValueForNodesWithoutIPv6(t *testing.T) {
	// The controller redacts the words of an agent's error that the configuration happens to have.
	filter := redact.ForOutput(&checkpoint.Output{Configuration: []byte("family.example/supported protocol")})
	for applyError, want := range map[string]bool{
		"haproxy.cfg:31: cannot bind [::]:8404: address family not supported by protocol": true,
		"haproxy.cfg:31: cannot bind [::]:8404: address already in use":                   false,
	} {
		intent := fmt.Sprintf(`{"metadata":{"namespace":"edge"},"status":{"proxies":{"pods":[{"name":"a"},{"name":"b","applyError":%q}]}}}`, filter.Message(applyError))

		problems, err := Run(t.Context(), clusterWith(t, true, source.IntentViews, intent))

		if got := strings.Contains(fmt.Sprint(problems), "edge/b has no IPv6; fix: set spec.ingress.listeners.addresses"); err != nil || got != want {
			t.Errorf("%s: Run() = %q, %v; want the value: %t", applyError, problems, err, want)
		}
	}
}

func TestWarnings_NameServicesThatHideClients(t *testing.T) {
	for name, tc := range map[string]struct {
		app, policy string
		want        int
	}{
		"Cluster":             {app: "holdfast-proxy", policy: "Cluster", want: 1},
		"Local":               {app: "holdfast-proxy", policy: "Local"},
		"only a cluster IP":   {app: "holdfast-proxy"},
		"another application": {app: "shop", policy: "Cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			service := fmt.Sprintf(`{"spec":{"selector":{"app.kubernetes.io/name":%q},"externalTrafficPolicy":%q}}`, tc.app, tc.policy)

			if got := Warnings(t.Context(), clusterWith(t, true, "services", service)); len(got) != tc.want {
				t.Errorf("Warnings() = %q, want %d", got, tc.want)
			}
		})
	}
}
