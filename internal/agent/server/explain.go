package server

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// explainTimeout limits the "haproxy -c" run that obtains an error message.
const explainTimeout = 10 * time.Second

// explainRejection returns a message for a failed reload. HAProxy before 2.7 gives no reason, so
// this runs "haproxy -c" on the same files. The check never decides the result of an apply: it
// does not bind ports, so it can pass although the reload failed.
func (a *agent) explainRejection(ctx context.Context, id string) string {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	dir := a.layout.set(id)
	files := filepath.Join(dir, setFiles)
	arguments := append([]string{"-c", "-f", filepath.Join(files, api.ConfigPath), "-f", filepath.Join(dir, setNonce)}, checkFlags(a.masterFlags)...)
	check := exec.CommandContext(ctx, a.config.HAProxyBinary, arguments...)
	check.WaitDelay = time.Second
	output := &tailBuffer{limit: api.MaxMessageBytes}
	check.Stdout = output
	check.Stderr = output
	err := check.Run()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return "HAProxy rejected the reload without giving a reason, and haproxy -c accepts the same files; " +
			"check for an address or port in use, a resource limit or a missing permission"
	case ctx.Err() == nil && errors.As(err, &exit):
		return extractAlerts(strings.ReplaceAll(output.String(), files+string(filepath.Separator), ""))
	default:
		return "HAProxy rejected the reload without giving a reason, and haproxy -c could not be run to find one"
	}
}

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
	message = strings.ToValidUTF8(redactKeys(message), "?")
	return strings.ToValidUTF8(message[:min(len(message), api.MaxMessageBytes)], "")
}

// tailBuffer keeps the last bytes written to it. HAProxy prints errors last, after any number of
// warnings.
type tailBuffer struct {
	limit int
	data  []byte
}

// Write never fails and retains the last limit bytes.
func (b *tailBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p...)
	b.data = b.data[max(0, len(b.data)-b.limit):]
	return len(p), nil
}

func (b *tailBuffer) String() string { return string(b.data) }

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
