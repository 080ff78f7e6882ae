package selection

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

const (
	// minSecretBytes is the shortest line of a Secret's content that is redacted. Shorter lines
	// could match ordinary words.
	minSecretBytes = 8
	// minPasswordBytes is the shortest password in the configuration that is redacted.
	minPasswordBytes = 4
	redacted         = "[redacted]"
)

// passwordPattern matches credentials in an HAProxy configuration. The first alternative
// captures nothing, and skips an SPOE engine or a server that is named auth.
var passwordPattern = regexp.MustCompile(`\b(?:spoe engine|send-spoe-group|server) auth\b|\b(?:password|insecure-password|auth)[ \t]+(\S+)`)

// logPrefixPattern matches the prefix of an HAProxy log line: the severity, the process ID, which
// differs on every run, and the optional "config" source.
var logPrefixPattern = regexp.MustCompile(`^\[(ALERT|WARNING|NOTICE)\]\s+\(\d+\)\s*:\s*(?:config\s*:\s*)?`)

// SummarizeAlerts condenses HAProxy's output into one line that is identical for the same cause.
// It keeps only the ALERT lines, or all lines if there are no alerts.
func SummarizeAlerts(output string) string {
	var all, alerts []string
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		prefix := logPrefixPattern.FindStringSubmatch(line)
		if prefix != nil {
			line = strings.TrimPrefix(line, prefix[0])
		}
		if line == "" {
			continue
		}
		all = append(all, line)
		if prefix != nil && prefix[1] == "ALERT" {
			alerts = append(alerts, line)
		}
	}
	if len(alerts) > 0 {
		all = alerts
	}
	return strings.Join(all, "; ")
}

// Redact removes the passwords and Secret content of an output from text. HAProxy's error messages
// quote configuration lines and may quote files.
func Redact(o *checkpoint.Output, text string) string {
	var secrets []string
	for _, found := range passwordPattern.FindAllSubmatch(o.Configuration, -1) {
		if len(found[1]) >= minPasswordBytes {
			secrets = append(secrets, string(found[1]))
		}
	}
	for _, a := range o.Artifacts {
		if !a.Family.IsSecret() {
			continue
		}
		for line := range strings.Lines(string(a.Content)) {
			if line = strings.TrimSpace(line); len(line) >= minSecretBytes {
				secrets = append(secrets, line)
			}
		}
	}
	// Replace the longest secrets first, because one secret may contain another.
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, redacted)
	}
	return text
}
