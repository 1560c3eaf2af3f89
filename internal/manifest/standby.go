package manifest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"time"

	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/kv"
)

// sourceMagic begins the frame of a Source, which follows the manifest and the authors. It is another skippable frame
// of zstd, so older versions pass over it.
const sourceMagic = "\x5b\x2a\x4d\x18"

var sourceFormat = framing.Format{Magic: "SETTSRCE", Version: 1, Name: "times of the source"}

// Source says how the times in a standby's backup relate to those at its source.
type Source struct {
	// Ticks has the times at which a source of Sett has made the revisions of a journal. etcd does not tell them.
	Ticks []Tick
	// Behind is the last span of cluster time in which the standby was far behind. It has no end while that lasts.
	Behind clock.Span
	// Due is the cluster time by which a standby saves its next file, even without changes. It is zero if the cluster
	// is no standby any more, or saves no changes.
	Due time.Time
	// Restored is set if version 0.3.0 has saved the file at a cluster that is no standby, but was restored from one.
	Restored bool
}

const (
	// Heartbeat is how often an idle standby saves a file of changes.
	Heartbeat = time.Minute
	// FarBehind is the lag from which a standby notes in its files that it is behind.
	FarBehind = 5 * time.Second
)

// IsBehind reports whether the standby is far behind as it saves the backup. s may be nil.
func (s *Source) IsBehind() bool {
	return s != nil && !s.Behind.First.IsZero() && s.Behind.Last.IsZero()
}

// write writes the frame, unless s is nil. docs/reference/backup-format.md describes the format.
func (s *Source) write(w io.Writer) error {
	if s == nil {
		return nil
	}
	b := sourceFormat.Begin()
	for _, t := range []time.Time{s.Behind.First, s.Behind.Last, s.Due} {
		b = binary.AppendUvarint(b, uint64(max(t.UnixMilli(), 0)))
	}
	b = appendTicks(b, s.Ticks)
	return writeFrame(w, sourceMagic, framing.Seal(b))
}

// ReadSource sets m.Source, if its frame is next in r.
func (m *Manifest) ReadSource(r *bufio.Reader) error {
	head, err := r.Peek(len(sourceMagic))
	if string(head) != sourceMagic {
		return err
	}
	var sealed bytes.Buffer
	if err := copyFrame(&sealed, r); err != nil || sealed.Len() == 0 {
		return err
	}
	b, err := sourceFormat.Unseal(sealed.Bytes())
	if err != nil {
		return kv.Errorf(kv.CodeInvalidArgument, "backup is corrupt: %v", err)
	}
	d := codec.Decoder{Buf: b}
	s := new(Source)
	for _, t := range []*time.Time{&s.Behind.First, &s.Behind.Last, &s.Due} {
		if ms := d.Uvarint(); ms != 0 {
			*t = time.UnixMilli(int64(ms)).UTC()
		}
	}
	s.Ticks = decodeTicks(&d)
	s.Restored = len(d.Buf) > 0 && d.Uvarint() == 1
	if d.Err != nil {
		return kv.Errorf(kv.CodeInvalidArgument, "backup is corrupt: malformed times of the source")
	}
	m.Source = s
	return nil
}
