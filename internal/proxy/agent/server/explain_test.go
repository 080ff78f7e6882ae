package server

import (
	"strings"
	"testing"
)

func TestSanitizeMessage_RedactsKeys(t *testing.T) {
	_, key := newTestCA(t).Issue("x", nil)
	for line := range strings.Lines(string(key)) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "-----") || len(line) < 40 {
			continue
		}
		if got := sanitizeMessage("unknown keyword '" + line + "' in section"); got != "unknown keyword '"+redacted+"' in section" {
			t.Errorf("key line was not redacted; the message has %d bytes", len(got))
		}
	}
	for _, plain := range []string{
		"[ALERT] (12) : config : parsing [/var/lib/holdfast/sets/s0/files/haproxy.cfg:10] : unknown keyword 'nonsense' in 'frontend' section",
		"file \"a\": declared as 4 bytes with digest 0123456789abcdef and sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
		"server aVeryLongNameOfABackendWithoutAnyNumberInIt", "", "größe",
	} {
		if got := sanitizeMessage(plain); got != plain {
			t.Errorf("%q became %q", plain, got)
		}
	}
}
