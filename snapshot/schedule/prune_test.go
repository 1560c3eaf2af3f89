package schedule

import (
	"io"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/archive"
	"github.com/settkv/sett/test/check"
)

// The target has six chains that began an hour apart. The clocks were corrected before the last two.
func TestPruningAfterACorrectionKeepsItsPromises(t *testing.T) {
	const day, fourChains = 24 * time.Hour, 210 * time.Minute
	for name, tt := range map[string]struct {
		jump, skew time.Duration // jump is that of the cluster clock, in a restart with wrong wall clocks
		keep       int
		keepFor    time.Duration
		want       int
	}{
		"set back, by number":      {skew: -day, keep: 4, want: 4},
		"an hour twice, by number": {skew: -time.Hour, keep: 4, want: 4},
		"set forwards, by number":  {skew: day, keep: 4, want: 4},
		"set forwards, by age":     {skew: day, keepFor: fourChains, want: 4},
		"set back, by age":         {skew: -time.Hour, keepFor: fourChains, want: 5}, // late is safe
		"set back long ago":        {skew: -day, keepFor: time.Minute, want: 1},
		"wrong restart, by number": {jump: day, skew: -day, keep: 4, want: 4},
		"wrong restart, by age":    {jump: day, skew: -day, keepFor: fourChains, want: 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				target := &flaky{files: map[string][]byte{}}
				full := archive.File{Cluster: "c1"}
				var want []string
				for i := range 6 {
					pass(time.Hour)
					if i == 4 {
						pass(tt.jump)
						full.Skew = tt.skew
					}
					full.Time = time.Now()
					journal := full
					journal.Base, journal.Revision = kv.Revision(i+1), kv.Revision(i+2)
					target.files[full.Name()], target.files[journal.Name()] = nil, nil
					if i >= 6-tt.want {
						want = append(want, full.Name(), journal.Name())
					}
				}
				s := &Schedule{cfg: config(target, io.Discard)}
				s.cfg.Keep, s.cfg.KeepFor = tt.keep, tt.keepFor
				check.Must(t, s.prune(t.Context(), full))
				slices.Sort(want)
				if got := slices.Sorted(maps.Keys(target.files)); !slices.Equal(got, want) {
					t.Errorf("left %q, want %q", got, want)
				}
			})
		})
	}
}
