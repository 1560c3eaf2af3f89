package fsm

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

const (
	restoringVersion = 1
	restoreIdle      = uint64(RestoreIdle / time.Millisecond)
)

// RestoreIdle is the time after which an unfinished restore ends if no command has come for it. Its node may have died.
const RestoreIdle = 20 * time.Second

// restoring is the progress of a restore. It is part of the metadata.
type restoring struct {
	id      uint64
	set     mvcc.DataSet
	next    uint64 // sequence number of the next command
	touched uint64 // cluster time of the last command
	keys    uint64
	live    uint64 // size of the keys in the store, in bytes
	values  uint32 // number of values written in pieces
	digest  integrity.Digest
	// ofStandby needs feature.Watches, and is stored only if it is set.
	ofStandby bool
}

func (r *restoring) encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, integrity.DigestBytes+64)}
	e.Byte(restoringVersion)
	e.Uvarint(r.id, uint64(r.set), r.next, r.touched, r.keys, r.live, uint64(r.values))
	if r.ofStandby {
		return append(r.digest.Append(e.Buf), 1)
	}
	return r.digest.Append(e.Buf)
}

func decodeRestoring(b []byte) (*restoring, error) {
	d := codec.Decoder{Buf: b}
	d.Version(restoringVersion)
	r := &restoring{
		id: d.Uvarint(), set: mvcc.DataSet(d.Uvarint()), next: d.Uvarint(), touched: d.Uvarint(), keys: d.Uvarint(), live: d.Uvarint(), values: uint32(d.Uvarint()),
	}
	integrity.DecodeDigest(&d, &r.digest)
	r.ofStandby = len(d.Buf) > 0 && d.Byte() == 1
	return r, d.End()
}

// RestoreInProgress returns the id of a client's unfinished restore, the number of its applied parts, and the cluster
// time of its last command. The id is 0 if there is no such restore.
func (rd *Reader) RestoreInProgress() (id, parts uint64, touched time.Time) {
	p := rd.pub.Load()
	if p.restore == nil || p.role.IsStandby() {
		return 0, 0, time.Time{}
	}
	return p.restore.id, p.restore.next, time.UnixMilli(int64(p.restore.touched))
}

// maxRestored is the number of complete restores that are remembered. A node that lost a response asks for the result again,
// perhaps after others have restored too.
const maxRestored = 10

// restored is a complete restore.
type restored struct {
	ID       uint64            `json:"id"`
	Revision kv.Revision       `json:"revision"`
	Keys     uint64            `json:"keys"`
	SHA256   [sha256.Size]byte `json:"sha256"`
	Repeated bool              `json:"repeated,omitzero"`
	// Clock, in cluster milliseconds, and Author need the third feature level.
	Clock  uint64 `json:"clock,omitzero"`
	Author string `json:"author,omitzero"`
	// Origin needs feature.Origins.
	Origin kv.RestoreOrigin `json:"origin,omitzero"`
}

func (r *restored) report() kv.Restored {
	return kv.Restored{Revision: r.Revision, Keys: r.Keys, SHA256: r.SHA256, Repeated: r.Repeated}
}

func (b *batch) applyRestore(d *codec.Decoder) (res Result, err error) {
	// The entries are compared with those of earlier commands, which must be in the store for that.
	if err := b.flush(); err != nil {
		return Result{}, err
	}
	f, s := b.f, &b.f.state
	c, r := command.DecodeRestore(d), f.metadata.restore
	if r != nil && r.id != c.ID && c.Step == command.RestoreBegin && f.metadata.role.IsStandby() {
		b.endRestore() // the copy of an earlier leader
		r = nil
	}
	done := slices.IndexFunc(f.metadata.restored, func(r restored) bool { return r.ID == c.ID })
	switch {
	case d.Err != nil:
		return res, d.Err
	case c.Step == command.RestoreForget:
		b.forgetReplaced(c.Rev)
	case c.Step == command.RestoreOrigin:
		b.noteOrigin(c)
	case done >= 0 && c.Step != command.RestoreLoad:
		res.Restored = f.metadata.restored[done].report()
	case c.Step == command.RestoreAbort:
		if r != nil && r.id == c.ID {
			b.endRestore()
		}
	case r != nil && r.id != c.ID:
		res.Err = kv.NotApplied(kv.CodeConflict, "another restore is in progress; wait until it has ended")
	case c.Step == command.RestoreBegin && r == nil:
		s.Sets++
		b.restoring(&restoring{id: c.ID, set: s.Sets})
	case c.Step == command.RestoreBegin: // retried
	case r == nil:
		res.Err = kv.NotApplied(kv.CodeConflict, "the restore has ended without an effect, because nothing arrived for it for %v; start it again", RestoreIdle)
	case c.Step == command.RestoreKeep, c.Step == command.RestoreOfStandby:
		kept := *r
		kept.ofStandby = r.ofStandby || c.Step == command.RestoreOfStandby
		b.restoring(&kept)
	case c.Step == command.RestoreLoad && c.Seq < r.next: // retried
	case c.Seq != r.next:
		res.Err = kv.NotApplied(kv.CodeConflict, "a part of the restore is missing; start it again")
	case c.Step == command.RestoreLoad:
		res.Err, err = b.load(r, d)
	default:
		res.Restored, res.Err = b.switchWithAccess(r, c, d)
		err = d.Err
		if res.Err == nil && c.Step != command.RestoreExact {
			b.skipAccessRevisions(0)
		}
	}
	res.Txn.Succeeded = res.Err == nil
	return res, err
}

// restoring stores the progress of a restore.
func (b *batch) restoring(r *restoring) {
	r.touched = b.f.state.Clock
	b.f.metadata.restore = r
	b.set(metaRestore, r.encode())
}

func (b *batch) endRestore() {
	// The end of a restore leaves an unused data set, the restore's or the replaced one, for the next trim to remove.
	// Keep the engine from merging its tables until then: the merge would free nothing, and would delay the next one
	// for a long time.
	b.f.trimming = true
	b.f.metadata.restore = nil
	b.set(metaRestore, nil)
}

// ends returns the cluster time after which the restore ends if no command comes for it.
func (r *restoring) ends() uint64 { return r.touched + restoreIdle }

// switchTo replaces the data set of the clients by that of a restore, whose last command is c. If the last restore had
// the same files and nothing was written since, switchTo keeps the data.
func (b *batch) switchTo(r *restoring, c command.Restore) (kv.Restored, *kv.Error) {
	f, s := b.f, &b.f.state
	next := restored{ID: c.ID, Keys: r.keys, SHA256: c.SHA256}
	exact, copies := c.Step == command.RestoreExact, f.metadata.role.IsStandby()
	b.endRestore()
	if n := len(f.metadata.restored); n > 0 && !copies {
		if last := f.metadata.restored[n-1]; last.SHA256 == next.SHA256 && last.Revision == s.Rev && (!exact || c.Rev == s.Rev) {
			last.ID, last.Repeated = next.ID, true
			return b.remember(last), nil
		}
	}
	next.Revision = s.Rev + 1
	switch rev := min(c.Rev, kv.MaxRestoredCount); {
	case copies && rev == s.Rev: // the source is empty, or a difference is repaired
		next.Revision = rev
	case exact || copies:
		if err := kv.CheckKeptRevision(c.Rev, s.Rev); err != nil {
			return kv.Restored{}, err
		}
		next.Revision = rev
	case c.Step == command.RestoreAbove:
		next.Revision = max(next.Revision, rev)
	case rev > s.Rev: // this cluster replaces the one that made the backup
		next.Revision = rev + lostRevisions
	}
	if s.Level >= feature.Authors {
		next.Clock, next.Author = s.Clock, strings.Clone(b.author.Name)
	}
	if copies {
		b.noteCopy(next.Revision)
	} else {
		b.keepReplaced(next.Revision)
	}
	if r.ofStandby {
		b.markRestored()
	}
	s.Rev, s.Set, s.Base, s.Compact, s.Trimmed = next.Revision, r.set, next.Revision, next.Revision, next.Revision
	s.Keys, s.Live, s.History = r.keys, r.live, 0
	b.dropPins(codec.Never) // their revisions can't be read any more
	f.digest = new(r.digest)
	f.digest.Base = s.Base
	f.checkpoint(b.w)
	f.directories, f.taken = mvcc.Directories{Set: r.set}, takenRanges{stale: true}
	f.scrub, f.passed = nil, nil
	f.generation++
	f.forgetValues()
	b.switched = true
	return b.remember(next), nil
}

// remember stores the result of a restore, and returns it.
func (b *batch) remember(r restored) kv.Restored {
	s := b.f.metadata
	s.restored = appendLast(s.restored, r, maxRestored)
	b.set(metaRestored, codec.EncodeJSON(s.restored))
	return r.report()
}

// RestoreLoad is a command that adds entries of a backup to a restore.
type RestoreLoad struct {
	// Exact makes the entries keep their revisions, and their leases renewable. The restore must end with
	// command.RestoreExact.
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
	keyless := map[kv.LeaseID]bool{}
	takes := loadedTakes{}
	for len(d.Buf) > 0 {
		if t, ok := command.DecodeRestoredTake(d); ok && d.Err == nil {
			takes.add(t, entries)
			continue
		}
		en, exact := command.DecodeRestoreEntry(d)
		if d.Err != nil {
			return nil, d.Err
		}
		if id := en.Item.Lease; id != 0 {
			keyless[id] = keyless[id] || en.Item.Key == ""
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
		delete(takes, key)
		if !en.Deleted {
			entries[key] = mvcc.RecordOf(&en.Item)
		}
	}
	counters := mvcc.Directories{Set: r.set}
	staged := mvcc.Image{Reader: b.view.image.Reader, State: mvcc.State{Set: r.set}, Rev: math.MaxUint64} // its base is 0
	if err := b.loadTakes(&r, takes); err != nil {
		return nil, err
	}
	earlier := newView(&mvcc.Image{Reader: b.view.image.Reader, State: mvcc.State{Set: r.set}})
	var later *mvcc.Record // nil if all keys follow those of the earlier commands, as in a full backup
	if len(keys) > 0 {
		scan := staged.Scan(kv.Range{Start: slices.Min(keys)}, false)
		_, later, err = scan.Next()
		scan.Close()
	}
	for _, key := range keys {
		var old *mvcc.Record
		if later != nil {
			old, err = staged.Get(r.set.CurrentKey(key))
		}
		if err := cmp.Or(err, b.noteRestoredKey(earlier, key)); err != nil {
			return nil, err
		}
		rec := entries[key]
		if rec != nil && rec.Expires != 0 && rec.Expires < b.f.metadata.role.expiryTime(b.f.state.Clock) {
			rec = nil // the key has expired since the backup
		}
		b.loadRecord(&r, key, old, rec)
		if err := cmp.Or(counters.Count(b.view.image.Reader, b.f.metadata.quotas, key, old, rec), leases.Count(key, old, rec)); err != nil {
			return nil, err
		}
	}
	// A chain names every lease that its changes have used. One that has lost its keys has probably ended.
	for id, s := range leases.Slots {
		if s.Cur.Keys == 0 && !keyless[id] && b.f.state.Level >= feature.EndedLeases {
			leases.Replace(s, nil)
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
		if l := t.Slots[id].Cur; l != nil && (int64(l.Keys) > keys || int64(l.KeyBytes) > bytes) {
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
		pieces.Store(rec, data, nil, 0, r.values)
		r.live += r.set.WritePieces(b.w, pieces, rec, 0)
	}
	if rec != nil {
		r.keys++
		r.live += rec.Cost(key)
	}
	r.digest.Replace(key, old, rec)
	b.records.Replace(b.w, r.set, key, old, rec)
}
