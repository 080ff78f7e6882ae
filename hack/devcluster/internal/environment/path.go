package environment

import (
	"os"
	"path/filepath"
	"strings"
)

// LookPath searches for an executable using the PATH entry in variables, which have the form
// NAME=value.
func LookPath(name string, variables []string) (string, bool) {
	for _, entry := range variables {
		list, ok := strings.CutPrefix(entry, "PATH=")
		if !ok {
			continue
		}
		for _, dir := range filepath.SplitList(list) {
			candidate := filepath.Join(dir, name)
			if info, err := os.Stat(candidate); err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
				return candidate, true
			}
		}
	}
	return "", false
}
