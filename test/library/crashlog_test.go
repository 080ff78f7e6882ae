package library

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// startCrashingPod returns the objects for a pod that answers one call, and exits during the next.
func startCrashingPod(t *testing.T, protocol podProtocol) string {
	var calls atomic.Int64
	crash := make(chan func(), 1)
	healthy := echo.Handler("ok")
	at, stop := protocol.serve(t, listenAt(t, "127.0.0.1:0"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) == 2 {
			(<-crash)()
			return
		}
		healthy.ServeHTTP(w, r)
	}))
	crash <- stop
	return protocol.objects(at.Port())
}

func TestCrashOnReusedConnection_IsLoggedAndCountedOnce(t *testing.T) {
	effort.SkipIfShort(t)
	const custom = `{"status":%ST,"method":"%HM","uri":"%HU","namespace":"%[var(txn.route),field(2,|)]"}`
	for name, tc := range map[string]struct {
		edit     func(*v1alpha1.HAProxyTemplateConfig)
		hasNoLog bool
	}{
		"built-in format": {edit: withSetting("accessLog.format: json")},
		"custom format":   {edit: withSetting(fmt.Sprintf("accessLog.format: %q", custom))},
		"no access log":   {edit: withSetting("accessLog.enabled: false"), hasNoLog: true},
		"rules set a log level": {edit: func(template *v1alpha1.HAProxyTemplateConfig) {
			withSetting("accessLog.format: json")(template)
			template.Spec.TemplateSnippets["requestRules"] = v1alpha1.Template{Template: "\n    http-request set-log-level silent if { path /quiet }"}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			objects := ingressToYAML("broken", unprotected) + podsYAML("broken", startLogin(t, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusInternalServerError)
			}))
			for _, protocol := range podProtocols {
				objects += startCrashingPod(t, protocol)
			}

			socket, nextLine := listenForLog(t)
			pod := newMeteredPod(t)
			pod.startAgent()
			p := pod.startWorker(renderEdited(t, tc.edit, objects), "log stdout len", "log "+socket+" len")
			expectLine := func(namespace string, succeeded bool) {
				t.Helper()
				if tc.hasNoLog {
					return
				}

				var got struct {
					Status                 int
					Method, URI, Namespace string
				}
				line := nextLine()
				err := json.Unmarshal([]byte(line), &got)
				if err != nil || got.Namespace != namespace || (got.Status == http.StatusOK) != succeeded || len(got.Method) < 3 || len(got.URI) < 2 {
					t.Fatalf("line = %q (%v), want a request for %s with its method and URI; success: %t", line, err, namespace, succeeded)
				}
			}

			want := map[string]int{"broken,shop,broken,5xx": 1}
			forwarded := 1
			for _, protocol := range podProtocols {
				client := protocol.dial(t, "unix", p.web)
				for _, succeeds := range []bool{true, false} {
					if err := client.call(); (err == nil) != succeeds {
						t.Fatalf("%s: error = %v, want success: %t", protocol.name, err, succeeds)
					}
					expectLine(protocol.name, succeeds)
				}

				failures := 1
				if protocol.grpc { // The client has repeated the call.
					expectLine(protocol.name, false)
					failures++
				}

				forwarded += 1 + failures
				want[fmt.Sprintf("%[1]s,%[1]s,%[1]s,2xx", protocol.name)] = 1
				want[fmt.Sprintf("%[1]s,%[1]s,%[1]s,5xx", protocol.name)] = failures
			}

			// A failure that has a response gets no second line.
			p.get(t, "http://broken.example/error")
			expectLine("shop", false)
			pod.awaitCounts(want)
			if got := pod.metrics.History.Total(); got.Forwarded != forwarded || got.Refused > 0 {
				t.Errorf("a canary would count %+v, want %d forwarded requests", got, forwarded)
			}
		})
	}
}
