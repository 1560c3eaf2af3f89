package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// A restore is a series of commands. They bring the entries of a backup into a data set of its own, which clients do not read.
// The last command makes it the data set of all clients, in one commit and at the same log index on every node. Each
// node then removes the old data set at its own pace.
//
// The commands have a restore's id and a sequence number, so that they can be retried after a lost response.
const (
	restoreBegin  = 1 // the command's second byte; body: id, expected size
	restoreLoad   = 2 // body: id, sequence number, entries up to the end of the command
	restoreSwitch = 3 // body: id, sequence number, revision of the backup, SHA-256 of its files
	restoreAbort  = 4 // body: id
	restoreKeep   = 5 // body: id; keeps an idle restore alive
	restoreExact  = 6 // like restoreSwitch, but the cluster continues at exactly the backup's revision

	restoringVersion = 1
	restoreIdle      = uint64(RestoreIdle / time.Millisecond)
)

// RestoreIdle is the time after which an unfinished restore ends if no command has come for it. Its node may have died.
const RestoreIdle = 20 * time.Second

// restoring is the progress of a restore. It is part of the metadata.
type restoring struct {
	id      uint64
	set     dataset
	next    uint64 // sequence number of the next command
	touched uint64 // cluster time of the last command
	keys    uint64
	live    uint64 // size of the keys in the store, in bytes
	values  uint32 // number of values written in pieces
	digest  digest
}

func (r *restoring) encode() []byte {
	e := encoder{b: make([]byte, 0, digestBytes+64)}
	e.byte(restoringVersion)
	e.uvarint(r.id, uint64(r.set), r.next, r.touched, r.keys, r.live, uint64(r.values))
	return r.digest.append(e.b)
}

func decodeRestoring(b []byte) (*restoring, error) {
	d := decoder{b: b}
	d.version(restoringVersion)
	r := &restoring{
		id: d.uvarint(), set: dataset(d.uvarint()), next: d.uvarint(), touched: d.uvarint(), keys: d.uvarint(), live: d.uvarint(), values: uint32(d.uvarint()),
	}
	d.digest(&r.digest)
	return r, d.end()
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

func encodeRestore(step byte, id uint64, more int) encoder {
	return encoder{binary.BigEndian.AppendUint64(append(make([]byte, 0, 32+more), cmdRestore, step), id)}
}

// EncodeRestoreBegin encodes the command that begins a restore. id is a random number that identifies it. bytes is the
// expected size of the data, 0 if it is unknown.
func EncodeRestoreBegin(id, bytes uint64) []byte {
	e := encodeRestore(restoreBegin, id, 0)
	e.uvarint(bytes)
	return e.b
}

// EncodeRestoreAbort encodes the command that ends a restore without an effect.
func EncodeRestoreAbort(id uint64) []byte { return encodeRestore(restoreAbort, id, 0).b }

// EncodeRestoreKeep encodes a command that keeps a restore from being ended as idle.
func EncodeRestoreKeep(id uint64) []byte { return encodeRestore(restoreKeep, id, 0).b }

// EncodeRestoreSwitch encodes the last command of a restore, which replaces the data of the cluster. seq is the number
// of RestoreLoads. rev is the revision of the backup, and sum identifies its files.
func EncodeRestoreSwitch(id, seq uint64, rev kv.Revision, sum [sha256.Size]byte) []byte {
	return encodeSwitch(restoreSwitch, id, seq, rev, sum)
}

// EncodeRestoreExact is like EncodeRestoreSwitch, but the cluster continues at revision rev. The command is rejected unless
// that is above the cluster's revision. No entry may have a later one.
func EncodeRestoreExact(id, seq uint64, rev kv.Revision, sum [sha256.Size]byte) []byte {
	return encodeSwitch(restoreExact, id, seq, rev, sum)
}

func encodeSwitch(step byte, id, seq uint64, rev kv.Revision, sum [sha256.Size]byte) []byte {
	e := encodeRestore(step, id, 64)
	e.uvarint(seq, uint64(rev))
	return append(e.b, sum[:]...)
}

// RestoredBytes returns by how many bytes a command of a restore enlarges the store. For the first command, these are all
// bytes of the restore. ok is false for other commands.
func RestoredBytes(cmd []byte) (n uint64, ok bool) {
	d := decoder{b: cmd}
	if d.byte() != cmdRestore {
		return 0, false
	}
	step := d.byte()
	d.uint64()
	switch step {
	case restoreBegin:
		return d.uvarint(), true
	case restoreLoad:
		return uint64(len(d.b)), true
	}
	return 0, false
}

// checkRestore validates a command of a restore that another node has sent.
func checkRestore(d *decoder) (step byte) {
	step = d.byte()
	d.uint64()
	switch step {
	case restoreAbort, restoreKeep:
	case restoreBegin:
		d.uvarint()
	case restoreLoad:
		for d.uvarint(); len(d.b) > 0; {
			d.restoredEntry()
		}
	case restoreSwitch, restoreExact:
		var sum [sha256.Size]byte
		d.uvarint()
		d.uvarint()
		d.hash(sum[:])
	default:
		d.fail()
	}
	return step
}

// restoreLevel returns the feature level that a valid command of a restore needs.
func restoreLevel(body []byte) uint64 {
	d := decoder{b: body}
	step := d.byte()
	d.uint64()
	switch step {
	case restoreExact:
		return secondLevel
	case restoreLoad:
		for d.uvarint(); len(d.b) > 0; {
			if d.b[0]&^restoredDeleted != 0 {
				return secondLevel
			}
			d.restoredEntry()
		}
	}
	return firstLevel
}

func describeRestore(d *decoder) string {
	return fmt.Sprintf("step %d of %x, %d bytes", d.byte(), d.uint64(), len(d.b))
}

// applyRestore applies a command of a restore.
func (b *batch) applyRestore(d *decoder) (Result, error) {
	// The entries are compared with those of earlier commands, which must be in the store for that.
	if err := b.flush(); err != nil {
		return Result{}, err
	}
	f, s := b.f, &b.f.state
	step, id := d.byte(), d.uint64()
	r := f.metadata.restore
	at := slices.IndexFunc(f.metadata.restored, func(r restored) bool { return r.ID == id })
	done := at >= 0
	var res Result
	switch {
	case d.err != nil || step < restoreBegin || step > restoreExact:
		return res, errMalformed
	case done && step != restoreLoad:
		res.Restored = f.metadata.restored[at].report()
	case step == restoreAbort:
		if r != nil && r.id == id {
			b.endRestore()
		}
	case r != nil && r.id != id:
		res.Err = kv.NotApplied(kv.CodeConflict, "another restore is in progress; wait until it has ended")
	case step == restoreBegin && r == nil:
		s.sets++
		b.restoring(&restoring{id: id, set: s.sets})
	case step == restoreBegin: // retried
	case r == nil:
		res.Err = kv.NotApplied(kv.CodeConflict, "the restore has ended without an effect, because nothing arrived for it for %v; start it again", RestoreIdle)
	case step == restoreKeep:
		kept := *r
		b.restoring(&kept)
	default:
		seq := d.uvarint()
		switch {
		case step == restoreLoad && seq < r.next: // retried
			d.b = nil
		case seq != r.next:
			res.Err = kv.NotApplied(kv.CodeConflict, "a part of the restore is missing; start it again")
		case step == restoreLoad:
			var err error
			if res.Err, err = b.load(r, d); err != nil {
				return res, err
			}
		default:
			rev := d.revision()
			next := restored{ID: id, Keys: r.keys}
			d.hash(next.SHA256[:])
			if d.err == nil {
				res.Restored, res.Err = b.switchTo(r, rev, next, step == restoreExact)
			}
		}
	}
	if res.Err != nil || done || step == restoreBegin {
		d.b = nil
	}
	res.Txn.Succeeded = res.Err == nil
	return res, d.end()
}

// restoring stores the progress of a restore.
func (b *batch) restoring(r *restoring) {
	r.touched = b.f.state.clock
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
		if last := f.metadata.restored[n-1]; last.SHA256 == next.SHA256 && last.Revision == s.rev && (!exact || rev == s.rev) {
			last.ID, last.Repeated = next.ID, true
			return b.remember(last), nil
		}
	}
	next.Revision = s.rev + 1
	if exact {
		if err := kv.CheckKeptRevision(rev, s.rev); err != nil {
			return kv.Restored{}, err
		}
		next.Revision = rev
	} else if rev = min(rev, kv.MaxRestoredCount); rev > s.rev { // this cluster replaces the one that made the backup
		next.Revision = rev + lostRevisions
	}
	s.rev, s.set, s.base, s.compact, s.trimmed = next.Revision, r.set, next.Revision, next.Revision, next.Revision
	s.keys, s.live, s.history = r.keys, r.live, 0
	b.dropPins(never) // the history that they held is gone
	f.digest = &digest{full: r.digest.full, content: r.digest.content, base: s.base}
	f.checkpoint(b.w)
	f.directories = directories{set: r.set}
	f.scrub = nil
	f.passed.Store(nil)
	f.generation++
	b.switched = true
	return b.remember(next), nil
}

// remember stores the result of a restore, and returns it.
func (b *batch) remember(r restored) kv.Restored {
	s := b.f.metadata
	s.restored = append(slices.Clone(s.restored[max(0, len(s.restored)+1-maxRestored):]), r)
	b.set(metaRestored, encodeJSON(s.restored))
	return r.report()
}
