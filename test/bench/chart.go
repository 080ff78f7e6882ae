package main

import (
	"bytes"
	"fmt"
	"html"
	"strings"
)

// The layout of the chart, in pixels.
const (
	chartWidth     = 800
	chartHeader    = 64
	chartRowHeight = 46
	barLeft        = 270
	barLength      = 400
	barHeight      = 14
)

// The colors are legible on both white and black, because an image cannot know the theme of the page around it.
const textColor = "#747d88"

var chartSeries = []struct{ product, color string }{{holdfast, "#2f81f7"}, {traefik, "#c9822b"}}

// drawChart returns an SVG image with a pair of bars for each main quantity. Each pair has its own linear scale.
func drawChart(c *comparison) ([]byte, error) {
	quantities := []quantity{
		endpointLatency, endpointLatencyDuringRenewal, hostLatency, renewalLatency, applicationLatency, churnCPU, idleCPU, peakMemory, proxyMemory, totalMemory,
	}
	var svg bytes.Buffer
	text := func(x, y int, attributes, content string) {
		fmt.Fprintf(&svg, "<text x='%d' y='%d' %s>%s</text>\n", x, y, attributes, html.EscapeString(content))
	}
	bar := func(x, y, length int, color string) {
		fmt.Fprintf(&svg, "<rect x='%d' y='%d' width='%d' height='%d' rx='1' fill='%s'/>\n", x, y, length, barHeight, color)
	}
	fmt.Fprintf(&svg, "<svg xmlns='http://www.w3.org/2000/svg' width='%[1]d' height='%[2]d' viewBox='0 0 %[1]d %[2]d' "+
		"font-family='Helvetica, Arial, sans-serif' font-size='14' fill='%[3]s'>\n", chartWidth, chartHeader+len(quantities)*chartRowHeight, textColor)
	text(8, 22, "font-size='17' font-weight='bold'", fmt.Sprintf("%d applications with TLS", c.Size))
	text(8, 42, "font-size='13'", "Shorter is better. Each pair of bars has its own scale.")
	for at, series := range chartSeries {
		x := barLeft + barLength - 170 + 100*at
		bar(x, 10, barHeight, series.color)
		text(x+20, 22, "", series.product)
	}
	for row, q := range quantities {
		values := c.values(q)
		if len(values) < len(chartSeries) {
			return nil, fmt.Errorf("%q was not measured for both products", q.Title)
		}
		title, unit, _ := strings.Cut(q.Title, ", ")
		top := chartHeader + row*chartRowHeight
		text(barLeft-12, top+20, "text-anchor='end'", title)
		for at, series := range chartSeries {
			value := values[series.product]
			length := 0
			if value > 0 {
				length = max(1, int(barLength*value/max(values[holdfast], values[traefik])))
			}
			y := top + at*(barHeight+2)
			bar(barLeft, y, length, series.color)
			text(barLeft+length+6, y+12, "font-size='13'", formatFigure(value)+" "+unit)
		}
	}
	svg.WriteString("</svg>\n")
	return svg.Bytes(), nil
}
