//go:build linux

package soak

import (
	"cmp"
	"strings"
	"testing"
)

func TestJobMustEndExactlyOnce(t *testing.T) {
	for _, c := range []struct {
		first, second attempt // their ids, fences and numbers are right unless they are set
		results, dead int
		want          string
	}{
		{first: attempt{released: true}, second: attempt{finished: true}},
		{second: attempt{unknown: true}},
		{second: attempt{unknown: true, withResult: true}, results: 1},
		{dead: 1},
		{want: "is lost"},
		{second: attempt{unknown: true, withResult: true}, want: "is lost"},
		{second: attempt{finished: true, withResult: true}, dead: 1, want: "lost its result"},
		{second: attempt{finished: true, withResult: true}, results: 2, want: "ended twice"},
		{second: attempt{finished: true}, dead: 1, want: "ended twice"},
		{second: attempt{withResult: true}, results: 1, want: "rejected finish"},
		{first: attempt{finished: true}, want: "had lost it"},
		{second: attempt{released: true, finished: true}, want: "had lost it"},
		{second: attempt{id: "other"}, want: "added twice"},
		{second: attempt{fence: 1}, want: "two workers"},
		{second: attempt{number: 1}, want: "count of attempts"},
		{second: attempt{number: jobAttempts + 1}, want: "count of attempts"},
	} {
		c.first.id, c.second.id = "id", cmp.Or(c.second.id, "id")
		c.first.fence, c.second.fence = 1, cmp.Or(c.second.fence, 2)
		c.first.number, c.second.number = 1, cmp.Or(c.second.number, 2)
		job := jobRecord{"id", []attempt{c.second, c.first}}
		got := cmp.Or(job.checkAttempts(), job.checkEnd(c.results, c.dead))
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
