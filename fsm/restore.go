package fsm

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/integrity"
	"github.com/settkv/sett/internal/state/mvcc"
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
}

func (r *restoring) encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, integrity.DigestBytes+64)}
	e.Byte(restoringVersion)
	e.Uvarint(r.id, uint64(r.set), r.next, r.touched, r.keys, r.live, uint64(r.values))
	return r.digest.Append(e.Buf)
}

func decodeRestoring(b []byte) (*restoring, error) {
	d := codec.Decoder{Buf: b}
	d.Version(restoringVersion)
	r := &restoring{
		id: d.Uvarint(), set: mvcc.DataSet(d.Uvarint()), next: d.Uvarint(), touched: d.Uvarint(), keys: d.Uvarint(), live: d.Uvarint(), values: uint32(d.Uvarint()),
	}
	integrity.DecodeDigest(&d, &r.digest)
	return r, d.End()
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
	done := slices.IndexFunc(f.metadata.restored, func(r restored) bool { return r.ID == c.ID })
	switch {
	case d.Err != nil:
		return res, d.Err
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
	case c.Step == command.RestoreKeep:
		kept := *r
		b.restoring(&kept)
	case c.Step == command.RestoreLoad && c.Seq < r.next: // retried
	case c.Seq != r.next:
		res.Err = kv.NotApplied(kv.CodeConflict, "a part of the restore is missing; start it again")
	case c.Step == command.RestoreLoad:
		res.Err, err = b.load(r, d)
	default:
		res.Restored, res.Err = b.switchTo(r, c.Rev, restored{ID: c.ID, Keys: r.keys, SHA256: c.SHA256}, c.Step == command.RestoreExact)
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

// switchTo replaces the data set of the clients by that of a restore. rev is the revision of the backup. If the last
// restore had the same files and nothing was written since, switchTo keeps the data. If exact is set, the new data set
// begins at rev.
func (b *batch) switchTo(r *restoring, rev kv.Revision, next restored, exact bool) (kv.Restored, *kv.Error) {
	f, s := b.f, &b.f.state
	b.endRestore()
	if n := len(f.metadata.restored); n > 0 {
		if last := f.metadata.restored[n-1]; last.SHA256 == next.SHA256 && last.Revision == s.Rev && (!exact || rev == s.Rev) {
			last.ID, last.Repeated = next.ID, true
			return b.remember(last), nil
		}
	}
	next.Revision = s.Rev + 1
	if exact {
		if err := kv.CheckKeptRevision(rev, s.Rev); err != nil {
			return kv.Restored{}, err
		}
		next.Revision = rev
	} else if rev = min(rev, kv.MaxRestoredCount); rev > s.Rev { // this cluster replaces the one that made the backup
		next.Revision = rev + lostRevisions
	}
	s.Rev, s.Set, s.Base, s.Compact, s.Trimmed = next.Revision, r.set, next.Revision, next.Revision, next.Revision
	s.Keys, s.Live, s.History = r.keys, r.live, 0
	b.dropPins(codec.Never) // the history that they held is gone
	f.digest = new(r.digest)
	f.digest.Base = s.Base
	f.checkpoint(b.w)
	f.directories = mvcc.Directories{Set: r.set}
	f.scrub, f.passed = nil, nil
	f.generation++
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
