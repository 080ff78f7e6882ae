//go:build integration

package outages

import (
	"slices"
	"testing"
)

// The scenarios that need real kubelets run before and after those of the outage suite.
var (
	releaseScenarios = []namedScenario{
		{"Installation", installation},
		{"HelmUpgrade", helmUpgrade},
		{"RollingRestart", rollingRestart},
		{"WrongImageTag", wrongImageTag},
		{"DaemonSetWithHostPort", daemonSetWithHostPort},
		{"HostNetworkRollout", hostNetworkRollout},
	}
	nodeScenarios = []namedScenario{
		{"NodeDrained", nodeDrained},
		{"NodeLostWithBrokenTemplate", nodeLost},
		{"NodeLostWhileRenderBlocked", nodeLostWhileRenderBlocked},
	}
)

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
		s.run(t, sc.name, sc.play)
	}
}
