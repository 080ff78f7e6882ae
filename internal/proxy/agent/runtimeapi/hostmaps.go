package runtimeapi

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
)

// The files of the host maps are sorted by host, so a new host is inserted in the middle. HAProxy can only append, and
// replacing a large map is about 100 times as expensive. But it looks these maps up in a tree, where only rows with the
// same key have an order. The agent therefore appends the new row, and compares the maps key by key.
//
// The agent decides this, and not the sender of the operations, because agents of release 0.2.0 take another order for drift.

var hostMaps = []string{"maps/hosts.map", "maps/tls.map"}

// treeConverters find the row with an equal key or with the longest prefix, wherever it is.
var treeConverters = []string{"map", "map_str", "map_beg"}

// isUnordered reports whether a file is a host map in which no lookup depends on the order of the keys.
func (c *Client) isUnordered(file string) bool {
	if !slices.Contains(hostMaps, file) {
		return false
	}
	config, err := c.Config()
	return err == nil && syntax.UsesMapOnlyWith(config, file, treeConverters)
}

// updateUnordered has the effect of replaceMap for an unordered map. It appends only a single row, because several
// would not take effect at once. For example, *.example could briefly serve the requests for shop.example.
func (c *Client) updateUnordered(ctx context.Context, id string, content []byte) error {
	var missing []mapRow
	err := c.cli.Stream(ctx, c.socket, c.prefix+"show map "+id, func(worker io.Reader) (err error) {
		missing, err = missingRows(content, worker)
		return err
	})
	if err != nil || len(missing) > 1 {
		return c.replaceMap(ctx, id, content)
	}
	return c.fillMap(ctx, slices.Concat(missing...), "add map "+id+" <<\n")
}

// compareUnordered is like compareRows, but ignores the order of different keys.
func compareUnordered(file, worker io.Reader) error {
	content, err := io.ReadAll(file)
	if err != nil {
		return fmt.Errorf("reading the file: %w", err)
	}

	missing, err := missingRows(content, worker)
	if err == nil && len(missing) > 0 {
		return &DriftError{ViolationMaps, fmt.Sprintf("the worker lacks %d of the file's rows", len(missing))}
	}
	return err
}

// missingRows returns the rows to append to the worker's, so that each key has the same rows as in a file, in the same
// order. It returns a DriftError if appending is not enough.
func missingRows(content []byte, worker io.Reader) (missing []mapRow, _ error) {
	// 1. Group the file's rows by key.
	unmatched := make(map[string]*[]mapRow, bytes.Count(content, []byte("\n"))+1)
	for line := range bytes.SplitSeq(content, []byte("\n")) {
		row, ok := parseFileRow(line)
		if !ok {
			continue
		}

		key, _ := row.cut()
		if rows := unmatched[string(key)]; rows != nil {
			*rows = append(*rows, row)
		} else {
			unmatched[string(key)] = &[]mapRow{row}
		}
	}

	// 2. Match each of the worker's rows with the first remaining row for its key.
	workerRows := newWorkerRowReader(worker)
	for number := 1; ; number++ {
		got, more, err := workerRows.next()
		if err != nil {
			return nil, err
		}
		if !more {
			break
		}

		key, _ := got.cut()
		rows := unmatched[string(key)]
		if rows == nil || len(*rows) == 0 || !got.equal((*rows)[0]) {
			return nil, &DriftError{ViolationMaps, fmt.Sprintf("row %d differs", number)}
		}

		*rows = (*rows)[1:]
	}
	if !workerRows.ended {
		return nil, io.ErrUnexpectedEOF // A complete response ends with an empty line.
	}

	for _, rows := range unmatched {
		missing = append(missing, *rows...)
	}
	return missing, nil
}
