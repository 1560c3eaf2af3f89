package replica

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// A restore that failed before its last command changed nothing, whatever is known of the commands before.
func TestUnchanged(t *testing.T) {
	for _, err := range []error{kv.Unknown(nil, "lost"), kv.Errorf(kv.CodeInvalidArgument, "corrupt")} {
		if e := kv.AsError(unchanged(err)); e.Outcome != kv.OutcomeNotApplied || e.Code == kv.CodeOutcomeUnknown {
			t.Errorf("%v: %+v", err, e)
		}
	}
	// The caller knows where the backup came from, and so what such an error means.
	if err := errors.New("bad compression"); !errors.Is(unchanged(err), err) || errors.Is(unchanged(err), kv.ErrInternal) {
		t.Errorf("%v", unchanged(err))
	}
}

func TestForeignRevisionIsAboveAllThatWereUsed(t *testing.T) {
	made := time.Unix(1_800_000_000, 0)
	h := kv.BackupHeader{Revision: 5_000_000_000, CreatedAt: made}
	for _, now := range []time.Time{{}, made.Add(-time.Hour), made, made.Add(time.Hour)} {
		if got := foreignRevision(h, now); got < h.Revision+1_000_000 {
			t.Errorf("at %v: %d", now, got)
		}
	}
	// The first cluster makes 100,000 revisions a second for an hour, and is lost too.
	first, second := foreignRevision(h, made.Add(time.Hour)), foreignRevision(h, made.Add(2*time.Hour))
	if second <= first+3600*100_000 {
		t.Errorf("two restores of one backup continue at %d and %d", first, second)
	}
	if got := foreignRevision(kv.BackupHeader{}, made); got >= 1<<53 {
		t.Errorf("a backup without a time: %d", got)
	}
	if got := foreignRevision(kv.BackupHeader{Revision: math.MaxUint64}, made); got < kv.MaxRestoredCount {
		t.Errorf("the highest revision overflows to %d", got)
	}
}

func TestLaterRestoreOfAnyBackupHasAHigherRevision(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	backups := []kv.BackupHeader{{Revision: 5, CreatedAt: now.Add(-24 * time.Hour)}, {Revision: 9, CreatedAt: now}}
	var used kv.Revision
	for _, i := range []int{0, 1, 3, 0, 5, 2, 7, 1} {
		now = now.Add(time.Second)
		rev := foreignRevision(backups[i], now)
		if rev <= used {
			t.Fatalf("backup %d continues at %d, after a cluster has reached %d", i, rev, used)
		}
		used = rev + 100_000
		backups = append(backups, kv.BackupHeader{Revision: rev, CreatedAt: now})
	}
}
