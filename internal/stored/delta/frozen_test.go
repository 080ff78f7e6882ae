package delta

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/frozen"
)

func TestSamples_KeepEveryField(t *testing.T) {
	frozen.CheckType[manifest](t, "delta-manifest")
}
