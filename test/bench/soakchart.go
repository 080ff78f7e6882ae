package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// The layout of one panel of the soak's chart, in pixels.
const (
	panelHeight = 200
	plotTop     = 36
	plotLeft    = 50
	plotWidth   = 560
	plotHeight  = 136
)

var subjectColors = map[string]string{
	subjectLeader: "#2f81f7", partController: "#2f81f7", subjectStandby: "#39b5c4", partRecovery: "#a371f7",
	partServer: "#c9822b", subjectStandbyServer: "#b5b02e", partIssuers: textColor, subjectIssuer: textColor,
	partAgent: "#2da44e", partHAProxy: "#e5534b", partAuth: "#db61a2",
	subjectFleet: "#2f81f7", subjectChangeLog: "#c9822b", subjectCluster: "#2f81f7",
}

// drawSoakChart returns an SVG image with a panel for each gauge, and a line for each series.
func drawSoakChart(r *soakResults) []byte {
	gauges := append(slices.Clone(levelGauges), limitGauge)
	svg := newCanvas(len(gauges) * panelHeight)
	for row, g := range gauges {
		svg.text(8, row*panelHeight+20, "font-weight='bold'", g.title)
		drawPanel(svg, row*panelHeight+plotTop, r.seriesOf(g), max(1, r.minutes))
	}
	return svg.finish()
}

func drawPanel(svg *canvas, top int, all []*series, minutes float64) {
	highest := 10.0
	var subjects []string
	for _, s := range all {
		highest = max(highest, 10*math.Ceil(slices.Max(s.values)/10))
		subjects = append(subjects, s.Subject)
	}
	x := func(minute float64) int { return plotLeft + int(plotWidth*minute/minutes) }
	y := func(value float64) int { return top + plotHeight - int(plotHeight*value/highest) }

	for _, value := range []float64{0, highest / 2, highest} {
		fmt.Fprintf(svg, "<path d='M%d %dh%d' stroke='%s' opacity='0.3'/>\n", plotLeft, y(value), plotWidth, textColor)
		svg.text(plotLeft-6, y(value)+4, "font-size='12' text-anchor='end'", formatFigure(value))
	}
	for minute := 0.0; minute <= minutes; minute += max(1, math.Floor(minutes/6)) {
		svg.text(x(minute), y(0)+16, "font-size='12' text-anchor='middle'", formatFigure(minute)+" min")
	}
	for _, s := range all {
		points := make([]string, len(s.values))
		for i, value := range s.values {
			points[i] = fmt.Sprintf("%d,%d", x(s.minutes[i]), y(value))
		}
		fmt.Fprintf(svg, "<polyline points='%s' fill='none' stroke='%s' stroke-width='1.5'/>\n", strings.Join(points, " "), subjectColors[s.Subject])
	}
	for row, subject := range slices.Compact(subjects) {
		legendTop := top + row*(barHeight+2)
		svg.bar(plotLeft+plotWidth+24, legendTop, barHeight, subjectColors[subject])
		svg.text(plotLeft+plotWidth+44, legendTop+12, "font-size='12'", subject)
	}
}
