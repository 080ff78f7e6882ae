package server

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// maxCRTListBytes limits the crt-lists that are updated and compared at runtime. The worker's
// listing adds line numbers and must fit in maxResponseBytes.
const maxCRTListBytes = maxResponseBytes / 2

// crtListLine is a certificate's path and its SNI filters, separated by single spaces.
type crtListLine string

func (l crtListLine) certificate() string {
	path, _, _ := strings.Cut(string(l), " ")
	return path
}

// hosts returns the filters that select the certificate, in lower case as HAProxy matches them.
// Negative filters are omitted, because they affect only their own line.
func (l crtListLine) hosts() []string {
	return slices.DeleteFunc(strings.Fields(strings.ToLower(string(l)))[1:], func(filter string) bool { return filter[0] == '!' })
}

// isSNIFilter reports whether word is a host or a wildcard, which may be negated. It is false for
// "*", which makes a certificate a default.
func isSNIFilter(word string) bool {
	return isPlainPath(strings.TrimPrefix(strings.TrimPrefix(word, "!"), "*."))
}

// parseCRTList parses a crt-list in which each line names a certificate among files and the hosts
// to serve it for. It returns nil for any other list. HAProxy takes the hosts of a line without
// filters from the certificate, and does not report a line's options as they were written.
func parseCRTList(content string, files map[string]api.File) []crtListLine {
	var lines []crtListLine
	for text := range strings.Lines(content) {
		words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == '\t' || r == '\n' })
		if len(words) == 0 || text[0] == '#' {
			continue
		}
		if len(text) >= api.MaxLineBytes || files[words[0]].Kind != plan.FileCert || !isPlainPath(words[0]) ||
			slices.ContainsFunc(words[1:], func(filter string) bool { return !isSNIFilter(filter) }) ||
			!slices.ContainsFunc(words[1:], func(filter string) bool { return filter[0] != '!' }) {
			return nil
		}
		lines = append(lines, crtListLine(strings.Join(words, " ")))
	}
	return lines
}

// contestedCertificates returns the certificates that share a host with another one. HAProxy prefers the certificate
// that it loaded first, so a change at runtime could make it serve a different certificate than it would after a
// reload.
func contestedCertificates(lines []crtListLine) map[string]bool {
	contested := map[string]bool{}
	owners := make(map[string]string, len(lines))
	for _, line := range lines {
		for _, host := range line.hosts() {
			if owner, taken := owners[host]; taken && owner != line.certificate() {
				contested[owner] = true
				contested[line.certificate()] = true
			}
			owners[host] = line.certificate()
		}
	}
	return contested
}

// crtList is a crt-list of a file set that can be compared with a worker.
type crtList struct {
	plan.CRTListUse
	lines []crtListLine
	// contested is the result of contestedCertificates.
	contested map[string]bool
}

const errContestedFilter = opError("several certificates have the same SNI filter")

// readCRTLists returns, by path, the crt-lists of the set that both plan.FindCRTLists and
// parseCRTList accept.
func (c *runtimeClient) readCRTLists() (map[string]crtList, error) {
	config, err := c.config()
	if err != nil {
		return nil, err
	}
	lists := map[string]crtList{}
	for path, use := range plan.FindCRTLists([]byte(config)) {
		if file, ok := c.files[path]; !ok || file.Size > maxCRTListBytes || !isPlainPath(path) {
			continue
		}
		content, err := c.root.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if lines := parseCRTList(string(content), c.files); lines != nil {
			lists[path] = crtList{use, lines, contestedCertificates(lines)}
		}
	}
	return lists, nil
}

// loadedLine is a line of a worker's crt-list. ref is "path:number", which identifies the line
// even if the certificate has several.
type loadedLine struct {
	line crtListLine
	ref  string
}

// parseLoadedCRTList parses the response to "show ssl crt-list -n". It returns false if the
// response is not a complete listing.
func parseLoadedCRTList(response string) ([]loadedLine, bool) {
	header, rest, _ := strings.Cut(response, "\n")
	if !strings.HasPrefix(header, "# ") || !strings.HasSuffix(response, "\n\n") {
		return nil, false
	}
	var loaded []loadedLine
	for text := range strings.SplitSeq(rest, "\n") {
		if ref, filters, _ := strings.Cut(text, " "); ref != "" {
			path, _, _ := strings.Cut(ref, ":")
			loaded = append(loaded, loadedLine{crtListLine(path + " " + filters), ref})
		}
	}
	return loaded, true
}

// diff compares a worker's loaded lines with the file. It returns the lines to add to the worker, and the references
// of the lines to delete from it.
func (l crtList) diff(loaded []loadedLine) (missing []crtListLine, surplus []string) {
	wanted := make(map[crtListLine]int, len(l.lines))
	for _, line := range l.lines {
		wanted[line]++
	}
	for _, have := range loaded {
		wanted[have.line]--
		if wanted[have.line] < 0 {
			surplus = append(surplus, have.ref)
		}
	}
	for _, line := range l.lines {
		wanted[line]--
		if wanted[line] >= 0 {
			missing = append(missing, line)
		}
	}
	return missing, surplus
}

// updateCRTList makes the worker's crt-list equal to its file, apart from the order of the lines. HAProxy can only
// append lines, so the update fails if the order matters. Lines are added before others are deleted, so that a host
// that moves to another line always has a certificate.
func (c *runtimeClient) updateCRTList(ctx context.Context, path string) error {
	lists, err := c.crtLists()
	if err != nil {
		return err
	}
	list, ok := lists[path]
	switch {
	case !ok:
		return opError("file is not a crt-list whose lines consist of a certificate and SNI filters")
	case len(list.contested) > 0:
		return errContestedFilter
	}
	response, err := c.query(ctx, "show ssl crt-list -n "+path)
	if err != nil {
		return err
	}
	loaded, ok := parseLoadedCRTList(response)
	switch {
	case !ok:
		return opError("worker has not loaded the file")
	case !list.StrictSNI && (len(loaded) == 0 || loaded[0].line != list.lines[0]):
		return opError("first line changes, which sets the default certificate")
	}
	missing, surplus := list.diff(loaded)
	for _, line := range missing {
		if err := c.exec(ctx, "add ssl crt-list "+path+" <<\n"+string(line)+"\n", "Success!"); err != nil {
			return err
		}
	}
	for _, ref := range surplus {
		if err := c.exec(ctx, "del ssl crt-list "+path+" "+escapeArg(ref), "Entry '"); err != nil {
			return err
		}
	}
	return nil
}

// compareCRTLists compares the lines of the worker's crt-lists with their files, in any order.
func (c *runtimeClient) compareCRTLists(ctx context.Context) error {
	if !c.comparesKind(plan.FileGeneral) && !c.comparesKind(plan.FileCRTList) {
		return nil
	}
	lists, err := c.crtLists()
	if err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(lists)) {
		if !c.compares(path) {
			continue
		}
		response, err := c.queryWithRetry(ctx, "show ssl crt-list -n "+path)
		if err != nil {
			return err
		}
		if !strings.HasPrefix(response, "# ") && c.changed == nil {
			continue // The worker has not loaded the list, for example because of a conditional block.
		}
		loaded, ok := parseLoadedCRTList(response)
		if !ok {
			return opError("worker did not list the crt-list completely")
		}
		if missing, surplus := lists[path].diff(loaded); len(missing)+len(surplus) > 0 {
			return &driftError{violationCertificates, path + ": the worker has different lines"}
		}
	}
	return nil
}
