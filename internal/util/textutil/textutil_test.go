package textutil

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestTruncate_KeepsValidUTF8(t *testing.T) {
	text := strings.Repeat("a€", 20)
	for limit := 3; limit < len(text)+3; limit++ {
		got := Truncate(text, limit)
		if len(got) > limit || !utf8.ValidString(got) {
			t.Errorf("Truncate(%d) = %q with %d bytes", limit, got, len(got))
		}
		if trimmed := strings.TrimSuffix(got, "…"); !strings.HasPrefix(text, trimmed) || len(got) < min(limit, len(text))-3 {
			t.Errorf("Truncate(%d) = %q, want the longest piece that fits", limit, got)
		}
	}
	if got := Truncate("a\xffb", 10); got != "a?b" {
		t.Errorf("Truncate() of invalid UTF-8 = %q, want %q", got, "a?b")
	}
}

func TestLists_CountOmittedItems(t *testing.T) {
	items := []string{"a", "b", "c"}
	tests := []struct{ name, got, want string }{
		{"empty", List(items[:0], 2), ""},
		{"at the limit", List(items, 3), "a, b, c"},
		{"over the limit", List(items, 2), "a, b and 1 more"},
		{"partial", PartialList(items, 5, 7), "a, b, c and 4 more"},
		{"abridged", strings.Join(Abridge(items, 1, 3), "|"), "a|and 2 more"},
		{"not abridged", strings.Join(Abridge(items, 3, 3), "|"), "a|b|c"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if tc.got != tc.want {
				t.Errorf("got %q, want %q", tc.got, tc.want)
			}
		})
	}
}
