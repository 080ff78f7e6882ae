package owncluster

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// StateDir returns the state directory of the development cluster.
func StateDir() string { return os.Getenv(stateVariable) }

// SnapshotEtcd takes an etcd snapshot. The returned function restores it with the given command and
// restarts the given control plane components.
func SnapshotEtcd(t *testing.T, command string, restarted ...string) (restore func()) {
	t.Helper()
	state := StateDir()
	dir := t.TempDir()
	pki := filepath.Join(state, "pki")
	data := filepath.Join(state, "etcd")
	run := func(command string) {
		t.Helper()
		script := `cd "$1" && PATH=$HOLDFAST_BIN:$PATH && ` + command
		if err := devcluster(t.Context(), "exec", "--", "bash", "-c", script, "bash", dir); err != nil {
			t.Fatal(err)
		}
	}
	run("etcdctl --endpoints=https://127.0.0.1:2379 --cacert=" + pki + "/etcd-ca.crt --cert=" + pki + "/etcd-client.crt --key=" + pki + "/etcd-client.key snapshot save snapshot.db")
	return func() {
		t.Helper()
		run(command)
		if err := errors.Join(os.Rename(data, filepath.Join(dir, "before")), os.Rename(filepath.Join(dir, "restored"), data)); err != nil {
			t.Fatal(err)
		}
		for _, component := range restarted {
			SignalComponent(t, component, syscall.SIGKILL) // the development cluster restarts it
		}
	}
}

// SignalComponent sends a signal to a control plane process. The development cluster restarts a
// process that exits.
func SignalComponent(t *testing.T, component string, signal syscall.Signal) {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		line, _ := os.ReadFile(file) // the process may have exited
		embedded := strings.HasPrefix(string(line), "devcluster\x00component\x00"+component+"\x00"+StateDir())
		prebuilt := strings.HasPrefix(string(line), component+"\x00") && strings.Contains(string(line), "="+StateDir()+"/pki/")
		if embedded || prebuilt {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			if err == nil {
				err = syscall.Kill(pid, signal)
			}
			if err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%s is not running", component)
}
