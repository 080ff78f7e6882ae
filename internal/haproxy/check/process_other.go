//go:build !unix

package check

import (
	"errors"
	"os"
	"os/exec"
)

// HAProxy runs only on Unix systems. These definitions let the kubectl plugin build for
// Windows, where everything except verify --haproxy works.

func killGroupOnCancel(*exec.Cmd) {}

func tryLock(*os.File) error { return errors.New("running HAProxy requires a Unix system") }
