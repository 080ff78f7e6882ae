package status

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// kubectl wait ignores a condition whose observedGeneration is out of date.
func TestUsageReporter_ReportsNewGenerationOfSameOutput(t *testing.T) {
	r := &UsageReporter{changed: wakeup.New()}
	output := &build.BuiltOutput{}
	r.Set(output, 1)
	<-r.changed
	r.Set(output, 1)
	if len(r.changed) != 0 {
		t.Error("an unchanged generation caused a report")
	}
	r.Set(output, 2)
	if len(r.changed) == 0 {
		t.Error("a new generation caused no report")
	}
}
