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

// HAProxy stops reading a crt-list at its first error, but reads a configuration up to its 50th. This file gives each
// remaining line of a failed crt-list a bind line of its own, so that one run finds up to 50 rejected files.

// maxFatalErrors is the number of invalid configuration lines after which HAProxy stops.
const maxFatalErrors = 50

// maxSeparateLines limits the files that are written for a run that may stop early.
const maxSeparateLines = 500

// openSSLReason matches the fixed text with which OpenSSL explains an error, such as "ee key too small".
var openSSLReason = regexp.MustCompile(`'(?:: | \()([a-z][a-z0-9 ]{0,60})\)?\.?$`)

func (e crtListEntry) files() []string {
	return slices.DeleteFunc([]string{e.certificate, e.caFile, e.crlFile}, func(path string) bool { return path == "" })
}

// findRejected returns Verdict.Rejected for an output whose check has failed at failedFile. If a run of HAProxy does
// not finish, it returns the results of the earlier runs.
func (c *Checker) findRejected(ctx context.Context, lists *crtLists, failedFile string, accepted func(crtListEntry) bool) map[[sha256.Size]byte]string {
	reasons := map[string]string{} // by path
	isRejected := func(e crtListEntry) bool {
		return slices.ContainsFunc(e.files(), func(path string) bool { return reasons[path] != "" })
	}
	for list, entries := range lists.entries {
		failed := slices.IndexFunc(entries, func(e crtListEntry) bool { return slices.Contains(e.files(), failedFile) })
		if failed < 0 {
			continue
		}
		// HAProxy loads all CAs and revocation lists of a crt-list, and then its certificates in order.
		if entries[failed].certificate == failedFile {
			entries = entries[failed:]
		}
		pending := slices.DeleteFunc(slices.Clone(entries), func(e crtListEntry) bool { return e.certificate == "" || accepted(e) })
		for len(pending) > 0 {
			tried := pending[:min(len(pending), maxSeparateLines)]
			parser := &logParser{}
			if _, err := c.run(ctx, lists.separately(list, tried), parser); err != nil {
				break
			}
			last := noteRejections(parser.everyAlert, tried, reasons)
			// If HAProxy stopped at its limit on errors, resume after the last rejected line. Otherwise the batch is done.
			if last < 0 || len(parser.everyAlert) < maxFatalErrors {
				last = len(tried) - 1
			}
			pending = slices.DeleteFunc(pending[last+1:], isRejected)
		}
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

// noteRejections adds the files of entries that alerts name to reasons. It returns the position of the last entry that
// HAProxy is known to have reached, or -1 if no file was named.
func noteRejections(alerts []string, entries []crtListEntry, reasons map[string]string) (last int) {
	firstUse := map[string]int{}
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

// separately returns a copy of the output in which the given lines replace a crt-list. Each is a crt-list of its own,
// on a copy of the first bind line that used the original.
func (l *crtLists) separately(list string, entries []crtListEntry) *checkpoint.Output {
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
			out.Artifacts = append(out.Artifacts, checkpoint.Artifact{Descriptor: checkpoint.Descriptor{RuntimePath: path}, Content: []byte(e.line)})
		}
	}
	for _, a := range l.output.Artifacts {
		if needed[a.RuntimePath] || !l.listedOnly[a.RuntimePath] {
			out.Artifacts = append(out.Artifacts, a)
		}
	}
	return out
}
