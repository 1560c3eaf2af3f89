package fsm

import (
	"maps"
	"slices"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// AddTake adds the attempt that the entry of a claim in a journal may stand for, and returns the claim's own entry. It
// needs the fifth feature level, and is for this module.
func (l *RestoreLoad) AddTake(en *kv.BackupEntry) *kv.BackupEntry {
	job, ok := backupstream.TakenJob(en)
	if !ok {
		return en
	}
	t := command.RestoredTake{Key: job, Version: en.Item.Version}
	if l.Exact {
		t.Rev = en.Item.ModRevision
	}
	l.cmd = command.AppendRestoredTake(l.cmd, t)
	l.entries++
	claim := *en
	claim.Item.Version = 1
	return &claim
}

// loadedTakes has the last take of each job that an earlier command of a restore has loaded.
type loadedTakes map[string]command.RestoredTake

// add applies t at once if its job is among the entries of the current command.
func (lt loadedTakes) add(t command.RestoredTake, entries map[string]*mvcc.Record) {
	switch rec, current := entries[t.Key]; {
	case !current:
		lt[t.Key] = t
	case rec != nil:
		entries[t.Key] = afterTake(*rec, t)
	}
}

func afterTake(job mvcc.Record, t command.RestoredTake) *mvcc.Record {
	job.Version, job.Mod = max(job.Version, t.Version), max(job.Mod, t.Rev)
	return &job
}

// loadTakes changes the records of the jobs, and reads no value.
func (b *batch) loadTakes(r *restoring, takes loadedTakes) error {
	staged := mvcc.Image{Reader: b.view.image.Reader} // its base is 0
	for _, key := range slices.Sorted(maps.Keys(takes)) {
		old, err := staged.Get(r.set.CurrentKey(key))
		if err != nil {
			return err
		}
		if old != nil { // it may have expired
			rec := afterTake(*old, takes[key])
			r.digest.Replace(key, old, rec)
			b.records.Replace(b.w, r.set, key, old, rec)
		}
	}
	return nil
}
