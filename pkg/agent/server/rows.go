package server

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// maxRowBytes bounds one line of a map file or of HAProxy's answer.
const maxRowBytes = 1 << 20

var patternLine = regexp.MustCompile(`(?m)^([0-9]+) \((.*?)\) pattern loaded from file`)

// patternFiles are the numbers of maps or lists by path, from the answer to "show map"
// or "show acl". What was not loaded from a file has no row of interest.
func patternFiles(answer string) map[string]string {
	files := make(map[string]string)
	for _, line := range patternLine.FindAllStringSubmatch(answer, -1) {
		files[line[2]] = line[1]
	}
	return files
}

// mapRow is a key and its value, which is all that follows the first space or tab.
type mapRow []byte

func (r mapRow) is(other mapRow) bool {
	if bytes.Equal(r, other) {
		return true // as nearly all are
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

// blanks are what HAProxy skips around keys and values.
const blanks = " \t\r"

// fileRow is one line of a map file as HAProxy understands it. It reports false
// for a line that is none.
func fileRow(line []byte) (mapRow, bool) {
	line = bytes.Trim(line, blanks)
	return line, len(line) > 0 && line[0] != '#'
}

// workerRow is one line of the worker's answer, which starts with an address.
func workerRow(line []byte) (mapRow, bool) {
	_, line, ok := bytes.Cut(line, []byte(" "))
	return bytes.Trim(line, blanks), ok
}

// sameRows compares a file with what the worker has, in order: duplicates and
// the order of rows decide what a map answers. Rows are named by number alone,
// because values may be confidential.
func sameRows(file, worker io.Reader) error {
	mine, theirs := rows{scanner: newLines(file), parse: fileRow}, rows{scanner: newLines(worker), parse: workerRow}
	for number := 1; ; number++ {
		want, more, err := mine.next()
		if err != nil {
			return fmt.Errorf("reading row %d of the file: %w", number, err)
		}
		got, moreThere, err := theirs.next()
		if err != nil {
			return err
		}
		switch {
		case !moreThere && !theirs.ended:
			return io.ErrUnexpectedEOF // every whole answer ends with an empty line
		case !more && !moreThere:
			return nil
		case more != moreThere:
			return &driftError{violationMaps, fmt.Sprintf("rows end at %d in one and go on in the other", number)}
		case !got.is(want):
			return &driftError{violationMaps, fmt.Sprintf("row %d differs", number)}
		}
	}
}

// driftError says that the worker was read and is not what its files say.
type driftError struct {
	invariant string
	what      string
}

func (e *driftError) Error() string { return e.what }

type rows struct {
	scanner *bufio.Scanner
	parse   func([]byte) (mapRow, bool)
	ended   bool // the last line was empty
}

// newLines reads line by line, many of them at a time.
func newLines(reader io.Reader) *bufio.Scanner {
	scanner := bufio.NewScanner(reader)
	scanner.Buffer(make([]byte, 64<<10), maxRowBytes)
	return scanner
}

// next is the next row, which is good until the one after it.
func (r *rows) next() (mapRow, bool, error) {
	for r.scanner.Scan() {
		r.ended = len(r.scanner.Bytes()) == 0
		if row, ok := r.parse(r.scanner.Bytes()); ok {
			return row, true, nil
		}
	}
	return nil, false, r.scanner.Err()
}

// mapID is the number of a map. Its path may hold what the command line reads as
// more than a letter.
func (c *runtimeClient) mapID(ctx context.Context, file string) (string, error) {
	if c.maps == nil {
		answer, err := c.ask(ctx, "show map")
		if err != nil {
			return "", err
		}
		c.maps = patternFiles(answer)
	}
	if err := known(slices.Collect(maps.Keys(c.maps)), file); err != nil {
		return "", err
	}
	return "#" + c.maps[file], nil
}

func (c *runtimeClient) changeRow(ctx context.Context, op plan.Operation) error {
	id, err := c.mapID(ctx, op.Path)
	if err != nil {
		return err
	}
	switch op.Kind {
	case plan.OpMapSet:
		return c.command(ctx, "set map "+id+" "+escape(op.Key)+" "+escape(op.Value))
	case plan.OpMapDelete:
		return c.command(ctx, "del map "+id+" "+escape(op.Key))
	}
	// As a payload, because an argument cannot be empty.
	return c.command(ctx, "add map "+id+" <<\n"+op.Key+" "+op.Value+"\n")
}

// escape makes one argument of a text.
func escape(text string) string { return special.ReplaceAllString(text, `\$0`) }

// special are the letters that the command line may read as more than that.
var special = regexp.MustCompile(`[^0-9A-Za-z_.:/\x{80}-\x{10FFFF}-]`)

// replaceMap fills a new version of a map from its file and has it take the place
// of the old one at once.
func (c *runtimeClient) replaceMap(ctx context.Context, file string) error {
	id, err := c.mapID(ctx, file)
	if err != nil {
		return err
	}
	answer, err := c.ask(ctx, "prepare map "+id)
	if err != nil {
		return err
	}
	number, ok := strings.CutPrefix(answer, "New version created: ")
	if !ok {
		return refusedByWorker
	}
	version := "@" + strings.TrimSpace(number) + " "
	err = c.fillMap(ctx, file, "add map "+version+id+" <<\n")
	if err == nil {
		return c.command(ctx, "commit map "+version+id)
	}
	_ = c.command(context.WithoutCancel(ctx), "clear map "+version+id) // no request uses that version
	return err
}

// fillMap adds the rows of a file, as many at once as fit.
func (c *runtimeClient) fillMap(ctx context.Context, file, command string) error {
	content, err := c.root.Open(file)
	if err != nil {
		return err
	}
	defer content.Close()
	rows := rows{scanner: newLines(content), parse: fileRow}
	var payload strings.Builder
	flush := func() error {
		if payload.Len() == 0 {
			return nil
		}
		defer payload.Reset()
		return c.command(ctx, command+payload.String())
	}
	for {
		row, more, err := rows.next()
		if err != nil {
			return fmt.Errorf("reading %s: %w", file, err)
		}
		if !more {
			return flush()
		}
		key, value := row.cut()
		// With the space also if the value is empty, which it would be missing without.
		if payload.Len()+len(key)+len(value)+2 > api.MaxLineBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		fmt.Fprintf(&payload, "%s %s\n", key, value)
	}
}
