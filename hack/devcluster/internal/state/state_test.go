package state

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckUsable(t *testing.T) {
	tests := []struct {
		name  string
		files []string
		err   error
	}{
		{name: "an empty directory may be used"},
		{name: "a directory with only lock files may be used", files: []string{commandLock, supervisorLock}},
		{name: "a directory with the marker file may be used regardless of other files", files: []string{"devcluster.json", "logs"}},
		{name: "a directory with unrelated files is rejected", files: []string{"thesis.txt"}, err: ErrForeignDir},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			dir := Dir(t.TempDir())
			for _, name := range tc.files {
				if err := os.WriteFile(dir.Path(name), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if err := dir.CheckUsable(); !errors.Is(err, tc.err) {
				t.Errorf("CheckUsable() = %v, want %v", err, tc.err)
			}
		})
	}
}

func TestRemove_RejectsForeignDirectory(t *testing.T) {
	dir := Dir(t.TempDir())
	file := dir.Path("thesis.txt")
	if err := os.WriteFile(file, []byte("years of work"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := dir.Remove(); !errors.Is(err, ErrForeignDir) {
		t.Errorf("Remove() = %v, want %v", err, ErrForeignDir)
	}
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the unrelated file was deleted: %v", err)
	}
}

func TestAlive_FollowsSupervisorLock(t *testing.T) {
	dir := Dir(filepath.Join(t.TempDir(), "state"))
	if dir.Alive() {
		t.Error("Alive() = true for a directory that does not exist")
	}
	lock, err := dir.LockSupervisor()
	if err != nil {
		t.Fatal(err)
	}
	if !dir.Alive() {
		t.Error("Alive() = false while the lock is held")
	}
	lock.Release()
	if dir.Alive() {
		t.Error("Alive() = true after the lock was released")
	}
}

func TestLockCommand_ExcludesSecondCommand(t *testing.T) {
	dir := Dir(t.TempDir())
	lock, err := dir.LockCommand(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Release()
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := dir.LockCommand(over); !errors.Is(err, ErrBusy) {
		t.Errorf("second LockCommand() = %v, want %v", err, ErrBusy)
	}
}

func TestDefault_IsUniquePerBinary(t *testing.T) {
	t.Setenv(EnvDir, "")
	if one, other := defaultForBinary("/one/bin/devcluster"), defaultForBinary("/other/bin/devcluster"); one == other {
		t.Errorf("two binaries share the directory %s", one)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if got, want := Default(), defaultForBinary(self); got != want {
		t.Errorf("this binary's directory is %s, want %s", got, want)
	}
	t.Setenv(EnvDir, "/tmp/named")
	if got := Default(); got != "/tmp/named" {
		t.Errorf("Default() = %s, want the directory from the environment", got)
	}
}

func TestResolve_RejectsPathTooLongForSockets(t *testing.T) {
	if _, err := Resolve("/" + strings.Repeat("x", maxDirLength)); err == nil {
		t.Error("Resolve accepted a path that is too long for Unix sockets")
	}
}

func TestInfo_RoundTrip(t *testing.T) {
	dir := Dir(t.TempDir())
	want := Info{PID: 7, Port: 4711, BinDir: "/bin", Ready: true}
	if err := dir.Create(want); err != nil {
		t.Fatal(err)
	}
	got, err := dir.Read()
	if err != nil {
		t.Fatal(err)
	}
	if got != want {
		t.Errorf("read %+v, want %+v", got, want)
	}
}
