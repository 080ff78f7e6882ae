package owncluster

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/polling"
)

func TestGet_FollowsRedirectsOnlyWithClient(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/old" {
			http.Redirect(w, r, "/new", http.StatusFound)
			return
		}
		_, _ = io.WriteString(w, r.Host)
	}))
	defer server.Close()
	client := server.Client()

	got, err := Get(t.Context(), client.Transport.RoundTrip, server.URL+"/old", "")
	if err != nil || got.Status != http.StatusFound || !got.Certificate.Equal(server.Certificate()) {
		t.Errorf("Get() = %+v, %v, want the redirect and the server's certificate", got, err)
	}
	if _, err := GetOK(t.Context(), client.Transport.RoundTrip, server.URL+"/old", ""); err == nil {
		t.Error("GetOK() accepted a redirect")
	}
	if body, err := GetOK(t.Context(), client.Do, server.URL+"/old", "shop.example"); err != nil || body != "shop.example" {
		t.Errorf("GetOK() = %q, %v, want the host that it sent", body, err)
	}
}

func TestSumMetric_AddsOnlySeriesOfThatName(t *testing.T) {
	const text = "# HELP requests All requests.\nrequests{path=\"/a b\"} 1\nrequests{path=\"/\"} 2e1\nrequests_failed 4\nidle 0\n"
	for name, want := range map[string]float64{"requests": 21, "idle": 0} {
		if got, err := SumMetric(text, name); err != nil || got != want {
			t.Errorf("SumMetric(%q) = %v, %v, want %v", name, got, err, want)
		}
	}
	if got, err := SumMetric(text, "request"); err == nil {
		t.Errorf("SumMetric() = %v for a missing metric, want an error", got)
	}
}

func TestConditions_MustMatch(t *testing.T) {
	conditions := []metav1.Condition{{Type: "Ready", Status: metav1.ConditionFalse, Reason: "Held", Message: "shop/cart is invalid"}}
	tests := []struct {
		name string
		err  error
		pass bool
	}{
		{name: "same status", err: CheckCondition(conditions, "Ready", metav1.ConditionFalse), pass: true},
		{name: "other status", err: CheckCondition(conditions, "Ready", metav1.ConditionTrue)},
		{name: "absent is not Unknown", err: CheckCondition(conditions, "Serving", metav1.ConditionUnknown)},
		{name: "same reason and message", err: CheckReason(conditions, "Ready", metav1.ConditionFalse, "Held", "shop", "cart"), pass: true},
		{name: "same reason, other status", err: CheckReason(conditions, "Ready", metav1.ConditionTrue, "Held")},
		{name: "other reason", err: CheckReason(conditions, "Ready", metav1.ConditionFalse, "Pinned")},
		{name: "other message", err: CheckReason(conditions, "Ready", metav1.ConditionFalse, "Held", "shop", "blog")},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if (tc.err == nil) != tc.pass {
				t.Errorf("got %v, want success: %t", tc.err, tc.pass)
			}
		})
	}
}

func TestMainProcess_IgnoresProbesAndOtherPods(t *testing.T) {
	if _, err := os.Stat("/proc/self"); err != nil {
		t.Skip("the development cluster needs /proc")
	}

	pod := fmt.Sprint("proxy-", os.Getpid())
	start := func(pod, argument string) (pid int) {
		cmd := exec.Command("sh", "-c", "read line", argument)
		cmd.Env = []string{"HOSTNAME=" + pod}
		stdin, err := cmd.StdinPipe()
		Must(t, err)
		Must(t, cmd.Start())
		t.Cleanup(func() {
			_ = stdin.Close()
			_ = cmd.Wait() // reports the end of its input
		})
		return cmd.Process.Pid
	}
	start(pod+"0", "run")
	start(pod, "alive")
	want := start(pod, "run")

	// The arguments of a process appear shortly after it has started.
	polling.Fast.Eventually(t, "the pod has two processes", time.Minute, func() error {
		all, err := Processes(pod, "sh")
		return polling.Expect(len(all) == 2, "found %v, error %v", all, err)
	})
	if got, err := MainProcess(pod, "sh"); err != nil || got.PID != want {
		t.Errorf("MainProcess() = %v, %v, want PID %d", got, err, want)
	}
	if got, err := MainProcess(pod, "haproxy"); err == nil {
		t.Errorf("MainProcess() = %v for a program that does not run, want an error", got)
	}
}
