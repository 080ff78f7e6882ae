package logrelay

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
)

// Install copies the relay from PATH to the directory of the agent's pipe, because HAProxy's image does not contain it.
func Install(dir string) error {
	source, err := exec.LookPath(Program)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(source)
	if err != nil {
		return err
	}

	// The container's command must never find an incomplete copy.
	target := filepath.Join(dir, Program)
	if err := os.WriteFile(target+".tmp", content, 0o700); err != nil { //nolint:gosec // It is a program.
		return errors.Join(err, os.Remove(target+".tmp"))
	}
	return os.Rename(target+".tmp", target)
}
