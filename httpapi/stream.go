package httpapi

import (
	"cmp"
	"context"
	"net/http"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// streamRange responds with a whole range, one line of JSON for each result. The request's timeout bounds only the start.
// After the start, the client must receive the response at the minimum rate.
func (s *Server) streamRange(ctx context.Context, x *exchange, l *listing) error {
	sc, err := x.session.Stream(ctx, l.scan, l.opts)
	if err != nil {
		return err
	}
	defer sc.Close()
	x.Header().Set("Content-Type", ndjson)
	x.WriteHeader(http.StatusOK)
	if x.r.Method == http.MethodHead || x.flush() != nil { // the first value may have to wait for memory
		return nil
	}
	buf := s.buffers.get()
	defer s.buffers.put(buf)
	out := &pieces{x: x, size: pieceBytes, buf: *buf}
	count, err := out.lines(sc, l.scan.KeysOnly)
	*buf = out.buf
	switch {
	case out.err != nil: // the client is gone
	case err != nil:
		// The last line names the error. The connection is aborted too, so that no client takes the response for
		// complete.
		problem, _ := x.problemOf(cmp.Or(s.gate.Stopping(), err))
		out.buf = appendJSONLine(out.buf, wire.StreamMarker{Error: problem})
		out.flush()
		panic(http.ErrAbortHandler)
	default:
		out.buf = appendJSONLine(out.buf, wire.EndExport(sc.Revision(), count))
		out.send()
	}
	return nil
}

// lines sends the results of sc and returns their number.
func (p *pieces) lines(sc kv.Scanner, bare bool) (count uint64, err error) {
	for sc.Next() {
		e, before := sc.Entry(), len(p.buf)
		switch {
		case e.CommonPrefix != "":
			p.buf = wire.AppendCommonPrefix(p.buf, e.CommonPrefix)
		case bare:
			p.buf = wire.AppendBareItem(p.buf, &e.Item)
		default:
			p.buf = wire.AppendStreamItem(p.buf, &e.Item, p.spill)
		}
		p.spill(append(p.buf, '\n'))
		count++
		if len(p.buf) > before { // nothing was sent
			continue
		}
		if err := cmp.Or(p.err, p.x.s.gate.Stopping()); err != nil {
			return count, err
		}
	}
	return count, sc.Err()
}
