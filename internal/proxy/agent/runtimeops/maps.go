package runtimeops

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

const (
	// maxRowBytes is the longest map entry allowed in an operation. Longer entries are loaded from the map's file.
	maxRowBytes = 1024
	// maxAppends limits the entries appended to one map. Each takes a command, whereas a replacement sends them in batches.
	maxAppends = 16
)

// These are names of the built-in template's maps.
const (
	hostsMap  = "hosts.map"
	prefixMap = "prefix.map"
	tablesMap = "holdfast.gateway-paths.map"
)

// appendableMaps has the names of the maps that may gain several entries one by one. In other maps, a lookup that
// misses may be repeated with another key. For example, if hosts.map gained *.example before shop.example, the
// wildcard would briefly serve the shop's requests.
var appendableMaps = []string{"exact.map", prefixMap, tablesMap, "settings.map"}

// networkKey matches the keys that may be IP addresses or networks.
var networkKey = regexp.MustCompile(`^[0-9A-Fa-f:.]+(/[0-9.]+)?$`)

// routeMaps has the names of the maps that choose a request's route, in order of precedence. Only the rows of
// hostsMap lead to those of tablesMap, so that must merely precede it.
var routeMaps = []string{"holdfast.passthrough.map", tablesMap, "regex-*.map", "exact.map", prefixMap, hostsMap}

// precedence returns the position of a map in routeMaps, or -1 for any other map. Routes may refer
// to the entries of those other maps, so diffMaps grows them first and shrinks them last.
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
// HAProxy changes only one map at a time, yet each request must get either its old or its new route, with that route's
// settings. There are therefore two phases:
//
//  1. Grow: the maps gain their new entries, in order of precedence.
//  2. Shrink: the maps lose their old entries, in reverse order.
//
// For example, a path that moves from exact.map to prefix.map is briefly in both, and never in neither.
// If a wildcard changes too, each phase starts with further steps. See wildcardSteps.
func (d *differ) diffMaps() bool {
	slices.SortStableFunc(d.changedMaps, func(a, b string) int { return cmp.Compare(precedence(a), precedence(b)) })
	additions, deletions := d.wildcardSteps()
	var grow, shrink []Operation
	referenced := 0 // the number of operations in grow for the maps that the rows of hosts refer to
	for i, file := range d.changedMaps {
		before, known := d.from.Maps[file]
		after, alsoKnown := d.to.Maps[file]
		before.Entries = withAdditions(before.Entries, file, additions)
		update := []Operation{{Kind: OpMapReplace, Path: file}}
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

		// The last map to grow is the first to shrink, so one step does both.
		isLast := i == len(d.changedMaps)-1 && len(deletions) == 0
		hasDeletions := slices.ContainsFunc(deletions, func(op Operation) bool { return op.Path == file })
		switch {
		case !gains && hasDeletions:
			shrink = append(shrink, Operation{Kind: OpMapReplace, Path: file})
		case !gains:
			shrink = append(shrink, update...)
		case !loses || isLast:
			grow = append(grow, update...)
		default:
			grow = append(grow, Operation{Kind: OpMapMerge, Path: file})
			shrink = append(shrink, Operation{Kind: OpMapReplace, Path: file})
		}

		if !isKeyedByHost(file) {
			referenced = len(grow)
		}
	}

	slices.Reverse(shrink)
	return d.add(slices.Concat(grow[:referenced], additions, grow[referenced:], deletions, shrink)...)
}

// withAdditions returns the entries of a map after some OpMapAdd operations.
func withAdditions(entries []plan.MapEntry, file string, additions []Operation) []plan.MapEntry {
	entries = slices.Clip(entries)
	for _, op := range additions {
		if op.Path == file {
			entries = append(entries, plan.MapEntry{Key: op.Key, Value: op.Value})
		}
	}
	return entries
}

func isSubsequence(part, whole []plan.MapEntry) bool {
	for _, row := range whole {
		if len(part) > 0 && part[0] == row {
			part = part[1:]
		}
	}
	return len(part) == 0
}

func losesKeys(before, after []plan.MapEntry) bool {
	removed, _ := sliceutil.Trim(before, after)
	lost := keysOf(removed)
	for i := 0; i < len(after) && len(lost) > 0; i++ {
		delete(lost, after[i].Key)
	}
	return len(lost) > 0
}

// mapUpdate returns the operations that produce exactly the new entries in the new order. After each operation, every
// lookup has either its old or its new result, so requests never see a mixture such as a deny list with a gap.
//
// Short entries are appended with OpMapAdd, and a single one is removed or changed with OpMapDelete or OpMapSet.
// Any other change is one OpMapReplace.
func mapUpdate(file string, before, after []plan.MapEntry) []Operation {
	replace := []Operation{{Kind: OpMapReplace, Path: file}}
	onlyAppends := len(after) >= len(before) && slices.Equal(before, after[:len(before)])
	if !onlyAppends {
		op, ok := entryUpdate(file, before, after)
		if !ok || !fitsCommand(op) {
			return replace
		}
		return []Operation{op}
	}

	added := after[len(before):]
	if len(added) > 1 && !canAppendOneByOne(file, added) {
		return replace
	}

	ops := make([]Operation, len(added))
	for i, row := range added {
		ops[i] = Operation{Kind: OpMapAdd, Path: file, Key: row.Key, Value: row.Value}
		if !fitsCommand(ops[i]) {
			return replace
		}
	}
	return ops
}

// canAppendOneByOne reports whether no added entry can take a lookup away from an entry that is added before it.
// For example, example.org/admin/ may precede example.org/. In the other order, the route for / would briefly serve /admin.
//
// A plan does not show how a map is matched. HAProxy prefers a later entry only if it is a longer prefix or a smaller
// network, so both are ruled out.
func canAppendOneByOne(file string, added []plan.MapEntry) bool {
	if len(added) > maxAppends || !slices.Contains(appendableMaps, path.Base(file)) {
		return false
	}
	for i, row := range added {
		extendsEarlierKey := slices.ContainsFunc(added[:i], func(earlier plan.MapEntry) bool { return strings.HasPrefix(row.Key, earlier.Key) })
		if extendsEarlierKey || networkKey.MatchString(row.Key) {
			return false
		}
	}
	return true
}

func fitsCommand(op Operation) bool {
	return isPlainText(op.Key) && isPlainText(op.Value) && len(op.Key)+len(op.Value) <= maxRowBytes
}

// entryUpdate returns the OpMapDelete or OpMapSet that turns before into after. ok is false if there is none.
// after must not start with all of before.
func entryUpdate(file string, before, after []plan.MapEntry) (op Operation, ok bool) {
	at := 0 // the first difference
	for at < len(before) && at < len(after) && before[at] == after[at] {
		at++
	}

	key := before[at].Key
	following := before[at+1:]
	hasKey := func(row plan.MapEntry) bool { return row.Key == key }
	if slices.ContainsFunc(before[:at], hasKey) || slices.ContainsFunc(following, hasKey) {
		return Operation{}, false // set and delete would affect all entries with the key
	}
	if slices.Equal(following, after[at:]) {
		return Operation{Kind: OpMapDelete, Path: file, Key: key}, true
	}

	onlyValueDiffers := at < len(after) && hasKey(after[at]) && slices.Equal(following, after[at+1:])

	// HAProxy can load or add an entry with an empty value, but cannot set one.
	if onlyValueDiffers && after[at].Value != "" {
		return Operation{Kind: OpMapSet, Path: file, Key: key, Value: after[at].Value}, true
	}
	return Operation{}, false
}

// isPlainText reports whether text can be sent unchanged in JSON and on one line of the runtime
// API. Other entries are loaded by replacing the map from its file.
func isPlainText(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool {
		isControl := r < 0x20 || r == 0x7f
		return (isControl && r != '\t') || r == utf8.RuneError
	})
}
