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
