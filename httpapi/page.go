package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// maxPageBytes is the size at which a page ends before its limit. A page of one item may be bigger.
	maxPageBytes = 8 << 20
	// checkEvery is the number of results after which a long scan checks its context.
	checkEvery = 512
	// maxSkippedBytes ends a page that has passed so many keys that don't match. Each counts skipBytes and its length.
	maxSkippedBytes = 4 << 20
	skipBytes       = 64
)

// text is JSON that waits to be sent. It is kept in parts, each admitted before it is allocated, and is never copied to grow.
type text struct {
	hold  *budget.Hold
	parts [][]byte
	bytes int    // of parts
	buf   []byte // what follows the parts
	err   error  // of the first part that was not admitted; the text is incomplete then
}

func (t *text) size() int { return t.bytes + len(t.buf) }

// spill takes the buffer, makes it a part if it is long enough, and returns the buffer to continue with.
func (t *text) spill(buf []byte) []byte {
	t.buf = buf
	if len(buf) >= pieceBytes {
		t.cut()
	}
	return t.buf
}

// cut moves the content of buf to a part.
func (t *text) cut() {
	if t.err == nil {
		t.err = t.hold.Keep(int64(len(t.buf)))
	}
	if t.err == nil {
		t.parts = append(t.parts, bytes.Clone(t.buf))
	}
	t.bytes += len(t.buf)
	t.buf = t.buf[:0]
}

// element begins the next element of a JSON array that is all of t.
func (t *text) element() []byte {
	if t.size() == 0 {
		return t.buf
	}
	return append(t.buf, ',')
}

// appendArray appends a field whose value is the array with the elements in list.
func (t *text) appendArray(name string, list *text) {
	t.buf = append(append(append(t.buf, `,"`...), name...), `":[`...)
	t.cut()
	t.parts, t.bytes, t.err = append(t.parts, list.parts...), t.bytes+list.bytes, cmp.Or(t.err, list.err)
	t.buf = append(append(t.buf, list.buf...), ']')
}

// draft is a page of a listing while it is read.
type draft struct {
	l    *listing
	scan kv.Scan
	rev  kv.Revision
	// body is the response up to the last item. prefixes and binary are the elements of common_prefixes and
	// common_prefixes_base64.
	body, prefixes, binary text
	count                  int
	items, protected       bool
	// last is the last entry, with only its name. more is set if another one follows the page.
	last kv.ScanEntry
	more bool
	// lone is the only item of a page if its JSON is bigger than a page. It is not in body.
	lone *kv.Item
}

// sendPage responds with a page of l. The page is read completely before it is sent, so that an error has its own status.
func (x *exchange) sendPage(ctx context.Context, l *listing) error {
	if l.countOnly && l.scan.Match == nil && l.scan.Delimiter == "" && l.opts.Revision == 0 {
		return x.sendCount(ctx, l)
	}
	empty := text{hold: &x.call.Hold}
	p := &draft{l: l, scan: l.rest, body: empty, prefixes: empty, binary: empty, protected: x.call.HasToken()}
	p.scan.Sizes = x.accepts(wire.SizesHeader) // not a part of l, because the cursor must be the same without it
	p.scan.KeysOnly = p.scan.KeysOnly || l.countOnly || p.scan.Sizes
	sc, err := x.session.Scan(ctx, p.scan, l.opts)
	if err != nil {
		return err
	}
	defer sc.Close()
	p.rev = sc.Revision()

	began, buf := time.Now(), x.s.buffers.get()
	p.body.buf = *buf
	err = p.read(ctx, sc)
	if err == nil && p.lone != nil {
		if rest, ok := p.scan.Rest(p.last); ok {
			p.more, err = x.session.Peek(ctx, rest, l.opts)
		}
	}
	p.body.cut()
	head := len(p.body.parts)
	p.finish(x.s)
	*buf, p.body.buf = p.body.buf, nil
	x.s.buffers.put(buf)
	x.call.Trace.Read += time.Since(began)
	if err := cmp.Or(err, p.body.err); err != nil {
		return err
	}
	if p.lone != nil {
		return x.writeParts(func(buf []byte, next func([]byte) []byte) []byte {
			buf = wire.AppendItem(append(buf, bytes.Join(p.body.parts[:head], nil)...), p.lone, next)
			return append(wire.MarkItem(buf, p.protected), bytes.TrimSpace(bytes.Join(p.body.parts[head:], nil))...)
		})
	}
	sc.Close()
	x.call.Hold.Drop()
	x.Header().Set("Content-Type", "application/json")
	x.Header().Set("Content-Length", strconv.Itoa(p.body.bytes))
	x.WriteHeader(http.StatusOK)
	for i := 0; i < len(p.body.parts) && x.r.Method != http.MethodHead; i++ {
		if _, err := x.Write(p.body.parts[i]); err != nil {
			break // the client is gone
		}
	}
	return nil
}

// sendCount responds with the number of keys in a range, from the counters of the directories where they help. It is
// only for the newest revision: a listing rejects one that is compacted for etcd's clients, even if a pin keeps it.
func (x *exchange) sendCount(ctx context.Context, l *listing) error {
	list, err := x.session.List(ctx, kv.Scan{Range: l.scan.Range, KeysOnly: true}, l.opts, false)
	if err != nil {
		return err
	}
	defer list.Close()
	began := time.Now()
	n, err := list.Count(ctx)
	x.call.Trace.Read += time.Since(began)
	if err != nil {
		return err
	}
	const page = `{"revision":%d,"items":[],"count":%d,"more":false}`
	return x.writeJSON(http.StatusOK, json.RawMessage(fmt.Appendf(nil, page, list.Revision(), n)))
}

// read adds the results of sc until the page is full.
func (p *draft) read(ctx context.Context, sc request.Scanner) error {
	p.body.buf = append(strconv.AppendUint(append(p.body.buf, `{"revision":`...), uint64(p.rev), 10), `,"items":[`...)
	for seen, skipped := 0, 0; p.lone == nil && sc.Next(); seen++ {
		if seen%checkEvery == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		e := sc.Entry()
		switch {
		case e.Skipped && (p.l.countOnly || skipped < maxSkippedBytes):
			skipped += skipBytes + len(e.Item.Key)
			p.last = nameOf(e)
			continue
		case p.l.countOnly:
			p.count++
			continue
		case !e.Skipped && p.count < p.l.limit && p.fits(e):
			p.add(e)
		case e.Skipped || p.count > 0:
			p.more = true
			return nil
		default:
			p.lone = &e.Item
		}
		if err := cmp.Or(p.body.err, p.prefixes.err, p.binary.err); err != nil {
			return err
		}
		p.last = nameOf(e)
		p.count++
	}
	return sc.Err()
}

func nameOf(e *kv.ScanEntry) kv.ScanEntry {
	return kv.ScanEntry{Item: kv.Item{Key: e.Item.Key}, CommonPrefix: e.CommonPrefix}
}

// fits reports whether the page stays within maxPageBytes with e.
func (p *draft) fits(e *kv.ScanEntry) bool {
	const escaped, names = 6, 256 // the longest form of a byte, and of an item's field names and numbers
	left, it := maxPageBytes-p.body.size()-p.prefixes.size()-p.binary.size(), &e.Item
	switch {
	case escaped*(len(e.CommonPrefix)+len(it.Key)+len(it.ContentType)+len(it.Value))+names <= left:
		return true
	case e.CommonPrefix != "":
		return len(wire.AppendString(nil, e.CommonPrefix)) < left
	case len(it.Value) >= left:
		return false
	}
	rest := wire.AppendItem(nil, it, func(buf []byte) []byte {
		left -= len(buf)
		return buf[:0]
	})
	return len(rest) < left
}

func (p *draft) add(e *kv.ScanEntry) {
	if e.CommonPrefix != "" {
		list := &p.prefixes
		if !utf8.ValidString(e.CommonPrefix) {
			list = &p.binary
		}
		list.spill(wire.AppendString(list.element(), e.CommonPrefix))
		return
	}
	buf := p.body.buf
	if p.items {
		buf = append(buf, ',')
	}
	if p.scan.KeysOnly {
		p.body.spill(wire.AppendBareItem(buf, &e.Item))
	} else {
		p.body.spill(wire.MarkItem(wire.AppendItem(buf, &e.Item, p.body.spill), p.protected && !p.items))
	}
	p.items = true
}

// finish adds all that follows the items to the parts of body.
func (p *draft) finish(s *Server) {
	t := &p.body
	t.buf = append(t.buf, ']')
	if p.l.scan.Delimiter != "" && !p.l.countOnly {
		t.appendArray("common_prefixes", &p.prefixes)
		if p.binary.size() > 0 {
			t.appendArray("common_prefixes_base64", &p.binary)
		}
	}
	p.prefixes, p.binary = text{}, text{}
	t.buf = strconv.AppendInt(append(t.buf, `,"count":`...), int64(p.count), 10)
	if rest, ok := p.scan.Rest(p.last); p.more && ok {
		t.buf = append(t.buf, `,"more":true,"next":"`...)
		t.buf = append(append(t.buf, encodeCursor(p.l, s.newCursor(p.rev, rest))...), "\"}\n"...)
	} else {
		t.buf = append(t.buf, ",\"more\":false}\n"...)
	}
	t.cut()
}
