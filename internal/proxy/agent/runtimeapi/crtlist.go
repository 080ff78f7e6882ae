package runtimeapi

import (
	"context"
	"crypto/x509"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// A crt-list selects the certificate for each host (see syntax.CRTListLine).
//
// The runtime API can only append and delete lines, so an updated worker may have them in another order than the file.
// An update therefore fails, and the agent reloads, if the order could matter:
//
//   - A line is not plain (syntax.CRTListLine.IsPlain), so its effect is unknown (parseCRTList).
//   - Two lines compete for a host (contestedCertificates).
//   - The first line changes. Without strict-sni, it selects the default certificate.

// maxCRTListBytes limits the crt-lists that are updated and compared at runtime. The worker's
// listing adds line numbers and must fit in haproxy.MaxResponseBytes.
const maxCRTListBytes = haproxy.MaxResponseBytes / 2

// crtListLine is a line as HAProxy reports it, with single spaces between its words.
type crtListLine string

// selectsHost is false for a negative filter, which affects only its own line.
func selectsHost(filter string) bool { return filter[0] != '!' }

// parseCRTList parses a crt-list in which each line names a certificate among files and the hosts
// to serve it for. It returns nil for any other list. HAProxy takes the hosts of a line without
// filters from the certificate, and does not report most options as they were written.
func parseCRTList(content string, files map[string]api.File) []crtListLine {
	var lines []crtListLine
	for text := range strings.Lines(content) {
		line := syntax.ParseCRTListLine(text)
		if line.Certificate == "" {
			continue
		}

		namesCertificate := files[line.Certificate].Kind == plan.FileCert
		if len(text) >= api.MaxLineBytes || !line.IsPlain() || !namesCertificate || !slices.ContainsFunc(line.Filters, selectsHost) {
			return nil
		}

		lines = append(lines, crtListLine(line.String()))
	}
	return lines
}

// contestedCertificates returns the certificates that share a host with another one, unless one is RSA and the other
// ECDSA. HAProxy prefers the line that it loaded first, so a change at runtime could make it serve a different
// certificate than it would after a reload.
func contestedCertificates(lines []crtListLine, keyType func(path string) x509.PublicKeyAlgorithm) map[string]bool {
	type use struct{ certificate, options string }
	usesByHost := make(map[string][]use, len(lines))
	for _, text := range lines {
		line := syntax.ParseCRTListLine(string(text))
		u := use{line.Certificate, strings.Join(line.Options, " ")}
		for _, filter := range line.Filters {
			host := strings.ToLower(filter) // as HAProxy matches it
			if selectsHost(filter) && !slices.Contains(usesByHost[host], u) {
				usesByHost[host] = append(usesByHost[host], u)
			}
		}
	}

	types := map[string]x509.PublicKeyAlgorithm{} // caches keyType, which reads a file
	hasType := func(hostUses []use, want x509.PublicKeyAlgorithm) bool {
		return slices.ContainsFunc(hostUses, func(u use) bool {
			if _, known := types[u.certificate]; !known {
				types[u.certificate] = keyType(u.certificate)
			}
			return types[u.certificate] == want
		})
	}
	contested := map[string]bool{}
	for _, hostUses := range usesByHost {
		onePerKeyType := len(hostUses) == 2 && hasType(hostUses, x509.RSA) && hasType(hostUses, x509.ECDSA)
		if len(hostUses) == 1 || onePerKeyType {
			continue
		}

		for _, u := range hostUses {
			contested[u.certificate] = true
		}
	}
	return contested
}

// keyType returns the key type of the first certificate in a file of the set.
func (c *Client) keyType(path string) x509.PublicKeyAlgorithm {
	content, _ := c.Root.ReadFile(path) // An unreadable file has an unknown type.
	if leaf, err := x509.ParseCertificate(firstCertificate(content)); err == nil {
		return leaf.PublicKeyAlgorithm
	}
	return x509.UnknownPublicKeyAlgorithm
}

// crtList is a crt-list of a file set that can be compared with a worker.
type crtList struct {
	runtimeops.CRTListUse
	lines []crtListLine
	// contested is the result of contestedCertificates.
	contested map[string]bool
}

const errContestedFilter = opError("several certificates have the same SNI filter")

// readCRTLists returns, by path, the crt-lists of the set that both runtimeops.FindCRTLists and
// parseCRTList accept.
func (c *Client) readCRTLists() (map[string]crtList, error) {
	config, err := c.Config()
	if err != nil {
		return nil, err
	}

	lists := map[string]crtList{}
	for path, use := range runtimeops.FindCRTLists([]byte(config)) {
		file, isInSet := c.Files[path]
		if !isInSet || file.Size > maxCRTListBytes || !syntax.IsPlainPath(path) {
			continue
		}

		content, err := c.Root.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if lines := parseCRTList(string(content), c.Files); lines != nil {
			lists[path] = crtList{CRTListUse: use, lines: lines, contested: contestedCertificates(lines, c.keyType)}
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

	loaded := make([]loadedLine, 0, strings.Count(rest, "\n"))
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
	// A line can occur more than once, so count the copies that are not matched yet.
	unmatchedCopies := make(map[crtListLine]int, len(l.lines))
	for _, line := range l.lines {
		unmatchedCopies[line]++
	}

	for _, workerLine := range loaded {
		unmatchedCopies[workerLine.line]--
		if unmatchedCopies[workerLine.line] < 0 {
			surplus = append(surplus, workerLine.ref)
		}
	}

	for _, line := range l.lines {
		unmatchedCopies[line]--
		if unmatchedCopies[line] >= 0 {
			missing = append(missing, line)
		}
	}
	return missing, surplus
}

// updateCRTList makes the worker's crt-list equal to its file, apart from the order of the lines. HAProxy can only
// append lines, so the update fails if the order matters. Lines are added before others are deleted, so that a host
// that moves to another line always has a certificate.
func (c *Client) updateCRTList(ctx context.Context, path string) error {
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

// CompareCRTLists compares the lines of the worker's crt-lists with their files, in any order.
func (c *Client) CompareCRTLists(ctx context.Context) error {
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

		comparesAllFiles := c.Changed == nil
		if !strings.HasPrefix(response, "# ") && comparesAllFiles {
			continue // The worker has not loaded the list, for example because of a conditional block.
		}

		loaded, ok := parseLoadedCRTList(response)
		if !ok {
			return opError("worker did not list the crt-list completely")
		}
		if missing, surplus := lists[path].diff(loaded); len(missing)+len(surplus) > 0 {
			return &DriftError{ViolationCertificates, path + ": the worker has different lines"}
		}
	}
	return nil
}
