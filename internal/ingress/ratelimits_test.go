package ingress

import (
	"testing"
	"time"
)

func TestRateLimits_BucketFitsHAProxysCounter(t *testing.T) {
	for value, want := range map[string]string{
		"0": "0:0:0", "10": "60000:10:3000000", "9223372036854775807": "60000:1000000000:4294860000",
		"-1": "", "1.5": "", "10r/s": "", "1,2": "", "1\n2": "", "": "",
	} {
		var l rateLimits
		got := ""
		if parseRateLimit(&l.perMinute, value) == nil {
			got = l.bucket(l.perMinute, time.Minute)
		}
		if got != want {
			t.Errorf("bucket for %q = %q, want %q", value, got, want)
		}
	}
}
