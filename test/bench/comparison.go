package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

// quantity is one row of the comparison with other products, together with Holdfast's target.
type quantity struct {
	Title string `json:"title"`
	// Bound is the highest value that meets the target, or nil if there is no target. If Peer is set, it is a ratio
	// to the value of that product.
	Bound *float64 `json:"bound,omitempty"`
	Peer  string   `json:"peer,omitempty"`
	// Origin explains a bound that comes from another run.
	Origin string `json:"origin,omitempty"`
}

func atMost(title string, bound float64, peer string) quantity {
	return quantity{Title: title, Bound: &bound, Peer: peer}
}

// belowEarlier returns a quantity whose target is a share of the figure that was recorded for commit d3896e3c.
func belowEarlier(title string, share, recorded float64) quantity {
	q := atMost(title, share*recorded, "")
	q.Origin = fmt.Sprintf(" (%s of %s, from another run)", formatRatio(share), formatFigure(recorded))
	return q
}

// of returns the row for one part of Holdfast. The summary omits all rows whose title has a colon.
func (q quantity) of(part string) quantity { return quantity{Title: q.Title + ": " + part} }

var (
	endpointLatency              = atMost("Endpoint change served, ms", 1.0/200, traefik)
	endpointLatencyDuringRenewal = atMost("Endpoint change during a renewal, ms", 1.0/200, traefik)
	hostLatency                  = atMost("New TLS host for a known backend, ms", 1.0/30, traefik)
	hostReloads                  = atMost("Reloads for these new hosts", 0, "")
	renewalLatency               = atMost("Certificate renewal, ms", 1.0/30, traefik)
	applicationLatency           = atMost("New application, ms", 1.0/30, traefik)
	idleCPU                      = belowEarlier("CPU when idle, % of a core", 1.0/3, 5.85)
	isolatedCPU                  = belowEarlier("CPU per isolated change, ms", 1.0/10, 9000)
	churnCPU                     = atMost("CPU under churn, % of a core", 1.0/20, traefik)
	etcdWrites                   = atMost("etcd writes under churn, MB a minute", 3, "")
	peakMemory                   = atMost("Peak memory of the controller, MiB", 0.8, traefik)
	proxyMemory                  = quantity{Title: "Peak memory of the proxy pod, MiB", Peer: traefik}
	totalMemory                  = quantity{Title: "Peak memory of all processes, MiB", Peer: traefik}
	partMemory                   = quantity{Title: "Peak memory, MiB"}
	idleMemory                   = quantity{Title: "Memory when idle, MiB", Peer: traefik}
)

// comparison holds the results of all products for one number of applications.
type comparison struct {
	Size int `json:"applications"`
	// Products and Rows are in the order of their first result.
	Products []string        `json:"products"`
	Rows     []comparisonRow `json:"rows"`
}

type comparisonRow struct {
	quantity
	// Values is keyed by product.
	Values map[string]float64 `json:"values"`
}

func newComparison(size int) *comparison { return &comparison{Size: size} }

// values returns the value of each product, or nil if the quantity was not measured.
func (c *comparison) values(q quantity) map[string]float64 {
	for _, row := range c.Rows {
		if row.Title == q.Title {
			return row.Values
		}
	}
	return nil
}

func (c *comparison) set(q quantity, product string, value float64) {
	if c.values(q) == nil {
		c.Rows = append(c.Rows, comparisonRow{q, map[string]float64{}})
	}
	if !slices.Contains(c.Products, product) {
		c.Products = append(c.Products, product)
	}
	c.values(q)[product] = value
}

// print writes Markdown tables: the summary, the rows for single processes, and other details.
func (c *comparison) print(w io.Writer) {
	var summary, details []comparisonRow
	var byPart []quantity
	for _, row := range c.Rows {
		title, detail, isDetail := strings.Cut(row.Title, ": ")
		switch {
		case !isDetail:
			summary = append(summary, row)
		case !slices.Contains(parts, detail):
			details = append(details, row)
		case detail == parts[0]:
			byPart = append(byPart, quantity{Title: title})
		}
	}
	printRows(w, fmt.Sprintf("%d applications", c.Size), c.Products, summary)
	if len(byPart) > 0 {
		c.printParts(w, byPart)
	}
	if len(details) > 0 {
		printRows(w, "Details", c.Products, details)
	}
}

// printParts writes a table with a row for each part of Holdfast, and a column for each quantity.
func (c *comparison) printParts(w io.Writer, quantities []quantity) {
	header := []string{"Process"}
	for _, q := range quantities {
		header = append(header, q.Title)
	}
	fmt.Fprintln(w)
	printRow(w, header...)
	fmt.Fprintln(w, "|---|"+strings.Repeat("--:|", len(quantities)))
	for _, part := range parts {
		cells := []string{part}
		for _, q := range quantities {
			cells = append(cells, formatCell(c.values(q.of(part)), holdfast))
		}
		printRow(w, cells...)
	}
}

// formatCell returns the product's value, or "" if it was not measured.
func formatCell(values map[string]float64, product string) string {
	value, measured := values[product]
	if !measured {
		return ""
	}
	return formatFigure(value)
}

// printRows writes a table with a column for each product.
func printRows(w io.Writer, heading string, products []string, rows []comparisonRow) {
	fmt.Fprintln(w)
	printRow(w, slices.Concat([]string{heading}, products, []string{"Ratio", "Target", "Met"})...)
	fmt.Fprintf(w, "|---|%s--:|---|---|\n", strings.Repeat("--:|", len(products)))
	for _, row := range rows {
		cells := []string{row.Title}
		for _, product := range products {
			cells = append(cells, formatCell(row.Values, product))
		}
		printRow(w, append(cells, row.ratio(), row.target(), row.verdict())...)
	}
}

func printRow(w io.Writer, cells ...string) {
	fmt.Fprintln(w, strings.ReplaceAll("| "+strings.Join(cells, " | ")+" |", "  ", " "))
}

// formatFigure omits the decimal places beyond three significant digits.
func formatFigure(v float64) string {
	if v >= 100 {
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(math.Round(v*100)/100, 'g', 3, 64)
}

// formatRatio writes a small ratio as a fraction, such as 1/50.
func formatRatio(v float64) string {
	if v > 0 && v <= 0.5 {
		return "1/" + formatFigure(1/v)
	}
	return formatFigure(v)
}

func (r comparisonRow) ratio() string {
	value, measured := r.Values[holdfast]
	if !measured || r.Values[r.Peer] == 0 {
		return ""
	}
	return formatRatio(value / r.Values[r.Peer])
}

func (q quantity) target() string {
	switch {
	case q.Bound == nil:
		return ""
	case q.Peer == "":
		return "≤ " + formatFigure(*q.Bound) + q.Origin
	default:
		return fmt.Sprintf("≤ %s × %s", formatRatio(*q.Bound), q.Peer)
	}
}

// verdict says whether Holdfast meets the target.
func (r comparisonRow) verdict() string {
	value, measured := r.Values[holdfast]
	base := 1.0
	hasBase := true
	if r.Peer != "" {
		base, hasBase = r.Values[r.Peer]
	}
	switch {
	case r.Bound == nil:
		return ""
	case !measured || !hasBase:
		return "unknown"
	case value <= *r.Bound*base:
		return "yes"
	default:
		return "no"
	}
}
