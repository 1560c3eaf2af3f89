package main

import (
	"fmt"
	"html"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/cli/bench"
)

// chart shows figures against the number of clients, in panels of two columns.
type chart struct {
	clients []int
	names   []string // of the four lines of each panel
	panels  []panel
	caption string
}

type panel struct {
	title       string
	logarithmic bool
	lines       [][]float64 // a value for each number of clients
}

func (s series) legend() string {
	name := strings.Replace(s.cluster.name, "sett", "Sett", 1)
	return name + ", " + map[bench.API]string{
		bench.Go: "its Go client", bench.HTTP: "HTTP", bench.SharedEtcd: "its Go client", bench.Etcd: "a connection each",
	}[s.api]
}

func (o options) caption() string {
	return fmt.Sprintf("Three nodes and the load on %d cores, %d keys of %d bytes, closed loop, medians of alternate rounds", runtime.NumCPU(), o.keys, o.valueBytes)
}

const (
	panelWidth, panelHeight = 420, 250
	// The plot of a panel lies at plotLeft and plotTop.
	plotLeft, plotTop, plotWidth, plotHeight = 64, 36, 332, 168
	legendHeight, captionHeight              = 40, 30
)

// chartStyle gives the chart a background of its own, because a page's theme can differ from that of the system.
const chartStyle = `<style>
svg { --paper: #ffffff; --ink: #1f2328; --faint: #59636e; --grid: #d8dee4; --ours: #0969da; --theirs: #bc4c00; font: 13px system-ui, sans-serif }
@media (prefers-color-scheme: dark) { svg { --paper: #0d1117; --ink: #e6edf3; --faint: #9198a1; --grid: #30363d; --ours: #58a6ff; --theirs: #f0883e } }
rect { fill: var(--paper) }
text { fill: var(--faint) }
.title { fill: var(--ink); font-weight: 600 }
.grid { stroke: var(--grid) }
.line0, .line1 { color: var(--ours) }
.line2, .line3 { color: var(--theirs) }
polyline { fill: none; stroke: currentColor; stroke-width: 2 }
circle { fill: currentColor; stroke: currentColor; stroke-width: 1.5 }
.line1 polyline, .line3 polyline { stroke-dasharray: 5 4 }
.line1 circle, .line3 circle { fill: var(--paper) }
</style>
`

func (c chart) save(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(c.svg()), 0o644)
}

func (c chart) svg() string {
	var d drawing
	width, height := 2*panelWidth, legendHeight+(len(c.panels)+1)/2*panelHeight+captionHeight
	fmt.Fprintf(&d, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">`+"\n", width, height)
	d.WriteString("<title>Throughput and p99 latency against the number of clients</title>\n" + chartStyle + `<rect width="100%" height="100%" rx="6"/>` + "\n")
	for i, name := range c.names {
		x := float64(plotLeft + i*180)
		d.line(i, []point{{x, 22}, {x + 32, 22}})
		d.text(point{x + 42, 26}, "start", name)
	}
	for i, p := range c.panels {
		// The two panels of an operation share a column.
		fmt.Fprintf(&d, `<g transform="translate(%d %d)">`+"\n", i/2*panelWidth, legendHeight+i%2*panelHeight)
		p.draw(&d, c.clients)
		d.WriteString("</g>\n")
	}
	d.text(point{float64(width) / 2, float64(height - 12)}, "middle", c.caption)
	return d.String() + "</svg>\n"
}

func (p panel) draw(d *drawing, clients []int) {
	fmt.Fprintf(d, `<text class="title" x="%d" y="%d">%s</text>`+"\n", plotLeft, plotTop-16, html.EscapeString(p.title))
	ticks, scale := p.axis()
	low, high := scale(ticks[0]), scale(ticks[len(ticks)-1])
	y := func(v float64) float64 { return plotTop + plotHeight*(high-scale(v))/(high-low) }
	x := func(i int) float64 { return plotLeft + plotWidth*float64(i)/float64(max(1, len(clients)-1)) }
	for _, tick := range ticks {
		fmt.Fprintf(d, `<path class="grid" d="M%d %.1fh%d"/>`+"\n", plotLeft, y(tick), plotWidth)
		label := fmt.Sprintf("%.4g", tick)
		if tick >= 1000 && !p.logarithmic {
			label = fmt.Sprintf("%.4gk", tick/1000)
		}
		d.text(point{plotLeft - 10, y(tick) + 4}, "end", label)
	}
	for i, n := range clients {
		d.text(point{x(i), plotTop + plotHeight + 20}, "middle", fmt.Sprint(n))
	}
	d.text(point{plotLeft + plotWidth/2, plotTop + plotHeight + 37}, "middle", "clients")
	for style, values := range slices.Backward(p.lines) {
		points := make([]point, len(values))
		for i, v := range values {
			points[i] = point{x(i), y(v)}
		}
		d.line(style, points)
	}
}

// axis returns at least two round values that enclose those of p, and the function that spaces them. A linear axis begins at 0.
func (p panel) axis() (ticks []float64, scale func(float64) float64) {
	values := slices.Concat(p.lines...)
	low, high := slices.Min(values), slices.Max(values)
	var round []float64 // 1, 2, 5, 10, …
	for power := -4; power < 10; power++ {
		round = append(round, math.Pow10(power), 2*math.Pow10(power), 5*math.Pow10(power))
	}
	above := func(v float64) int { i, _ := slices.BinarySearch(round, v); return i }
	if p.logarithmic {
		return round[above(low)-1 : above(high)+1], math.Log
	}
	step := round[above(high/6)]
	for i := range int(math.Ceil(high/step)) + 1 {
		ticks = append(ticks, float64(i)*step)
	}
	return ticks, func(v float64) float64 { return v }
}

type point struct{ x, y float64 }

// drawing collects elements of SVG.
type drawing struct{ strings.Builder }

func (d *drawing) text(at point, anchor, text string) {
	fmt.Fprintf(d, `<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`+"\n", at.x, at.y, anchor, html.EscapeString(text))
}

func (d *drawing) line(style int, points []point) {
	path := mapped(points, func(p point) string { return fmt.Sprintf("%.1f,%.1f", p.x, p.y) })
	fmt.Fprintf(d, `<g class="line%d"><polyline points="%s"/>`, style, strings.Join(path, " "))
	for _, p := range points {
		fmt.Fprintf(d, `<circle cx="%.1f" cy="%.1f" r="3"/>`, p.x, p.y)
	}
	d.WriteString("</g>\n")
}
