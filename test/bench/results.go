package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	requestsFile = "requests.json"
	peersFile    = "peers.json"
	scaleFile    = "scale.json"

	performancePage = "docs/design/performance.md"
	capacityPage    = "docs/tasks/capacity.md"
	soakChartFile   = "docs/images/soak.svg"
)

// requestResults is the content of requestsFile.
type requestResults struct {
	Conditions string      `json:"conditions"`
	Products   *comparison `json:"products"`
	Features   *comparison `json:"features"`
}

// peerResults is the content of peersFile.
type peerResults struct {
	Conditions string `json:"conditions"`
	// Comparisons are sorted by size.
	Comparisons []*comparison `json:"comparisons"`
}

// scaleResults is the content of scaleFile.
type scaleResults struct {
	Conditions string     `json:"conditions"`
	Rows       []scaleRow `json:"rows"`
}

// scaleRow is one measurement of the scale benchmark. The leader's CPU usage and memory are means over the fleets,
// and include the recovery controller.
type scaleRow struct {
	Changes          string  `json:"changes"`
	ChangesPerSecond float64 `json:"changesPerSecond"`
	Fleets           int     `json:"fleets"`
	Proxies          int     `json:"proxiesPerFleet"`
	Applications     int     `json:"applicationsInCluster"`
	Renders          float64 `json:"rendersOfFirstFleet"`
	LeaderCPU        float64 `json:"leaderCPUPercent"`
	LeaderMiB        float64 `json:"leaderMiB"`
	ServerCPU        float64 `json:"apiServerCPUPercent"`
	ServerMiB        float64 `json:"apiServerMiB"`
	EtcdMegabytes    float64 `json:"etcdMegabytesPerMinute"`
}

var scaleColumns = []string{
	"Changes", "Changes a second", "Fleets × proxies", "Applications in the cluster", "Renders of one fleet",
	"Controllers CPU, %", "Controllers memory, MiB", "API server CPU, %", "API server memory, MiB", "etcd writes, MB a minute",
}

func (r scaleRow) cells() []string {
	return []string{
		r.Changes, formatFigure(r.ChangesPerSecond), fmt.Sprintf("%d × %d", r.Fleets, r.Proxies), strconv.Itoa(r.Applications), formatFigure(r.Renders),
		formatFigure(r.LeaderCPU), formatFigure(r.LeaderMiB), formatFigure(r.ServerCPU), formatFigure(r.ServerMiB), formatFigure(r.EtcdMegabytes),
	}
}

func (r *scaleResults) print(w io.Writer) {
	fmt.Fprintf(w, "Measured with %s\n\n", r.Conditions)
	printRow(w, scaleColumns...)
	fmt.Fprintln(w, "|---|"+strings.Repeat("--:|", len(scaleColumns)-1))
	for _, row := range r.Rows {
		printRow(w, row.cells()...)
	}
}

func saveResults(dir, name string, results any) error {
	encoded, err := json.MarshalIndent(results, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding %s: %w", name, err)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name), encoded, 0o600)
}

var errNoResults = errors.New("no results; run the benchmark first")

func readResults(dir, name string) ([]byte, error) {
	encoded, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", errNoResults, err)
	}
	return encoded, err
}

func loadResults(dir, name string, results any) error {
	encoded, err := readResults(dir, name)
	if err != nil {
		return err
	}
	return json.Unmarshal(encoded, results)
}

// generateDocs puts the saved results into the documents below the working directory. One benchmark is enough.
func generateDocs(_ context.Context, _ *cluster, s settings, _ *report) error {
	errs := []error{documentRequests(s.results), documentPeers(s.results), documentScale(s.results), documentSoak(s.results)}
	errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, errNoResults) })
	if len(errs) == 0 {
		return fmt.Errorf("%s: %w", s.results, errNoResults)
	}
	return errors.Join(errs...)
}

func documentSoak(dir string) error {
	results, err := loadSoakResults(dir)
	if err != nil {
		return err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "![Memory, goroutines, open files, stored objects and the size of etcd over time](../images/%s)\n\n", filepath.Base(soakChartFile))
	results.print(&text)
	return errors.Join(os.WriteFile(soakChartFile, drawSoakChart(results), 0o600), replaceGenerated(performancePage, generator+": soak", text.String()))
}

func documentRequests(dir string) error {
	var results requestResults
	if err := loadResults(dir, requestsFile, &results); err != nil {
		return err
	}
	var products, features strings.Builder
	results.Products.print(&products)
	results.Features.print(&features)
	return errors.Join(
		replaceGenerated(performancePage, generator+": requests", "Measured with "+results.Conditions+"\n"+products.String()),
		replaceGenerated(performancePage, generator+": features", strings.TrimPrefix(features.String(), "\n")))
}

// headline returns the README's figures. The conditions of the measurement are in performancePage.
func headline(c *comparison) (string, error) {
	figures := []struct {
		quantity
		format string
	}{
		{endpointLatency, "* An endpoint change is served after %.0f ms (Traefik: %.0f ms).\n"},
		{applicationLatency, "* A new application is served after %.0f ms (Traefik: %.0f ms).\n"},
		{churnCPU, "* While endpoints change, Holdfast uses %.0f%% of a core (Traefik: %.0f%%).\n"},
	}

	var text strings.Builder
	fmt.Fprintf(&text, "With %d applications and one proxy:\n\n", c.Size)
	for _, figure := range figures {
		values := c.values(figure.quantity)
		ofHoldfast, hasHoldfast := values[holdfast]
		ofTraefik, hasTraefik := values[traefik]
		if !hasHoldfast || !hasTraefik {
			return "", fmt.Errorf("%q was not measured for both products", figure.Title)
		}
		fmt.Fprintf(&text, figure.format, ofHoldfast, ofTraefik)
	}
	return text.String(), nil
}

func documentPeers(dir string) error {
	var results peerResults
	if err := loadResults(dir, peersFile, &results); err != nil {
		return err
	}
	if len(results.Comparisons) == 0 {
		return fmt.Errorf("%s has no results", peersFile)
	}
	largest := results.Comparisons[len(results.Comparisons)-1]
	figures, err := headline(largest)
	if err != nil {
		return err
	}
	conditions := "Measured with " + results.Conditions + "\n"
	var tables strings.Builder
	for _, c := range slices.Backward(results.Comparisons) {
		c.print(&tables)
	}
	largest.printBreakEven(&tables)

	return errors.Join(
		replaceGenerated("README.md", generator, figures),
		replaceGenerated(performancePage, generator, conditions+tables.String()))
}

func documentScale(dir string) error {
	var results scaleResults
	if err := loadResults(dir, scaleFile, &results); err != nil {
		return err
	}
	var table strings.Builder
	results.print(&table)
	return replaceGenerated(capacityPage, generator, table.String())
}

// generator starts the name of every generated block.
const generator = "make bench-docs"

// replaceGenerated replaces the text between the markers of a document's block.
func replaceGenerated(path, block, text string) error {
	generatedBegin := "<!-- BEGIN " + block + " -->\n"
	generatedEnd := "<!-- END " + block + " -->\n"
	document, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(document), generatedBegin)
	_, after, found := strings.Cut(rest, generatedEnd)
	if !found {
		return fmt.Errorf("%s lacks the markers %q and %q", path, generatedBegin, generatedEnd)
	}
	return os.WriteFile(path, []byte(before+generatedBegin+"\n"+text+"\n"+generatedEnd+after), 0o600)
}
