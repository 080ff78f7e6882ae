package server

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// mount mounts a file system until the test ends. It skips the test without the permission to
// mount.
func mount(t *testing.T, source, target, kind string, flags uintptr, data string) {
	t.Helper()
	if err := syscall.Mount(source, target, kind, flags, data); err != nil {
		if errors.Is(err, syscall.EPERM) {
			t.Skip("mounting needs root")
		}
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(target, syscall.MNT_DETACH) })
}

func tmpfs(t *testing.T, target string, size int) {
	t.Helper()
	mount(t, "tmpfs", target, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0700", size))
}

// newPodOnTmpfs returns a pod whose shared directory is a tmpfs of size bytes.
func newPodOnTmpfs(t *testing.T, size int) *pod {
	t.Helper()
	p := newStoppedPodWith(t, func(shared string) { tmpfs(t, shared, size) })
	p.startHAProxy()
	p.startAgent()
	return p
}

// checkUnchanged checks that the pod's state, files and served response are the same as before.
func (p *pod) checkUnchanged(what string, before *api.State, serves string) {
	p.t.Helper()
	after := p.state(true)
	if diff := cmp.Diff(before.Plans, after.Plans); diff != "" || after.Phase != before.Phase || after.InvariantViolation != "" || after.AppliedToken != before.AppliedToken {
		p.t.Fatalf("%s: phase %s, violation %q (-before +after):\n%s", what, after.Phase, after.InvariantViolation, diff)
	}
	if got := p.served(); got != serves {
		p.t.Fatalf("%s: serves %q, want %q", what, got, serves)
	}
}

func wantStage(t *testing.T, what string, err error, status int, stage string) {
	t.Helper()
	var statusErr *client.StatusError
	if !errors.As(err, &statusErr) || statusErr.Status != status || statusErr.Detail.Stage != stage {
		t.Fatalf("%s: %v, want status %d and stage %s", what, err, status, stage)
	}
}

// This test applies an output to a real file system with more and more free space, one page at a
// time, so that every write fails once.
func TestApply_FullFileSystem(t *testing.T) {
	t.Parallel()
	p := newPodOnTmpfs(t, 512<<10)
	p.mustLoad(p.output("round 0"))
	filler := filepath.Join(p.layout.Dir, "filler")
	serves := "round 0"
	failed := 0
	for room := 0; ; room += 4 << 10 {
		before := p.state(true)
		next := fmt.Sprintf("room for %d", room)
		request := p.request(p.output(next).with("a.map", strings.Repeat(next+" x\n", 1000)).with("b/b.map", next+" y\n"))
		fillDisk(t, filler, room)
		result, err := p.client.Apply(t.Context(), p.target, request)
		switch {
		case err != nil:
			failed++
			wantStage(t, next, err, http.StatusInternalServerError, api.StageFiles)
			if !strings.Contains(err.Error(), "no space left") {
				t.Errorf("%s: %v", next, err)
			}
			p.checkUnchanged(next, before, serves)
		case !result.OK:
			t.Fatalf("%s: %+v", next, result.Error)
		default:
			serves = next
		}
		must(t, os.Remove(filler))
		if err == nil {
			break
		}
	}
	if failed < 5 {
		t.Errorf("only %d applies ran out of space, want at least 5", failed)
	}
	// Restoring the previous output must work on a full file system.
	before := p.state(true)
	request := p.request(output{api.ConfigPath: p.output("x")[api.ConfigPath] + "    no-such-keyword\n"})
	fillDisk(t, filler, 32<<10)
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || result.Mode != api.OutcomeRejected {
		t.Errorf("apply of an invalid configuration: %+v, %v", result, err)
	}
	p.checkUnchanged("after a rejected apply", before, serves)
	must(t, os.Remove(filler))
	p.mustLoad(p.output("in the end"))
	p.checkNoLeftovers("in the end")
	t.Logf("%d applies ran out of space", failed)
}

// fillDisk creates a file at path that leaves the given number of bytes free.
func fillDisk(t *testing.T, path string, room int) {
	t.Helper()
	var free syscall.Statfs_t
	must(t, syscall.Statfs(filepath.Dir(path), &free))
	must(t, os.WriteFile(path, make([]byte, max(0, int(free.Bavail)*int(free.Bsize)-room)), 0o600))
}

// On a read-only file system, applies fail but state requests still work.
func TestApply_ReadOnlyFileSystem(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPodOnTmpfs(t, 1<<20)
	p.mustLoad(p.output("one"))
	before := p.state(true)
	request := p.request(p.output("two"))
	remount := func(flags uintptr) {
		must(t, syscall.Mount("tmpfs", p.layout.Dir, "tmpfs", syscall.MS_REMOUNT|flags, "size=1m"))
	}
	remount(syscall.MS_RDONLY)
	_, err := p.client.Apply(t.Context(), p.target, request)
	wantStage(t, "apply", err, http.StatusInternalServerError, api.StageFiles)
	if !strings.Contains(err.Error(), "read-only") {
		t.Errorf("apply to a read-only directory: %v", err)
	}
	_, err = p.client.Announce(t.Context(), p.target, 9)
	wantStage(t, "announcement", err, http.StatusInternalServerError, api.StageIdentity)
	p.checkUnchanged("read-only", before, "one")
	remount(0)
	p.mustLoad(p.output("two"))
}

// The sets can be on a different device from the symlinks that point to them.
func TestApply_SetsOnAnotherDevice(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newStoppedPodWith(t, func(shared string) {
		must(t, os.Mkdir(filepath.Join(shared, "sets"), 0o700))
		tmpfs(t, filepath.Join(shared, "sets"), 1<<20)
	})
	p.startHAProxy()
	p.startAgent()
	for i := range 5 {
		p.mustLoad(p.output(fmt.Sprintf("round %d", i)).with("keep.map", "a b\n"))
	}
	p.restartHAProxy()
	if state := p.state(true); state.Phase != api.PhaseConfigured || p.served() != "round 4" {
		t.Errorf("serves %q in phase %s", p.served(), state.Phase)
	}
}

// A bind-mounted file cannot be removed or replaced. A slot that contains one is skipped. If the
// journal is bind-mounted, every apply fails without a partial change.
func TestApply_BindMountedFile(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	over := filepath.Join(t.TempDir(), "over")
	writeFile(t, over, "foreign\n")
	for i := range filestore.MaxSlots {
		if slot := fmt.Sprintf("s%d", i); !p.agent.published.Load().journal.slots()[slot] {
			target := filepath.Join(p.layout.Slot(slot), filestore.FilesDir)
			must(t, os.MkdirAll(target, 0o700))
			writeFile(t, filepath.Join(target, api.ConfigPath), "")
			mount(t, over, filepath.Join(target, api.ConfigPath), "", syscall.MS_BIND, "")
			break
		}
	}
	for i := range 5 {
		p.mustLoad(p.output(fmt.Sprintf("round %d", i)))
	}
	before := p.state(true)
	request := p.request(p.output("two"))
	mount(t, over, p.layout.Journal(), "", syscall.MS_BIND, "")
	_, err := p.client.Apply(t.Context(), p.target, request)
	wantStage(t, "apply", err, http.StatusInternalServerError, api.StageFiles)
	if !strings.Contains(err.Error(), "busy") {
		t.Errorf("apply over a mounted journal: %v", err)
	}
	must(t, syscall.Unmount(p.layout.Journal(), syscall.MNT_DETACH))
	p.checkUnchanged("with a mounted journal", before, "round 4")
	p.mustLoad(p.output("two"))
}

// Replacing a slot or its files directory with a symlink must not make the agent write or delete
// anything outside its directory.
func TestApply_DoesNotFollowSymlinksInSlots(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	elsewhere := t.TempDir()
	writeFile(t, filepath.Join(elsewhere, "precious"), "x")
	must(t, os.Mkdir(filepath.Join(elsewhere, filestore.FilesDir), 0o700))
	for i := range filestore.MaxSlots {
		slot := fmt.Sprintf("s%d", i)
		if p.agent.published.Load().journal.slots()[slot] {
			continue
		}
		must(t, os.RemoveAll(p.layout.Slot(slot)))
		if i%2 == 0 {
			must(t, os.Symlink(elsewhere, p.layout.Slot(slot)))
		} else {
			must(t, os.Mkdir(p.layout.Slot(slot), 0o700))
			must(t, os.Symlink(elsewhere, filepath.Join(p.layout.Slot(slot), filestore.FilesDir)))
		}
	}
	for i := range 2 * filestore.MaxSlots {
		p.mustLoad(p.output(fmt.Sprintf("round %d", i)))
	}
	if content, err := os.ReadFile(filepath.Join(elsewhere, "precious")); err != nil || string(content) != "x" {
		t.Errorf("file behind the symlink was modified: %q, %v", content, err)
	}
	for _, dir := range []string{elsewhere, filepath.Join(elsewhere, filestore.FilesDir)} {
		entries, err := os.ReadDir(dir)
		if want := map[bool]int{true: 2, false: 0}[dir == elsewhere]; err != nil || len(entries) != want {
			t.Errorf("unexpected entries in %s: %v, %v", dir, entries, err)
		}
	}
	// A symlink in place of the committed set's directory is a violation, even if the files are
	// identical.
	files := filepath.Join(p.layout.Set(p.agent.published.Load().journal.Current), filestore.FilesDir)
	must(t, os.Rename(files, filepath.Join(p.dir, "moved")))
	must(t, os.Symlink(filepath.Join(p.dir, "moved"), files))
	if state := p.state(true); state.InvariantViolation != violationFiles || state.Phase != api.PhaseDisowned {
		t.Errorf("phase %s, violation %q", state.Phase, state.InvariantViolation)
	}
}

// HAProxy keeps serving on a full disk, so the agent must be able to start too.
func TestRestart_OnFullDisk(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPodOnTmpfs(t, 1<<20)
	p.mustLoad(p.output("one"))
	p.stop()
	fillDisk(t, filepath.Join(p.layout.Dir, "filler"), 0)
	p.startAgent()
	if state := p.state(true); state.Phase != api.PhaseConfigured || p.served() != "one" {
		t.Errorf("phase %s, serves %q", state.Phase, p.served())
	}
}
