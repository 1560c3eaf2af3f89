package fsm

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// RestoreLoad is a command that adds entries of a backup to a restore.
type RestoreLoad struct {
	// Exact makes the entries keep their revisions, and their leases renewable. The restore must end with EncodeRestoreExact.
	Exact bool

	cmd     []byte
	empty   int
	entries int
}

// NewRestoreLoad returns the command number seq, from 0, of a restore. It has no entries yet. bytes is the expected size.
func NewRestoreLoad(id, seq uint64, bytes int) *RestoreLoad {
	cmd := slices.Grow(command.Restore{Step: command.RestoreLoad, ID: id, Seq: seq}.Encode(), bytes)
	return &RestoreLoad{cmd: cmd, empty: len(cmd)}
}

// Command returns the encoded command.
func (l *RestoreLoad) Command() []byte { return l.cmd }

// Bytes returns the size of the entries.
func (l *RestoreLoad) Bytes() int { return len(l.cmd) - l.empty }

// Entries returns the number of entries.
func (l *RestoreLoad) Entries() int { return l.entries }

// Add adds an entry. It returns an error if the entry can't be stored.
func (l *RestoreLoad) Add(en *kv.BackupEntry) error {
	if err := command.ValidateEntry(en, l.Exact); err != nil {
		return err
	}
	l.cmd = command.AppendRestoreEntry(l.cmd, en, l.Exact)
	l.entries++
	return nil
}

// load writes entries into the data set of a restore. Unless it is exact, a restored record has no revision of its own,
// because the revision of the switch is not known yet. A rejection ends the restore.
func (b *batch) load(was *restoring, d *codec.Decoder) (rejection *kv.Error, err error) {
	r := *was // readers of the metadata hold the old one
	// No restored revision is above that of the switch, so each counts as 0 in the digest.
	r.digest.Base = math.MaxUint64
	leases := mvcc.LeaseTable{Reader: b.view.image.Reader, Set: r.set}
	// A key of several files can occur more than once. The last entry counts, because a commit may change a key only once.
	entries := map[string]*mvcc.Record{}
	var keys []string
	for len(d.Buf) > 0 {
		en, exact := command.DecodeRestoreEntry(d)
		if d.Err != nil {
			return nil, d.Err
		}
		if id := en.Item.Lease; id != 0 {
			l := &mvcc.Lease{TTL: uint64(en.LeaseTTL.Milliseconds()), Owner: en.LeaseOwner, Final: !exact}
			if err := b.loadLease(&leases, id, l); err != nil {
				return nil, err
			}
		}
		key := en.Item.Key
		if _, ok := entries[key]; !ok && key != "" {
			keys = append(keys, key)
		}
		entries[key] = nil
		if !en.Deleted {
			entries[key] = mvcc.RecordOf(&en.Item)
		}
	}
	counters, staged := mvcc.Directories{Set: r.set}, mvcc.Image{Reader: b.view.image.Reader} // its base is 0
	for _, key := range keys {
		old, err := staged.Get(r.set.CurrentKey(key))
		if err != nil {
			return nil, err
		}
		rec := entries[key]
		if rec != nil && rec.Expires != 0 && rec.Expires < b.f.state.Clock {
			rec = nil // the key has expired since the backup
		}
		b.loadRecord(&r, key, old, rec)
		if err := cmp.Or(counters.Count(b.view.image.Reader, key, old, rec), leases.Count(key, old, rec)); err != nil {
			return nil, err
		}
	}
	if rejection, err = checkLoadedLeases(&leases, &b.f.metadata.settings); err != nil || rejection != nil {
		b.endRestore()
		return rejection, err
	}
	leased, err := leases.Write(b.w)
	r.live += leased + counters.Write(b.w)
	r.next++
	b.restoring(&r)
	return nil, err
}

// loadLease adds a lease to the table of a restore. The last entry of a lease decides its time to live and its owner.
func (b *batch) loadLease(t *mvcc.LeaseTable, id kv.LeaseID, l *mvcc.Lease) error {
	s, err := t.Slot(id)
	if err != nil {
		return err
	}
	if s.Cur != nil {
		l.Keys, l.KeyBytes = s.Cur.Keys, s.Cur.KeyBytes
	}
	l.Start(b.at, b.f.state.Clock)
	t.Replace(s, l)
	return nil
}

// checkLoadedLeases rejects leases that exceed the limits of a grant or a put. etcd has no such limits.
func checkLoadedLeases(t *mvcc.LeaseTable, settings *kv.ClusterSettings) (*kv.Error, error) {
	keys, bytes := command.LimitsOf(settings).OfLease()
	for _, id := range slices.Sorted(maps.Keys(t.Slots)) { // every node must name the same lease
		if l := t.Slots[id].Cur; int64(l.Keys) > keys || int64(l.KeyBytes) > bytes {
			return kv.NotApplied(kv.CodeTooLarge, "the lease %s has more than %d keys, or more than %d bytes of keys; spread them over several leases",
				id, keys, bytes), nil
		}
	}
	n, err := t.Size()
	if n > mvcc.MaxLeases {
		return kv.NotApplied(kv.CodeTooLarge, "the data has more than %d leases; revoke some of them", mvcc.MaxLeases), err
	}
	return nil, err
}

// loadRecord replaces the record old of a key by rec, which holds its whole value. Either may be nil.
func (b *batch) loadRecord(r *restoring, key string, old, rec *mvcc.Record) {
	if old != nil {
		r.keys--
		r.live -= old.Cost(key)
		for p := range mvcc.PiecesIn(old.Runs) {
			b.w.Delete(r.set.PieceKey(p))
		}
		if old.InPieces() {
			r.live -= old.Size
		}
	}
	if rec != nil && rec.InPieces() {
		pieces, data := mvcc.Fresh{}, rec.Value
		rec.Value, rec.Size = nil, 0
		r.values++
		pieces.Store(rec, data, 0, r.values)
		r.live += r.set.WritePieces(b.w, pieces, rec, 0)
	}
	if rec != nil {
		r.keys++
		r.live += rec.Cost(key)
	}
	r.digest.Replace(key, old, rec)
	b.records.Replace(b.w, r.set, key, old, rec)
}
