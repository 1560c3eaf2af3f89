package badgerkit

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v2/y"
)

// headKey is the key under which Badger stores where a replay begins.
const headKey = "!badger!head"

// pointerBit marks a value that is a valuePointer.
const pointerBit = 2

// valuePointer has the fields of Badger's type of that name.
type valuePointer struct{ Fid, Len, Offset uint32 }

func decodePointer(stored []byte) (p valuePointer, err error) {
	_, err = binary.Decode(stored, binary.NativeEndian, &p)
	return p, err
}

// DropLog deletes the oldest value-log file if neither a replay nor a value needs it, and reports whether it did. It does not
// read the file, and moves no values. That is enough for a database whose values are all in the tree, and for one that
// deletes them in the order in which it wrote them. Readers of older versions may miss their values afterwards.
func (t *Tree) DropLog() (dropped bool, err error) {
	in := t.open.Load()
	in.logs.RLock()
	oldest, newest := slices.Min(slices.Collect(maps.Keys(*in.logFiles))), *in.lastLog
	in.logs.RUnlock()
	if oldest == newest {
		return false, nil
	}
	stored, found, err := in.fromTables(y.KeyWithTs([]byte(headKey), math.MaxUint64), nil)
	if err != nil {
		return false, t.failed(err)
	}
	if !found {
		return false, nil
	}
	if head, err := decodePointer(stored.Value); err != nil || head.Fid <= oldest {
		return false, err
	}
	if t.ValuesInLog {
		if needed, err := t.pointsTo(oldest); needed || err != nil {
			return false, err
		}
	}
	in.logs.Lock()
	file := (*in.logFiles)[oldest]
	delete(*in.logFiles, oldest)
	in.logs.Unlock()
	return true, deleteLogFile(in.vlog, file)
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
		if v := c.merged.Value(); v.Meta&pointerBit != 0 {
			if p, err := decodePointer(v.Value); err != nil || p.Fid <= file {
				return true, err
			}
		}
	}
	return false, c.Err()
}
