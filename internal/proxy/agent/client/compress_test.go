package client

import (
	"runtime"
	"testing"
)

// An output can have thousands of certificates, so each must be cheap to compress.
func TestCompress_AllocatesLittleForSmallFiles(t *testing.T) {
	const rounds, most = 100, 64 << 10
	content := make([]byte, 1200)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range rounds {
		compress(content)
	}
	runtime.ReadMemStats(&after)
	if taken := (after.TotalAlloc - before.TotalAlloc) / rounds; taken > most {
		t.Errorf("compressing %d bytes allocates %d bytes, want at most %d", len(content), taken, most)
	}
}
