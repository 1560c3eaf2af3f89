package badgerfile

import (
	"encoding/binary"
	"io"
	"time"

	"github.com/settkv/sett/kv"
)

// writtenFrameBytes is the length at which a Writer ends a frame. DB.Load holds a whole frame in memory.
const writtenFrameBytes = 1 << 20

// Summary describes a file of a Writer.
type Summary struct {
	Keys  uint64
	Bytes int64
	// Notes say what Badger can't hold and what became of it, in a sentence of ASCII each.
	Notes []string
}

// Writer writes a file for DB.Load. It holds one frame in memory, and doesn't copy a value that is longer.
//
// Invariant (an unfinished file is invalid): DB.Load takes any number of whole frames for a whole file, even none. So
// every write but that of Finish ends inside a frame: a frame's mark is written with the beginning of the next frame.
type Writer struct {
	// RequiresTokens marks the file as one of a cluster that required tokens. It counts at the first key.
	RequiresTokens bool

	w       io.Writer
	buf     []byte // the mark of the previous frame, and then the current frame
	start   int    // of the current frame in buf
	fields  []byte
	summary Summary
	losses  losses
	err     error
}

// NewWriter returns a Writer. w should have no buffer, which could end at the end of a frame.
func NewWriter(w io.Writer) *Writer {
	return &Writer{w: w, buf: make([]byte, frameLengthBytes)}
}

// Add adds a key, whose ModRevision becomes its version. It writes the first key at once, so that an interrupted file
// is not empty. Badger has no leases, so a leased key needs an ExpiresAt. After an error, all calls return that error.
func (w *Writer) Add(item *kv.Item) error {
	if w.err == nil && isReserved(item.Key) {
		w.err = kv.Errorf(kv.CodeConflict, "Badger reserves the keys that begin with !badger!, such as %.200q; "+
			"rename or delete them, or export only a prefix", item.Key)
	}
	if !w.losses.keeps(item) {
		return w.err
	}
	w.summary.Keys++
	w.fields = appendKey(w.fields[:0], item)
	beforeValue := len(w.fields)
	w.fields = appendAttributes(w.fields, item)

	w.buf = binary.AppendUvarint(append(w.buf, tagKV), uint64(len(w.fields)+len(item.Value)))
	w.buf = append(w.buf, w.fields[:beforeValue]...)
	if w.summary.Keys > 1 && len(w.buf)+len(item.Value) < writtenFrameBytes {
		w.buf = append(w.buf, item.Value...)
		w.buf = append(w.buf, w.fields[beforeValue:]...)
		return w.err
	}
	if w.summary.Keys == 1 && w.RequiresTokens { // here, because a truncated file can be imported too
		w.fields = append(w.fields, markProtected...)
	}
	w.writeFrame(item.Value, w.fields[beforeValue:])
	return w.err
}

// Finish completes the file. Call it only after all keys were added.
func (w *Writer) Finish() (Summary, error) {
	w.writeFrame(nil, nil)
	w.write([]byte(markLast))
	w.summary.Notes = w.losses.notes()
	return w.summary, w.err
}

// writeFrame writes the current frame and the rest of its last record, but not its mark. It begins the next frame.
func (w *Writer) writeFrame(value, attributes []byte) {
	length := len(w.buf[w.start+frameLengthBytes:]) + len(value) + len(attributes) + markBytes
	binary.LittleEndian.PutUint64(w.buf[w.start:], uint64(length))
	w.write(w.buf)
	w.write(value)
	w.write(attributes)
	w.buf = binary.LittleEndian.AppendUint64(append(w.buf[:0], markMore...), 0)
	w.start = markBytes
}

func (w *Writer) write(p []byte) {
	if w.err == nil && len(p) > 0 {
		_, w.err = w.w.Write(p)
		w.summary.Bytes += int64(len(p))
	}
}

// A tag has the number of a field, and the type 2 if a length follows.
const (
	tagKV        = numberRecord<<3 | 2
	tagKey       = numberKey<<3 | 2
	tagValue     = numberValue<<3 | 2
	tagUserMeta  = numberUserMeta<<3 | 2
	tagVersion   = numberVersion << 3
	tagExpiresAt = numberExpiresAt << 3
	tagMeta      = numberMeta<<3 | 2
)

// appendKey appends the part of a record before the bytes of its value.
func appendKey(dst []byte, item *kv.Item) []byte {
	dst = binary.AppendUvarint(append(dst, tagKey), uint64(len(item.Key)))
	dst = append(dst, item.Key...)
	if len(item.Value) == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, tagValue), uint64(len(item.Value)))
}

// appendAttributes appends the part of a record after its value. Like DB.Backup, it writes both bytes of metadata even
// if they are 0.
func appendAttributes(dst []byte, item *kv.Item) []byte {
	dst = append(dst, tagUserMeta, 1, UserMeta(item.ContentType))
	dst = binary.AppendUvarint(append(dst, tagVersion), uint64(item.ModRevision))
	if !item.ExpiresAt.IsZero() {
		// Badger counts whole seconds, and 0 means never. Rounding up lets no key expire early.
		seconds := max(item.ExpiresAt.Add(time.Second-1).Unix(), 1)
		dst = binary.AppendUvarint(append(dst, tagExpiresAt), uint64(seconds))
	}
	return append(dst, tagMeta, 1, 0)
}
