package kv

import (
	"fmt"
	"testing"
)

func TestMarginCountsOnlyReadyVoters(t *testing.T) {
	t.Parallel()
	// A voter is ready (v), gone (g) or not ready (n). A read replica is ready (r) or gone (x).
	for members, want := range map[string]string{
		"v": "{1 1 0 [] []}", "vv": "{2 2 0 [] []}",
		"vvv": "{3 3 1 [] []}", "vvvv": "{4 4 1 [] []}", "vvvvv": "{5 5 2 [] []}",
		"gvvv": "{4 3 0 [0] []}", "vvvvg": "{5 4 1 [4] []}", "vgg": "{3 1 0 [1 2] []}", "vvn": "{3 2 0 [] []}",
		"vrr": "{1 1 0 [] []}", "vvvx": "{3 3 1 [] []}",
	} {
		var reports []NodeReport
		for i, m := range members {
			reports = append(reports, NodeReport{
				ID: fmt.Sprint(i), ServerID: string(m), Responded: m != 'g' && m != 'x', Checks: []Check{{OK: m != 'n'}},
			})
		}
		got := NewMargin(reports, func(id string) bool { return id != "r" && id != "x" })
		if fmt.Sprint(got) != want {
			t.Errorf("%s: %v, want %s", members, got, want)
		}
	}
}

func TestBrokenLinksLowerTheMargin(t *testing.T) {
	for _, c := range []struct {
		voters    string
		unreached map[string][]string
		mayFail   int
	}{
		{"abc", map[string][]string{"a": {"b"}}, 0},
		{"abc", map[string][]string{"a": {"removed"}}, 1},
		{"abcde", map[string][]string{"a": {"b"}, "b": {"a"}}, 1},
		{"abcde", map[string][]string{"a": {"e"}, "b": {"e"}, "c": {"e"}, "d": {"e"}}, 1},
		{"abcde", map[string][]string{"a": {"b"}, "c": {"d"}}, 0},
	} {
		var reports []NodeReport
		for _, letter := range c.voters {
			id := string(letter)
			reports = append(reports, NodeReport{ID: id, ServerID: id, Responded: true, Unreached: c.unreached[id]})
		}
		if m := NewMargin(reports, func(string) bool { return true }); m.MayFail != c.mayFail || m.Ready != len(c.voters) {
			t.Errorf("%s without the links %v: %+v, want %d that may fail", c.voters, c.unreached, m, c.mayFail)
		}
	}
}
