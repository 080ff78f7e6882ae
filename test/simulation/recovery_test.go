package simulation

import "testing"

func TestRecoveryController_StartsPodExceptInStrictMode(t *testing.T) {
	for _, strict := range []bool{false, true} {
		runConverged(t, strict, (*schedule).runOutageWithoutControllers)
	}
}

func TestRecoveryController_StartsPodAfterCrashDuringChange(t *testing.T) {
	runConverged(t, false, (*schedule).testCrashDuringChange)
}
