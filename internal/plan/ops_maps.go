package plan

import (
	"strings"
	"unicode/utf8"
)

// maxRowOperations is the most map entries that are changed individually. Replacing the whole map
// costs about as much as this many operations, and is atomic.
const maxRowOperations = 100

// maxRowBytes is the longest map entry allowed in an operation. MaxOperations such entries fit in
// a request even if every character is escaped.
const maxRowBytes = 256

// diffMap adds the operations for a map whose file changed. It replaces the whole map unless the
// entries can be changed individually.
func (d *differ) diffMap(path string) bool {
	before, known := d.from.Maps[path]
	after, alsoKnown := d.to.Maps[path]
	if known && alsoKnown {
		if ops, ok := rowOperations(path, before.Entries, after.Entries); ok {
			return d.add(ops...)
		}
	}
	return d.add(Operation{Kind: OpMapReplace, Path: path})
}

// rowOperations returns per-entry operations if they produce exactly the new entries in the new
// order. That is not always possible: set and delete affect all entries with a key, and add always
// appends.
func rowOperations(path string, before, after []MapEntry) ([]Operation, bool) {
	beforeCounts := countKeys(before)
	afterCounts := countKeys(after)
	var kept []MapEntry
	var deletes, sets, adds []Operation
	for _, row := range before {
		if afterCounts[row.Key] > 0 {
			kept = append(kept, row)
			continue
		}
		if beforeCounts[row.Key] > 1 || !isPlainText(row.Key) || len(row.Key) > maxRowBytes {
			return nil, false
		}
		deletes = append(deletes, Operation{Kind: OpMapDelete, Path: path, Key: row.Key})
	}
	if len(kept) > len(after) {
		return nil, false
	}
	for i, row := range after {
		op := Operation{Path: path, Key: row.Key, Value: row.Value}
		switch {
		case i < len(kept) && kept[i] == row:
			continue
		case !isPlainText(row.Key) || !isPlainText(row.Value) || len(row.Key)+len(row.Value) > maxRowBytes:
			return nil, false
		case i >= len(kept):
			op.Kind = OpMapAdd
			adds = append(adds, op)
		// HAProxy can load or add an entry with an empty value, but cannot set one.
		case kept[i].Key != row.Key || beforeCounts[row.Key] > 1 || afterCounts[row.Key] > 1 || row.Value == "":
			return nil, false
		default:
			op.Kind = OpMapSet
			sets = append(sets, op)
		}
	}
	if len(deletes)+len(sets)+len(adds) > maxRowOperations {
		return nil, false
	}
	return append(append(deletes, sets...), adds...), true
}

func countKeys(rows []MapEntry) map[string]int {
	counts := make(map[string]int, len(rows))
	for _, row := range rows {
		counts[row.Key]++
	}
	return counts
}

// isPlainText reports whether text can be sent unchanged in JSON and on one line of the runtime
// API. Other entries are loaded by replacing the map from its file.
func isPlainText(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return r < 0x20 && r != '\t' || r == 0x7f || r == utf8.RuneError })
}
