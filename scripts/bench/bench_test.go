package main

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/cmd/sett/bench"
)

func TestSidesTakeTurns(t *testing.T) {
	order := ""
	sides := mapped([]string{"a", "b"}, func(name string) side {
		return side{name, func(context.Context) (s sample, _ error) {
			order += name
			s.PerSecond = float64(len(order))
			return s, nil
		}}
	})
	all, err := alternate(t.Context(), "test", 3, sides)
	if err != nil || order != "abbaab" || !slices.Equal(mapped(all[1], throughput.of), []float64{2, 3, 6}) {
		t.Errorf("order %s, rounds %v, %v", order, all, err)
	}
}

func TestLoadsMeetUntilOneLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, rows := newMeeting(), make(chan int, 3)
		go func() {
			for row := range cap(rows) {
				rows <- row
				m.await()
			}
		}()
		for want, step := range []func(){m.await, m.leave, func() {}} {
			if synctest.Wait(); len(rows) != want+1 {
				t.Fatalf("the other load has begun %d rows, want %d", len(rows), want+1)
			}
			step()
		}
	})
}

func TestTableShowsTheMedianOfTheRatios(t *testing.T) {
	var rows table
	for _, round := range [][2]float64{{100, 100}, {400, 100}, {900, 450}} { // the ratio of the medians would be 4
		rows.add("rate", perSecond, round[0], round[1], 0)
		rows.add("time", nanoseconds, round[0], round[1], 2)
	}
	const want = "| above 1, a is better | a | b | ratio | lowest to highest |\n|---|---|---|---|---|\n" +
		"| rate | 400/s | 100/s | 2.00 | 1.00 to 4.00 |\n| time (6 requests failed) | 400ns | 100ns | 0.50 | 0.25 to 1.00 |\n"
	if got := rows.markdown([2]store{{name: "a"}, {name: "b"}}); got != want {
		t.Error(got)
	}
}

func TestOnlyALongRowHasAP99(t *testing.T) {
	var rows table
	for _, seconds := range []int64{29, 30} {
		r := bench.KubeRow{Ops: 500 * seconds, PerSecond: 500, P50: 1, P99: 2}
		rows.addKubeRow(fmt.Sprint(seconds), r, r)
	}
	got := mapped(rows, func(v verdict) string { return v.label })
	if !slices.Equal(got, []string{"29: median", "30: median", "30: p99"}) {
		t.Error(got)
	}
}

func TestUnknownPartIsRejected(t *testing.T) {
	if err := measureParts(t.Context(), options{parts: []string{"http", "htt"}}); err == nil || !strings.Contains(err.Error(), `unknown part "htt"`) {
		t.Error(err)
	}
}

func TestChartHasABarForEachRow(t *testing.T) {
	var rows table
	rows.add("a < b", perSecond, 1000, 1, 0)
	rows.add("slow", nanoseconds, 2, 1, 0)
	svg := chart("a & b", rows)
	if err := xml.Unmarshal([]byte(svg), new(struct{})); err != nil || strings.Contains(svg, "%!") ||
		!strings.Contains(svg, `class="ahead" d="M630 56H780.0"`) || !strings.Contains(svg, `class="behind" d="M630 74H580.0"`) {
		t.Errorf("%v in\n%s", err, svg)
	}
}

func TestLinkDelaysAllBytesAlike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sender, src := net.Pipe()
		dst, receiver := net.Pipe()
		go copyLate(dst, src, time.Second)
		began := time.Now()
		for _, text := range []string{"a", "b", "c"} {
			io.WriteString(sender, text)
		}
		sender.Close()
		if got, err := io.ReadAll(receiver); err != nil || string(got) != "abc" || time.Since(began) != time.Second {
			t.Errorf("%q after %v, %v", got, time.Since(began), err)
		}
	})
}
