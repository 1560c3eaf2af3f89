package tree

import (
	"errors"
	"os"

	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/table"
)

// output writes the tables of one flush or compaction. It leaves out the versions that no reader can see.
type output struct {
	tree  *Tree
	in    *opened
	level int // that gets the tables
	// flushes says that the entries come from a memtable. Each call of write then makes one table.
	flushes bool
	// lowest says that no deeper level has these keys, so that deletions can be left out too.
	lowest bool
	// spared has the tables of the level that stay, and that the output has not passed yet.
	spared []*sst.Table
	// packed is the weakest compression that the tables may have.
	packed options.CompressionType

	tables []*sst.Table
	tidy   []bool // for each table

	// The table that is being written has so many bytes of keys and values, and perhaps garbage.
	bytes   int64
	garbage bool

	stint stint
}

// write copies the entries of from, which is at its first one, and makes the tables durable. All versions of a key
// are in one table.
func (o *output) write(from y.Iterator, b *table.Builder) (err error) {
	if err := o.prepare(b, o.compression()); err != nil {
		return err
	}
	b.Wrote = o.pace
	defer func() { b.Wrote = nil }() // it would keep the tables in memory until b is used again
	unseen := o.in.db.DiscardTS()    // of the versions up to this one, only the newest is visible
	var last []byte
	for hidden := false; from.Valid(); from.Next() {
		key, v := from.Key(), from.Value()
		o.read(len(key) + len(v.Value))
		older := y.SameKey(key, last)
		if !older {
			if o.divides(last, key, b.Size()) && b.Begun() {
				if err := o.endTable(b); err != nil {
					return err
				}
			}
			last, hidden = append(last[:0], key...), false
		}
		drop := hidden
		if y.ParseTs(key) <= unseen {
			drop, hidden = hidden || o.lowest && v.Meta&badgerhook.DeletedBit != 0, true
		}
		if drop {
			continue
		}
		o.bytes += int64(len(key) + len(v.Value))
		o.garbage = o.garbage || older || v.Meta&badgerhook.DeletedBit != 0
		if err := o.add(b, key, v); err != nil {
			return err
		}
	}
	if b.Begun() {
		err = o.endTable(b)
	}
	return errors.Join(err, files.Sync(o.in.options.Dir))
}

// divides reports whether a table of the given size must end between two neighbouring keys.
func (o *output) divides(last, key []byte, size int64) bool {
	if o.flushes {
		return false
	}
	crosses := o.tree.region(y.ParseKey(last)) != o.tree.region(y.ParseKey(key))
	return o.passes(key) || crosses || size >= o.in.options.MaxTableSize
}

// prepare sets the options of the next tables of b.
func (o *output) prepare(b *table.Builder, compression options.CompressionType) (err error) {
	b.Options, err = o.in.db.TableOptions()
	b.Compress(compression)
	return err
}

func (o *output) compression() options.CompressionType {
	if o.tree.PlainUpperLevels && o.level < deepLevel {
		return o.packed
	}
	return max(o.packed, o.in.options.Compression)
}

func (o *output) add(b *table.Builder, key []byte, v y.ValueStruct) (err error) {
	if !b.Begun() {
		path := sst.NewFilename(o.in.db.NewTableID(), o.in.options.Dir)
		o.in.options.Logger.Debugf(TableMessage, path, o.level)
		if err := b.Begin(path); err != nil {
			return err
		}
	}
	var logged badgerhook.ValuePointer
	if v.Meta&badgerhook.PointerBit != 0 {
		if logged, err = badgerhook.DecodePointer(v.Value); err != nil {
			return err
		}
	}
	return b.Add(key, v, logged.Len)
}

func (o *output) endTable(b *table.Builder) error {
	t, err := b.End()
	if err == nil {
		o.tables = append(o.tables, t)
		full := o.in.options.MaxTableSize
		enough := o.bytes >= full/2 || o.flushes && o.bytes >= full/tailShare
		o.tidy = append(o.tidy, o.level > 0 && !o.garbage && enough)
	}
	o.bytes, o.garbage = 0, false
	return err
}

// pace is called after each chunk. It syncs the chunk, because a sync of the Raft log would otherwise wait behind a
// whole table. While level 0 is filling up, it skips the sync.
// Pauses between the chunks would not shorten the latencies.
func (o *output) pace(file *os.File) error {
	if !o.flushes {
		o.tree.Burst.Wait()
	}
	if o.in.levels[0].Count() > o.in.options.NumLevelZeroTables+1 {
		return nil
	}
	return file.Sync()
}

// commit puts the tables of the outputs into the manifest, in place of the replaced ones. A moved table is both.
//
// Invariant (first error is final): after an error the last change of the manifest may be incomplete. The next start
// ignores an incomplete change only at the end of the manifest, so nothing is appended to it.
func (in *opened) commit(replaced []*sst.Table, outputs ...*output) error {
	in.changing.Lock()
	defer in.changing.Unlock()
	var changes []*pb.ManifestChange
	for _, t := range replaced {
		changes = append(changes, &pb.ManifestChange{Op: pb.ManifestChange_DELETE, Id: t.ID()})
		delete(in.tidy, t.ID())
	}
	for _, o := range outputs {
		for i, t := range o.tables {
			changes = append(changes, &pb.ManifestChange{
				Op: pb.ManifestChange_CREATE, Id: t.ID(), Level: uint32(o.level),
				KeyId: t.KeyID(), EncryptionAlgo: pb.EncryptionAlgo_aes, Compression: uint32(t.CompressionType()),
			})
			in.tidy[t.ID()] = o.tidy[i]
		}
	}
	if in.manifestErr == nil {
		in.options.Logger.Debugf(CommitMessage, len(outputs[0].tables), outputs[0].level, len(replaced))
		in.manifestErr = in.db.ChangeManifest(changes)
	}
	return in.manifestErr
}

// The debug messages of flushes and compactions. Tests inject faults at them.
const (
	RotationMessage   = "beginning a new memtable"
	FlushMessage      = "writing a memtable of %d bytes"
	CompactionMessage = "compacting %d tables of level %d with %d of the next"
	TableMessage      = "writing %s for level %d"
	CommitMessage     = "adding %d tables to level %d in place of %d"
)
