package manifests

import (
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// readAll returns the decoded objects of a text.
func readAll(text string, isBackup bool) (found []any, err error) {
	w := &Walker{Budget: new(NewBudget()), IsBackup: isBackup, Add: func(o Object) error {
		found = append(found, nil)
		return json.Unmarshal(o.JSON, &found[len(found)-1])
	}}
	err = w.ReadStream(strings.NewReader(text), "a.yaml")
	return found, err
}

func TestWalker_ReadsYAMLAsKubectlDoes(t *testing.T) {
	documents := []string{
		"a: &a {b: 1, c: [2]}\nd: *a",
		"a: &a {b: 1, c: 2}\nd: {<<: *a, c: 3}",
		"a: &a {b: 1, c: 2}\nd: {c: 3, <<: *a}",
		"a: &a {b: 1}\nc: &c {b: 2, <<: {e: 4}}\nd: {<<: [*a, *c]}",
		"a: &a b\n*a : c",
		"'<<': {a: b}",
		"a: {b: 1}\na: {c: 2}",
		"{on: 1, 80: 2, 0x10: 3, !!binary a2luZA==: 4}",
		`{"a": "b"} # comment`,
		`{"a": b, "c": [1,],}`,
		"a: |\n  ---\n  b\r\nc: >-\n  d\n  e\n...\n",
		"a: " + strings.Repeat("b", 4093) + "--- c",
	}
	for _, scalar := range []string{
		"yes", "No", "ON", "y", "yEs", "'yes'", "True", "~", "", "12", "-3", "+3", "0644", "0o17", "089", "0x1F", "0b11", "1_000", "1.0", "1.5", "1e3",
		".5", "1:30", "2026-03-01", "2026-03-01T12:00:00Z", "!!str 12", `!!int "12"`, "!!bool yes", "!!float 1", "!!binary YQ==", "!custom 1", "<<", "=",
		"18446744073709551615", "\"\\u00e9\\\n  x\"", "é",
	} {
		documents = append(documents, "a: "+scalar)
	}

	for _, document := range documents {
		var want any
		if err := yaml.Unmarshal([]byte(document), &want); err != nil {
			t.Fatalf("%.80q: %v", document, err)
		}

		got, err := readAll(document, false)
		if diff := cmp.Diff([]any{want}, got); diff != "" || err != nil {
			t.Errorf("%.80q: error %v, objects (-want +got):\n%s", document, err, diff)
		}
	}
}

// YAML writers leave some strings unquoted that parsers would read as numbers or booleans.
func TestWalker_KeepsAmbiguousScalarsOfBackupsAsStrings(t *testing.T) {
	tests := map[string]any{"12": 12.0, "-3": -3.0, `"12"`: "12", "!!str 12": "12", "true": true, "~": nil}
	for _, text := range []string{"12e4567890123456", "12345678901234e5", "0123456789012345", "1_000", "0x1F", "1:30", "2026-03-01T12:00:00Z", "yes", "1.5"} {
		tests[text] = text
	}

	for text, want := range tests {
		got, err := readAll("a: "+text, true)
		if diff := cmp.Diff([]any{map[string]any{"a": want}}, got); diff != "" || err != nil {
			t.Errorf("%s: error %v, objects (-want +got):\n%s", text, err, diff)
		}
	}
}

func TestWalker_RejectsInvalidYAML(t *testing.T) {
	bomb := "a0: &a0 {a: b}\n"
	for i := range 30 {
		bomb += fmt.Sprintf("a%d: &a%[1]d {<<: [*a%d, *a%[2]d, *a%[2]d]}\n", i+1, i)
	}

	for document, want := range map[string]string{
		"a: &a [*a]":              "nested more than 100 deep",
		"a: &a {<<: *a}":          "nested more than 100 deep",
		"<<: hunter2":             "merges a value that is not a mapping",
		bomb:                      "too large after expanding",
		"a: b\nhunter2\nc: d":     "line 2: could not find expected ':'",
		"a: [hunter2":             "did not find expected ',' or ']'",
		"a:\n  - b\n  hunter2: c": "did not find expected '-' indicator",
		"a: *hunter2":             "unknown anchor referenced",
		"a: .inf":                 "not finite",
		"a: b\n...\nc: hunter2":   "document 2 is not valid YAML",
		"a: b\r---\rc: hunter2\r": "unexpected content after the end",
	} {
		if _, err := readAll(document, false); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: error %v, want one with %q", document, err, want)
		}
	}
}

func TestReader_RefusesMillionsOfValuesBeforeDecodingThem(t *testing.T) {
	if effort.HasRaceDetector {
		t.Skip("the race detector empties each sync.Pool, so allocations say nothing")
	}

	const count = 8_000_000
	for name, text := range map[string]string{
		"YAML list":    "kind: A\na: [" + strings.Repeat("1,", count) + "1]",
		"YAML mapping": "kind: A\n" + strings.Repeat("a: 1\n", count/2),
		"YAML keys":    "kind: A\n" + strings.Repeat("?\r", count/2),
		"JSON":         `{"kind": "A", "a": [` + strings.Repeat("1,", count) + "1]}",
		"aliases":      strings.Repeat("---\na: &a "+strings.Repeat("x", 1000)+"\nb: ["+strings.Repeat("*a,", 60)+"]\n", 1000),
	} {
		r := &Reader{Budget: NewBudget()}
		r.Add = func(o Object) error {
			_, err := r.Decode(o)
			return err
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := r.ReadFile(strings.NewReader(text), "a.yaml", true)
		runtime.ReadMemStats(&after)
		if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; !errors.Is(err, ErrTooLarge) || allocated > 300 {
			t.Errorf("%s: error %v after allocating %d MiB, want an early refusal", name, err, allocated)
		}
	}
}

// The throughput must not depend on the length of the line, although a decompressor returns it in small parts.
func BenchmarkWalker_OneLine(b *testing.B) {
	for _, size := range []int{15, 150} {
		b.Run(fmt.Sprint(size, "MiB"), func(b *testing.B) {
			text := `{"kind":"List","items":[` + strings.Repeat(`{"kind":"A","a":"`+strings.Repeat("a", 1<<20)+`"},`, size) + "null]}"
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				w := &Walker{Budget: new(NewBudget()), Add: func(Object) error { return nil }}
				if err := w.ReadStream(strings.NewReader(text), "a.json"); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
