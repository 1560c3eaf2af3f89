package snapshot

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// streamFormat is the format of the streams that carry a whole database. Their header is the stream's size, u64, and the
// label. Package framing describes the rest.
var streamFormat = framing.Format{
	Magic: "SETTSNAP", Version: 1, Name: "snapshot stream", Code: kv.CodeCorruption,
	MaxHeaderBytes: headerFixedBytes + maxLabelBytes,
	// Every record that the engine can store fits a frame.
	MaxFrameBytes: 4 << 20,
	TakesBackup:   true,
}

const (
	// headerFixedBytes is the length of the header fields before the label.
	headerFixedBytes = 8
	// recordVersion is the version of all records that WriteStream writes.
	recordVersion = 1
)

// Header is the information at the beginning of a stream.
type Header struct {
	// Size is the length of the whole stream in bytes, 0 if it was not measured before writing.
	Size  uint64
	Label Label
}

// exporter is the part of engine.Reader that a stream needs.
type exporter interface {
	Export(fn func(engine.Record) error) error
}

// order checks that keys are in ascending order.
type order struct{ key []byte }

func (o *order) add(key []byte) error {
	if bytes.Compare(key, o.key) <= 0 {
		return corrupt("a record of the snapshot stream is out of order")
	}
	o.key = append(o.key[:0], key...)
	return nil
}

// WriteStream writes the whole content of src, normally an engine.Reader, as one stream. The label in h must describe
// exactly that content. It uses constant memory, returns at the first error of w, and leaves no goroutine behind.
func WriteStream(w io.Writer, h Header, src exporter) (framing.Summary, error) {
	header, err := appendLabel(binary.LittleEndian.AppendUint64(nil, h.Size), h.Label)
	if err != nil {
		return framing.Summary{}, err
	}
	out, err := framing.NewWriter(w, &streamFormat, header)
	if err != nil {
		return framing.Summary{}, err
	}
	defer out.Overlap()()
	var o order
	err = src.Export(func(r engine.Record) error {
		if err := o.add(r.Key); err != nil {
			return err
		}
		return out.Add(&framing.Record{Key: r.Key, Value: r.Value, Version: recordVersion})
	})
	if err != nil {
		return framing.Summary{}, fmt.Errorf("write snapshot stream: %w", err)
	}
	return out.Close()
}

// decoder reads one stream. It holds one frame in memory. Do not trust its records before next has returned io.EOF.
type decoder struct {
	r      *bufio.Reader
	stream *framing.Reader
	header Header
	order  order

	version uint64 // of the last record
	stored  bool   // the values have the engine's checksums
}

// newDecoder reads the header of a stream.
func newDecoder(r io.Reader) (*decoder, error) {
	d := &decoder{r: bufio.NewReaderSize(r, 64<<10)}
	stream, b, err := framing.NewReader(d.r, &streamFormat)
	if err != nil {
		return nil, err
	}
	if len(b) < headerFixedBytes {
		return nil, corrupt("snapshot stream header of %d bytes is too short", len(b))
	}
	d.stream, d.header.Size = stream, binary.LittleEndian.Uint64(b)
	if d.header.Label, err = decodeLabel(b[headerFixedBytes:]); err != nil {
		return nil, &kv.Error{Code: kv.CodeCorruption, Msg: "snapshot stream header is corrupt", Err: err}
	}
	return d, nil
}

// next returns the next record, which is valid until the next call. It returns io.EOF after it has verified the whole
// stream and that nothing follows.
func (d *decoder) next() (engine.Record, error) {
	for {
		r, err := d.stream.Next()
		switch {
		case errors.Is(err, io.EOF):
			return engine.Record{}, d.end()
		case err != nil:
			return engine.Record{}, err
		case d.stream.FromBackup():
			record, live, err := d.fromBackup(r)
			if !live && err == nil {
				continue
			}
			return record, err
		case r.Version != recordVersion || r.Deleted:
			return engine.Record{}, corrupt("snapshot stream has a record of version %d", r.Version)
		}
		return engine.Record{Key: r.Key, Value: r.Value}, d.order.add(r.Key)
	}
}

// fromBackup converts a record that Badger's Backup has written. live is false for an older version and a deletion.
func (d *decoder) fromBackup(r framing.Record) (record engine.Record, live bool, err error) {
	older := bytes.Equal(r.Key, d.order.key) && r.Version < d.version
	d.version = r.Version
	if older {
		return record, false, nil
	}
	if err := d.order.add(r.Key); err != nil {
		return record, false, fmt.Errorf("%w: Badger's Stream.Backup keeps the order only if NumGo is 1", err)
	}
	if r.Deleted || string(r.Key) == "\x00f" { // merges have written that key up to 0.3.0
		return record, false, nil
	}
	// In a Backup of the engine's database all values have checksums. The engine's own keys come first and tell.
	value, ok := framing.CutStored(r.Key, r.Value)
	d.stored = d.stored || ok && r.Key[0] == 0
	switch {
	case !d.stored:
		value = r.Value
	case !ok:
		return record, false, corrupt("a value of the snapshot stream does not match its checksum")
	}
	return engine.Record{Key: r.Key, Value: value}, true, nil
}

func (d *decoder) end() error {
	if n := d.stream.Summary().Bytes; d.header.Size != 0 && d.header.Size != n {
		return corrupt("snapshot stream has %d bytes, its header says %d", n, d.header.Size)
	}
	_, err := d.r.ReadByte()
	if err == nil {
		return corrupt("snapshot stream has bytes after its end")
	}
	if !errors.Is(err, io.EOF) {
		return fmt.Errorf("read the end of the snapshot stream: %w", err)
	}
	return io.EOF
}
