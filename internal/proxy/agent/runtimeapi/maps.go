package runtimeapi

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
)

// maxRowBytes limits one line of a map file or of a CLI response.
const maxRowBytes = 1 << 20

// patternFiles parses a "show map" or "show acl" response and returns HAProxy's numeric IDs by
// file path. Maps and ACLs that were not loaded from a file are omitted.
//
//	3 (maps/hosts.map) pattern loaded from file 'maps/hosts.map' used by map at ...
func patternFiles(response string) map[string]string {
	files := make(map[string]string)
	for line := range strings.Lines(response) {
		head, _, fromFile := strings.Cut(line, ") pattern loaded from file")
		id, file, named := strings.Cut(head, " (")
		if fromFile && named && id != "" && strings.Trim(id, "0123456789") == "" {
			files[file] = id
		}
	}
	return files
}

// mapRow is a key followed by its value, which is everything after the first space or tab.
type mapRow []byte

func (r mapRow) equal(other mapRow) bool {
	if bytes.Equal(r, other) {
		return true // Fast path for nearly all rows.
	}
	key, value := r.cut()
	otherKey, otherValue := other.cut()
	return bytes.Equal(key, otherKey) && bytes.Equal(value, otherValue)
}

func (r mapRow) cut() (key, value []byte) {
	end := bytes.IndexAny(r, " \t")
	if end < 0 {
		return r, nil
	}
	return r[:end], bytes.Trim(r[end:], " \t")
}

// trimBlanks removes the characters that HAProxy trims from keys and values.
func trimBlanks(line []byte) []byte {
	if len(line) > 0 && line[0] > ' ' && line[len(line)-1] > ' ' {
		return line // Fast path for nearly all rows.
	}
	return bytes.Trim(line, " \t\r")
}

// parseFileRow parses one line of a map file as HAProxy does. It returns false for blank lines and
// comments.
func parseFileRow(line []byte) (mapRow, bool) {
	line = trimBlanks(line)
	return line, len(line) > 0 && line[0] != '#'
}

// parseWorkerRow parses one line of a CLI response, dropping the memory address that it starts
// with.
func parseWorkerRow(line []byte) (mapRow, bool) {
	_, line, ok := bytes.Cut(line, []byte(" "))
	return trimBlanks(line), ok
}

// compareRows compares a file with the worker's rows in order, because order and duplicates affect
// map lookups. Errors identify rows only by number, since values may be confidential.
func compareRows(file, worker io.Reader) error {
	fileRows := rowReader{scanner: newLineScanner(file), parse: parseFileRow}
	workerRows := newWorkerRowReader(worker)
	for number := 1; ; number++ {
		want, moreInFile, err := fileRows.next()
		if err != nil {
			return fmt.Errorf("reading row %d of the file: %w", number, err)
		}

		got, moreInWorker, err := workerRows.next()
		if err != nil {
			return err
		}

		switch {
		case !moreInWorker && !workerRows.ended:
			return io.ErrUnexpectedEOF // A complete response ends with an empty line.
		case !moreInFile && !moreInWorker:
			return nil
		case moreInFile != moreInWorker:
			return &DriftError{ViolationMaps, fmt.Sprintf("row %d exists in only one of the file and the worker", number)}
		case !got.equal(want):
			return &DriftError{ViolationMaps, fmt.Sprintf("row %d differs", number)}
		}
	}
}

// DriftError means that the worker's state was read successfully and does not match its files.
type DriftError struct {
	Invariant string
	Detail    string
}

func (e *DriftError) Error() string { return e.Detail }

type rowReader struct {
	scanner *bufio.Scanner
	parse   func([]byte) (mapRow, bool)
	ended   bool // the last line read was empty
}

// newWorkerRowReader reads a "show map" response. A response that ends within a row is an error, because the partial
// row would look like drift.
func newWorkerRowReader(response io.Reader) rowReader {
	scanner := newLineScanner(response)
	scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		endsWithinRow := atEOF && len(data) > 0 && bytes.IndexByte(data, '\n') < 0
		if endsWithinRow {
			return 0, nil, io.ErrUnexpectedEOF
		}
		return bufio.ScanLines(data, atEOF)
	})
	return rowReader{scanner: scanner, parse: parseWorkerRow}
}

// newLineScanner returns a line scanner with a large read buffer.
func newLineScanner(reader io.Reader) *bufio.Scanner {
	scanner := bufio.NewScanner(reader)
	scanner.Buffer(make([]byte, 64<<10), maxRowBytes)
	return scanner
}

// next returns the next row. The row is valid until the following call.
func (r *rowReader) next() (mapRow, bool, error) {
	for r.scanner.Scan() {
		r.ended = len(r.scanner.Bytes()) == 0
		if row, ok := r.parse(r.scanner.Bytes()); ok {
			return row, true, nil
		}
	}
	return nil, false, r.scanner.Err()
}

// mapID returns the CLI reference ("#ID") of a map. IDs are used because a path may contain
// characters that are special to the CLI.
func (c *Client) mapID(ctx context.Context, file string) (string, error) {
	if c.mapIDs == nil {
		response, err := c.query(ctx, "show map")
		if err != nil {
			return "", err
		}

		c.mapIDs = patternFiles(response)
	}
	if err := checkLoadedOnce(slices.Collect(maps.Keys(c.mapIDs)), file); err != nil {
		return "", err
	}
	return "#" + c.mapIDs[file], nil
}

// isUnusedMap reports whether the worker has not loaded a map, and the configuration does not
// mention it. A template may always print a map that only some of its settings use.
func (c *Client) isUnusedMap(file string) bool {
	name := path.Base(file)
	for loaded := range c.mapIDs {
		if path.Base(loaded) == name {
			return false
		}
	}
	config, err := c.Config()
	return err == nil && c.mapIDs != nil && !strings.Contains(config, name)
}

// updateMap runs a map operation. Each takes effect atomically.
func (c *Client) updateMap(ctx context.Context, op runtimeops.Operation) error {
	id, err := c.mapID(ctx, op.Path)
	if err != nil {
		if c.isUnusedMap(op.Path) {
			return nil
		}
		return err
	}

	switch op.Kind {
	case runtimeops.OpMapReplace, runtimeops.OpMapMerge:
		content, err := c.Root.ReadFile(op.Path)
		if err == nil && op.Kind == runtimeops.OpMapMerge {
			content, err = c.mergeRows(ctx, id, content)
		}
		if err != nil {
			return err
		}
		if c.isUnordered(op.Path) {
			return c.updateUnordered(ctx, id, content)
		}
		return c.replaceMap(ctx, id, content)
	case runtimeops.OpMapSet:
		return c.exec(ctx, "set map "+id+" "+escapeArg(op.Key)+" "+escapeArg(op.Value))
	case runtimeops.OpMapDelete:
		return c.exec(ctx, "del map "+id+" "+escapeArg(op.Key))
	}

	// Send the row as a payload, because the value may be empty and a CLI argument cannot.
	return c.exec(ctx, "add map "+id+" <<\n"+op.Key+" "+op.Value+"\n")
}

// escapeArg escapes text for use as a single CLI argument.
func escapeArg(text string) string { return cliSpecialChars.ReplaceAllString(text, `\$0`) }

// cliSpecialChars matches the characters that may have a special meaning in a CLI command.
var cliSpecialChars = regexp.MustCompile(`[^0-9A-Za-z_.:/\x{80}-\x{10FFFF}-]`)

// mergeRows returns the content of a map file together with the worker's rows whose keys it lacks.
// Such a row stays before the row that followed it, because the first match wins in some maps.
//
// If the worker has the keys [a x b y] and the file has [a b c], the result has [a x b c y].
func (c *Client) mergeRows(ctx context.Context, id string, content []byte) ([]byte, error) {
	// 1. Read the file.
	var rows []mapRow
	preceding := map[string][]byte{} // the worker's rows to print before each key of the file
	for line := range bytes.SplitSeq(content, []byte("\n")) {
		if row, ok := parseFileRow(line); ok {
			key, _ := row.cut()
			preceding[string(key)] = nil
			rows = append(rows, row)
		}
	}

	// 2. Collect the rows that only the worker has, and attach them to its next row whose key the file has too.
	var unplaced []byte
	err := c.cli.Stream(ctx, c.socket, c.prefix+"show map "+id, func(response io.Reader) (err error) {
		unplaced, err = attachWorkerRows(response, preceding)
		return err
	})

	// 3. Print each row of the file after the rows that are attached to it. Unattached rows come last.
	merged := make([]byte, 0, len(content))
	for _, row := range rows {
		key, _ := row.cut()
		merged = append(merged, preceding[string(key)]...)
		merged = append(append(merged, row...), '\n')
		delete(preceding, string(key))
	}
	return append(merged, unplaced...), err
}

// attachWorkerRows reads a "show map" response. It appends each row whose key is not in preceding to the entry of the
// next key that is. It returns the rows that no such key follows.
func attachWorkerRows(response io.Reader, preceding map[string][]byte) ([]byte, error) {
	var unplaced []byte
	worker := newWorkerRowReader(response)
	for {
		row, more, err := worker.next()
		if !more && !worker.ended {
			return unplaced, cmp.Or(err, io.ErrUnexpectedEOF)
		}
		if !more {
			return unplaced, err
		}

		key, _ := row.cut()
		if placed, inFile := preceding[string(key)]; !inFile {
			unplaced = append(append(unplaced, row...), '\n')
		} else if unplaced != nil {
			preceding[string(key)] = append(placed, unplaced...)
			unplaced = nil
		}
	}
}

// replaceMap fills a new version of a map and commits it atomically.
func (c *Client) replaceMap(ctx context.Context, id string, content []byte) error {
	response, err := c.query(ctx, "prepare map "+id)
	if err != nil {
		return err
	}

	number, ok := strings.CutPrefix(response, "New version created: ")
	if !ok {
		return errRejectedByWorker
	}

	version := "@" + strings.TrimSpace(number) + " "
	err = c.fillMap(ctx, content, "add map "+version+id+" <<\n")
	if err == nil {
		return c.exec(ctx, "commit map "+version+id)
	}

	_ = c.exec(context.WithoutCancel(ctx), "clear map "+version+id) // Best effort: traffic never sees an uncommitted version.
	return err
}

// fillMap adds the rows of a file, in batches of up to api.MaxLineBytes.
func (c *Client) fillMap(ctx context.Context, content []byte, command string) error {
	rows := rowReader{scanner: newLineScanner(bytes.NewReader(content)), parse: parseFileRow}
	var payload strings.Builder
	flush := func() error {
		if payload.Len() == 0 {
			return nil
		}

		defer payload.Reset()
		return c.exec(ctx, command+payload.String())
	}
	for {
		row, more, err := rows.next()
		if err != nil {
			return fmt.Errorf("reading the map: %w", err)
		}
		if !more {
			return flush()
		}

		key, value := row.cut()
		// Every row includes the space. Without it, HAProxy would treat an empty value as missing.
		if payload.Len()+len(key)+len(value)+len(" \n") > api.MaxLineBytes {
			if err := flush(); err != nil {
				return err
			}
		}

		fmt.Fprintf(&payload, "%s %s\n", key, value)
	}
}
