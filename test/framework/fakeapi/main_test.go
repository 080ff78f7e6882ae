package fakeapi

import (
	"os"
	"testing"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

func TestMain(m *testing.M) {
	// client-go's rate-limiting error handler would compare times from different virtual clocks,
	// or from the real clock, and sleep for the difference.
	utilruntime.ErrorHandlers = nil
	os.Exit(m.Run())
}
