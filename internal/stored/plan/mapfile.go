package plan

import (
	"bytes"
	"iter"
	"slices"
	"strings"
)

// MapEntries returns the entries of an HAProxy map file, as parsed by MapLines. It returns nil if
// there are none.
func MapEntries(content []byte) []MapEntry { return slices.Collect(MapLines(string(content))) }

// MapLines yields an entry for each line of an HAProxy map file that is neither blank nor a
// comment. The key ends at the first space or tab, and the value is the trimmed remainder. Order
// and duplicates are preserved. It does not allocate, because a file can have millions of short
// lines.
func MapLines(content string) iter.Seq[MapEntry] {
	return func(yield func(MapEntry) bool) {
		for line := range strings.Lines(content) {
			key, value, isEntry := splitMapLine(line, strings.TrimSpace, strings.IndexByte)
			if isEntry && !yield(MapEntry{Key: key, Value: value}) {
				return
			}
		}
	}
}

// splitMapLine parses one line. trimSpace and indexByte are the functions of package strings or bytes.
func splitMapLine[T string | []byte](line T, trimSpace func(T) T, indexByte func(T, byte) int) (key, value T, isEntry bool) {
	line = trimSpace(line)
	if len(line) == 0 || line[0] == '#' {
		return key, value, false
	}

	key = line
	for _, separator := range [...]byte{' ', '\t'} {
		if at := indexByte(key, separator); at >= 0 {
			key = key[:at]
		}
	}
	return key, trimSpace(line[len(key):]), true
}

// rawMapLines is like MapLines, for content that is not a string. It yields keys and values.
func rawMapLines(content []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for line := range bytes.Lines(content) {
			key, value, isEntry := splitMapLine(line, bytes.TrimSpace, bytes.IndexByte)
			if isEntry && !yield(key, value) {
				return
			}
		}
	}
}

func (e MapEntry) equals(key, value []byte) bool {
	return e.Key == string(key) && e.Value == string(value)
}

// HasMapEntries reports whether MapEntries would return these entries. It does not allocate.
func HasMapEntries(content []byte, entries []MapEntry) bool {
	for key, value := range rawMapLines(content) {
		if len(entries) == 0 || !entries[0].equals(key, value) {
			return false
		}

		entries = entries[1:]
	}
	return len(entries) == 0
}

// maxSkippedEntries is how many consecutive entries can be removed or edited before SharedMapEntries copies all later ones.
const maxSkippedEntries = 64

// SharedMapEntries returns the same as MapEntries. The result shares the strings of equal entries with earlier, which
// are the entries of a similar file, so that successive outputs hold each row only once. It shares no memory with content.
func SharedMapEntries(content []byte, earlier []MapEntry) []MapEntry {
	var entries []MapEntry
	for key, value := range rawMapLines(content) {
		if entries == nil {
			entries = make([]MapEntry, 0, min(1+bytes.Count(content, []byte("\n")), Standard.MapEntries()))
		}

		nearby := earlier[:min(len(earlier), 1+maxSkippedEntries)]
		if at := slices.IndexFunc(nearby, func(e MapEntry) bool { return e.equals(key, value) }); at >= 0 {
			entries = append(entries, earlier[at])
			earlier = earlier[at+1:]
		} else {
			entries = append(entries, MapEntry{Key: string(key), Value: string(value)})
		}
	}
	return entries
}
