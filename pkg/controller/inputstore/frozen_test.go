package inputstore

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/frozen"
)

func TestSamples_KeepEveryField(t *testing.T) {
	frozen.CheckType[entry](t, "inputs-entry")
	frozen.CheckType[templateJSON](t, "inputs-template")
}
