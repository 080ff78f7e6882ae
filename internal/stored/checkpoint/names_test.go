package checkpoint

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The digests in this file were computed with an independent SHA-256 implementation.

func TestNames(t *testing.T) {
	const binding = "13fcf59720b2b5a1d167502eb976e1c1470472eef58039cdc8d816cc1f307d2b"
	const checksum, payload = "0123456789abcdef", "KLUv/QBYAQAA"
	long := strings.Repeat("a", 200)
	tests := []struct {
		name, got, want string
	}{
		{name: "an ordinary output", got: OrdinaryName("web"), want: "web-haproxycfg"},
		{name: "a template with dots", got: OrdinaryName("web.v2"), want: "web.v2-haproxycfg"},
		{name: "a retained-state Lease", got: RetainedStateLeaseName("web"), want: "web-retained-state"},
		{name: "a checkpoint", got: CheckpointName("web", checksum, payload), want: "web-haproxycfg-retained-" + binding},
		{
			name: "the longest template name that is not truncated",
			got:  CheckpointName(long[:168], checksum, payload), want: long[:168] + "-haproxycfg-retained-" + binding,
		},
		{
			name: "a longer template name is truncated and disambiguated",
			got:  CheckpointName(long, checksum, payload), want: long[:253-13-85] + "-c2a908d98f5d-haproxycfg-retained-" + binding,
		},
		{
			name: "an invalid name is sanitized and disambiguated",
			got:  OrdinaryName("Bad_Name..x"), want: "bad-name-x-48860fb26735-haproxycfg",
		},
		{
			name: "lowercasing follows Unicode rules",
			got:  OrdinaryName("\u212a\u212a\u212a"), want: "kkk-d3a010cea9ad-haproxycfg",
		},
		{name: "a name without letters", got: OrdinaryName("___"), want: "haptic-bda251550bf0-haproxycfg"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, tc.got); diff != "" {
				t.Errorf("name (-want +got):\n%s", diff)
			}
			if len(tc.got) > 253 {
				t.Errorf("the name has %d characters", len(tc.got))
			}
		})
	}
}

func TestCleanStem(t *testing.T) {
	tests := []struct {
		name, base, want string
		room             int
	}{
		{name: "runs of other characters become one hyphen", base: "a--b..__c", room: 20, want: "a-b-c"},
		{name: "no hyphen at the start or the end", base: "--a--", room: 20, want: "a"},
		{name: "the result is truncated", base: "abcdef", room: 3, want: "abc"},
		{name: "a trailing hyphen after truncation is removed", base: "ab-cd", room: 3, want: "ab"},
		{name: "a hyphen after the limit is ignored", base: "abc-d", room: 3, want: "abc"},
		{name: "non-ASCII letters become hyphens", base: "a\u00e4b", room: 20, want: "a-b"},
		{name: "no valid characters", base: "\u00e4", room: 20, want: ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, cleanStem(tc.base, tc.room)); diff != "" {
				t.Errorf("cleanStem(%q, %d) (-want +got):\n%s", tc.base, tc.room, diff)
			}
		})
	}
}

func TestDisambiguatedName_VeryLongSuffix(t *testing.T) {
	got := disambiguatedName("base", "-"+strings.Repeat("s", 240), "id")
	if diff := cmp.Diff("haptic-"+refHex("id"), got); diff != "" {
		t.Errorf("disambiguatedName (-want +got):\n%s", diff)
	}
	got = disambiguatedName("___", "-"+strings.Repeat("s", 236), "id")
	if diff := cmp.Diff("hap-"+refHex("id")[:12]+"-"+strings.Repeat("s", 236), got); diff != "" {
		t.Errorf("disambiguatedName with three characters of room (-want +got):\n%s", diff)
	}
}

func TestLabelValue(t *testing.T) {
	const long = "web-haproxycfg-retained-13fcf59720b2b5a1d167502eb976e1c1470472eef58039cdc8d816cc1f307d2b"
	tests := []struct{ name, value, want string }{
		{name: "a short name is unchanged", value: "web-haproxycfg", want: "web-haproxycfg"},
		{name: "63 characters are valid", value: strings.Repeat("a", 63), want: strings.Repeat("a", 63)},
		{name: "a checkpoint name is too long", value: long, want: "haptic-f97ca1e9d0a970e7"},
		{name: "uppercase letters and inner dots and underscores are valid", value: "A_b.C-9", want: "A_b.C-9"},
		{name: "the empty value is valid", value: "", want: ""},
		{name: "a trailing hyphen is invalid", value: "a-", want: "haptic-" + refHex("a-")[:16]},
		{name: "a slash is invalid", value: "a/b", want: "haptic-" + refHex("a/b")[:16]},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, LabelValue(tc.value)); diff != "" {
				t.Errorf("LabelValue(%q) (-want +got):\n%s", tc.value, diff)
			}
		})
	}
}

const abcChecksum = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
