package main

import (
	"fmt"
	"io"
	"math"
	"strings"
)

// memoryGrowth is the memory, in MiB, from which the need of any number of proxies is extrapolated.
type memoryGrowth struct {
	// proxyPod and traefikPod are needed once for each proxy.
	proxyPod, traefikPod float64
	// shared is the memory of Holdfast's other processes.
	shared float64
	// standby is the memory of a second controller and a second API server, which the benchmark does not run.
	// They are assumed to be as large as the first ones.
	standby float64
}

// memoryGrowth returns false unless q was measured for both products.
func (c *comparison) memoryGrowth(q quantity) (memoryGrowth, bool) {
	totals := c.values(q)
	if totals[holdfast] == 0 || totals[traefik] == 0 {
		return memoryGrowth{}, false
	}

	part := func(name string) float64 { return c.values(q.of(name))[holdfast] }
	proxyPod := part(partAgent) + part(partHAProxy) + part(partAuth)
	return memoryGrowth{
		proxyPod:   proxyPod,
		traefikPod: totals[traefik],
		shared:     totals[holdfast] - proxyPod,
		standby:    part(partController) + part(partServer),
	}, true
}

// formatBreakEven returns the number of proxies above which their savings exceed the shared memory.
func (g memoryGrowth) formatBreakEven(shared float64) string {
	saving := g.traefikPod - g.proxyPod
	if saving <= 0 {
		return "never"
	}
	return fmt.Sprintf("%.0f", math.Floor(shared/saving))
}

// printBreakEven writes a table that says above how many proxies Holdfast needs less memory than as many Traefik pods.
// It writes nothing if the memory was not measured for both products.
func (c *comparison) printBreakEven(w io.Writer) {
	var rows strings.Builder
	for _, q := range []quantity{idleMemory, idlePrivateMemory} {
		g, measured := c.memoryGrowth(q)
		if !measured {
			continue
		}
		printRow(&rows, q.Title, formatFigure(g.traefikPod), formatFigure(g.proxyPod), formatFigure(g.shared),
			g.formatBreakEven(g.shared), g.formatBreakEven(g.shared+g.standby))
	}
	if rows.Len() == 0 {
		return
	}

	fmt.Fprint(w, "\nAll proxies of a fleet share Holdfast's other processes. Above the break-even number of proxies, Holdfast needs less memory than as many Traefik pods.\n"+
		"That number is extrapolated from one proxy, and assumes that the other processes do not grow.\n"+
		"Private memory is resident memory without the pages of program files, which pods on one node share.\n\n")
	printRow(w, fmt.Sprintf("%d applications", c.Size), "One Traefik pod", "One proxy pod", "Holdfast's other processes",
		"Break-even, proxies", "With a second controller and API server")
	fmt.Fprintln(w, "|---|--:|--:|--:|--:|--:|")
	fmt.Fprint(w, rows.String())
}
