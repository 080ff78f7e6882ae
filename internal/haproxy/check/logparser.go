package check

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/redact"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

const (
	// maxLineBytes limits one line of HAProxy's log, which can quote a configuration line.
	maxLineBytes = 4 << 10
	// maxMessageBytes and maxAlerts limit Validation.Message.
	maxMessageBytes = 1 << 10
	maxAlerts       = 5
	// maxKeptAlerts allows for several alerts about each fatal error.
	maxKeptAlerts = 4 * maxFatalErrors
	// maxWarnings and maxWarningBytes limit Validation.Warnings.
	maxWarnings     = 20
	maxWarningBytes = 256
)

// logParser collects HAProxy's stdout and stderr. It classifies messages as they arrive, so an
// alert is captured no matter how many warnings precede it.
type logParser struct {
	// stripPath is removed from every line. It is the temporary directory, whose name changes with
	// each check, and the same error should always produce the same text.
	stripPath string

	line []byte
	// severity and message hold the current message, which may continue on the next line.
	severity, message       string
	alerts, warnings, other lineSet
	// everyAlert has up to maxKeptAlerts alerts, including repeated ones.
	everyAlert []string
}

// lineSet holds distinct lines up to a limit and counts the lines beyond it.
type lineSet struct {
	lines   []string
	omitted int
}

func (s *lineSet) add(line string, limit int) {
	if slices.Contains(s.lines, line) {
		return
	}
	if len(s.lines) == limit {
		s.omitted++
		return
	}
	s.lines = append(s.lines, line)
}

// all returns the lines, followed by the number of omitted lines if there are any.
func (s *lineSet) all() []string {
	return textutil.Abridge(s.lines, len(s.lines), len(s.lines)+s.omitted)
}

// Write implements io.Writer. It never returns an error.
func (p *logParser) Write(data []byte) (int, error) {
	for piece := range bytes.Lines(data) {
		p.line = append(p.line, piece[:min(len(piece), maxLineBytes-len(p.line))]...)
		if piece[len(piece)-1] == '\n' {
			p.endLine()
		}
	}
	return len(data), nil
}

// messagePrefix matches the severity and process ID that precede a message.
var messagePrefix = regexp.MustCompile(`^\[(\w+)\]\s+\(\d+\) : (?:config : )?`)

// endLine processes the buffered line. An indented line continues the previous message.
func (p *logParser) endLine() {
	indented := len(p.line) > 0 && p.line[0] == ' '
	text := strings.TrimSpace(strings.ToValidUTF8(string(p.line), "?"))
	p.line = p.line[:0]
	if p.stripPath != "" {
		text = strings.ReplaceAll(text, p.stripPath, "")
	}
	if indented && p.severity != "" && len(p.message) < maxLineBytes {
		p.message += " " + text
		return
	}

	p.flushMessage()
	if found := messagePrefix.FindStringSubmatch(text); found != nil {
		p.severity = found[1]
		p.message = strings.TrimSpace(text[len(found[0]):])
	} else if text != "" {
		p.other.add(text, maxAlerts)
	}
}

// flushMessage files the current message by severity. It drops HAProxy's closing summary lines.
func (p *logParser) flushMessage() {
	severity := p.severity
	message := p.message
	p.severity = ""
	p.message = ""
	if strings.HasPrefix(message, "Error(s) found in") || strings.HasPrefix(message, "Fatal errors found") {
		return
	}

	switch severity {
	case "ALERT":
		p.alerts.add(redact.OmitKeywordLists(message), maxAlerts)
		if len(p.everyAlert) < maxKeptAlerts {
			p.everyAlert = append(p.everyAlert, message)
		}
	case "WARNING":
		p.warnings.add(textutil.Truncate(message, maxWarningBytes), maxWarnings)
	}
}

// finish processes any unterminated line and the last message.
func (p *logParser) finish() {
	p.endLine()
	p.flushMessage()
}

// errorMessage returns the alerts or, if there are none, the lines that had no severity prefix.
func (p *logParser) errorMessage() string {
	lines := p.alerts.all()
	if len(lines) == 0 {
		lines = p.other.all()
	}
	return textutil.Truncate(strings.Join(lines, "; "), maxMessageBytes)
}

// fileReference matches the ways in which alerts refer to files: "at line 2 of file 'maps/a.map'",
// "[list.txt:2]", "'ssl/a.pem'" and "unable to load ssl/ca.pem".
var fileReference = regexp.MustCompile(`line (\d+) (?:of|in) file '([^']+)'|\[([^\]\s]+):(\d+)\]|'([^'\s]+)'|unable to load ([^'\s]+)`)

// errorLocation returns the file and line that caused a failed check. An alert lists locations
// from outermost to innermost, for example configuration line, crt-list, certificate. The last
// file that belongs to the output is therefore the cause. isFile recognizes the auxiliary files.
// If an alert lists only lines of the main configuration, the line that is listed first is the cause.
func errorLocation(alerts []string, isFile func(path string) bool) (file string, line int) {
	for _, alert := range alerts {
		for _, found := range fileReference.FindAllStringSubmatch(alert, -1) {
			// Only one alternative of the pattern has matched, so the groups of the others are empty.
			path := found[2] + found[3] + found[5] + found[6]
			if certificate := strings.TrimSuffix(path, ".key"); isFile(certificate) {
				path = certificate // HAProxy tries <certificate>.key if the certificate file contains no key
			}

			isFirstConfigLine := path == plan.ConfigPath && file == ""
			if isFile(path) || isFirstConfigLine {
				file = path
				line, _ = strconv.Atoi(found[1] + found[4]) // digits, or empty for line 0
			}
		}

		if file != "" {
			return file, line
		}
	}
	return "", 0
}
