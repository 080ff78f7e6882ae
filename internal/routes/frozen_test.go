package routes

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/frozen"
)

func TestSamples_KeepEveryField(t *testing.T) {
	frozen.CheckType[storedHeader](t, "outcomes-header")
}
