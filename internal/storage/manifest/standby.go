package manifest

import (
	"bufio"
	"io"
)

// standbyFrame follows the manifest and the authors in a standby's backup. It is a skippable frame of zstd without
// content, so older versions pass over it.
const standbyFrame = "\x5b\x2a\x4d\x18\x00\x00\x00\x00"

func (m *Manifest) writeStandby(w io.Writer) (err error) {
	if m.Standby {
		_, err = io.WriteString(w, standbyFrame)
	}
	return err
}

// ReadStandby sets m.Standby, if its frame is next in r.
func (m *Manifest) ReadStandby(r *bufio.Reader) error {
	head, err := r.Peek(len(standbyFrame))
	m.Standby = string(head) == standbyFrame
	if m.Standby {
		_, err = r.Discard(len(head))
	}
	return err
}
