//go:build integration

package outages

import (
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The scenarios that need real kubelets run before and after those of the outage suite.
var (
	releaseScenarios = []namedScenario{
		{"Installation", installation, fleetReady, effort.Quick},
		{"HelmUpgrade", helmUpgrade, fleetReady, effort.Quick},
		{"HelmLockout", helmLockout, templateRejected, effort.Nightly},
		{"HelmKeepsPin", helmKeepsPin, fleetPinned, effort.Nightly},
		{"HelmGatewayAPI", helmGatewayAPI, fleetReady, effort.Nightly},
		{"RollingRestart", rollingRestart, fleetReady, effort.Nightly},
		{"WrongImageTag", wrongImageTag, fleetReady, effort.Quick},
		{"DaemonSetWithHostPort", daemonSetWithHostPort, fleetReady, effort.Nightly},
		{"HostNetworkRollout", hostNetworkRollout, fleetReady, effort.Nightly},
	}
	nodeScenarios = []namedScenario{
		// A node is drained, or the leader's node is lost while the template is broken. The other proxy keeps serving, and
		// replacements start. This also describes NodeLostWithBrokenTemplate.
		{"NodeDrained", nodeDrained, fleetReady, effort.Nightly},
		// A proxy's node reboots while no controller of either kind runs, and an Ingress is deleted. That proxy serves nothing
		// until a controller returns. The other one keeps serving.
		{"NodeRebooted", nodeRebooted, fleetReady, effort.Nightly},
		{"NodeLostWithBrokenTemplate", nodeLost, templateRejected, effort.Nightly},
		{"NodeLostWhileRenderBlocked", nodeLostWhileRenderBlocked, fleetReady, effort.Nightly},
	}
)

// This test comes before TestEndToEnd_KeepsServing, which leaves its release installed.
func TestEndToEnd_HelmUpgradesAndRollsBack(t *testing.T) {
	requireMode(t, "e2e")
	effort.Require(t, effort.Nightly)
	t.Run("Helm3Lifecycle", func(t *testing.T) { helmClient(*helm3).testLifecycle(t, "Helm3Lifecycle") })
	t.Run("Helm4Lifecycle", func(t *testing.T) { builtHelm().testLifecycle(t, "Helm4Lifecycle") })
}

func TestEndToEnd_UpgradesFromPreviousRelease(t *testing.T) {
	requireMode(t, "e2e-upgrade")
	builtHelm().installForTest(t, *oldChart)
	newSuite(t).run(t, "PreviousRelease", upgradeFromPreviousRelease)
}

func TestEndToEnd_KeepsServing(t *testing.T) {
	requireMode(t, "e2e")
	t.Cleanup(func() {
		if t.Failed() {
			logCluster(t)
		}
	})
	installChart(t)
	newSuite(t).runScenarios(t, slices.Concat(releaseScenarios, scenarios, nodeScenarios))
}
