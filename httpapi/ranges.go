package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const ndjson = wire.NDJSON

// listing is a parsed request for a range.
type listing struct {
	scan      kv.Scan
	limit     int
	countOnly bool
	opts      kv.ReadOptions
	// rest is the part of scan that is still to be read: all of it, or the part that the cursor names.
	rest kv.Scan
}

// rangeParams returns more and the names of the parameters that rangeOf parses.
func rangeParams(more ...string) []string {
	return append([]string{"prefix", "start", "end", "match"}, more...)
}

// rangeOf parses the range and the patterns that a request names. Without parameters it is all keys. The range is as
// narrow as the patterns allow.
func (p params) rangeOf() (kv.Range, *kv.Patterns, error) {
	r := kv.Range{Start: p.get("start"), End: p.get("end")}
	switch prefixes := p.all("prefix"); {
	case len(prefixes) == 0:
	case len(prefixes) > 1:
		return r, nil, badParam("prefix", "it is given twice; this request takes one")
	case p.has("start") || p.has("end"):
		return r, nil, badParam("prefix", "it does not go with start and end; give one or the other")
	default:
		r = kv.PrefixRange(prefixes[0])
	}
	match, err := p.patterns()
	if err := cmp.Or(r.Check(), err); err != nil {
		return r, nil, err
	}
	r = match.Narrow(r)
	if r.Empty() {
		return r, nil, badParam("match", "no key of the range can match; a pattern describes the whole key, "+
			"so begin it with the prefix")
	}
	return r, match, nil
}

// patterns parses the parameter match. It returns nil if there is none.
func (p params) patterns() (*kv.Patterns, error) {
	texts := p.all("match")
	if err := kv.CheckPatterns(texts); err != nil {
		return nil, badParam("match", "%s", kv.AsError(err).Msg)
	}
	return kv.Match(texts...), nil
}

// byKey combines two endpoints that share a path. Requests with the parameter key go to one, all others to many. Each
// endpoint accepts only its own parameters.
func (s *Server) byKey(one, many endpoint) endpoint {
	oneParams, manyParams := one.withCommonParams(), many.withCommonParams()
	return endpoint{
		params: slices.Compact(slices.Sorted(slices.Values(slices.Concat(one.params, many.params)))), leader: one.leader,
		handle: func(ctx context.Context, x *exchange) error {
			e, takes := many, manyParams
			if x.params.has("key") {
				e, takes = one, oneParams
			} else {
				x.call.Route = routeRange
			}
			for _, p := range x.params {
				if !slices.Contains(takes, p.name) {
					return errUnknownParam(p.name, takes)
				}
			}
			return e.handle(ctx, x)
		},
	}
}

func (s *Server) getRange(ctx context.Context, x *exchange) error {
	stream := prefers(x.r.Header.Values("Accept"), ndjson, "application/json")
	l, err := x.parseListing(ctx, stream)
	if err := cmp.Or(err, x.rejectHeaders("If-Match", "If-None-Match")); err != nil {
		return err
	}
	x.Header().Set("Vary", "Accept")
	if stream {
		return s.streamRange(ctx, x, l)
	}
	return x.sendPage(ctx, l)
}

// parseListing reads the query of a listing.
func (x *exchange) parseListing(ctx context.Context, stream bool) (*listing, error) {
	p := x.params
	r, match, badRange := p.rangeOf()
	opts, badOptions := x.readOptions(ctx)
	limit, badLimit := p.number("limit", 1, kv.MaxRangeLimit, wire.DefaultLimit)
	if err := cmp.Or(badRange, badOptions, badLimit); err != nil {
		return nil, err
	}
	l := &listing{scan: kv.Scan{Range: r, Match: match}, opts: opts, limit: limit}
	l.scan.Prefix, l.scan.Delimiter = p.get("prefix"), p.get("delimiter")
	l.scan.Reverse, l.scan.KeysOnly = p.flag("reverse"), p.flag("keys_only")
	l.countOnly = p.flag("count_only")
	if p.has("delimiter") && p.get("delimiter") == "" {
		return nil, badParam("delimiter", "it has at least one byte, for example delimiter=/")
	}
	if l.countOnly && p.has("limit") {
		return nil, badParam("limit", "count_only counts all of the range; leave it out")
	}
	if stream {
		const why = "it is for pages; a stream of application/x-ndjson has all of the range"
		if err := p.reject(why, "limit", "after", "count_only"); err != nil {
			return nil, err
		}
	}
	l.rest = l.scan
	if p.has("after") {
		c, err := decodeCursor(l, p.get("after"))
		if err == nil {
			err = c.checkCluster(x.s.clusterID())
		}
		if err != nil {
			return nil, err
		}
		if l.opts.Revision != 0 && l.opts.Revision != c.rev {
			return nil, badParam("revision",
				"the cursor is of revision %d; leave revision out, since a cursor brings its own", c.rev)
		}
		l.opts.Revision, l.rest = c.rev, c.rest
	}
	return l, nil
}

func (s *Server) deleteRange(ctx context.Context, x *exchange) error {
	p := x.params
	r, match, err := p.rangeOf()
	if err != nil {
		return err
	}
	all := p.flag("all")
	named := p.has("prefix") || p.has("start") || p.has("end")
	switch {
	case all && named:
		return badParam("all", "it does not go with prefix, start or end; leave all out")
	case !all && match != nil && r == (kv.Range{}):
		// Advice names one parameter only, because a shell cuts a URL without quotes at its first &.
		return badParam("match", "it could match anywhere; begin all patterns with the same text, as in match=logs/*.tmp")
	case !all && r == (kv.Range{}):
		return kv.Errorf(kv.CodeInvalidArgument, "name what to delete: key=K or prefix=P (is a shell variable unset?)")
	}
	for _, name := range []string{"prefix", "start", "end"} {
		if value, given := p.lookup(name); given && value == "" {
			return badParam(name, "it is empty (is a shell variable unset?); give it a value, or leave it out")
		}
	}
	if err := x.call.Grow(gate.RequestBytes + int64(len(r.Start)+len(r.End))); err != nil {
		return err
	}
	paged := all && !p.has("atomic") || p.has("atomic") && !p.flag("atomic")
	x.deletesRange = !paged
	if paged || match != nil {
		n, pages, err := x.session.DeletePages(gate.Deletion{Range: r, Match: match, Single: !paged}, x.once(nil))
		res := wire.Deleted{Deleted: n, Revision: x.call.Revision}
		if len(pages) > 0 && pages[0] != res.Revision {
			res.Pages = &pages
		}
		return x.writeResult(res, err)
	}
	result, err := x.session.Txn(ctx, kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: r}}, Once: x.once(nil)})
	if errors.Is(err, kv.ErrTooLarge) {
		return kv.Errorf(kv.CodeTooLarge, "the range has more keys, or keys with more bytes, than one transaction may change "+
			"(%d keys, the setting max_revision_keys); narrow it", s.gate.Store().Settings().RevisionKeys())
	}
	if err != nil {
		return err
	}
	return x.writeJSON(http.StatusOK, wire.Deleted{Deleted: result.Ops[0].Deleted, Revision: result.Revision})
}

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
	if err != nil {
		err = cmp.Or(s.gate.Stopping(), err)
	}
	out.end(appendJSONLine(nil, wire.EndExport(sc.Revision(), count)), err)
	return nil
}

// end sends the last line of a stream, or one that names err if that is not nil. It then aborts the connection too, so that no
// client takes the response for complete.
func (p *pieces) end(last []byte, err error) {
	switch {
	case p.err != nil: // the client is gone
	case err != nil:
		problem, _ := p.x.problemOf(err)
		p.buf = appendJSONLine(p.buf, wire.StreamMarker{Error: problem})
		p.flush()
		panic(http.ErrAbortHandler)
	default:
		p.buf = append(p.buf, last...)
		p.send()
	}
}

// lines sends the results of sc and returns their number.
func (p *pieces) lines(sc request.Scanner, bare bool) (count uint64, err error) {
	mark := p.x.call.HasToken() // the next item with a value
	for sc.Next() {
		e, before := sc.Entry(), len(p.buf)
		switch {
		case e.Skipped:
			if err := cmp.Or(p.x.r.Context().Err(), p.x.s.gate.Stopping()); err != nil {
				return count, err
			}
			continue
		case e.CommonPrefix != "":
			p.buf = wire.AppendCommonPrefix(p.buf, e.CommonPrefix)
		case bare:
			p.buf = wire.AppendBareItem(p.buf, &e.Item)
		default:
			p.buf = wire.MarkItem(wire.AppendStreamItem(p.buf, &e.Item, p.spill), mark)
			mark = false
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
