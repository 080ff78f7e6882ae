package main

import (
	"bytes"
	"fmt"
	"html"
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

// canvas is an SVG image that is being drawn.
type canvas struct{ bytes.Buffer }

func newCanvas(height int) *canvas {
	c := &canvas{}
	fmt.Fprintf(c, "<svg xmlns='http://www.w3.org/2000/svg' width='%[1]d' height='%[2]d' viewBox='0 0 %[1]d %[2]d' "+
		"font-family='Helvetica, Arial, sans-serif' font-size='14' fill='%[3]s'>\n", chartWidth, height, textColor)
	return c
}

func (c *canvas) text(x, y int, attributes, content string) {
	fmt.Fprintf(c, "<text x='%d' y='%d' %s>%s</text>\n", x, y, attributes, html.EscapeString(content))
}

func (c *canvas) bar(x, y, length int, color string) {
	fmt.Fprintf(c, "<rect x='%d' y='%d' width='%d' height='%d' rx='1' fill='%s'/>\n", x, y, length, barHeight, color)
}

func (c *canvas) finish() []byte {
	c.WriteString("</svg>\n")
	return c.Bytes()
}

// chartRows are the quantities in the chart. Each compares all of Holdfast's processes with Traefik's single one.
var chartRows = []struct {
	quantity
	label, unit string
}{
	{endpointLatency, "Time to serve an endpoint change", "ms"},
	{applicationLatency, "Time to serve a new application", "ms"},
	{churnCPU, "CPU while endpoints change", "% of a core"},
	{idleMemory, "Total memory when idle", "MiB"},
	{totalMemory, "Total memory at its peak", "MiB"},
}

// drawChart returns an SVG image with a pair of bars for each of chartRows. Each pair has its own linear scale.
func drawChart(c *comparison) ([]byte, error) {
	svg := newCanvas(chartHeader + len(chartRows)*chartRowHeight)
	svg.text(8, 22, "font-size='17' font-weight='bold'", fmt.Sprintf("%d applications with TLS", c.Size))
	svg.text(8, 42, "font-size='13'", "Shorter is better. Each pair of bars has its own scale.")
	for at, series := range chartSeries {
		x := barLeft + barLength - 170 + 100*at
		svg.bar(x, 10, barHeight, series.color)
		svg.text(x+20, 22, "", series.product)
	}

	for row, q := range chartRows {
		values := c.values(q.quantity)
		if len(values) < len(chartSeries) {
			return nil, fmt.Errorf("%q was not measured for both products", q.Title)
		}

		top := chartHeader + row*chartRowHeight
		svg.text(barLeft-12, top+20, "text-anchor='end'", q.label)
		for at, series := range chartSeries {
			value := values[series.product]
			length := 0
			if value > 0 {
				length = max(1, int(barLength*value/max(values[holdfast], values[traefik])))
			}
			y := top + at*(barHeight+2)
			svg.bar(barLeft, y, length, series.color)
			svg.text(barLeft+length+6, y+12, "font-size='13'", formatFigure(value)+" "+q.unit)
		}
	}
	return svg.finish(), nil
}
