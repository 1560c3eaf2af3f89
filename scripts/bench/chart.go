package main

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

const (
	chartWidth, chartTop, barPitch = 840, 56, 18
	// A ratio of 1 is at chartMiddle, and each doubling adds chartOctave. Bars end at ratios of 1/chartLimit and chartLimit.
	chartMiddle, chartOctave, chartLimit = 630, 50, 8
)

// chartStyle gives the chart a background of its own, because a page's theme can differ from that of the system.
const chartStyle = `<style>
svg { --paper: #ffffff; --ink: #1f2328; --grid: #d8dee4; --ahead: #0969da; --behind: #bc4c00; font: 12px system-ui, sans-serif }
@media (prefers-color-scheme: dark) { svg { --paper: #0d1117; --ink: #e6edf3; --grid: #30363d; --ahead: #58a6ff; --behind: #f0883e } }
rect { fill: var(--paper) }
text { fill: var(--ink); text-anchor: end }
path { stroke: var(--ink) }
.centered { text-anchor: middle }
.grid { stroke: var(--grid) }
.ahead { stroke: var(--ahead); stroke-width: 11 }
.behind { stroke: var(--behind); stroke-width: 11 }
</style>
`

// chart returns an SVG image with a bar for the median ratio of each row, and a line from its lowest to its highest ratio.
func chart(title string, rows []verdict) string {
	x := func(ratio float64) float64 {
		return chartMiddle + chartOctave*math.Log2(min(max(ratio, 1.0/chartLimit), chartLimit))
	}
	var b strings.Builder
	height := chartTop + barPitch*len(rows) + 4
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img"><title>%[3]s</title>`+"\n"+
		`%[4]s<rect width="100%%" height="100%%" rx="6"/><text class="centered" x="50%%" y="20">%[3]s</text>`+"\n", chartWidth, height, html.EscapeString(title), chartStyle)
	for tick := 1.0 / chartLimit; tick <= chartLimit; tick *= 2 {
		fmt.Fprintf(&b, `<text class="centered" x="%.0[1]f" y="%[2]d">%[3]g</text><path class="grid" d="M%.0[1]f %[4]dV%[5]d"/>`+"\n", x(tick), chartTop-14, tick, chartTop-8, height-10)
	}
	for i, v := range rows {
		y, r, class := chartTop+barPitch*i, v.ratios(), "ahead"
		if median(r) < 1 {
			class = "behind"
		}
		fmt.Fprintf(&b, `<text x="%.0f" y="%d">%s</text><text x="%d" y="%[2]d">%.2[5]f</text>`, x(0)-12, y+4, html.EscapeString(v.label), chartWidth-14, median(r))
		fmt.Fprintf(&b, `<path class="%s" d="M%d %dH%.1f"/><path d="M%.1f %[3]dH%.1[6]f"/>`+"\n", class, chartMiddle, y, x(median(r)), x(slices.Min(r)), x(slices.Max(r)))
	}
	return b.String() + "</svg>\n"
}
