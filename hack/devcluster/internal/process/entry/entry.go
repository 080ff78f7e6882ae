package entry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

const prSetNoNewPrivs = 38

// init takes over the process if it was started as a container. The package comment explains why
// this does not happen in main.
func init() {
	if len(os.Args) == 0 || os.Args[0] != Marker {
		return
	}
	runtime.LockOSThread()
	syscall.CloseOnExec(SpecFD)
	syscall.CloseOnExec(FailureFD)
	failure := execContainer()
	text, err := json.Marshal(failure)
	if err == nil {
		_, _ = syscall.Write(FailureFD, text)
	}
	os.Exit(1)
}

// execContainer sets up the container and executes its command. It returns only on failure.
func execContainer() *Failure {
	var spec Spec
	if err := json.NewDecoder(os.NewFile(SpecFD, "spec")).Decode(&spec); err != nil {
		return &Failure{ReasonCreate, fmt.Sprintf("reading container spec: %v", err)}
	}
	if err := buildRoot(spec); err != nil {
		return &Failure{ReasonCreate, err.Error()}
	}
	if err := configureProcess(spec); err != nil {
		return &Failure{ReasonCreate, err.Error()}
	}
	path, err := lookPath(spec.Args[0], spec.Env)
	if err != nil {
		return &Failure{ReasonRun, err.Error()}
	}
	if err := syscall.Exec(path, spec.Args, spec.Env); err != nil {
		return &Failure{ReasonRun, fmt.Sprintf("starting %s: %v", path, err)}
	}
	return nil
}

// configureProcess sets the hostname, working directory and user. The user is switched last,
// because it may lack permission for the other steps.
func configureProcess(spec Spec) error {
	if err := syscall.Sethostname([]byte(spec.Hostname)); err != nil {
		return fmt.Errorf("setting host name: %w", err)
	}
	if spec.Dir != "" {
		// Like container runtimes, create a missing working directory.
		_ = os.MkdirAll(spec.Dir, 0o755)
		if err := os.Chdir(spec.Dir); err != nil {
			return fmt.Errorf("entering workingDir: %w", err)
		}
	}
	if spec.NoNewPrivileges {
		if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, prSetNoNewPrivs, 1, 0); errno != 0 {
			return fmt.Errorf("setting no_new_privs: %w", errno)
		}
	}
	if spec.User == nil {
		return nil
	}
	// Programs can reopen /dev/stdout and /dev/stderr only if they own the underlying pipe.
	for _, output := range []int{1, 2} {
		_ = syscall.Fchown(output, spec.User.UID, spec.User.GID)
	}
	if err := syscall.Setgroups(spec.User.Groups); err != nil {
		return fmt.Errorf("setting groups: %w", err)
	}
	if err := syscall.Setgid(spec.User.GID); err != nil {
		return fmt.Errorf("setting group: %w", err)
	}
	if err := syscall.Setuid(spec.User.UID); err != nil {
		return fmt.Errorf("setting user: %w", err)
	}
	return nil
}

// lookPath searches for the command in the container's PATH and file system.
func lookPath(name string, env []string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	path := ""
	for _, entry := range env {
		if value, ok := strings.CutPrefix(entry, "PATH="); ok {
			path = value
		}
	}
	denied := ""
	for _, dir := range filepath.SplitList(path) {
		candidate := filepath.Join(dir, name)
		info, err := os.Stat(candidate)
		if errors.Is(err, fs.ErrPermission) {
			denied = candidate
		}
		if err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return candidate, nil
		}
	}
	if denied != "" {
		return "", fmt.Errorf("command %s: permission denied for %s", name, denied)
	}
	return "", fmt.Errorf("command %s was not found in PATH %s", name, path)
}
