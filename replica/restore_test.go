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
	for _, current := range []kv.Revision{0, h.Revision, 2 * h.Revision} {
		for _, now := range []time.Time{made.Add(-time.Hour), made, made.Add(time.Hour)} {
			if got := foreignRevision(h, current, now); got < h.Revision || got < current+1_000_000 {
				t.Errorf("at revision %d and %v: %d", current, now, got)
			}
		}
	}
	// The first cluster makes 100,000 revisions a second for an hour, and is lost too.
	first, second := foreignRevision(h, 0, made.Add(time.Hour)), foreignRevision(h, 0, made.Add(2*time.Hour))
	if second <= first+3600*100_000 {
		t.Errorf("two restores of one backup continue at %d and %d", first, second)
	}
	if got := foreignRevision(kv.BackupHeader{}, 0, made); got >= 1<<53 {
		t.Errorf("a backup without a time: %d", got)
	}
	if got := foreignRevision(kv.BackupHeader{Revision: math.MaxUint64}, 0, made); got < kv.MaxRestoredCount {
		t.Errorf("the highest revision overflows to %d", got)
	}
}
