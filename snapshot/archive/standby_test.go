package archive

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// saved is a file of the second at. Its revisions after base have arrived in that second. Without a base, it is a full
// backup.
type saved struct {
	at        int64
	base, rev kv.Revision
	source    *manifest.Source
}

// source returns the Source of a standby that was behind from first to last, and whose revisions from 6 on were made
// in the given seconds.
func source(first, last int64, made ...uint64) *manifest.Source {
	second := func(n int64) (t time.Time) {
		if n != 0 {
			t = time.Unix(n, 0)
		}
		return t
	}
	s := &manifest.Source{Behind: clock.Span{First: second(first), Last: second(last)}}
	for i, at := range made {
		s.Ticks = append(s.Ticks, manifest.Tick{From: kv.Revision(6 + i), Millis: 1000 * at})
	}
	return s
}

func TestMomentInTheBackupsOfAStandby(t *testing.T) {
	t.Parallel()
	const (
		refused = iota
		pending
		unreadable
	)
	due := func(second int64) *manifest.Source { return &manifest.Source{Due: time.Unix(second, 0)} }
	broken, errBroken := new(manifest.Source), errors.New("broken")
	healthy := saved{50, 4, 5, source(0, 0)}
	stopped, running := saved{10, 4, 5, due(90)}, saved{50, 4, 5, due(130)}
	for name, c := range map[string]struct {
		files []saved // around second 100, at which revision 5 was the newest one to have arrived
		want  kv.Revision
	}{
		"no standby":                       {[]saved{{50, 4, 5, nil}, {200, 5, 8, nil}}, 5},
		"a former standby":                 {[]saved{healthy}, 5},
		"the next file is not due":         {[]saved{running}, pending},
		"a file just after the moment":     {[]saved{running, {104, 5, 5, due(184)}}, pending},
		"idle, and not behind later":       {[]saved{running, {110, 5, 5, due(190)}}, 5},
		"only full backups, too early":     {[]saved{{50, 0, 5, source(0, 0)}}, pending},
		"a full backup soon after it":      {[]saved{{50, 0, 5, source(0, 0)}, {104, 0, 5, source(0, 0)}}, pending},
		"a full backup long after it":      {[]saved{{50, 0, 5, source(0, 0)}, {106, 0, 5, source(0, 0)}}, 5},
		"full backups, and then forced":    {[]saved{{50, 0, 5, source(0, 0)}, {106, 0, 5e9, nil}}, refused},
		"cut off, and later saved in full": {[]saved{{99, 0, 5, source(60, 0)}, {300, 0, 8, source(60, 200)}}, refused},
		"a later full backup has more":     {[]saved{{99, 0, 5, source(0, 0)}, {300, 0, 8, source(0, 0)}}, pending},
		"switched after the moment":        {[]saved{running, {101, 5, 5, nil}}, 5},
		"a gap after the moment":           {[]saved{running, {200, 900, 901, nil}}, refused},
		"forced before it saw the lag":     {[]saved{running, {103, 5, 5e9, nil}}, refused},
		"forced, and saved in full":        {[]saved{running, {103, 0, 5e9, nil}}, refused},
		"switched, and saved in full":      {[]saved{running, {103, 0, 6, nil}, {104, 5, 6, nil}}, 5},
		"forced after a later file":        {[]saved{running, {110, 5, 5, due(190)}, {113, 5, 5e9, nil}}, 5},
		"the next file is unreadable":      {[]saved{running, {110, 5, 6, broken}}, unreadable},
		"a later file is unreadable":       {[]saved{running, {110, 5, 5, due(190)}, {170, 5, 6, broken}}, 5},
		"unreadable, but no standby":       {[]saved{{50, 4, 5, nil}, {110, 5, 6, broken}}, 5},
		"down for good":                    {[]saved{stopped}, pending},
		"down, and then caught up":         {[]saved{stopped, {200, 5, 7, source(60, 200, 70, 150)}}, 6},
		"late changes of Sett":             {[]saved{healthy, {200, 5, 8, source(60, 200, 70, 100, 101)}}, 7},
		"only late changes of Sett":        {[]saved{healthy, {200, 5, 7, source(60, 200, 70, 80)}}, 7},
		"still catching up with Sett":      {[]saved{healthy, {200, 5, 7, source(60, 0, 70, 80)}}, refused},
		"cut off for good":                 {[]saved{healthy, {200, 5, 5, source(60, 0)}}, refused},
		"cut off after the moment":         {[]saved{healthy, {200, 5, 5, source(150, 0)}}, 5},
		"cut off, and then forced":         {[]saved{{90, 5, 5, source(60, 0)}, {200, 900, 901, nil}}, refused},
		"cut off, and then repaired":       {[]saved{{90, 5, 5, source(60, 0)}, {200, 5, 6, source(60, 200, 150)}}, 5},
		"etcd, followed closely":           {[]saved{healthy, {101, 5, 8, source(0, 0)}}, 5},
		"etcd, after an earlier outage":    {[]saved{healthy, {101, 5, 8, source(10, 20)}}, 5},
		"late changes of etcd":             {[]saved{healthy, {200, 5, 8, source(60, 200)}}, refused},
		"etcd was idle in the outage":      {[]saved{healthy, {300, 5, 8, source(60, 200)}}, 5},
	} {
		a := new(Archive)
		heads, ends := map[File]*manifest.Manifest{}, map[File]Point{}
		for _, s := range c.files {
			f := File{Base: s.base, Revision: s.rev, Time: time.Unix(s.at, 0)}
			if s.base == 0 {
				f.Revision = 0
				a.fulls = append(a.fulls, f)
			} else {
				a.journals = append(a.journals, f)
			}
			heads[f], ends[f] = &manifest.Manifest{Source: s.source}, Point{Revision: s.rev}
			if f.Revision > f.Base {
				heads[f].Ticks = []manifest.Tick{{From: s.base + 1, Millis: uint64(1000 * s.at)}}
			}
		}
		a.head = func(_ context.Context, f File) (Point, *manifest.Manifest, error) {
			if heads[f].Source == broken {
				return Point{}, nil, errBroken
			}
			return ends[f], heads[f], nil
		}
		got, err := a.MadeBy(t.Context(), &Plan{At: time.Unix(100, 0), End: Point{Revision: 5}})
		switch p, isPending := errors.AsType[*PendingError](err); {
		case isPending && p.Due.Equal(c.files[len(c.files)-1].source.Due):
			got = pending
		case errors.Is(err, errBroken):
			got = unreadable
		}
		if got != c.want || errors.Is(err, ErrBehind) != (c.want <= pending) {
			t.Errorf("%s: revision %d, want %d: %v", name, got, c.want, err)
		}
	}
}
