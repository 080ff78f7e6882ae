//go:build !linux

package logrelay

import (
	"os"
	"syscall"
)

func hasWriter(*os.File) bool { return true }

func allocate([]byte) {}

func endWithParent() *syscall.SysProcAttr { return nil }
