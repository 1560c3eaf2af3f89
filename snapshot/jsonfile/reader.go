package jsonfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/settkv/sett/kv/input"
)

// chunkBytes is how much a Reader converts before it returns any of it. So a small input with a mistake loads nothing,
// even from a pipe.
const chunkBytes = 1 << 20

// Options are the options of Open.
type Options struct {
	Format Format
	// Partial accepts an input that has only some of the keys.
	Partial bool
	// Force accepts Consul's flags and sessions, and the delays of jobs in etcd's format, which are all dropped.
	Force bool
}

// Reader yields the lines of a bulk load.
//
// It passes Sett's own lines on unchanged. It converts any other input, so that line N is entry N of the input. At a bad
// entry it returns io.EOF, so that the load ends in order and reports how far it came. The caller must check Err then.
type Reader struct {
	o     Options
	lines io.Reader // nil if the input is converted
	// RequiresTokens is set if the input is an export of a cluster that required tokens.
	RequiresTokens bool

	scan    *scanner
	conv    *converter
	entries int
	chunk   bytes.Buffer // converted lines that are not read yet
	ended   bool
	err     error
}

// Open reads the start of r, in any encoding that input.Text reads. It returns an error if the format is ambiguous.
func Open(r io.Reader, o Options) (*Reader, error) {
	d, format := &Reader{o: o}, o.Format
	text := bufio.NewReaderSize(input.Text(r), 64<<10)
	if err := checkStart(text); err != nil {
		return nil, err
	}
	r, d.RequiresTokens = text, firstMarker(text).RequiresTokens
	if format == Auto {
		s := takeSample(text)
		var err error
		format, err = s.verdict()
		if err != nil {
			return nil, err
		}
		r = s.replay()
		if format == Sett && s.lines && !s.etcdLike {
			d.lines = r
			return d, nil
		}
	}
	d.scan, d.conv = newScanner(r), newConverter(format, o)
	return d, nil
}

// Converts reports whether the input is anything else than Sett's own lines.
func (d *Reader) Converts() bool { return d.lines == nil }

// Err returns the reason why Read ended before the end of the input, or nil.
func (d *Reader) Err() error { return d.err }

// Skipped returns the number of etcd's leased keys and claims, which are left out. Call it after Read returned io.EOF.
func (d *Reader) Skipped() uint64 {
	if !d.Converts() {
		return 0
	}
	return d.conv.skipped
}

// Read implements io.Reader.
func (d *Reader) Read(p []byte) (int, error) {
	if !d.Converts() {
		return d.lines.Read(p)
	}
	if d.chunk.Len() == 0 && !d.ended {
		if d.err = d.fill(); d.err != nil {
			d.chunk.Reset()
			d.ended = true
		}
	}
	return d.chunk.Read(p)
}

// fill converts the next chunk.
func (d *Reader) fill() error {
	for d.chunk.Reset(); d.chunk.Len() < chunkBytes; {
		e, err := d.scan.next()
		if err != nil {
			d.ended = true
			if err := d.end(err); err != nil {
				return err
			}
			break
		}
		d.entries++
		line, err := d.conv.appendLine(d.chunk.AvailableBuffer(), &e)
		if err != nil {
			return fmt.Errorf("entry %d, which ends in line %d: %w", d.entries, d.scan.line(0), err)
		}
		d.chunk.Write(line)
	}
	if d.conv.detected && d.conv.format == Etcd && uint64(d.entries) > d.conv.skipped && !d.conv.hasValues {
		return errors.New("the keys have no values, as after etcdctl get --keys-only; if the values are empty, use --format etcd")
	}
	return nil
}

// end returns the error of the input, given the error with which the scanner ended.
func (d *Reader) end(err error) error {
	switch {
	case !errors.Is(err, io.EOF):
		err = d.scan.explain(err)
	case d.conv.open:
		err = truncatedError("the export has a beginning and no end, so it is not whole: make it again")
	case d.entries > 0:
		return nil
	case d.conv.format == Etcd || d.scan.outer.format == Etcd:
		return errors.New("the input has no keys; etcdctl get needs --prefix to get more than one key")
	default:
		return errors.New("the input is empty; did the command that wrote it fail?")
	}
	if _, ok := errors.AsType[truncatedError](err); ok && d.o.Partial {
		return nil
	}
	return err
}
