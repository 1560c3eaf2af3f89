package main

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"time"

	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/internal/cli/bench"
)

// statusLine is a line of text that replaces itself, if w is a terminal.
type statusLine struct{ w io.Writer }

func (s statusLine) show(text string) {
	if isTerminal(s.w) {
		fmt.Fprint(s.w, "\r\x1b[K"+text)
	}
}

// benchProgress returns a function that shows the throughput since its last call.
func (s statusLine) benchProgress(total time.Duration) func(bench.Progress) {
	var last bench.Progress
	return func(p bench.Progress) {
		perSecond := float64(p.Count-last.Count) / max(p.Elapsed-last.Elapsed, 1).Seconds()
		s.show(fmt.Sprintf("%v of %v, %.0f ops/s, %d errors", p.Elapsed.Round(time.Second), total, perSecond, p.Errors))
		last = p
	}
}

// benchOutput is the JSON output of sett bench.
type benchOutput struct {
	API         bench.API `json:"api"`
	Mix         string    `json:"mix"`
	Clients     int       `json:"clients"`
	Keys        int       `json:"keys"`
	ValueBytes  int       `json:"value_bytes"`
	Consistency string    `json:"consistency"`
	Rate        float64   `json:"rate"`
	Seconds     float64   `json:"duration_s"`
	benchStats
	Unsent     int64                 `json:"unsent"`
	FirstError string                `json:"first_error,omitempty"`
	Operations map[string]benchStats `json:"operations"`
}

type benchStats struct {
	Count     int64   `json:"ops"`
	Errors    int64   `json:"errors"`
	PerSecond float64 `json:"ops_per_second"`
	Mean      float64 `json:"mean_ms"`
	P50       float64 `json:"p50_ms"`
	P90       float64 `json:"p90_ms"`
	P99       float64 `json:"p99_ms"`
	P999      float64 `json:"p999_ms"`
	Max       float64 `json:"max_ms"`
}

func newBenchStats(s bench.Stats) benchStats {
	ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
	return benchStats{s.Count, s.Errors, math.Round(s.PerSecond*10) / 10, ms(s.Mean), ms(s.P50), ms(s.P90), ms(s.P99), ms(s.P999), ms(s.Max)}
}

func (s benchStats) row(name string) []string {
	row := []string{name, strconv.FormatInt(s.Count, 10), strconv.FormatInt(s.Errors, 10), fmt.Sprintf("%.0f", s.PerSecond)}
	for _, ms := range []float64{s.Mean, s.P50, s.P90, s.P99, s.P999, s.Max} {
		cell := ""
		if s.Count > 0 {
			cell = fmt.Sprintf("%.2fms", ms)
		}
		row = append(row, cell)
	}
	return row
}

func printBench(conn *connection, t bench.Target, l bench.Load, r bench.Result) error {
	out := benchOutput{
		API: t.API, Mix: l.Mix.String(), Clients: l.Clients, Keys: l.Keys, ValueBytes: l.ValueBytes, Consistency: l.Consistency.String(), Rate: l.Rate,
		Seconds: float64(r.Took.Milliseconds()) / 1000, benchStats: newBenchStats(r.Stats), Unsent: r.Unsent, Operations: map[string]benchStats{},
	}
	if r.FirstError != nil {
		out.FirstError = advice.Line(r.FirstError)
	}
	rows := [][]string{{"OPERATION", "OPS", "ERRORS", "OPS/S", "MEAN", "P50", "P90", "P99", "P99.9", "MAX"}}
	for op, s := range r.ByOp {
		if l.Mix[op] > 0 {
			name := bench.Op(op).String()
			out.Operations[name] = newBenchStats(s)
			rows = append(rows, out.Operations[name].row(name))
		}
	}
	if len(out.Operations) > 1 {
		rows = append(rows, out.row("all"))
	}
	if conn.output != outputJSON && conn.output != outputRaw {
		loop := "closed loop"
		if l.Rate > 0 {
			loop = fmt.Sprintf("open loop at %.0f ops/s", l.Rate)
		}
		fmt.Fprintf(conn.app.out, "api %s, clients %d, keys %d, value size %d, %s gets, %s, %.1fs\n\n", t.API, l.Clients, l.Keys, l.ValueBytes, l.Consistency, loop, out.Seconds)
	}
	return conn.printTable(out, rows)
}
