// Package jsonwrite writes the same bytes as encoding/json, several times faster. It is for documents of megabytes that
// are encoded for every change. The package is pure.
package jsonwrite

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
)

// Writer collects compact JSON. It inserts the commas, but the caller must balance Begin and End.
//
// Field names are written as they are, so they must need no escapes. The methods whose names start with Optional omit
// an empty value, like the tag omitempty.
type Writer struct{ text []byte }

// New returns a writer with room for size bytes.
func New(size int) *Writer { return &Writer{text: make([]byte, 0, size)} }

// Bytes returns the text that has been written.
func (w *Writer) Bytes() []byte { return w.text }

// Begin starts an object.
func (w *Writer) Begin() { w.text = append(w.text, '{') }

// End ends an object.
func (w *Writer) End() { w.text = append(w.text, '}') }

// EndLine separates two documents.
func (w *Writer) EndLine() { w.text = append(w.text, '\n') }

// Field starts a field. The caller writes its value next.
func (w *Writer) Field(name string) {
	w.separate()
	w.text = append(w.text, '"')
	w.text = append(w.text, name...)
	w.text = append(w.text, '"', ':')
}

// separate writes a comma, unless an object or a list has just begun.
func (w *Writer) separate() {
	if last := w.text[len(w.text)-1]; last != '{' && last != '[' {
		w.text = append(w.text, ',')
	}
}

// String writes a field.
func (w *Writer) String(name, value string) {
	w.Field(name)
	w.quote(value)
}

// OptionalString writes a field unless it is empty.
func (w *Writer) OptionalString(name, value string) {
	if value != "" {
		w.String(name, value)
	}
}

// Int writes a field.
func (w *Writer) Int(name string, value int64) {
	w.Field(name)
	w.text = strconv.AppendInt(w.text, value, 10)
}

// OptionalInt writes a field unless it is zero.
func (w *Writer) OptionalInt(name string, value int64) {
	if value != 0 {
		w.Int(name, value)
	}
}

// Bool writes a field.
func (w *Writer) Bool(name string, value bool) {
	w.Field(name)
	w.text = strconv.AppendBool(w.text, value)
}

// OptionalBool writes a field unless it is false.
func (w *Writer) OptionalBool(name string, value bool) {
	if value {
		w.Bool(name, value)
	}
}

// Strings writes a field. A nil list is null.
func (w *Writer) Strings(name string, values []string) {
	List(w, name, values, func(value string, w *Writer) { w.quote(value) })
}

// OptionalStrings writes a field unless it is empty.
func (w *Writer) OptionalStrings(name string, values []string) {
	if len(values) > 0 {
		w.Strings(name, values)
	}
}

// List writes a field, and calls write for each element. A nil list is null.
func List[T any](w *Writer, name string, values []T, write func(T, *Writer)) {
	w.Field(name)
	if values == nil {
		w.text = append(w.text, "null"...)
		return
	}

	w.text = append(w.text, '[')
	for _, value := range values {
		w.separate()
		write(value, w)
	}

	w.text = append(w.text, ']')
}

// OptionalList is like List, but omits an empty list.
func OptionalList[T any](w *Writer, name string, values []T, write func(T, *Writer)) {
	if len(values) > 0 {
		List(w, name, values, write)
	}
}

// Map writes a field, and calls write for each value in the order of the keys. A nil map is null.
func Map[T any](w *Writer, name string, values map[string]T, write func(T, *Writer)) {
	w.Field(name)
	if values == nil {
		w.text = append(w.text, "null"...)
		return
	}

	keys := slices.AppendSeq(make([]string, 0, len(values)), maps.Keys(values))
	slices.Sort(keys)

	w.Begin()
	for _, key := range keys {
		w.separate()
		w.quote(key)
		w.text = append(w.text, ':')
		write(values[key], w)
	}

	w.End()
}

func (w *Writer) quote(value string) {
	if !isVerbatim(value) {
		w.text = append(w.text, escape(value)...)
		return
	}

	w.text = append(w.text, '"')
	w.text = append(w.text, value...)
	w.text = append(w.text, '"')
}

// StringSize returns the size of a string as JSON in bytes, including the quotation marks.
func StringSize(value string) int {
	if isVerbatim(value) {
		return len(value) + len(`""`)
	}
	return len(escape(value))
}

func escape(value string) []byte {
	quoted, _ := json.Marshal(value) // strings always encode
	return quoted
}

// mayNeedEscape is 1 for the bytes that encoding/json escapes, and for all that are not ASCII.
var mayNeedEscape = func() (table [256]byte) {
	for c := range table {
		if c < ' ' || c > '~' || slices.Contains([]byte(`"\<>&`), byte(c)) {
			table[c] = 1
		}
	}
	return table
}()

// isVerbatim reports whether a string is certain to need no escapes. It tests eight bytes at once, for speed.
func isVerbatim(s string) bool {
	table := &mayNeedEscape
	var found byte
	for ; len(s) >= 8; s = s[8:] {
		found |= table[s[0]] | table[s[1]] | table[s[2]] | table[s[3]] | table[s[4]] | table[s[5]] | table[s[6]] | table[s[7]]
	}

	for i := range len(s) {
		found |= table[s[i]]
	}
	return found == 0
}
