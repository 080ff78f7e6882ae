package viewfeed

import (
	"os"
	"testing"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

func TestMain(m *testing.M) {
	// The default error handlers rate-limit by comparing timestamps and sleeping for the
	// difference. Across synctest bubbles, that would block a reflector for decades.
	utilruntime.ErrorHandlers = nil
	os.Exit(m.Run())
}
