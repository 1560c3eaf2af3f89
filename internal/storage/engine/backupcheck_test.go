package engine

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"github.com/settkv/sett/test/long"
)

// BackupExport is a fair rival of Reader.Export: it gives the same records, and ends at an error of its consumer.
func TestBackupExportEqualsExport(t *testing.T) {
	long.Test(t)
	e := open(t, freshDir(t), ForBackup)
	fill(t, e, 500, 10)
	for _, record := range mixedRecords()[:2000] {
		commitAll(t, e, "big", put(string(record.Key), string(record.Value)))
	}
	must(t, e.Compact(t.Context()))
	r := read(t, e)
	commitAll(t, e, "later", put("d000000", "later"), del("d000002"))
	b := &BackupExport{Reader: r}
	var passes [2]strings.Builder
	for i := range passes {
		must(t, b.Export(func(rec Record) error {
			passes[i].Write(rec.Key)
			passes[i].Write(rec.Value)
			return nil
		}))
	}
	if passes[0].String() != passes[1].String() {
		t.Errorf("Export gives %d bytes, and Backup %d others", passes[0].Len(), passes[1].Len())
	}
	lost := errors.New("connection lost")
	if err := b.Export(func(Record) error { return lost }); !errors.Is(err, lost) {
		t.Errorf("a consumer that fails: %v", err)
	}
}

// Backup copies all versions of a key before it passes one on, and no callback can stop it. Its memory therefore grows
// with the writes that an open reader keeps. If this test fails, that reason against Backup is gone.
func TestBackupHoldsAllVersionsOfAKey(t *testing.T) {
	long.Test(t)
	const versions = 1000
	e := open(t, freshDir(t), ForBackup)
	read(t, e) // keeps the versions, as the snapshot for a slow follower does
	value := strings.Repeat("v", MaxValueBytes)
	for range versions {
		commitAll(t, e, "state", put("hot", value))
	}
	b := &BackupExport{Reader: read(t, e)}
	var live [2]runtime.MemStats
	for i := range live {
		must(t, b.Export(func(Record) error {
			runtime.GC()
			runtime.ReadMemStats(&live[i])
			return nil
		}))
	}
	t.Logf("live heap: %d MiB in Export, %d MiB in Backup", live[0].HeapAlloc>>20, live[1].HeapAlloc>>20)
	if live[1].HeapAlloc < live[0].HeapAlloc+versions*MaxValueBytes/2 {
		t.Error("Backup holds less than half of the versions")
	}
}
