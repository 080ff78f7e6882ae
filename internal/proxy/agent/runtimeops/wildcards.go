package runtimeops

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// maxWildcardSteps limits each result of wildcardSteps, because every operation takes a command.
const maxWildcardSteps = 4096

// wildcardSteps returns the operations that keep a host away from a wildcard's half-finished change. There are none
// unless one update changes a wildcard's entries and also adds or removes hosts.
//
//   - The additions create the new hosts before any route changes. For example, if *.example moves to another Service
//     and shop.example is added to stay with the old one, the shop must not follow the wildcard first.
//   - The deletions remove the wildcards' old paths before any host is removed, which would otherwise fall back to them.
func (d *differ) wildcardSteps() (additions, deletions []Operation) {
	files := slices.DeleteFunc(slices.Clone(d.changedMaps), func(file string) bool { return !isKeyedByHost(file) })
	if len(files) == 0 || path.Base(files[len(files)-1]) != hostsMap {
		return nil, nil
	}

	mayChangeWildcard := func(file string) bool {
		changed := slices.Concat(sliceutil.Trim(d.from.Maps[file].Entries, d.to.Maps[file].Entries))
		return slices.ContainsFunc(changed, func(row plan.MapEntry) bool { return isWildcard(hostOf(row.Key)) })
	}
	if !slices.ContainsFunc(files, mayChangeWildcard) {
		return nil, nil
	}

	hostsFile := files[len(files)-1]
	before := hostsOf(d.from.Maps[hostsFile])
	after := hostsOf(d.to.Maps[hostsFile])
	isNew := func(host string) bool { return after[host] && !before[host] }
	isOldWildcard := func(host string) bool { return isWildcard(host) && before[host] }
	isKeptWildcard := func(host string) bool { return isOldWildcard(host) && after[host] }

	changesWildcard := func(file string) bool {
		return !slices.Equal(entriesOf(isOldWildcard, d.from.Maps[file]), entriesOf(isOldWildcard, d.to.Maps[file]))
	}
	if !slices.ContainsFunc(files, changesWildcard) {
		return nil, nil
	}

	additions = withinLimits(d.addHosts(files, isNew))
	if losesKeys(d.from.Maps[hostsFile].Entries, d.to.Maps[hostsFile].Entries) {
		deletions = withinLimits(d.deleteOldPaths(files[:len(files)-1], isKeptWildcard))
	}
	return additions, deletions
}

// addHosts adds all entries of some hosts. Their paths have no effect until the last file, hostsMap, has them.
func (d *differ) addHosts(files []string, selects func(host string) bool) (ops []Operation) {
	for _, file := range files {
		entries := entriesOf(selects, d.to.Maps[file])
		if path.Base(file) == hostsMap {
			slices.SortStableFunc(entries, func(a, b plan.MapEntry) int {
				return cmp.Compare(rows.Specificity(hostOf(b.Key)), rows.Specificity(hostOf(a.Key)))
			})
		}

		for _, row := range entries {
			ops = append(ops, Operation{Kind: OpMapAdd, Path: file, Key: row.Key, Value: row.Value})
		}
	}
	return ops
}

// deleteOldPaths deletes the keys that some hosts lose, in reverse order of precedence, so that none uncovers another.
func (d *differ) deleteOldPaths(files []string, selects func(host string) bool) (ops []Operation) {
	for _, file := range files {
		entries := entriesOf(selects, d.from.Maps[file])
		if path.Base(file) == prefixMap {
			slices.SortStableFunc(entries, func(a, b plan.MapEntry) int { return cmp.Compare(len(b.Key), len(a.Key)) })
		}

		settled := keysOf(entriesOf(selects, d.to.Maps[file]))
		for _, row := range entries {
			if !settled[row.Key] {
				settled[row.Key] = true // One operation deletes all entries with the key.
				ops = append(ops, Operation{Kind: OpMapDelete, Path: file, Key: row.Key})
			}
		}
	}

	slices.Reverse(ops)
	return ops
}

// withinLimits drops all operations of the hosts that have an entry too long for a command, and of the largest hosts
// beyond maxWildcardSteps. Those hosts change with their whole maps, so that no tenant can force a reload.
func withinLimits(ops []Operation) []Operation {
	counts := map[string]int{}
	for _, op := range ops {
		counts[hostOf(op.Key)]++
		if !fitsCommand(op) {
			counts[hostOf(op.Key)] += maxWildcardSteps
		}
	}

	smallestFirst := func(a, b string) int { return cmp.Or(cmp.Compare(counts[a], counts[b]), cmp.Compare(a, b)) }
	dropped := map[string]bool{}
	total := 0
	for _, host := range slices.SortedFunc(maps.Keys(counts), smallestFirst) {
		total += counts[host]
		dropped[host] = total > maxWildcardSteps
	}
	return slices.DeleteFunc(ops, func(op Operation) bool { return dropped[hostOf(op.Key)] })
}

// isKeyedByHost reports whether the keys of a map start with a key of hostsMap.
func isKeyedByHost(file string) bool { return IsRouteMap(file) && path.Base(file) != tablesMap }

func hostOf(key string) string {
	site, _ := rows.SplitKey(key)
	return site
}

// hostsOf returns the hosts that have an entry of their own in hostsMap, and not only entries for ACME challenges.
func hostsOf(m plan.Map) map[string]bool {
	hosts := make(map[string]bool, len(m.Entries))
	for _, row := range m.Entries {
		if site, challenge := rows.SplitKey(row.Key); challenge == "" {
			hosts[site] = true
		}
	}
	return hosts
}

func isWildcard(host string) bool { return strings.HasPrefix(host, "*") }

func entriesOf(selects func(host string) bool, m plan.Map) (entries []plan.MapEntry) {
	for _, row := range m.Entries {
		if selects(hostOf(row.Key)) {
			entries = append(entries, row)
		}
	}
	return entries
}

func keysOf(entries []plan.MapEntry) map[string]bool {
	keys := make(map[string]bool, len(entries))
	for _, row := range entries {
		keys[row.Key] = true
	}
	return keys
}
