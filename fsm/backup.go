package fsm

import (
	"cmp"
	"time"

	"github.com/settkv/sett/internal/state/integrity"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// maxBackup is the longest time for which a backup can hold history, the same as for a pin.
const maxBackup = kv.MaxPinTTL

// Backup starts a backup of the revision q.Revision; 0 means the newest. If q.Since is not 0, it has only the changes
// after that revision. Backup returns compacted if the history that it needs is gone, and invalid-argument if a revision
// is in the future. It holds that history until the backup is closed, for a day at most. It ignores the other options. node is the
// name for the header.
//
// Invariant (corruption does not spread): a backup whose entries do not match the key count and the digest ends with a
// corruption error, and the node stops.
func (f *FSM) Backup(q kv.BackupQuery, node string) (kv.Backup, error) {
	if q.Since != 0 {
		return f.backupChanges(q, node)
	}
	s, err := f.scanFor(kv.Scan{}, q.Revision, maxBackup)
	if err != nil {
		return nil, err
	}
	check, err := f.checkBackup(s.im, s.im.Rev)
	if err != nil {
		s.Close()
		return nil, err
	}
	check.got = integrity.NewTally(s.im)
	// Both estimates are those of the newest revision.
	h := f.backupHeader(q, node, s.im)
	h.Keys, h.Bytes = s.im.State.Keys, s.im.State.Live
	return &fullBackup{Scanner: s, header: h, check: check}, nil
}

func (f *FSM) backupHeader(q kv.BackupQuery, node string, im *mvcc.Image) kv.BackupHeader {
	return kv.BackupHeader{ClusterID: f.Info().ClusterID, Node: node, CreatedAt: time.Now().UTC(), Base: q.Since, Revision: im.Rev}
}

// backupCheck compares the entries of a backup with the digest in memory.
type backupCheck struct {
	f   *FSM
	rev kv.Revision
	// got is the tally of the entries so far, for an incremental backup on top of its base. It is nil if the tally of the
	// base is not known.
	got *integrity.Tally
	// want is the tally of the newest revision at the beginning of the backup.
	want       *integrity.Tally
	generation uint64
	release    func() // nil after the end
	err        error
}

// checkBackup starts the check of a backup of im's revision. It holds the history after revision from.
func (f *FSM) checkBackup(im *mvcc.Image, from kv.Revision) (*backupCheck, error) {
	release, ok := f.holds.take(from, maxBackup)
	if !ok {
		return nil, im.State.Compacted(from)
	}
	c := &backupCheck{f: f, rev: im.Rev, release: release}
	c.want, c.generation = f.newestTally()
	return c, nil
}

// end ends the backup with err. If err is nil, all entries were read, and end compares them with the digest.
func (c *backupCheck) end(err error) {
	if err == nil {
		err = c.compare()
	}
	c.err = c.f.failIfCorrupt(err)
	c.close()
}

func (c *backupCheck) compare() error {
	w := mvcc.NewWalk(c.rev, c.want.Rev, c.f.reopen)
	defer w.Close()
	if err := c.want.Undo(w); err != nil {
		return err
	}
	if c.got != nil {
		if err := c.got.Match(c.want); err != nil {
			return err
		}
	}
	c.f.backedUp.Keep(c.want, c.generation)
	return nil
}

func (c *backupCheck) closed() bool { return c.release == nil }

func (c *backupCheck) close() {
	if !c.closed() {
		c.release()
		c.release = nil
	}
}

// fullBackup contains all keys of one revision.
type fullBackup struct {
	*Scanner
	header kv.BackupHeader
	entry  kv.BackupEntry
	check  *backupCheck
}

func (b *fullBackup) Header() kv.BackupHeader { return b.header }
func (b *fullBackup) Entry() *kv.BackupEntry  { return &b.entry }
func (b *fullBackup) Err() error              { return b.check.err }

// Close releases the backup. It is idempotent.
func (b *fullBackup) Close() {
	b.Scanner.Close()
	b.check.close()
}

func (b *fullBackup) Next() bool {
	if b.check.closed() {
		return false
	}
	if !b.Scanner.Next() {
		b.check.end(b.Scanner.Err())
		return false
	}
	b.entry = kv.BackupEntry{Item: b.Scanner.Entry().Item}
	b.check.got.AddItem(&b.entry.Item)
	if err := b.im.DescribeLease(&b.entry); err != nil {
		b.check.end(err)
		return false
	}
	return true
}

// changesBackup contains the keys that changed after its base. It reads the changes in order, and returns each key when
// it reaches the key's last change. It therefore needs no sorting or buffering, and its cost depends only on the number
// of changes.
type changesBackup struct {
	admitted
	walk   *mvcc.Walk
	header kv.BackupHeader
	entry  kv.BackupEntry
	check  *backupCheck
}

func (f *FSM) backupChanges(q kv.BackupQuery, node string) (kv.Backup, error) {
	im, err := f.imageAt(q.Revision)
	if err != nil {
		return nil, err
	}
	var check *backupCheck
	switch {
	case q.Since > im.Rev:
		err = kv.Errorf(kv.CodeInvalidArgument, "the backup is of revision %d, so it cannot have the changes since revision %d", im.Rev, q.Since)
	case q.Since < im.State.Compact:
		err = im.State.Compacted(q.Since)
	default:
		check, err = f.checkBackup(im, q.Since)
	}
	if err != nil {
		im.Close()
		return nil, err
	}
	check.got = f.backedUp.Find(q.Since, check.generation)
	b := &changesBackup{walk: mvcc.NewWalk(q.Since, im.Rev, f.reopen), header: f.backupHeader(q, node, im), check: check}
	b.walk.Image, b.walk.Opened = im, time.Now()
	// The number of changed keys is unknown. Overwritten values count for the bytes.
	first, firstErr := im.WrittenAt(q.Since)
	last, lastErr := im.WrittenAt(im.Rev)
	b.header.Bytes = last - min(first, last)
	if err := cmp.Or(firstErr, lastErr); err != nil {
		b.Close()
		return nil, f.failIfCorrupt(err)
	}
	return b, nil
}

func (b *changesBackup) Header() kv.BackupHeader { return b.header }
func (b *changesBackup) Entry() *kv.BackupEntry  { return &b.entry }
func (b *changesBackup) Err() error              { return b.check.err }

// Close releases the backup. It is idempotent.
func (b *changesBackup) Close() {
	b.walk.Close()
	b.check.close()
}

func (b *changesBackup) Next() bool {
	for !b.check.closed() {
		e, err := b.walk.Next()
		if err == nil && e != nil {
			err = b.take(e)
		}
		switch {
		case err != nil || e == nil:
			b.walk.Close()
			b.check.end(err)
		case e.Last:
			return true
		}
	}
	return false
}

// take adds e to the tally. If e is the last change of its key, take makes its result the current entry.
func (b *changesBackup) take(e *mvcc.Effect) (err error) {
	b.entry = kv.BackupEntry{Item: kv.Item{Key: e.Key, ModRevision: e.Rev}, Deleted: true}
	if rec := e.After; rec != nil {
		if err := b.admit(rec); err != nil {
			return err
		}
		if rec.Value, err = integrity.VerifiedValue(b.walk.Image, rec); err != nil {
			return err
		}
		b.entry = kv.BackupEntry{Item: *rec.Item(e.Key)}
		if err := b.walk.Image.DescribeLease(&b.entry); err != nil {
			return err
		}
	}
	if b.check.got != nil {
		b.check.got.Replace(e.Key, e.Before, e.After)
	}
	return nil
}
