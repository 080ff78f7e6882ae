package backoff

import (
	"math"
	"testing"
	"time"
)

func TestExponential_DoublesUpToMax(t *testing.T) {
	e := Exponential{Initial: time.Second, Max: 5 * time.Second}
	for failures, want := range map[int]time.Duration{
		0: time.Second, 1: time.Second, 2: 2 * time.Second, 3: 4 * time.Second,
		4: 5 * time.Second, math.MaxInt: 5 * time.Second,
	} {
		if got := e.Delay(failures); got != want {
			t.Errorf("Delay(%d) = %v, want %v", failures, got, want)
		}
	}
}
