package haproxy

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseFlags(t *testing.T) {
	tests := []struct {
		name      string
		arguments string
		want      []string
	}{
		{"as in the manifests", "haproxy -W -dr -S m.sock,level,admin -f a -f b", []string{"-W", "-dr"}},
		{"after reloads", "haproxy -W -S m -f a -x sockpair@5 -sf 12 13 -dr -W", []string{"-W", "-dr"}},
		{"file named like an option", "haproxy -f -dr -W", []string{"-W"}},
		{"zero-warning mode", "haproxy -dW -dr -W", []string{"-dW", "-dr", "-W"}},
		{"no options", "haproxy", []string{}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := parseFlags(strings.Fields(tc.arguments))
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("flags (-want +got):\n%s", diff)
			}
		})
	}
}
