package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// pluginArgsVariable makes TestPinCommands_AskOnTerminal run the plugin. Ctrl-C needs a process of its own.
const pluginArgsVariable = "HOLDFAST_TEST_PLUGIN_ARGS"

func TestPinCommands_AskOnTerminal(t *testing.T) {
	if args := os.Getenv(pluginArgsVariable); args != "" {
		os.Args = strings.Fields(args)
		main()
	}
	for name, command := range map[string]string{"rollback": "rollback " + checkpointNames(t)[0], "resume": "resume"} {
		for _, tc := range []struct {
			name, keys, exit string
			writes           int32
		}{
			{"y", "y\r", "exit status 0", 1},
			{"yes", " Yes\r", "exit status 0", 1},
			{"no", "n\r", "exit status 3", 0},
			{"Enter", "\r", "exit status 3", 0},
			{"EOF", "\x04", "exit status 3", 0},
			{"EOF after y", "y\x04\x04", "exit status 3", 0},
			{"Ctrl-C", "y\x03", "signal: interrupt", 0},
		} {
			t.Run(name+"/"+tc.name, func(t *testing.T) {
				server, writes := startPausedCluster(t)
				exit := answerOnTerminal(t, "kubectl-retained "+command+" -n edge --timeout 0 --server "+server, "edge/web? [y/N] ", tc.keys)
				if exit != tc.exit || writes.Load() != tc.writes {
					t.Errorf("%s after %d writes, want %s after %d", exit, writes.Load(), tc.exit, tc.writes)
				}
			})
		}
	}
}

func TestPinCommands_QuestionNamesCurrentContext(t *testing.T) {
	server, _ := startPausedCluster(t)
	kubeconfig := t.TempDir() + "/config"
	write(t, kubeconfig, fmt.Sprintf("{current-context: production, contexts: [{name: production, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}", server))

	answerOnTerminal(t, "kubectl-retained resume -n edge --kubeconfig "+kubeconfig, "Resume edge/web in context production? [y/N] ", "n\r")
}

// startPausedCluster serves a fleet with a pin, and counts the writes that are not dry runs.
func startPausedCluster(t *testing.T) (url string, writes *atomic.Int32) {
	t.Helper()
	writes = new(atomic.Int32)
	stored := storedObjects(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && !r.URL.Query().Has("dryRun") {
			writes.Add(1)
		}
		if !strings.HasSuffix(r.URL.Path, "/haproxytemplateconfigs") {
			stored(w, r)
			return
		}
		response := httptest.NewRecorder()
		stored(response, r)
		pinned := fmt.Sprintf(`"metadata":{"annotations":{%q:%q},`, v1alpha1.AnnotationPin, v1alpha1.PinCurrent)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, strings.Replace(response.Body.String(), `"metadata":{`, pinned, 1))
	}))
	t.Cleanup(server.Close)
	return server.URL, writes
}

// answerOnTerminal runs the plugin on a pseudo-terminal, types keys at its prompt, and returns how the process ended.
func answerOnTerminal(t *testing.T, args, prompt, keys string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	master := terminal(t)
	must(unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	must(err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	self, err := os.Executable()
	must(err)

	// A shell's background job ignores SIGINT. The plugin would inherit that, unless this process handles the signal.
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	plugin := exec.CommandContext(ctx, self, "-test.run=^TestPinCommands_AskOnTerminal$")
	plugin.Env = append(os.Environ(), pluginArgsVariable+"="+args)
	plugin.Stdin = tty
	plugin.Stdout = tty
	plugin.Stderr = tty
	plugin.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must(plugin.Start())
	must(tty.Close())

	var screen strings.Builder
	output := bufio.NewScanner(master)
	output.Split(bufio.ScanBytes)
	for output.Scan() {
		screen.Write(output.Bytes())
		if strings.HasSuffix(screen.String(), prompt) {
			_, err := master.WriteString(keys)
			must(err)
		}
	}
	_ = plugin.Wait() // ProcessState has the result
	if !strings.Contains(screen.String(), prompt) {
		t.Errorf("the plugin did not ask:\n%s", &screen)
	}
	return plugin.ProcessState.String()
}
