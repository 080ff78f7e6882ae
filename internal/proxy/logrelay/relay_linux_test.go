package logrelay

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == Program {
		os.Exit(Main(os.Args))
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestMain_RunsHAProxy(t *testing.T) {
	self, err := os.Executable()
	must(t, err)
	bin := t.TempDir()
	must(t, os.Symlink(self, filepath.Join(bin, Program)))
	t.Setenv("PATH", bin)
	dir := t.TempDir()
	must(t, Install(dir))
	must(t, unix.Mkfifo(filepath.Join(dir, PipeName), 0o600))

	const printPrefix = `echo "[$HOLDFAST_RING_PREFIX]"; `
	for name, tc := range map[string]struct {
		version, script, want string
		exitCode              int
	}{
		"known branch":   {version: "3.4.7-1", script: printPrefix + "exit 3", want: "[" + dir + "/rings/]", exitCode: 3},
		"unknown branch": {version: "3.40.1", script: printPrefix + "exit 3", want: "only the rings of HAProxy 3.4\n[]", exitCode: 3},
		"killed":         {version: "3.4.0", script: "kill -KILL $$", exitCode: 137},
		"stop signal":    {version: "3.4.0", script: `trap 'echo stopped; exit 0' USR1; kill -USR1 $PPID; read -r never`, want: "stopped"},
	} {
		t.Run(name, func(t *testing.T) {
			script := "#!/bin/sh\nif test \"$1\" = -v; then echo HAProxy version " + tc.version + "; exit; fi\n" + tc.script
			must(t, os.WriteFile(filepath.Join(bin, "haproxy"), []byte(script), 0o700))

			command := exec.CommandContext(t.Context(), filepath.Join(dir, Program), "haproxy", "-W")
			_, err := command.StdinPipe()
			must(t, err)
			output, _ := command.CombinedOutput()
			if code := command.ProcessState.ExitCode(); code != tc.exitCode || !strings.Contains(string(output), tc.want) {
				t.Errorf("got the exit code %d and the output %q, want %d and %q", code, output, tc.exitCode, tc.want)
			}
		})
	}
}

func TestFollower_KeepsARingUntilItsWorkerExits(t *testing.T) {
	w, _ := newWriter(t)
	w.write("last line")
	path := filepath.Join(t.TempDir(), "access")
	must(t, os.WriteFile(path, w.memory, 0o600))
	worker, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	output, err := os.Create(path + ".log")
	must(t, err)
	defer output.Close()

	f := &follower{path: path, destination: int(output.Fd())}
	f.claimNew()
	f.rings[0].claimedAt = f.rings[0].claimedAt.Add(-openingTime)
	f.poll()
	if len(f.rings) != 1 {
		t.Fatal("the ring of a running worker was closed")
	}

	must(t, worker.Close())
	f.poll()
	if got, _ := os.ReadFile(output.Name()); len(f.rings) != 0 || string(got) != "last line\n" {
		t.Errorf("got %d rings and the output %q, want none and one line", len(f.rings), got)
	}
}
