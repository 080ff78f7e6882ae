package jsonwrite

import (
	"encoding/json"
	"strings"
	"testing"
)

func checkString(t *testing.T, value string) {
	t.Helper()
	want, err := json.Marshal(map[string]any{"list": []string{value, value}, "map": map[string]any{value: struct{}{}}, "text": value})
	if err != nil {
		t.Fatal(err)
	}

	w := New(0)
	w.Begin()
	w.Strings("list", []string{value, value})
	Map(w, "map", map[string]bool{value: true}, func(_ bool, w *Writer) {
		w.Begin()
		w.End()
	})
	w.String("text", value)
	w.End()
	if got := w.Bytes(); string(got) != string(want) {
		t.Errorf("%q is written as %s, want %s", value, got, want)
	}
	if got, want := StringSize(value), len(escape(value)); got != want {
		t.Errorf("StringSize(%q) = %d, want %d", value, got, want)
	}
}

func TestWriter_EscapesEveryByteAtEveryOffset(t *testing.T) {
	const length = 11
	for c := range 256 {
		for at := range length {
			checkString(t, strings.Repeat("a", at)+string([]byte{byte(c)})+strings.Repeat("a", length-at-1))
		}
	}
}

func FuzzWriter_EqualsEncodingJSON(f *testing.F) {
	for _, seed := range []string{"", "ends with {", "ends with [", "\u00e9\u2028\xff"} {
		f.Add(seed)
	}
	f.Fuzz(checkString)
}
