package controllertest

import (
	"strings"
	"testing"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// Main runs the tests of a package that uses this fixture. Call it from TestMain.
func Main(m *testing.M) {
	// Initialize the compressor outside of any synctest bubble, because its channels cannot be shared between bubbles.
	text, packed := checkpoint.EncodeContent([]byte(strings.Repeat("a", 1<<10)), 1)
	if _, err := checkpoint.DecodeContent(text, packed, nil); err != nil {
		panic(err)
	}

	// Disable client-go's error handlers. One of them sleeps based on the time of the last error
	// in the process, which goes wrong because synctest restarts the clock for every test.
	utilruntime.ErrorHandlers = nil
	m.Run()
}
