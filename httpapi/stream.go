package httpapi

import (
	"context"
	"net/http"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// streamContext returns a context for an answer that may take longer than the request's timeout. It ends when the client
// disconnects or the server begins to stop. The caller must call stop to release it.
func (x *exchange) streamContext() (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(x.r.Context())
	unhook := context.AfterFunc(x.s.stopped, cancel)
	return ctx, func() {
		unhook()
		cancel()
	}
}

// beginStream admits the buffers of a response that lasts as long as its client wants. From then on, its values wait for
// memory. The caller must call end.
func (x *exchange) beginStream(weight int64) (end func(), err error) {
	buffers := budget.Grant{Account: x.s.cfg.Budget.Streams, Token: x.grant.Token}
	if err := buffers.Grow(weight); err != nil {
		return nil, err
	}
	ctx, stop := x.streamContext()
	x.hold.Stream(ctx)
	return func() {
		stop()
		buffers.Release()
	}, nil
}

// isStopping reports whether the server has begun to stop.
func (s *Server) isStopping() bool { return s.stopped.Err() != nil }

func errStopping() *kv.Error {
	return kv.Errorf(kv.CodeNotReady, "this node is stopping; continue at another one")
}

// streamRange answers with a whole range, one line of JSON for each result. The request's timeout bounds only the start.
// After the start, the client must receive the answer at the minimum rate.
func (s *Server) streamRange(ctx context.Context, x *exchange, l *listing) error {
	sc, err := x.session.Scan(budget.With(ctx, &x.hold), l.scan, l.opts, &x.work)
	if err != nil {
		return err
	}
	defer sc.Close()
	x.setRevision(sc.Revision())
	end, err := x.beginStream(2 * pieceBytes)
	if err != nil {
		return err
	}
	defer end()
	x.Header().Set("Content-Type", ndjson)
	if x.r.Method == http.MethodHead {
		x.WriteHeader(http.StatusOK)
		return nil
	}
	buf := s.buffers.get()
	defer s.buffers.put(buf)
	out := &pieces{x: x, status: http.StatusOK, kind: ndjson, buf: *buf, begun: true}
	x.paused = true
	x.WriteHeader(http.StatusOK)
	if x.flush() != nil { // the first value may have to wait for memory
		return nil // the client is gone
	}
	count, err := out.lines(sc, l.scan.KeysOnly)
	*buf = out.buf
	switch {
	case out.err != nil:
		return nil // the client is gone
	case err != nil && s.isStopping():
		out.breakOff(errStopping())
	case err != nil:
		out.breakOff(err)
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
			p.buf = wire.AppendItem(p.buf, &e.Item, p.spill)
		}
		p.buf = append(p.buf, '\n')
		count++
		p.next()
		if len(p.buf) > before { // nothing was sent
			continue
		}
		if p.err != nil {
			return count, p.err
		}
		if p.x.s.isStopping() {
			return count, errStopping()
		}
	}
	return count, sc.Err()
}

// mark adds a line that is not an item, and sends buf.
func (p *pieces) mark(m wire.Mark) {
	text, err := wire.Marshal(m)
	if err == nil { // strings and numbers always marshal
		p.buf = append(append(p.buf, text...), '\n')
		p.send()
	}
}

// breakOff ends an incomplete answer with a line that names the error. It also aborts the connection, so that no client
// takes the answer for complete.
func (p *pieces) breakOff(err error) {
	problem, _ := p.x.problemOf(err)
	p.mark(wire.Mark{Error: problem})
	_ = p.x.flush() // an error means that the client is gone
	panic(http.ErrAbortHandler)
}
