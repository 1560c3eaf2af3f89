package schedule

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/snapshot/archive"
)

// pruneMargin is how much older than the oldest full backup a journal must be to be deleted. A revision has its time before it is
// committed.
const pruneMargin = time.Minute

// prune deletes the full backups that have expired, and then the journals that continue only those. It keeps verified, and all that
// is newer.
func (s *Schedule) prune(ctx context.Context, verified archive.File) error {
	ctx, t, end := s.begin(ctx, stallTimeout)
	defer end()
	fulls, err := t.Fulls(ctx)
	at := slices.IndexFunc(fulls, func(f archive.File) bool { return f.Name() == verified.Name() })
	if at < 0 {
		return err
	}
	n := expired(fulls[:at+1], s.cfg.Store.Now(), s.cfg)
	if err := t.delete(ctx, fulls[:n]); err != nil {
		return err
	}
	last, err := t.Last(ctx)
	if err != nil {
		return err
	}
	// The newest journal stays, because the next one continues it.
	needed := slices.MinFunc([]time.Time{fulls[n].Time.Add(-pruneMargin), last.Time}, time.Time.Compare)
	hours, err := t.Hours(ctx)
	for i := 0; err == nil && i < len(hours) && hours[i].Before(needed); i++ {
		var journals []archive.File
		if journals, err = t.Journals(ctx, hours[i]); err == nil {
			err = t.delete(ctx, slices.DeleteFunc(journals, func(j archive.File) bool { return !j.Time.Before(needed) }))
		}
	}
	return err
}

func (t *transfer) delete(ctx context.Context, files []archive.File) error {
	for _, f := range files {
		if err := t.Target.Delete(ctx, f.Name()); err != nil {
			return err
		}
		t.DeleteReceipt(ctx, f)
		t.Progress()
	}
	return nil
}

// expired returns how many of the oldest full backups to delete. Those of one interval count as one for Keep. Each restore
// causes a backup, and some attempts must not push out the backups that the next attempt needs.
func expired(fulls []archive.File, now time.Time, cfg Config) int {
	intervals, newer := 0, time.Time{}
	for i, f := range slices.Backward(fulls) {
		if interval := f.Time.Truncate(cfg.Interval); !interval.Equal(newer) {
			intervals, newer = intervals+1, interval
		}
		if intervals > max(cfg.Keep, 1) && olderThan(cfg.KeepFor, f, now, fulls[len(fulls)-1].Skew) {
			return i + 1
		}
	}
	return 0
}

// olderThan reports whether f is older than d by both the cluster clock and the time of day, which is now plus skew.
// Each can overstate an age: the time of day if it was behind, and the cluster clock after a restart of all nodes with
// wall clocks that were ahead.
func olderThan(d time.Duration, f archive.File, now time.Time, skew time.Duration) bool {
	return now.Sub(f.Time) > d && (d == 0 || now.Add(skew).Sub(f.TimeOfDay()) > d)
}
