package netns

import (
	"os"
	"strings"
)

// SingleUser reports whether only one UID is mapped, as in a user namespace created by an
// unprivileged user. In that case file ownership cannot be changed, and every container runs as
// that user.
func SingleUser() bool {
	text, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		return true
	}
	fields := strings.Fields(string(text))
	return len(fields) == 3 && fields[2] == "1"
}
