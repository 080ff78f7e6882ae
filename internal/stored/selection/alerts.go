package selection

import (
	"regexp"
	"strings"
)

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
