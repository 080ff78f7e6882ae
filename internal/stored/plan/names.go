package plan

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"unicode/utf8"
)

// UnfilledConfigPath is where a pod keeps the output's configuration if the file at ConfigPath has streamed servers.
const UnfilledConfigPath = ConfigPath + "~unfilled"

// NamePattern matches valid names of HAProxy sections and servers.
var NamePattern = regexp.MustCompile(`^[A-Za-z0-9_.:-]{1,128}$`)

// ValidatePath checks that path is a clean, relative, UTF-8 path of at most MaxPathBytes that
// stays inside a file set's directory.
func ValidatePath(path string) error {
	switch {
	case path == "":
		return fmt.Errorf("must not be empty")
	case len(path) > MaxPathBytes:
		return fmt.Errorf("has %d bytes, the limit is %d", len(path), MaxPathBytes)
	case !utf8.ValidString(path):
		return fmt.Errorf("must be valid UTF-8")
	case strings.Contains(path, UnfilledConfigPath):
		return fmt.Errorf("%q must not contain %q, which the agent reserves", path, UnfilledConfigPath)
	case path[0] == '/':
		return fmt.Errorf("%q must not be absolute", path)
	}

	if strings.ContainsFunc(path, func(r rune) bool { return r < 0x20 || r == 0x7f || r == '\\' }) {
		return fmt.Errorf("%q must not contain control characters or backslashes", path)
	}
	if path == "." || !fs.ValidPath(path) {
		return fmt.Errorf("%q must not contain an empty, \".\" or \"..\" element", path)
	}
	return nil
}
