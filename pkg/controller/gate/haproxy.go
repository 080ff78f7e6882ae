package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// killDelay is how long the pipes may stay open after the group was killed.
const killDelay = 2 * time.Second

// version asks the binary, because it can be replaced under a running process.
func (g *Gate) version(ctx context.Context) (string, error) {
	said := &answer{}
	if err := g.exec(ctx, said, "-v"); err != nil {
		return "", fmt.Errorf("asking haproxy for its version: %w", err)
	}
	fields := strings.Fields(strings.Join(said.rest.lines, " "))
	if len(fields) < 3 || !strings.EqualFold(fields[0], "haproxy") {
		return "", fmt.Errorf("%s -v does not answer as HAProxy does", g.binary)
	}
	return fields[2], nil
}

// run checks the output in a directory that no other user can read: it holds keys.
func (g *Gate) run(ctx context.Context, output *checkpoint.Output) (verdict Verdict, err error) {
	private, err := newDirectory(g.dir)
	if err != nil {
		return verdict, fmt.Errorf("creating the gate's directory in %s: %w", g.dir, cause(err))
	}
	defer func() {
		if failure := remove(private); failure != nil {
			err = fmt.Errorf("removing the gate's directory: %w", cause(failure))
		}
	}()
	if err := write(private.Name(), output); err != nil {
		return verdict, fmt.Errorf("writing the output for its check: %w", cause(err))
	}
	said := &answer{hidden: private.Name() + "/"}
	err = g.exec(ctx, said, "-c", "-dr", "-f", filepath.Join(private.Name(), plan.ConfigPath))
	verdict = Verdict{Outcome: Valid, Warnings: said.warnings.all()}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		verdict.Outcome, verdict.Message = Refused, cmp.Or(said.refusal(), "haproxy ended with "+exit.String())
		verdict.File, verdict.Line = said.place(func(path string) bool {
			return slices.ContainsFunc(output.Artifacts, func(a checkpoint.Artifact) bool { return a.RuntimePath == path })
		})
		return verdict, nil
	}
	return verdict, err
}

// cause leaves out the path, which differs with every check: each text is reported
// once, so the same failure must have the same text.
func cause(err error) error {
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%s: %w", at.Op, at.Err)
	}
	return err
}

func write(dir string, output *checkpoint.Output) error {
	if err := os.WriteFile(filepath.Join(dir, plan.ConfigPath), output.Configuration, 0o600); err != nil {
		return err
	}
	for _, a := range output.Artifacts {
		if !filepath.IsLocal(a.RuntimePath) {
			return fmt.Errorf("path %q leads out of the output", a.RuntimePath)
		}
		path := filepath.Join(dir, a.RuntimePath)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(path, a.Content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// exec runs the binary in a process group of its own, so that whatever it
// started goes with it. It does not run in the output's directory, since the pods'
// HAProxy does not either: a relative path that HAProxy resolves only once all
// is parsed would be found here and nowhere else.
func (g *Gate) exec(ctx context.Context, said *answer, args ...string) error {
	cmd := exec.CommandContext(ctx, g.binary, args...)
	cmd.Dir = "/"
	cmd.Env = Environment
	cmd.Stdout, cmd.Stderr = said, said
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = killDelay
	err := cmd.Run()
	said.finish()
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return fmt.Errorf("%w: ended after %s", cause, g.timeout)
	}
	return err
}

const (
	directoryPrefix = "holdfast-gate-"
	// lockGrace is how long a new directory may be without its lock.
	lockGrace = time.Second
)

// newDirectory is a private one for one check. It is locked for as long as its
// process lives, which tells it from one that a killed process left.
func newDirectory(parent string) (*os.File, error) {
	path, err := os.MkdirTemp(parent, directoryPrefix)
	if err != nil {
		return nil, err
	}
	directory, err := lockDirectory(path)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(path))
	}
	return directory, nil
}

// remove deletes a directory and lets go of it.
func remove(directory *os.File) error {
	return errors.Join(os.RemoveAll(directory.Name()), directory.Close())
}

// lockDirectory fails if another process has the lock.
func lockDirectory(path string) (*os.File, error) {
	directory, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(directory.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(&fs.PathError{Op: "lock", Path: path, Err: err}, directory.Close())
	}
	return directory, nil
}

// Sweep removes the directories, keys included, of checks whose process was
// killed. Those of others that live, or that it may not touch, it leaves alone.
func (g *Gate) Sweep(ctx context.Context) {
	left, _ := filepath.Glob(filepath.Join(g.dir, directoryPrefix+"*")) // the pattern is a good one
	for _, path := range left {
		info, err := os.Lstat(path)
		if err != nil || !info.IsDir() || time.Since(info.ModTime()) < lockGrace {
			continue
		}
		directory, err := lockDirectory(path)
		if err != nil {
			continue
		}
		if err := remove(directory); err != nil {
			klog.FromContext(ctx).Error(err, "Could not remove the directory of a check that was killed", "directory", path)
		} else {
			klog.FromContext(ctx).Info("Removed the directory of a check that was killed", "directory", path)
		}
	}
}
