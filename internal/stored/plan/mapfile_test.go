package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestMapEntries(t *testing.T) {
	tests := []struct {
		name, content string
		want          []MapEntry
	}{
		{name: "an empty file has no entries"},
		{name: "blank lines and comments are skipped", content: "\n  \n# a b\n\t# c d\n"},
		{
			name:    "order and duplicates are kept",
			content: "b 1\na 2\nb 1\n",
			want:    []MapEntry{{"b", "1"}, {"a", "2"}, {"b", "1"}},
		},
		{
			name:    "the key ends at the first space or tab, the rest is trimmed",
			content: "  host.example \t be one \t\r\nkey\tvalue with # sign\nlonely\n",
			want:    []MapEntry{{"host.example", "be one"}, {"key", "value with # sign"}, {"lonely", ""}},
		},
		{name: "the first separator counts", content: "a\tb c\nd e\tf", want: []MapEntry{{"a", "b c"}, {"d", "e\tf"}}},
		{name: "the last line needs no newline", content: "a b", want: []MapEntry{{"a", "b"}}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, MapEntries([]byte(tc.content))); diff != "" {
				t.Errorf("MapEntries(%q) (-want +got):\n%s", tc.content, diff)
			}
		})
	}
}

func TestMapReaders_AgreeAfterRandomEdits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	shapes := []string{"k%d v", "k v%d", " k%d\t v w \r", "k%d", "# %d", "k%d\u00a0 \u00a0v", "\n%d "}
	var lines []string
	var earlier []MapEntry
	for step := range 300 {
		added := make([]string, random.IntN(3)*random.IntN(maxSkippedEntries))
		for i := range added {
			added[i] = fmt.Sprintf(shapes[random.IntN(len(shapes))], random.IntN(20))
		}

		from := random.IntN(len(lines) + 1)
		to := min(len(lines), from+random.IntN(4)*random.IntN(maxSkippedEntries))
		lines = slices.Replace(lines, from, to, added...)
		content := []byte(strings.Join(lines, "\n"))

		want := MapEntries(content)
		got := SharedMapEntries(content, earlier)
		if !slices.Equal(want, got) || (want == nil) != (got == nil) {
			t.Fatalf("step %d: SharedMapEntries (-fresh +shared):\n%s", step, cmp.Diff(want, got))
		}
		if !HasMapEntries(content, want) {
			t.Fatalf("step %d: HasMapEntries rejects the file's own entries", step)
		}

		earlier = got
	}
}

func TestHasMapEntries_RejectsOtherEntries(t *testing.T) {
	tests := []struct {
		name    string
		entries []MapEntry
	}{
		{"one is missing", []MapEntry{{"a", "b c"}}},
		{"one too many", []MapEntry{{"a", "b c"}, {"d", ""}, {"d", ""}}},
		{"another order", []MapEntry{{"d", ""}, {"a", "b c"}}},
		{"another key", []MapEntry{{"a", "b c"}, {"e", ""}}},
		{"another value", []MapEntry{{"a", "b"}, {"d", ""}}},
		{"split at another space", []MapEntry{{"a b", "c"}, {"d", ""}}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if HasMapEntries([]byte("a b c\nd\n"), tc.entries) {
				t.Errorf("HasMapEntries accepts %q", tc.entries)
			}
		})
	}
}
