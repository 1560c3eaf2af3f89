package backupstream

import (
	"time"

	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// fullBackup contains all keys of one revision.
type fullBackup struct {
	*backup
	scanner  Scanner
	inLeases bool // the next entry may be a lease
}

// ofKeys returns b as a full backup, which owns im.
func (b *backup) ofKeys(im *mvcc.Image, opts Options) Stream {
	if opts.Start == "" {
		b.got = integrity.NewTally(im)
	}
	b.header.Keys, b.header.Bytes = im.State.Keys, im.State.Live // both estimates are those of the newest revision
	return Stream{Backup: &fullBackup{backup: b, scanner: b.r.Scan(im, opts.Start, b.memory), inLeases: opts.Leases}}
}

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
		err := b.scanner.Image().EachLease(b.entry.Item.Lease, func(id kv.LeaseID, l *mvcc.Lease) bool {
			ttl := time.Duration(l.TTL) * time.Millisecond
			b.entry = kv.BackupEntry{Item: kv.Item{Lease: id}, LeaseTTL: ttl, LeaseOwner: l.Owner}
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
	if err := b.scanner.Image().DescribeLease(&b.entry); err != nil {
		b.end(err)
		return false
	}
	return true
}
