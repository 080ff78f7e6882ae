package owncluster

import (
	"fmt"
	"strconv"
	"strings"
)

// Samples returns the lines of the named metrics, from a text in the Prometheus format.
func Samples(text string, names ...string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		for _, name := range names {
			if strings.HasPrefix(line, name+"{") || strings.HasPrefix(line, name+" ") {
				kept.WriteString(line)
			}
		}
	}
	return kept.String()
}

// AddMetrics adds the value of each metric in the text, summed over its labels, to sums.
func AddMetrics(sums map[string]float64, text string) error {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] == "#" {
			continue
		}

		name, _, _ := strings.Cut(fields[0], "{")
		value, err := strconv.ParseFloat(fields[len(fields)-1], 64)
		if err != nil {
			return fmt.Errorf("reading metric %s: %w", name, err)
		}
		sums[name] += value
	}
	return nil
}

// SumMetric adds up all series of one metric. It returns an error if there is none.
func SumMetric(text, name string) (float64, error) {
	sums := map[string]float64{}
	if err := AddMetrics(sums, Samples(text, name)); err != nil {
		return 0, err
	}

	sum, found := sums[name]
	if !found {
		return 0, fmt.Errorf("metric %s is missing", name)
	}
	return sum, nil
}
