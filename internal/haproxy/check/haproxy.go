package check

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
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// killDelay is how long to wait for HAProxy's output pipes to close after its process group was
// killed.
const killDelay = 2 * time.Second

// version runs haproxy -v, unless the binary's file is the same as in the last call. The file is compared every time,
// because it can be replaced while the controller is running.
func (c *Checker) version(ctx context.Context) (string, error) {
	path, _ := exec.LookPath(c.binary) // running the binary reports these errors
	file, _ := os.Stat(path)
	if last := c.lastBinary; os.SameFile(file, last) && file.ModTime().Equal(last.ModTime()) && file.Size() == last.Size() {
		return c.lastVersion, nil
	}

	parser := &logParser{}
	if err := c.exec(ctx, parser, "/", "-v"); err != nil {
		return "", fmt.Errorf("getting the HAProxy version: %w", err)
	}

	fields := strings.Fields(strings.Join(parser.other.lines, " "))
	if len(fields) < 3 || !strings.EqualFold(fields[0], "haproxy") {
		return "", fmt.Errorf("%s -v did not print an HAProxy version", c.binary)
	}

	c.lastBinary = file
	c.lastVersion = fields[2] // as in "HAProxy version 3.4.0"
	return c.lastVersion, nil
}

// run writes the output to a temporary directory and runs HAProxy on it. Only the current user can
// read the directory, because it contains private keys.
func (c *Checker) run(ctx context.Context, output *checkpoint.Output, parser *logParser) (verdict Validation, err error) {
	output, err = withPlaceholders(output)
	if err != nil {
		return Validation{Outcome: Refused, Message: err.Error(), File: plan.ConfigPath}, nil
	}
	if !c.AllowUnsafe {
		if refusal, found := FindUnsafe(output); found {
			return refusal, nil
		}
	}

	dir, err := newDirectory(c.dir)
	if err != nil {
		return verdict, fmt.Errorf("creating a temporary directory in %s: %w", c.dir, withoutPath(err))
	}

	defer func() {
		if failure := removeDirectory(dir); failure != nil {
			err = fmt.Errorf("removing the temporary directory: %w", withoutPath(failure))
		}
	}()
	if err := writeOutput(dir.Name(), output); err != nil {
		return verdict, fmt.Errorf("writing the configuration to the temporary directory: %w", withoutPath(err))
	}

	// Run HAProxy outside the output directory, as the proxy pods do. Otherwise a relative path that HAProxy resolves
	// after parsing would pass the check but fail in the pods. The working directory is empty, so that such a path
	// cannot reach any other file.
	workDir, err := os.MkdirTemp(dir.Name(), "empty")
	if err != nil {
		return verdict, fmt.Errorf("creating a working directory: %w", withoutPath(err))
	}

	parser.stripPath = dir.Name() + "/"
	err = c.exec(ctx, parser, workDir, "-c", "-dr", "-f", filepath.Join(dir.Name(), plan.ConfigPath))
	verdict = Validation{Outcome: Valid, Warnings: parser.warnings.all()}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		verdict.Outcome = Refused
		verdict.Message = cmp.Or(parser.errorMessage(), "haproxy failed with "+exit.String())
		verdict.File, verdict.Line = errorLocation(parser.alerts.lines, func(path string) bool {
			return slices.ContainsFunc(output.Artifacts, func(a checkpoint.Artifact) bool { return a.RuntimePath == path })
		})
		return verdict, nil
	}
	return verdict, err
}

// withoutPath removes the path from a file system error. The path changes with every check, and
// errors are deduplicated by their text.
func withoutPath(err error) error {
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%s: %w", at.Op, at.Err)
	}
	return err
}

func writeOutput(dir string, output *checkpoint.Output) error {
	if err := os.WriteFile(filepath.Join(dir, plan.ConfigPath), output.Configuration, 0o600); err != nil {
		return err
	}

	for _, a := range output.Artifacts {
		if !filepath.IsLocal(a.RuntimePath) {
			return fmt.Errorf("path %q is outside the configuration directory", a.RuntimePath)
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

// exec runs HAProxy in its own process group, so that cancellation also kills its child processes.
func (c *Checker) exec(ctx context.Context, parser *logParser, workDir string, args ...string) error {
	cmd := exec.CommandContext(ctx, c.binary, args...)
	cmd.Dir = workDir
	cmd.Env = Environment
	cmd.Stdout = parser
	cmd.Stderr = parser
	killGroupOnCancel(cmd)
	cmd.WaitDelay = killDelay
	err := cmd.Run()
	parser.finish()
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return fmt.Errorf("%w after %s", cause, c.timeout)
	}
	return err
}

const (
	// directoryPrefix must stay the same across versions, so that Sweep finds the directories that
	// an earlier version left behind.
	directoryPrefix = "holdfast-check-"
	// lockGrace is how long a new directory may remain unlocked before Sweep considers it
	// abandoned.
	lockGrace = time.Second
)

// newDirectory creates and locks a private directory for one check. The lock is released when the
// process exits, which lets Sweep recognize abandoned directories.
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

// removeDirectory deletes a directory and releases its lock.
func removeDirectory(directory *os.File) error {
	return errors.Join(os.RemoveAll(directory.Name()), directory.Close())
}

// lockDirectory opens and locks a directory. It fails if another process holds the lock.
func lockDirectory(path string) (*os.File, error) {
	directory, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := tryLock(directory); err != nil {
		return nil, errors.Join(&fs.PathError{Op: "lock", Path: path, Err: err}, directory.Close())
	}
	return directory, nil
}

// Sweep removes the temporary directories, including private keys, that killed processes left
// behind. It skips directories that are still locked or that it has no permission to open.
func (c *Checker) Sweep(ctx context.Context) {
	left, _ := filepath.Glob(filepath.Join(c.dir, directoryPrefix+"*")) // the pattern is well-formed
	for _, path := range left {
		info, err := os.Lstat(path)
		if err != nil || !info.IsDir() || time.Since(info.ModTime()) < lockGrace {
			continue
		}

		directory, err := lockDirectory(path)
		if err != nil {
			continue
		}
		if err := removeDirectory(directory); err != nil {
			klog.FromContext(ctx).Error(err, "Could not remove abandoned HAProxy check directory", "directory", path)
		} else {
			klog.FromContext(ctx).Info("Removed abandoned HAProxy check directory", "directory", path)
		}
	}
}
