package fsm

import (
	"cmp"
	"time"

	"github.com/settkv/sett/internal/base/budget"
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
	return f.BackupWithin(q, node, nil)
}

// BackupWithin is like Backup, and h admits the values.
func (f *FSM) BackupWithin(q kv.BackupQuery, node string, h *budget.Hold) (kv.Backup, error) {
	return f.openBackup(q, node, backupOptions{hold: h})
}

type backupOptions struct {
	hold   *budget.Hold
	leases bool   // a full backup begins with all leases
	start  string // it leaves out the keys before this one, and so can't be compared with the digest
}

func (f *FSM) openBackup(q kv.BackupQuery, node string, o backupOptions) (kv.Backup, error) {
	im, err := f.imageAt(q.Revision)
	if err != nil {
		return nil, err
	}
	b, err := f.beginBackup(q, node, im)
	switch {
	case err != nil:
		im.Close()
		return nil, err
	case q.Since != 0:
		return b.ofChanges(im, o.hold)
	}
	if o.start == "" {
		b.got = integrity.NewTally(im)
	}
	b.header.Keys, b.header.Bytes = im.State.Keys, im.State.Live // both estimates are those of the newest revision
	full := &fullBackup{backup: b, scanner: f.scanHeld(im, kv.Scan{Range: kv.Range{Start: o.start}}), inLeases: o.leases}
	full.Admit(o.hold)
	return full, nil
}

// BackupWithLeases starts a full backup of the newest revision that begins with all leases, in the unsigned order of their ids.
// h admits its values.
func (f *FSM) BackupWithLeases(node string, h *budget.Hold) (kv.Backup, error) {
	return f.openBackup(kv.BackupQuery{}, node, backupOptions{hold: h, leases: true})
}

// KeysFrom returns the keys of the newest revision from start on, for a standby's comparison. Its header counts all.
func (f *FSM) KeysFrom(start string) (kv.Backup, error) {
	return f.openBackup(kv.BackupQuery{}, "", backupOptions{start: start})
}

// backup is what all kinds of backup have in common. It compares their entries with the digest in memory.
type backup struct {
	f      *FSM
	header kv.BackupHeader
	entry  kv.BackupEntry
	// got is the tally of the entries so far, for an incremental backup on top of its base. It is nil if the tally of the
	// base is not known.
	got *integrity.Tally
	// want is the tally of the newest revision at the beginning of the backup.
	want    *integrity.Tally
	release func() // nil after the end
	err     error
}

// beginBackup starts a backup of im's revision. It holds the history after its base, or else after that revision.
func (f *FSM) beginBackup(q kv.BackupQuery, node string, im *mvcc.Image) (*backup, error) {
	from := cmp.Or(q.Since, im.Rev)
	switch {
	case from > im.Rev:
		return nil, kv.Errorf(kv.CodeInvalidArgument,
			"the backup is of revision %d, so it cannot have the changes since revision %d", im.Rev, from)
	case from < im.State.Compact:
		return nil, im.State.Compacted(from)
	case q.Since != 0 && q.Since == f.pub.Load().role.Recopied:
		return nil, kv.Errorf(kv.CodeCompacted, "this cluster has copied revision %d from its source twice, so only a "+
			"backup of a later revision can be a base", from)
	}
	release, ok := f.holds.take(from, maxBackup)
	if !ok {
		return nil, im.State.Compacted(from)
	}
	b := &backup{f: f, want: f.newestTally(), release: release}
	if p := f.pub.Load(); p.Set != im.State.Set && p.role.Recopied == im.Rev { // want may be of the other data
		release()
		return nil, errRecopied(im.Rev)
	}
	b.header = kv.BackupHeader{
		ClusterID: f.Info().ClusterID, Node: node, CreatedAt: f.createdAt(), Base: q.Since, Revision: im.Rev,
	}
	return b, nil
}

// newestTally returns the tally of the newest revision, which comes from memory.
func (f *FSM) newestTally() *integrity.Tally {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &integrity.Tally{Rev: f.state.Rev, Keys: f.state.Keys, Digest: *f.digest, Generation: f.generation}
}

func (b *backup) Header() kv.BackupHeader { return b.header }
func (b *backup) Entry() *kv.BackupEntry  { return &b.entry }
func (b *backup) Err() error              { return b.err }

// setEntry reads the whole value of rec, and makes it the current entry.
func (b *backup) setEntry(im *mvcc.Image, key string, rec *mvcc.Record) (err error) {
	if rec.Value, err = integrity.VerifiedValue(im, rec); err != nil {
		return err
	}
	b.entry = kv.BackupEntry{Item: *rec.Item(key)}
	return im.DescribeLease(&b.entry)
}

// end ends the backup with err. If err is nil, all entries were read, and end compares them with the digest.
func (b *backup) end(err error) {
	if err == nil {
		err = b.compare()
	}
	b.err = b.f.failIfCorrupt(err)
	b.close()
}

func (b *backup) compare() error {
	w := mvcc.NewWalk(b.header.Revision, b.want.Rev, b.f.reopen)
	defer w.Close()
	if err := b.want.Undo(w); err != nil {
		return err
	}
	if b.got != nil {
		if err := b.got.Match(b.want); err != nil {
			return err
		}
	}
	b.f.backedUp.Keep(b.want)
	return nil
}

func (b *backup) closed() bool { return b.release == nil }

func (b *backup) close() {
	if !b.closed() {
		b.release()
		b.release = nil
	}
}

// fullBackup contains all keys of one revision.
type fullBackup struct {
	*backup
	scanner  *Scanner
	inLeases bool // the next entry may be a lease
}

func (b *fullBackup) Admit(h *budget.Hold) { b.scanner.Admit(h) }

// Close releases the backup. It is idempotent.
func (b *fullBackup) Close() {
	b.scanner.Close()
	b.close()
}

func (b *fullBackup) Next() bool {
	if b.closed() {
		return false
	}
	if b.inLeases { // they come from the image of the revision, before the scanner replaces it
		b.inLeases = false
		err := b.scanner.im.EachLease(b.entry.Item.Lease, func(id kv.LeaseID, l *mvcc.Lease) bool {
			b.entry = kv.BackupEntry{Item: kv.Item{Lease: id}, LeaseTTL: time.Duration(l.TTL) * time.Millisecond, LeaseOwner: l.Owner}
			b.inLeases = true
			return false
		})
		if err != nil {
			b.end(err)
		}
		if err != nil || b.inLeases {
			return err == nil
		}
	}
	if !b.scanner.Next() {
		b.end(b.scanner.Err())
		return false
	}
	b.entry = kv.BackupEntry{Item: b.scanner.Entry().Item}
	if b.got != nil {
		b.got.AddItem(&b.entry.Item)
	}
	if err := b.scanner.im.DescribeLease(&b.entry); err != nil {
		b.end(err)
		return false
	}
	return true
}

// changesBackup contains the keys that changed after its base. It reads the changes in order, and returns each key when
// it reaches the key's last change. It therefore needs no sorting or buffering, and its cost depends only on the number
// of changes.
type changesBackup struct {
	admitted
	*backup
	walk *mvcc.Walk
}

// ofChanges returns b as an incremental backup, which owns im.
func (b *backup) ofChanges(im *mvcc.Image, h *budget.Hold) (kv.Backup, error) {
	since := b.header.Base
	b.got = b.f.backedUp.Find(since, b.want.Generation)
	c := &changesBackup{backup: b, walk: mvcc.NewWalk(since, im.Rev, b.f.reopen)}
	c.Admit(h)
	c.walk.Image, c.walk.Opened = im, time.Now()
	// The number of changed keys is unknown. Overwritten values count for the bytes.
	first, firstErr := im.WrittenAt(since)
	last, lastErr := im.WrittenAt(im.Rev)
	b.header.Bytes = last - min(first, last)
	if err := cmp.Or(firstErr, lastErr); err != nil {
		c.Close()
		return nil, b.f.failIfCorrupt(err)
	}
	return c, nil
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
		if err := b.admit(rec); err != nil {
			return err
		}
		if err := b.setEntry(b.walk.Image, e.Key, rec); err != nil {
			return err
		}
	}
	if b.got != nil {
		b.got.Replace(e.Key, e.Before, e.After)
	}
	return nil
}
