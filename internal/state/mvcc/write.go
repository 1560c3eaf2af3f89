package mvcc

import (
	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// RecordWriter adds records to commits. The zero value is ready for use.
type RecordWriter struct{ buf []byte }

func (rw *RecordWriter) set(w *engine.Writer, key []byte, r *Record) {
	rw.buf = r.Append(rw.buf[:0])
	w.Set(key, rw.buf)
}

// Replace makes cur the current record of a key in place of the stored record old, and updates the indexes of expiries
// and of attached keys. Either record may be nil.
func (rw *RecordWriter) Replace(w *engine.Writer, set DataSet, key string, old, cur *Record) {
	switch {
	case cur != nil:
		rw.set(w, set.CurrentKey(key), cur)
	case old != nil:
		w.Delete(set.CurrentKey(key))
	}
	reindex(w, key, expiryOf(old), expiryOf(cur), set.ExpiryKey)
	reindex(w, key, LeaseOf(old), LeaseOf(cur), set.AttachedKey)
}

// reindex moves the entry of a key in an index from was to is. 0 means that the key has none.
func reindex[T uint64 | kv.LeaseID](w *engine.Writer, key string, was, is T, entry func(T, string) []byte) {
	if was != is && was != 0 {
		w.Delete(entry(was, key))
	}
	if was != is && is != 0 {
		w.Set(entry(is, key), nil)
	}
}

func expiryOf(r *Record) uint64 {
	if r == nil {
		return 0
	}
	return r.Expires
}

// End adds the record that revision rev has replaced or deleted to the history of its key.
func (rw *RecordWriter) End(w *engine.Writer, set DataSet, key string, old *Record, rev kv.Revision) {
	ended := *old
	ended.End = rev
	rw.set(w, set.HistoryKey(key, old.Mod), &ended)
}

// WritePieces writes the pieces of r that revision rev has put into f, and returns their size.
func (d DataSet) WritePieces(w *engine.Writer, f Fresh, r *Record, rev kv.Revision) (bytes uint64) {
	for p := range PiecesIn(r.Runs) {
		if p.Rev == rev {
			w.Set(d.PieceKey(p), f[p])
			bytes += uint64(len(f[p]))
		}
	}
	return bytes
}
