// Package sliceutil compares and splits slices without modifying them.
package sliceutil

// Diff returns the elements that only before has, and those that only after has. It ignores their order, but is
// much faster if the slices have a common beginning and end. Repeated elements are counted.
func Diff[T comparable](before, after []T) (removed, added []T) {
	for len(before) > 0 && len(after) > 0 && before[0] == after[0] {
		before = before[1:]
		after = after[1:]
	}

	for len(before) > 0 && len(after) > 0 && before[len(before)-1] == after[len(after)-1] {
		before = before[:len(before)-1]
		after = after[:len(after)-1]
	}

	unmatched := make(map[T]int, len(before))
	for _, element := range before {
		unmatched[element]++
	}

	for _, element := range after {
		if unmatched[element] == 0 {
			added = append(added, element)
		} else {
			unmatched[element]--
		}
	}

	for _, element := range before {
		if unmatched[element] > 0 {
			unmatched[element]--
			removed = append(removed, element)
		}
	}
	return removed, added
}

// Partition separates the elements that match from the others, and keeps their order.
func Partition[T any](all []T, matches func(T) bool) (matching, others []T) {
	for _, element := range all {
		if matches(element) {
			matching = append(matching, element)
		} else {
			others = append(others, element)
		}
	}
	return matching, others
}
