package publish

import (
	"os"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// TestMain initializes the compressor outside any synctest bubble. The compressor creates its
// channels on first use, and a channel from one bubble cannot be used in another.
func TestMain(m *testing.M) {
	text, packed := checkpoint.EncodeContent([]byte(strings.Repeat("a", 1<<10)), 1)
	if _, err := checkpoint.DecodeContent(text, packed, nil); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
