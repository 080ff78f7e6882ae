package haproxy

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// TestWorker_ReturnsFreeMemory in test/library checks the effect on the memory.
func TestTrimMemory_DeletesNothing(t *testing.T) {
	for kind, rule := range map[string]string{
		"acl": "http-request deny if { path /kept }",
		"map": "http-request set-path %[path,map(paths.map)]",
	} {
		t.Run(kind, func(t *testing.T) {
			client, worker := startWithRule(t, rule)
			if err := client.TrimMemory(t.Context(), worker); err != nil {
				t.Fatal(err)
			}

			entries, err := client.CLI.Query(t.Context(), client.MasterSocket, inWorker(worker, "show "+kind+" #0"))
			if err != nil || !strings.Contains(entries, "/kept") {
				t.Errorf("got the entries %q and the error %v, want /kept", entries, err)
			}
		})
	}
}

func TestTrimMemory_FailsWithoutACLOrMap(t *testing.T) {
	client, worker := startWithRule(t, "http-request deny")
	if err := client.TrimMemory(t.Context(), worker); err == nil {
		t.Error("TrimMemory() succeeded, want an error")
	}
}

// startWithRule starts a real HAProxy whose only frontend has the given rule. The resolvers of its HTTP client are
// disabled, because they would add ACLs.
func startWithRule(t *testing.T, rule string) (_ *Client, worker int64) {
	t.Helper()
	binary := requires.HAProxy(t)
	t.Chdir(t.TempDir()) // An absolute path could be too long for a socket.
	config := fmt.Appendf(nil, "global\n maxconn 10\n httpclient.resolvers.disabled on\nfrontend f\n mode http\n bind unix@f.sock\n %s\n", rule)
	if err := errors.Join(os.WriteFile("haproxy.cfg", config, 0o600), os.WriteFile("paths.map", []byte("/kept /\n"), 0o600)); err != nil {
		t.Fatal(err)
	}

	master := exec.CommandContext(t.Context(), binary, "-W", "-S", "unix@master.sock", "-f", "haproxy.cfg")
	master.Cancel = func() error { return master.Process.Signal(syscall.SIGTERM) }
	master.WaitDelay = ShutdownTimeout
	if err := master.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = master.Wait() })

	client := &Client{MasterSocket: "master.sock"}
	polling.Pace{Delay: PollMax}.Eventually(t, "waiting for HAProxy", 30*time.Second, func() error {
		seen, err := client.Observe(t.Context())
		worker = seen.Worker
		return err
	})
	return client, worker
}
