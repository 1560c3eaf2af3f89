package httpapi

import (
	"bytes"
	"time"

	"github.com/settkv/sett/internal/front/dump"
	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// lineParser parses the lines of a bulk load into operations. It accepts an export unchanged: the line with "begin" must
// be the first, and the count in the line with "end" must equal the number of lines in between. It ignores empty lines.
type lineParser struct {
	json wire.LineParser
	// now is the cluster's time. A key whose expires_at has passed is left out.
	now time.Time
	ops []kv.Op
	loaded
}

// loaded is the progress of a bulk load.
type loaded struct {
	lines         uint64 // lines that were read
	applied       uint64 // those of them that put or delete a key
	skippedLeased uint64 // those among applied that were skipped, because they are leased keys of an export
	// begun and ended are true after the lines with "begin" and "end".
	begun, ended bool
}

func errLine(n uint64, err error) error {
	e := *kv.AsError(err)
	e.Msg, e.Line = wire.AtLine(n)+e.Msg, n
	return &e
}

// parse parses data up to the first bad line. p.lines includes the bad line.
func (p *lineParser) parse(data []byte) error {
	for line := range bytes.Lines(data) {
		p.lines++
		// Each of several concatenated files may have a byte order mark.
		if line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte(byteOrderMark))); len(line) == 0 {
			continue
		}
		if err := p.line(line); err != nil {
			return errLine(p.lines, err)
		}
	}
	return nil
}

func (p *lineParser) line(line []byte) error {
	op, m, err := p.json.Parse(line)
	first := p.applied == 0 && !p.begun
	switch {
	case p.ended:
		return kv.Errorf(kv.CodeInvalidArgument, `it comes after the line with "end"`)
	case err != nil:
		return err
	case m.Error != nil:
		return kv.Errorf(kv.CodeInvalidArgument, "the export ended with an error and is incomplete; export the data again")
	case m.Begin && !first:
		return kv.Errorf(kv.CodeInvalidArgument, `a line with "begin" is the first line or none`)
	case m.End && m.Count != nil && *m.Count != p.applied:
		return kv.Errorf(kv.CodeInvalidArgument, "the line with \"end\" counts %d lines, but %d lines came before it: the file is incomplete", *m.Count, p.applied)
	case m.Begin || m.End:
		p.begun, p.ended = true, m.End
		return nil
	case op.Kind == 0:
		p.applied++
		p.skippedLeased++
		return nil
	case first && dump.EtcdEntry(line, []byte(op.Key), op.Value):
		return kv.Errorf(kv.CodeInvalidArgument, `it looks like an entry of etcd, whose key and value are base64: rename the fields to key_base64 `+
			`and value_base64, or use sett import. To store them as they are, send the line {"begin":true} first`)
	}
	if err := gate.CheckExpiry(&op, p.now); err != nil {
		return err
	}
	p.applied++
	if op.ExpiresAt.IsZero() || op.ExpiresAt.After(p.now) {
		p.ops = append(p.ops, op)
	}
	return nil
}
