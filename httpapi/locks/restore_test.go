package locks_test

import (
	"errors"
	"testing"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

type unhashedBackup struct{ kv.Backup }

func (unhashedBackup) SHA256() (sum [32]byte) { return sum }

func TestRestoreLeavesNoClaimsWithEqualFences(t *testing.T) {
	r := newRig(t)
	r.try(1, 2, "")
	r.try(2, 2, "")
	r.put("l/1001", 0)
	r.put("l/4", 3)
	b, err := r.Backup(t.Context(), kv.BackupQuery{}, &request.Trace{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	restored, err := r.Restore(t.Context(), unhashedBackup{b}, false, nil, &request.Trace{})
	if err != nil || restored.Keys != 2 {
		t.Fatalf("%d keys were restored, want the 2 that are no claims: %v", restored.Keys, err)
	}
	r.wantQueue("|")
	if _, _, err := r.Renew(t.Context(), 1, &request.Trace{}); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("the holder renews its lease: %v", err)
	}
}
