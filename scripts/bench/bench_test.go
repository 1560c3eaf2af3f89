package main

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/xml"
	"maps"
	"slices"
	"strings"
	"testing"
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

func TestTableJudgesTheMedianOfTheRatios(t *testing.T) {
	rounds := [2][]float64{{10, 40, 90}, {10, 10, 45}} // the ratio of the medians would be 4
	for _, c := range []struct {
		goal   goal
		errors int64
		want   string
	}{
		{goal{atLeast: 2}, 0, "≥ 2.00 | met"}, {goal{atLeast: 3}, 0, "≥ 3.00 | missed"}, {goal{atMost: 1}, 0, "≤ 1.00 | missed"},
		{goal{atMost: 30, own: true}, 0, "≤ 30/s | missed"}, {goal{atLeast: 2}, 7, "≥ 2.00 | 7 requests failed"},
	} {
		var out strings.Builder
		err := printTable(&out, [2]store{{}, {isEtcd: true}}, []verdict{{"row", rounds, throughput.format, c.goal, c.errors}})
		if got := strings.Join(strings.Fields(out.String()), " "); err != nil || !strings.HasSuffix(got, "| row | 40/s | 10/s | 2.00 | 1.00 to 4.00 | "+c.want+" |") {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}

func TestUnknownPartIsRejected(t *testing.T) {
	if err := measureParts(t.Context(), options{parts: []string{"http", "htt"}}); err == nil || !strings.Contains(err.Error(), `unknown part "htt"`) {
		t.Error(err)
	}
}

func TestChartEnclosesItsValues(t *testing.T) {
	for _, values := range [][]float64{{1}, {0.07, 350}, {600, 123_456}} {
		for _, logarithmic := range []bool{false, true} {
			p := panel{title: "a < b", logarithmic: logarithmic, lines: [][]float64{values}}
			if ticks, _ := p.axis(); len(ticks) < 2 || ticks[0] > values[0] || ticks[len(ticks)-1] < slices.Max(values) {
				t.Errorf("%+v has the ticks %v", p, ticks)
			}
			svg := chart{clients: []int{1, 4}[:len(values)], panels: []panel{p}}.svg()
			if err := xml.Unmarshal([]byte(svg), new(struct{})); err != nil || strings.Contains(svg, "NaN") {
				t.Errorf("%v in\n%s", err, svg)
			}
		}
	}
}

// The pods must not become easier to compress unnoticed: the row about disk space would flatter Sett.
func TestPodsAreVaried(t *testing.T) {
	const count = 1000
	pods := map[string]string{}
	for i := range count {
		key, value := newPod(i, count/podsOfWorkload)
		pods[key] = value
	}
	var packed bytes.Buffer
	w, _ := flate.NewWriter(nil, flate.DefaultCompression)
	deflated := func(text string) int {
		packed.Reset()
		w.Reset(&packed)
		w.Write([]byte(text))
		w.Close()
		return packed.Len()
	}
	sorted, alone := mapped(slices.Sorted(maps.Keys(pods)), func(key string) string { return pods[key] }), 0
	for _, value := range sorted {
		alone += deflated(value)
	}
	all := strings.Join(sorted, "")
	size, together := len(all), deflated(all)
	t.Logf("%d bytes a pod; with deflate %d alone, %d in key order", size/count, alone/count, together/count)
	if len(pods) != count || size < count*podBytes*9/10 || size > count*podBytes*11/10 || alone < size/4 || together < size/12 {
		t.Errorf("only %d different keys, or the sizes are off", len(pods))
	}
}
