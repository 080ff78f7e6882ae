//go:build integration

package outages

import (
	"slices"
	"testing"
)

// The scenarios that need real kubelets run before and after those of the outage suite.
var (
	releaseScenarios = []namedScenario{
		{"Installation", installation, fleetReady},
		{"HelmUpgrade", helmUpgrade, fleetReady},
		{"HelmLockout", helmLockout, templateRejected},
		{"HelmKeepsPin", helmKeepsPin, fleetPinned},
		{"HelmGatewayAPI", helmGatewayAPI, fleetReady},
		{"RollingRestart", rollingRestart, fleetReady},
		{"WrongImageTag", wrongImageTag, fleetReady},
		{"DaemonSetWithHostPort", daemonSetWithHostPort, fleetReady},
		{"HostNetworkRollout", hostNetworkRollout, fleetReady},
	}
	nodeScenarios = []namedScenario{
		// A node is drained, or the leader's node is lost while the template is broken. The other proxy keeps serving, and
		// replacements start. This also describes NodeLostWithBrokenTemplate.
		{"NodeDrained", nodeDrained, fleetReady},
		// A proxy's node reboots while no controller of either kind runs, and an Ingress is deleted. That proxy serves nothing
		// until a controller returns. The other one keeps serving.
		{"NodeRebooted", nodeRebooted, fleetReady},
		{"NodeLostWithBrokenTemplate", nodeLost, templateRejected},
		{"NodeLostWhileRenderBlocked", nodeLostWhileRenderBlocked, fleetReady},
	}
)

// This test comes first, because the next one leaves its release installed.
func TestEndToEnd_HelmUpgradesAndRollsBack(t *testing.T) {
	if *chart == "" || *kubeContext == "" {
		t.Skip("run make e2e")
	}
	t.Run("Helm3Lifecycle", func(t *testing.T) { helmClient(*helm3).testLifecycle(t, "Helm3Lifecycle") })
	t.Run("Helm4Lifecycle", func(t *testing.T) { builtHelm().testLifecycle(t, "Helm4Lifecycle") })
	t.Run("PreviousRelease", func(t *testing.T) {
		if *oldChart == "" {
			t.Skip("run make e2e-upgrade")
		}
		builtHelm().installForTest(t, *oldChart)
		newSuite(t).run(t, "PreviousRelease", upgradeFromPreviousRelease)
	})
}

func TestEndToEnd_KeepsServing(t *testing.T) {
	if *chart == "" || *kubeContext == "" {
		t.Skip("run make e2e")
	}
	t.Cleanup(func() {
		if t.Failed() {
			logCluster(t)
		}
	})
	installChart(t)
	s := newSuite(t)
	for _, sc := range slices.Concat(releaseScenarios, scenarios, nodeScenarios) {
		s.run(t, sc.name, sc.playAndCheckVerdict)
	}
}
