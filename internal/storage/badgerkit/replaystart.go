package badgerkit

import (
	"bytes"
	"errors"
	"math"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/y"
)

// checkReplayedPart decides whether the error found, which checkLogFile returned for a synced value log, can be
// ignored. It returns nil if the corruption lies before the start of the replay and the replayed part is intact. Badger
// reads an earlier entry only if a key still points to it, and verifies it then, so a corrupt entry that was deleted is
// harmless.
func checkReplayedPart(opt badger.Options, c logCheck, found error) error {
	bad, ok := errors.AsType[*logError](found)
	if !ok || bad.at < logHeaderBytes { // Badger reads the header of every file
		return found
	}
	head, err := storedHead(opt)
	if err != nil {
		return errors.Join(found, err)
	}
	c.from = int(head.Offset + head.Len)
	switch first := logPath(opt.Dir, uint64(head.Fid)); {
	case bad.path < first:
		return nil
	case bad.path > first || bad.at >= c.from:
		return found
	}
	_, err = checkLogFile(bad.path, c)
	return err
}

// storedHead returns the last entry of the value log that the tables of a closed database cover. A replay begins after it.
// It is zero if there are no tables.
func storedHead(opt badger.Options) (head valuePointer, err error) {
	tables, err := namedTables(opt)
	if err != nil {
		return head, err
	}
	var newest uint64
	for _, t := range tables {
		found, version, err := t.head()
		if err != nil {
			return head, err
		}
		if version > newest || version == newest && found.before(head) {
			head, newest = found, version
		}
	}
	return head, nil
}

func (p valuePointer) before(q valuePointer) bool {
	return p.Fid < q.Fid || p.Fid == q.Fid && p.Offset < q.Offset
}

// head returns the newest value of headKey in the table. Its version is 0 if there is none.
func (t *tableFile) head() (head valuePointer, version uint64, err error) {
	f, err := t.open()
	if err != nil {
		return head, 0, err
	}
	defer f.Close()
	index, err := t.indexOf(f)
	if err != nil {
		return head, 0, err
	}
	buf, key := newBuffer(), []byte(headKey)
	defer buf.release()
	for _, place := range blocksOf(index.Offsets, key, key) {
		b, err := t.readBlock(f, place, buf)
		if err != nil {
			return head, 0, err
		}
		if i := b.search(&buf.key, y.KeyWithTs(key, math.MaxUint64)); i < b.count() {
			if at := b.key(nil, i); bytes.Equal(y.ParseKey(at), key) {
				head, err = decodePointer(b.value(i).Value)
				return head, y.ParseTs(at), err
			}
		}
	}
	return head, 0, nil
}
