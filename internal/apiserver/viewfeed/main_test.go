package viewfeed

import (
	"os"
	"testing"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

func TestMain(m *testing.M) {
	// The default error handlers rate-limit by comparing timestamps and sleeping for the
	// difference. Across synctest bubbles, that would block a reflector for decades.
	utilruntime.ErrorHandlers = nil
	watch.DefaultChanSize = 4096 // a fake watch buffers all its initial events
	os.Exit(m.Run())
}
