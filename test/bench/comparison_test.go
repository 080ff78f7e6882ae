package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestComparison_PrintsMetMissedAndUnknownTargets(t *testing.T) {
	c := newComparison(300)
	c.set(endpointLatency, holdfast, 50)
	c.set(endpointLatency, traefik, 2000)
	c.set(renewalLatency, holdfast, 500)
	c.set(renewalLatency, traefik, 2000)
	c.set(hostReloads, holdfast, 0)
	c.set(idleCPU, holdfast, 0)
	var got strings.Builder
	c.print(&got)
	const want = `
| 300 applications | Holdfast | Traefik | Target | Met |
|---|--:|--:|---|---|
| Endpoint change served, ms | 50 | 2000 | ≤ 0.05 × Traefik | yes |
| Certificate renewal, ms | 500 | 2000 | ≤ 0.2 × Traefik | no |
| Reloads for these new hosts | 0 | | ≤ 0 | yes |
| CPU when idle, % of a core | 0 | | ≤ 2 × Traefik | unknown |
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("table (-want +got):\n%s", diff)
	}
}
