package badgerfile

import (
	"encoding/binary"
	"io"
)

// Each frame of a Writer ends with a mark, which says whether more frames follow. A mark is a value of the list's field
// alloc_ref, which DB.Load ignores.
const (
	markMore  = "\x50\xd3\xe5\xf4\xf4\x01"
	markLast  = "\x50\xd3\xe5\xf4\xf4\x02"
	markBytes = len(markMore)
)

// IsExport reports whether f begins with a frame of a Writer. It is false for a backup that Badger wrote, and for a
// file that can't be read.
func IsExport(f io.ReaderAt) bool {
	var length [frameLengthBytes]byte
	var mark [markBytes]byte
	_, err := f.ReadAt(length[:], 0)
	if err != nil {
		return false
	}
	end := frameLengthBytes + int64(binary.LittleEndian.Uint64(length[:]))
	n, _ := f.ReadAt(mark[:], end-int64(markBytes)) // a short read matches no mark
	return string(mark[:n]) == markMore || string(mark[:n]) == markLast
}
