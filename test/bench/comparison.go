package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

// quantity is one row of the comparison with other products.
type quantity struct {
	Title string `json:"title"`
	// Peer is the product by whose value Holdfast's is divided. If it is empty, the row has no ratio.
	Peer string `json:"peer,omitempty"`
}

// of returns the row for one part of Holdfast. The summary omits all rows whose title has a colon.
func (q quantity) of(part string) quantity { return quantity{Title: q.Title + ": " + part} }

var (
	endpointLatency              = quantity{Title: "Endpoint change served, ms", Peer: traefik}
	endpointLatencyDuringRenewal = quantity{Title: "Endpoint change during a renewal, ms", Peer: traefik}
	hostLatency                  = quantity{Title: "New TLS host for a known backend, ms", Peer: traefik}
	hostReloads                  = quantity{Title: "Reloads for these new hosts"}
	renewalLatency               = quantity{Title: "Certificate renewal, ms", Peer: traefik}
	applicationLatency           = quantity{Title: "New application, ms", Peer: traefik}
	idleCPU                      = quantity{Title: "CPU when idle, % of a core"}
	isolatedCPU                  = quantity{Title: "CPU per isolated change, ms"}
	churnCPU                     = quantity{Title: "CPU under churn, % of a core", Peer: traefik}
	etcdWrites                   = quantity{Title: "etcd writes under churn, MB a minute"}
	proxyMemory                  = quantity{Title: "Peak memory of the proxy pod, MiB"}
	totalMemory                  = quantity{Title: "Peak memory of all processes, MiB", Peer: traefik}
	partMemory                   = quantity{Title: "Peak memory, MiB"}
	idleMemory                   = quantity{Title: "Memory when idle, MiB", Peer: traefik}
	idlePrivateMemory            = quantity{Title: "Private memory when idle, MiB", Peer: traefik}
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
	printRow(w, slices.Concat([]string{heading}, products, []string{"Ratio"})...)
	fmt.Fprintf(w, "|---|%s--:|\n", strings.Repeat("--:|", len(products)))
	for _, row := range rows {
		cells := []string{row.Title}
		for _, product := range products {
			cells = append(cells, formatCell(row.Values, product))
		}
		printRow(w, append(cells, row.ratio())...)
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
