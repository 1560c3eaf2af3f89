package tree

import (
	"math"
	"slices"

	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/badgerhook"
)

// DropLog deletes the oldest value-log file if neither a replay nor a value needs it, and reports whether it did. It does not
// read the file, and moves no values. That is enough for a database whose values are all in the tree, and for one that
// deletes them in the order in which it wrote them. Readers of older versions may miss their values afterwards.
func (t *Tree) DropLog() (dropped bool, err error) {
	in := t.open.Load()
	oldest, newest := in.db.OldestLog(), in.db.NewestLog()
	if oldest == newest {
		return false, nil
	}
	stored, found, err := in.fromTables(y.KeyWithTs([]byte(badgerhook.HeadKey), math.MaxUint64), nil)
	if err != nil {
		return false, t.failed(err)
	}
	if !found {
		return false, nil
	}
	if head, err := badgerhook.DecodePointer(stored.Value); err != nil || head.Fid <= oldest {
		return false, err
	}
	if t.ValuesInLog {
		if needed, err := t.pointsTo(oldest); needed || err != nil {
			return false, err
		}
	}
	return true, in.db.DeleteLog(oldest)
}

// pointsTo reports whether the newest version of a key points to the given value-log file or an older one. Older files
// count because Badger's own collection may have moved their values to any later file, including this one.
func (t *Tree) pointsTo(file uint32) (bool, error) {
	c := t.NewCursor(math.MaxUint64, false)
	defer c.Close()
	var last []byte
	for c.Seek([]byte{0}); c.Valid(); c.Next() {
		if slices.Equal(c.Key(), last) {
			continue
		}
		last = append(last[:0], c.Key()...)
		if v := c.current().Value(); v.Meta&badgerhook.PointerBit != 0 {
			if p, err := badgerhook.DecodePointer(v.Value); err != nil || p.Fid <= file {
				return true, err
			}
		}
	}
	return false, c.Err()
}

// NewestLog returns the id of the value-log file that is being written.
func (t *Tree) NewestLog() uint32 { return t.open.Load().db.NewestLog() }
