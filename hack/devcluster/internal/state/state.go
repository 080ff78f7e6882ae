package state

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// EnvDir names the environment variable that overrides the default directory.
const EnvDir = "HOLDFAST_DEVCLUSTER"

// EnvKubectlCache names the variable that sets kubectl's cache directory. Setting it keeps kubectl
// from writing to the user's home directory.
const EnvKubectlCache = "KUBECACHEDIR"

// maxDirLength keeps socket paths under the 108 bytes the kernel allows.
const maxDirLength = 80

// ErrForeignDir is returned for a non-empty directory that devcluster did not create.
var ErrForeignDir = errors.New("the directory is not empty and was not created by devcluster")

// Dir is the path of a cluster's state directory.
type Dir string

// Info describes a cluster. It is stored in the marker file.
type Info struct {
	// PID is the supervisor's process ID. Signal it only while the supervisor lock is held.
	PID int `json:"pid"`
	// Port is the port on 127.0.0.1 that is forwarded to kube-apiserver.
	Port int `json:"port,omitempty"`
	// BinDir comes first in the PATH of every container.
	BinDir string `json:"binDir"`
	// StartedAt is when the supervisor was started.
	StartedAt time.Time `json:"startedAt"`
	// Ready is true once the startup checks have passed.
	Ready bool `json:"ready"`
}

// Default returns $HOLDFAST_DEVCLUSTER if it is set, and otherwise a temporary directory that is
// specific to this binary and user.
func Default() Dir {
	if named := os.Getenv(EnvDir); named != "" {
		return Dir(named)
	}
	binary, _ := os.Executable() // always available on Linux
	return defaultForBinary(binary)
}

// defaultForBinary derives the directory from the binary's path, so that each checkout gets its
// own cluster.
func defaultForBinary(binary string) Dir {
	sum := sha256.Sum256([]byte(binary))
	return Dir(filepath.Join(os.TempDir(), fmt.Sprintf("holdfast-devcluster-%d-%x", os.Getuid(), sum[:4])))
}

// Resolve returns the absolute path of the named directory, or of the default directory if name is
// empty. It rejects a path that is too long for the Unix sockets in it.
func Resolve(name string) (Dir, error) {
	dir := Default()
	if name != "" {
		dir = Dir(name)
	}
	abs, err := filepath.Abs(string(dir))
	if err != nil {
		return "", fmt.Errorf("resolving state directory: %w", err)
	}
	if len(abs) > maxDirLength {
		return "", fmt.Errorf("state directory %s is %d characters long, but Unix socket paths limit it to %d; choose a shorter --state", abs, len(abs), maxDirLength)
	}
	return Dir(abs), nil
}

// Path returns a path inside the directory.
func (d Dir) Path(names ...string) string {
	return filepath.Join(append([]string{string(d)}, names...)...)
}

// marker returns the path of the file that identifies a state directory and stores Info.
func (d Dir) marker() string { return d.Path("devcluster.json") }

// Kubeconfig returns the path of the admin kubeconfig for use on the host.
func (d Dir) Kubeconfig() string { return d.Path("kubeconfig") }

// InsideKubeconfig returns the path of the admin kubeconfig for use inside the cluster's network
// namespace.
func (d Dir) InsideKubeconfig() string { return d.Path("pki", "inside.kubeconfig") }

// ToolDir returns the directory that contains the kubectl symlink.
func (d Dir) ToolDir() string { return d.Path("tools") }

// KubectlCache returns kubectl's cache directory.
func (d Dir) KubectlCache() string { return d.Path("tools", "cache") }

// ControlSocket returns the path of the socket that serves "devcluster exec".
func (d Dir) ControlSocket() string { return d.Path("run", "control.sock") }

// APISocket returns the path of the socket that forwards to kube-apiserver.
func (d Dir) APISocket() string { return d.Path("run", "apiserver.sock") }

// Log returns the path of a component's log file.
func (d Dir) Log(component string) string { return d.Path("logs", component+".log") }

// Scratch returns the mount point of the cluster's private tmpfs.
func (d Dir) Scratch() string { return d.Path("scratch") }

// Pods returns the directory for disk-backed pod volumes and container logs.
func (d Dir) Pods() string { return d.Path("pods") }

// Create creates the directory, its subdirectories and the marker file.
func (d Dir) Create(info Info) error {
	for _, sub := range []string{"", "run", "logs", "pki", "tools", "etcd", "scratch", "pods"} {
		if err := os.MkdirAll(d.Path(sub), 0o700); err != nil {
			return fmt.Errorf("creating state directory: %w", err)
		}
	}
	return d.Write(info)
}

// Write replaces the marker file atomically.
func (d Dir) Write(info Info) error {
	text, err := json.MarshalIndent(info, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding %s: %w", d.marker(), err)
	}
	next := d.marker() + ".next"
	if err := os.WriteFile(next, append(text, '\n'), 0o600); err != nil {
		return fmt.Errorf("writing state: %w", err)
	}
	if err := os.Rename(next, d.marker()); err != nil {
		return fmt.Errorf("writing state: %w", err)
	}
	return nil
}

// Read returns the stored Info. The error wraps fs.ErrNotExist if there is no marker file.
func (d Dir) Read() (Info, error) {
	var info Info
	text, err := os.ReadFile(d.marker())
	if err != nil {
		return info, fmt.Errorf("reading state: %w", err)
	}
	if err := json.Unmarshal(text, &info); err != nil {
		return info, fmt.Errorf("reading %s: %w", d.marker(), err)
	}
	return info, nil
}

// CheckUsable returns nil if the directory does not exist, contains only lock files, or has the
// marker file. For other content, the error wraps ErrForeignDir.
func (d Dir) CheckUsable() error {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading state directory: %w", err)
	}
	foreign := false
	for _, entry := range entries {
		switch entry.Name() {
		case filepath.Base(d.marker()):
			return nil
		case commandLock, supervisorLock:
		default:
			foreign = true
		}
	}
	if foreign {
		return fmt.Errorf("%s: %w; choose another directory with --state", d, ErrForeignDir)
	}
	return nil
}

// Remove deletes the directory if it passes CheckUsable. If the first attempt fails, Remove makes
// all subdirectories writable and retries, because an unprivileged user cannot empty a read-only
// directory left by a container.
func (d Dir) Remove() error {
	if err := d.CheckUsable(); err != nil {
		return err
	}
	if err := os.RemoveAll(string(d)); err == nil {
		return nil
	}
	_ = filepath.WalkDir(string(d), func(path string, entry fs.DirEntry, err error) error {
		if entry != nil && entry.IsDir() {
			_ = os.Chmod(path, 0o700)
		}
		return nil
	})
	if err := os.RemoveAll(string(d)); err != nil {
		return fmt.Errorf("deleting state directory: %w", err)
	}
	return nil
}
