package backupstream

import (
	"cmp"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// changesBackup contains the keys that changed after its base. It reads the changes in order, and returns each key when
// it reaches the key's last change. It therefore needs no sorting or buffering, and its cost depends only on the number
// of changes.
type changesBackup struct {
	*backup
	walk *mvcc.Walk
}

// ofChanges returns b as an incremental backup, which owns im.
func (b *backup) ofChanges(im *mvcc.Image) (Stream, error) {
	since := b.header.Base
	b.got = b.tallies.Find(since, b.want.Generation)
	c := &changesBackup{backup: b, walk: b.r.Walk(since, im.Rev)}
	c.walk.Image, c.walk.Opened = im, time.Now()
	// The number of changed keys is unknown. Overwritten values count for the bytes.
	first, firstErr := im.WrittenAt(since)
	last, lastErr := im.WrittenAt(im.Rev)
	b.header.Bytes = last - min(first, last)
	if err := cmp.Or(firstErr, lastErr); err != nil {
		c.Close()
		return Stream{}, b.r.FailIfCorrupt(err)
	}
	return Stream{Backup: c}, nil
}

// Close releases the backup. It is idempotent.
func (b *changesBackup) Close() {
	b.walk.Close()
	b.close()
}

func (b *changesBackup) Next() bool {
	for !b.closed() {
		e, err := b.walk.Next()
		if err == nil && e != nil {
			err = b.take(e)
		}
		switch {
		case err != nil || e == nil:
			b.walk.Close()
			b.end(err)
		case e.Last:
			return true
		}
	}
	return false
}

// take adds e to the tally. If e is the last change of its key, take makes its result the current entry.
func (b *changesBackup) take(e *mvcc.Effect) error {
	b.entry = kv.BackupEntry{Item: kv.Item{Key: e.Key, ModRevision: e.Rev}, Deleted: true}
	if rec := e.After; rec != nil {
		if err := ReadEntry(&b.entry, b.walk.Image, e.Key, rec, b.memory); err != nil {
			return err
		}
	}
	if b.got != nil {
		b.got.Replace(e.Key, e.Before, e.After)
	}
	return nil
}
