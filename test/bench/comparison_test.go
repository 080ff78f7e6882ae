package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestComparison_PrintsRatioOnlyIfPeerWasMeasured(t *testing.T) {
	c := newComparison(300)
	c.set(endpointLatency, holdfast, 20.44)
	c.set(endpointLatency, traefik, 5000)
	c.set(renewalLatency, holdfast, 500)
	c.set(renewalLatency, traefik, 2000)
	c.set(hostReloads, holdfast, 0)
	c.set(idleCPU, holdfast, 0)
	c.set(churnCPU, holdfast, 5)
	var got strings.Builder
	c.print(&got)
	const want = `
| 300 applications | Holdfast | Traefik | Ratio |
|---|--:|--:|--:|
| Endpoint change served, ms | 20.4 | 5000 | 1/245 |
| Certificate renewal, ms | 500 | 2000 | 1/4 |
| Reloads for these new hosts | 0 | | |
| CPU when idle, % of a core | 0 | | |
| CPU under churn, % of a core | 5 | | |
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("table (-want +got):\n%s", diff)
	}
}

func TestComparison_PrintsProcessesAndDetailsBelowTheSummary(t *testing.T) {
	c := newComparison(300)
	c.set(quantity{Title: "Routes: added"}, holdfast, 50)
	c.set(idleMemory.of(partController), holdfast, 3)
	c.set(idleMemory.of(partAgent), holdfast, 1)
	c.set(partMemory.of(partController), holdfast, 5)
	c.set(idleMemory, holdfast, 4)
	var got strings.Builder
	c.print(&got)
	const want = `
| 300 applications | Holdfast | Ratio |
|---|--:|--:|
| Memory when idle, MiB | 4 | |

| Process | Memory when idle, MiB | Peak memory, MiB |
|---|--:|--:|
| controller | 3 | 5 |
| recovery controller | | |
| agent | 1 | |
| HAProxy | | |
| authentication helper | | |
| API server | | |
| both issuers | | |

| Details | Holdfast | Ratio |
|---|--:|--:|
| Routes: added | 50 | |
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("tables (-want +got):\n%s", diff)
	}
}
