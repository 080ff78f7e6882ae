package memsize

import (
	"strings"
	"testing"
	"time"
)

func TestUnshared(t *testing.T) {
	type value struct {
		texts  []string
		raw    []byte
		labels map[string]any
		next   *value
		at     time.Time
	}
	text := strings.Repeat("x", 1024)
	tests := []struct {
		name         string
		value, other *value
		wantKiB      int
	}{
		{name: "nil", other: &value{texts: []string{text}}},
		{name: "time", value: &value{at: time.Now()}},
		{name: "capacity", value: &value{raw: make([]byte, 0, 2048)}, wantKiB: 2},
		{name: "nested map", value: &value{next: &value{labels: map[string]any{text: text, "": nil}}}, wantKiB: 2},
		{name: "shared", value: &value{texts: []string{text}}, other: &value{texts: []string{text}}},
		{name: "equal copy", value: &value{texts: []string{text}}, other: &value{texts: []string{strings.Clone(text)}}, wantKiB: 1},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := Unshared(tc.value, tc.other); got>>10 != tc.wantKiB {
				t.Errorf("Unshared() = %d bytes, want %d KiB", got, tc.wantKiB)
			}
		})
	}
}
