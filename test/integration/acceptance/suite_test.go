//go:build integration

package acceptance

import "testing"

// suite lists the tests that ADR-0033 names, and other tests that are equally fast.
var suite = []struct {
	name string
	run  func(t *testing.T)
}{
	{"TestRetainedConfigurationRecovery", TestRetainedConfigurationRecovery},
	{"TestRetainedConfigurationSuddenFailover", TestRetainedConfigurationSuddenFailover},
	{"TestRetainedConfigurationFreshness", TestRetainedConfigurationFreshness},
	{"TestRetainedConfigurationTampering", TestRetainedConfigurationTampering},
	{"TestRetainedConfigurationChecksCurrentHAProxy", TestRetainedConfigurationChecksCurrentHAProxy},
	{"TestRetainedConfigurationAfterRecentDeployment", TestRetainedConfigurationAfterRecentDeployment},
	{"TestLeaderChangeReloadsNothing", TestLeaderChangeReloadsNothing},
	{"TestProxyRollout_FailsNoRequest", TestProxyRollout_FailsNoRequest},
	{"TestLeaseDeletion_EpochsNeverRepeatOrDecrease", TestLeaseDeletion_EpochsNeverRepeatOrDecrease},
}

// TestAllAcceptanceParallel runs the suite in parallel on one cluster. All other tests have the level Nightly.
func TestAllAcceptanceParallel(t *testing.T) {
	for _, tc := range suite {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			tc.run(t)
		})
	}
}
