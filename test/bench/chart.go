package main

import (
	"bytes"
	"fmt"
	"html"
)

// The layout of the chart, in pixels.
const (
	chartWidth = 800
	barHeight  = 14
)

// textColor is legible on both white and black, because an image cannot know the theme of the page around it.
const textColor = "#747d88"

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
