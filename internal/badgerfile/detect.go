package badgerfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"slices"
)

// Begins reports whether r begins like a backup of Badger. The format has no magic number, and its first bytes are a
// length that can look like the start of any other format. Begins consumes nothing. For text it waits for 8 bytes.
func Begins(r *bufio.Reader) bool {
	const firstField = 1<<3 | 2 // the tag of a record in a frame, and of the key in a record
	for end := frameLengthBytes; end <= maxEmptyFrames*frameLengthBytes; end += frameLengthBytes {
		head, err := r.Peek(end)
		if err != nil {
			return false
		}
		head = head[end-frameLengthBytes:]
		length := binary.LittleEndian.Uint64(head)
		if length == 0 {
			continue
		}
		if length > maxFrameLength && (string(head[:4]) == "\x28\xb5\x2f\xfd" || string(head[1:4]) == "\x2a\x4d\x18") {
			return false // zstd, as in the backups of Sett, whose next bytes can be any
		}
		if !slices.ContainsFunc(head, func(b byte) bool { return b < '\t' || b == 0xff }) {
			return false // text
		}
		head, _ = r.Peek(end + 2 + binary.MaxVarintLen32) // a short file has less
		frame := head[end:]
		if length == uint64(markBytes) && bytes.HasPrefix(frame, []byte(markLast)) {
			return true // an export without keys
		}
		if len(frame) == 0 || frame[0] != firstField {
			return len(frame) == 0 && length <= maxFrameLength
		}
		size, n := binary.Uvarint(frame[1:])
		if n <= 0 || len(frame) == 1+n {
			return length <= maxFrameLength
		}
		return size > 0 && frame[1+n] == firstField // also with an absurd length, which the reader then names
	}
	return false
}
