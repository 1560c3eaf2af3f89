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
	if x.r.Method == http.MethodHead {
		x.WriteHeader(http.StatusOK)
		return nil
	}
	buf := s.buffers.get()
	defer s.buffers.put(buf)
	out := &pieces{x: x, status: http.StatusOK, kind: ndjson, buf: *buf, begun: true}
	x.WriteHeader(http.StatusOK)
	if x.flush() != nil { // the first value may have to wait for memory
		return nil // the client is gone
	}
	count, err := out.lines(sc, l.scan.KeysOnly)
	*buf = out.buf
	switch {
	case out.err != nil:
		return nil // the client is gone
	case err != nil:
		out.breakOff(cmp.Or(s.gate.Stopping(), err))
	}
	out.mark(wire.EndExport(sc.Revision(), count))
	*buf = out.buf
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
		p.buf = append(p.buf, '\n')
		count++
		p.next()
		if len(p.buf) > before { // nothing was sent
			continue
		}
		if err := cmp.Or(p.err, p.x.s.gate.Stopping()); err != nil {
			return count, err
		}
	}
	return count, sc.Err()
}

// mark adds a line that is not an item, and sends buf.
func (p *pieces) mark(m wire.StreamMarker) {
	text, err := wire.Marshal(m)
	if err == nil { // strings and numbers always marshal
		p.buf = append(append(p.buf, text...), '\n')
		p.send()
	}
}

// breakOff ends an incomplete response with a line that names the error. It also aborts the connection, so that no client
// takes the response for complete.
func (p *pieces) breakOff(err error) {
	problem, _ := p.x.problemOf(err)
	p.mark(wire.StreamMarker{Error: problem})
	_ = p.x.flush() // an error means that the client is gone
	panic(http.ErrAbortHandler)
}
