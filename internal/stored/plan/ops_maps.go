package plan

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxRowBytes is the longest map entry allowed in an operation. Longer entries are loaded from the map's file.
const maxRowBytes = 256

// routeMaps has the names of the maps that choose a request's route, in order of precedence.
var routeMaps = []string{"regex-*.map", "exact.map", "prefix.map", "hosts.map"}

// precedence returns the position of a map in routeMaps, or -1 for any other map. Routes may refer
// to the entries of such a map.
func precedence(file string) int {
	return slices.IndexFunc(routeMaps, func(pattern string) bool {
		matches, _ := path.Match(pattern, path.Base(file)) // The patterns are valid.
		return matches
	})
}

// IsRouteMap reports whether a map file chooses routes, as opposed to holding their settings.
func IsRouteMap(file string) bool { return precedence(file) >= 0 }

// diffMaps adds the operations for the changed maps. It returns false if there are too many.
//
// HAProxy changes only one map at a time, yet each
// request must get either its old or its new route, with that route's settings. The maps therefore
// first gain their new entries in order of precedence, and then lose their old entries in reverse order.
// For example, a path that moves from exact.map to prefix.map is briefly in both, and never in neither.
func (d *differ) diffMaps() bool {
	slices.SortStableFunc(d.changedMaps, func(a, b string) int { return cmp.Compare(precedence(a), precedence(b)) })
	var grow, shrink []Operation
	for i, file := range d.changedMaps {
		before, known := d.from.Maps[file]
		after, alsoKnown := d.to.Maps[file]
		update := Operation{Kind: OpMapReplace, Path: file}
		// gains means that entries are added, changed or reordered, and loses that keys disappear. If a plan does not
		// list the entries, assume both.
		gains := true
		loses := true
		if known && alsoKnown {
			gains = !isSubsequence(after.Entries, before.Entries)
			loses = losesKeys(before.Entries, after.Entries)
			update = mapUpdate(file, before.Entries, after.Entries)
		}
		if !gains && len(before.Entries) == len(after.Entries) {
			continue // only comments or whitespace changed
		}
		switch {
		case !gains:
			shrink = append(shrink, update)
		case !loses || i == len(d.changedMaps)-1: // the last map to grow is the first to shrink, so one step does both
			grow = append(grow, update)
		default:
			grow = append(grow, Operation{Kind: OpMapMerge, Path: file})
			shrink = append(shrink, Operation{Kind: OpMapReplace, Path: file})
		}
	}
	slices.Reverse(shrink)
	return d.add(grow...) && d.add(shrink...)
}

func isSubsequence(part, whole []MapEntry) bool {
	for _, row := range whole {
		if len(part) > 0 && part[0] == row {
			part = part[1:]
		}
	}
	return len(part) == 0
}

func losesKeys(before, after []MapEntry) bool {
	kept := make(map[string]bool, len(after))
	for _, row := range after {
		kept[row.Key] = true
	}
	return slices.ContainsFunc(before, func(row MapEntry) bool { return !kept[row.Key] })
}

// mapUpdate returns one operation that produces exactly the new entries in the new order. Between
// several operations, requests would see a mixture such as a deny list with a gap.
//
// That is OpMapAdd, OpMapDelete or OpMapSet if one short entry is appended, removed or changed, and otherwise OpMapReplace.
func mapUpdate(file string, before, after []MapEntry) Operation {
	at := 0 // the first difference
	for at < len(before) && at < len(after) && before[at] == after[at] {
		at++
	}
	// Set and delete affect all entries with a key.
	hasKey := func(row MapEntry) bool { return row.Key == before[at].Key }
	unique := at < len(before) && !slices.ContainsFunc(before[:at], hasKey) && !slices.ContainsFunc(before[at+1:], hasKey)
	keepsKey := unique && at < len(after) && hasKey(after[at])
	var op Operation
	switch {
	case at == len(before) && len(after) == at+1:
		op = Operation{Kind: OpMapAdd, Path: file, Key: after[at].Key, Value: after[at].Value}
	case unique && slices.Equal(before[at+1:], after[at:]):
		op = Operation{Kind: OpMapDelete, Path: file, Key: before[at].Key}
	// HAProxy can load or add an entry with an empty value, but cannot set one.
	case keepsKey && after[at].Value != "" && slices.Equal(before[at+1:], after[at+1:]):
		op = Operation{Kind: OpMapSet, Path: file, Key: after[at].Key, Value: after[at].Value}
	}
	fitsCommand := isPlainText(op.Key) && isPlainText(op.Value) && len(op.Key)+len(op.Value) <= maxRowBytes
	if op.Kind == "" || !fitsCommand {
		return Operation{Kind: OpMapReplace, Path: file}
	}
	return op
}

// isPlainText reports whether text can be sent unchanged in JSON and on one line of the runtime
// API. Other entries are loaded by replacing the map from its file.
func isPlainText(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool {
		isControl := r < 0x20 || r == 0x7f
		return (isControl && r != '\t') || r == utf8.RuneError
	})
}
