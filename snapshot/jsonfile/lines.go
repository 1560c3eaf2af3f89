package jsonfile

import (
	"bytes"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// LineParser parses the lines of a bulk load into operations. It accepts an export unchanged: the line with "begin"
// must be the first, and the count in the line with "end" must equal the number of lines in between.
// It ignores empty lines.
type LineParser struct {
	JSON wire.LineParser
	// Now is the cluster's time. A key whose expires_at has passed is left out.
	Now time.Time
	Ops []kv.Op
	Progress
}

// Progress says how far a bulk load has come.
type Progress struct {
	Lines          uint64 // lines that were read
	Applied        uint64 // those of them that put or delete a key
	SkippedLeased  uint64 // those among Applied that were skipped, because they are leased keys of an export
	SkippedExpired uint64 // those among Applied that were skipped, because their keys have expired
	SkippedEqual   uint64 // those among Applied that the caller has skipped, because they would change nothing
	// Start is the line with "begin", if there was one. A stream of keys has only the line with "end".
	Start wire.StreamMarker
	Ended bool // that line was read
	// RequiresTokens is set once a line has said that its cluster required tokens.
	RequiresTokens bool
}

// AtLine returns err as an error in line n.
func AtLine(n uint64, err error) error {
	e := *kv.AsError(err)
	e.Msg, e.Line = wire.AtLine(n)+e.Msg, n
	return &e
}

// Parse parses data up to the first bad line. p.Lines includes the bad line.
func (p *LineParser) Parse(data []byte) error {
	for line := range bytes.Lines(data) {
		p.Lines++
		// Each of several concatenated files may have a byte order mark.
		line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("\uFEFF")))
		if len(line) == 0 {
			continue
		}
		if err := p.line(line); err != nil {
			return AtLine(p.Lines, err)
		}
	}
	return nil
}

func (p *LineParser) line(line []byte) error {
	op, m, err := p.JSON.Parse(line)
	p.RequiresTokens = p.RequiresTokens || m.RequiresTokens
	first := p.Applied == 0 && !p.Start.Begin
	switch {
	case p.Ended:
		return kv.Errorf(kv.CodeInvalidArgument, `it comes after the line with "end"`)
	case err != nil:
		return err
	case m.Error != nil:
		return kv.Errorf(kv.CodeInvalidArgument, "the export ended with an error and is incomplete; export the data again")
	case m.Begin && !first:
		return kv.Errorf(kv.CodeInvalidArgument, `a line with "begin" is the first line or none`)
	case m.End && m.Count != nil && *m.Count != p.Applied:
		return kv.Errorf(kv.CodeInvalidArgument,
			"the line with \"end\" counts %d lines, but %d lines came before it: the file is incomplete", *m.Count, p.Applied)
	case m.Begin:
		p.Start, p.Ended = m, m.End
		return nil
	case m.End:
		p.Ended = true
		return nil
	case op.Kind == 0:
		p.Applied++
		p.SkippedLeased++
		return nil
	case first && etcdEntry(line, []byte(op.Key), op.Value):
		return kv.Errorf(kv.CodeInvalidArgument,
			`it looks like an entry of etcd, whose key and value are base64: rename the fields to key_base64 `+
				`and value_base64, or use sett import. `+
				`To store them as they are, send the line {"begin":true} first`)
	case op.ExpiresAt.Sub(p.Now) > kv.MaxTTL:
		return kv.Errorf(kv.CodeInvalidArgument, "expires_at is more than 100 years away")
	}
	p.Applied++
	if op.ExpiresAt.IsZero() || op.ExpiresAt.After(p.Now) {
		p.Ops = append(p.Ops, op)
	} else {
		p.SkippedExpired++
	}
	return nil
}
