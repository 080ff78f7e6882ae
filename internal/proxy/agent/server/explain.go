package server

import (
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// extractAlerts returns the [ALERT] lines of HAProxy's output, or the whole output if there are
// none.
func extractAlerts(output string) string {
	kept := slices.DeleteFunc(strings.Split(output, "\n"), func(line string) bool { return !strings.HasPrefix(line, "[ALERT]") })
	if len(kept) == 0 {
		return sanitizeMessage(strings.TrimSpace(output))
	}
	return sanitizeMessage(strings.Join(kept, "\n"))
}

// sanitizeMessage redacts private keys and truncates the message to api.MaxMessageBytes at a
// character boundary.
func sanitizeMessage(message string) string {
	return textutil.Truncate(redactKeys(message), api.MaxMessageBytes)
}

// base64Run matches text that could be a line of a private key. HAProxy quotes lines that it
// cannot parse, and a template can put a key in the wrong file.
var base64Run = regexp.MustCompile(`[A-Za-z0-9+/=]{32,}`)

const redacted = "(not shown)"

// redactKeys replaces anything that looks like a line of a private key. A match must mix upper
// case, lower case and digits, which long paths, names and digests rarely do.
func redactKeys(message string) string {
	return base64Run.ReplaceAllStringFunc(message, func(run string) string {
		for _, letters := range []string{"ABCDEFGHIJKLMNOPQRSTUVWXYZ", "abcdefghijklmnopqrstuvwxyz", "0123456789"} {
			if !strings.ContainsAny(run, letters) {
				return run
			}
		}
		return redacted
	})
}
