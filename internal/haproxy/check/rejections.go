package check

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// When a check fails at one certificate, others may be invalid too. This file finds them with few runs of HAProxy.
//
// HAProxy stops at the first invalid line of a crt-list, but reports up to 50 invalid lines of a configuration. Each line
// of the crt-list is therefore written to its own file, and gets its own bind line. If certs.txt has two lines,
// "bind :443 ssl crt-list certs.txt" turns into:
//
//	bind :443 ssl crt-list certs.txt.line0
//	bind :443 ssl crt-list certs.txt.line1
//
// Each invalid certificate now causes an alert of its own. If HAProxy gives up after 50 alerts, testLines runs it again
// on the lines that it has not reached.

// maxFatalErrors is the number of invalid configuration lines after which HAProxy stops.
const maxFatalErrors = 50

// maxSeparateLines limits the crt-list lines in one run. Each needs a file, which is written in vain if HAProxy stops early.
const maxSeparateLines = 500

// openSSLReason matches the fixed text with which OpenSSL explains an error, such as "ee key too small".
var openSSLReason = regexp.MustCompile(`'(?:: | \()([a-z][a-z0-9 ]{0,60})\)?\.?$`)

func (e crtListEntry) files() []string {
	return slices.DeleteFunc([]string{e.certificate, e.caFile, e.crlFile}, func(path string) bool { return path == "" })
}

// reasonsByPath says why HAProxy rejects files, such as "ee key too small" for "ssl/a.pem".
type reasonsByPath map[string]string

func (r reasonsByPath) rejectsFileOf(e crtListEntry) bool {
	return slices.ContainsFunc(e.files(), func(path string) bool { return r[path] != "" })
}

// findRejected returns Validation.Rejected for an output whose check has failed at failedFile: the reason for each rejected
// file, by the SHA-256 of its content, or nil if it finds none. It skips the lines for which passedBefore is true.
func (c *Checker) findRejected(
	ctx context.Context, lists *crtLists, failedFile string, passedBefore func(crtListEntry) bool,
) map[[sha256.Size]byte]string {
	reasons := reasonsByPath{}
	for list, entries := range lists.entries {
		c.testLines(ctx, lists, list, suspectLines(entries, failedFile, passedBefore), reasons)
	}

	if len(reasons) == 0 {
		return nil
	}

	rejected := map[[sha256.Size]byte]string{}
	for _, a := range lists.output.Artifacts {
		if reason := reasons[a.RuntimePath]; reason != "" {
			rejected[sha256.Sum256(a.Content)] = reason
		}
	}
	return rejected
}

// suspectLines returns the lines of a crt-list that may be invalid, or nil if the list does not use failedFile.
func suspectLines(entries []crtListEntry, failedFile string, passedBefore func(crtListEntry) bool) []crtListEntry {
	failed := slices.IndexFunc(entries, func(e crtListEntry) bool { return slices.Contains(e.files(), failedFile) })
	if failed < 0 {
		return nil
	}
	// HAProxy loads all CAs and revocation lists of a crt-list, and then its certificates in order. If it failed at a
	// certificate, the earlier lines are therefore valid.
	if entries[failed].certificate == failedFile {
		entries = entries[failed:]
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e crtListEntry) bool { return e.certificate == "" || passedBefore(e) })
}

// testLines runs HAProxy on the pending lines of one crt-list, in batches, and adds the rejected files to reasons.
// If a run does not finish, the remaining lines stay untested.
func (c *Checker) testLines(ctx context.Context, lists *crtLists, list string, pending []crtListEntry, reasons reasonsByPath) {
	for len(pending) > 0 {
		batch := pending[:min(len(pending), maxSeparateLines)]
		parser := &logParser{}
		if _, err := c.run(ctx, lists.withBindPerLine(list, batch), parser); err != nil {
			return
		}

		lastRejected := noteRejections(parser.everyAlert, batch, reasons)
		tested := len(batch)
		if lastRejected >= 0 && len(parser.everyAlert) >= maxFatalErrors {
			tested = lastRejected + 1 // HAProxy may have stopped here, at its limit on errors.
		}

		pending = slices.DeleteFunc(pending[tested:], reasons.rejectsFileOf)
	}
}

// noteRejections adds the files of entries that alerts name to reasons. It returns the position of the last entry that
// HAProxy is known to have reached, or -1 if no file was named.
func noteRejections(alerts []string, entries []crtListEntry, reasons reasonsByPath) (last int) {
	firstUse := map[string]int{} // by path, the index of the first entry that uses the file
	for i, e := range slices.Backward(entries) {
		for _, path := range e.files() {
			firstUse[path] = i
		}
	}

	isFile := func(path string) bool {
		_, found := firstUse[path]
		return found
	}
	last = -1
	for _, alert := range alerts {
		path, _ := errorLocation([]string{alert}, isFile)
		if !isFile(path) || reasons[path] != "" {
			continue
		}

		last = max(last, firstUse[path])
		reasons[path] = "it cannot be loaded"
		if found := openSSLReason.FindStringSubmatch(alert); found != nil {
			reasons[path] = found[1]
		}
	}
	return last
}

// withBindPerLine returns a copy of the output in which the given lines replace a crt-list. Each is a crt-list of its own,
// on a copy of the first bind line that used the original.
// All other bind lines with a crt-list are dropped, and so are the certificates that are then unused.
func (l *crtLists) withBindPerLine(list string, entries []crtListEntry) *checkpoint.Output {
	out := &checkpoint.Output{Plan: l.output.Plan}
	needed := map[string]bool{}
	bindCopied := false
	for line := range strings.Lines(string(l.output.Configuration)) {
		words, _ := splitWords(line) // scanConfiguration has accepted the line
		if !slices.Contains(words, "crt-list") || words[0] != "bind" {
			out.Configuration = append(out.Configuration, line...)
			continue
		}
		if bindCopied || !slices.Contains(words, list) {
			continue
		}

		bindCopied = true
		for i, e := range entries {
			path := fmt.Sprintf("%s.line%d", list, i)
			needed[e.certificate] = true
			out.Configuration = append(out.Configuration, strings.Replace(line, list, path, 1)...)
			out.Artifacts = append(out.Artifacts, checkpoint.Artifact{
				Descriptor: checkpoint.Descriptor{RuntimePath: path},
				Content:    []byte(e.line),
			})
		}
	}

	for _, a := range l.output.Artifacts {
		if needed[a.RuntimePath] || !l.listedOnly[a.RuntimePath] {
			out.Artifacts = append(out.Artifacts, a)
		}
	}
	return out
}
