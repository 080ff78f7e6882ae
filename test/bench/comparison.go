package main

import (
	"fmt"
	"io"
	"slices"
)

// quantity is one row of the comparison with other products, together with Holdfast's target.
type quantity struct {
	title string
	// bound is the highest value that meets the target. If peer is set, it is a ratio to the value
	// of that product.
	bound float64
	peer  string
}

var (
	endpointLatency              = quantity{"Endpoint change served, ms", 1.0 / 20, traefik}
	endpointLatencyDuringRenewal = quantity{"The same during another host's renewal, ms", 1.0 / 20, traefik}
	hostLatency                  = quantity{"New TLS host for a known backend, ms", 1.0 / 5, traefik}
	hostReloads                  = quantity{"Reloads for these new hosts", 0, ""}
	renewalLatency               = quantity{"Certificate renewal, ms", 1.0 / 5, traefik}
	applicationLatency           = quantity{"New application, ms", 1, traefik}
	idleCPU                      = quantity{"CPU when idle, % of a core", 2, traefik}
	churnCPU                     = quantity{"CPU under churn, % of a core", 1.0 / 6, traefik}
	etcdWrites                   = quantity{"etcd writes under churn, MB a minute", 3, ""}
	etcdWritesLargeFleet         = quantity{"The same with 10 proxies, MB a minute", 3, ""}
	peakMemory                   = quantity{"Peak resident memory of the controller, MiB", 500, ""}
	requestCPU                   = quantity{"CPU per request, µs", 1.5, minimalHAProxy}
	loggedRequestCPU             = quantity{"The same with an access log, µs", 1.5, minimalHAProxy}
	crowdedRequestCPU            = quantity{"The same without a log, beside 3,000 annotated routes, µs", 1.05, withoutAnnotated}
)

// comparison holds the results of all products for one number of applications.
type comparison struct {
	size int
	// rows and products are in the order of their first result.
	rows     []quantity
	products []string
	values   map[cell]float64
}

type cell struct {
	quantity quantity
	product  string
}

func newComparison(size int) *comparison {
	return &comparison{size: size, values: map[cell]float64{}}
}

func (c *comparison) set(q quantity, product string, value float64) {
	if !slices.Contains(c.rows, q) {
		c.rows = append(c.rows, q)
	}
	if !slices.Contains(c.products, product) {
		c.products = append(c.products, product)
	}
	c.values[cell{q, product}] = value
}

// print writes a Markdown table. A value that was not measured is left empty.
func (c *comparison) print(w io.Writer) {
	header := fmt.Sprintf("| %d applications |", c.size)
	rule := "|---|"
	for _, product := range c.products {
		header = header + " " + product + " |"
		rule = rule + "--:|"
	}
	fmt.Fprintf(w, "\n%s Target | Met |\n%s---|---|\n", header, rule)
	for _, q := range c.rows {
		fmt.Fprintf(w, "| %s |", q.title)
		for _, product := range c.products {
			if value, measured := c.values[cell{q, product}]; measured {
				fmt.Fprint(w, " ", formatValue(value))
			}
			fmt.Fprint(w, " |")
		}
		fmt.Fprintf(w, " %s | %s |\n", q.target(), c.verdict(q))
	}
}

func (q quantity) target() string {
	if q.peer == "" {
		return "≤ " + formatValue(q.bound)
	}
	return fmt.Sprintf("≤ %s × %s", formatValue(q.bound), q.peer)
}

// verdict says whether Holdfast meets the target.
func (c *comparison) verdict(q quantity) string {
	value, measured := c.values[cell{q, holdfast}]
	base := 1.0
	hasBase := true
	if q.peer != "" {
		base, hasBase = c.values[cell{q, q.peer}]
	}
	switch {
	case !measured || !hasBase:
		return "unknown"
	case value <= q.bound*base:
		return "yes"
	default:
		return "no"
	}
}
