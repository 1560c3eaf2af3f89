package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

const (
	rangePath = "/v1/kv"
	keyPrefix = rangePath + "/"
)

const adviceStore = "to store a value, send it as the body of PUT /v1/kv/KEY"

// key returns the key that the request names. It rejects an empty key and one that is longer than the cluster allows.
func (x *exchange) key() (string, error) {
	key := x.params.get("key")
	if x.call.Route == routeKey {
		key = x.pathName()
	}
	return key, x.s.gate.Store().Settings().CheckKey(key)
}

func (s *Server) getKey(ctx context.Context, x *exchange) error {
	key, badKey := x.key()
	opts, badOptions := x.readOptions(ctx)
	_, badMatch := listsTag(x.r.Header, "If-Match", 0)
	_, err := listsTag(x.r.Header, "If-None-Match", 0)
	if err := cmp.Or(badKey, badOptions, badMatch, err); err != nil {
		return err
	}
	item, err := x.session.Get(ctx, key, opts)
	if errors.Is(err, kv.ErrNotFound) && failsIfMatch(x.r.Header, 0) {
		return &kv.Error{Code: kv.CodePreconditionFailed, Msg: "there is no such key"}
	}
	if err != nil {
		return err
	}
	if failsIfMatch(x.r.Header, item.ModRevision) {
		return &kv.Error{Code: kv.CodePreconditionFailed, Msg: "the key is at another revision", CurrentRevision: item.ModRevision}
	}
	// Both forms have the revision as their ETag, which programs parse. So the response must stay no-store: a browser would
	// revalidate the form that it has stored, and return it for a request of the other one.
	x.setHeader(headerETag, etag(item.ModRevision))
	x.setHeader("Vary", "Accept")
	x.setHeader(headerCreateRevision, strconv.FormatUint(uint64(item.CreateRevision), 10))
	x.setHeader(headerVersion, strconv.FormatUint(item.Version, 10))
	if !item.ExpiresAt.IsZero() {
		x.setHeader(headerExpiresAt, item.ExpiresAt.UTC().Format(time.RFC3339Nano))
	}
	if item.Lease != 0 {
		x.setHeader(headerLease, item.Lease.String())
	}
	if same, _ := listsTag(x.r.Header, "If-None-Match", item.ModRevision); same { // the header was checked above
		x.WriteHeader(http.StatusNotModified)
		return nil
	}
	contentType := cmp.Or(item.ContentType, "application/octet-stream")
	if !x.params.flag("raw") && prefers(x.r.Header.Values("Accept"), "application/json", contentType) {
		return x.writeItem(&item)
	}
	x.setHeader("Accept-Ranges", "bytes")
	part, ok, err := parseRange(x.r.Header, len(item.Value), item.ModRevision)
	if err != nil {
		return err
	}
	if ok {
		x.setHeader("Content-Range", "bytes "+strconv.Itoa(part.from)+"-"+strconv.Itoa(part.to-1)+"/"+strconv.Itoa(len(item.Value)))
		return x.writeBytes(http.StatusPartialContent, contentType, item.Value[part.from:part.to])
	}
	return x.writeBytes(http.StatusOK, contentType, item.Value)
}

func (s *Server) putKey(ctx context.Context, x *exchange) error {
	ttl, badTTL := x.params.ttl()
	lease, badLease := x.params.lease("lease")
	contentType, _, err := singleHeader(x.r.Header, "Content-Type")
	if err := cmp.Or(badTTL, badLease, err, kv.CheckContentType(contentType)); err != nil {
		return err
	}
	return x.writeKey(ctx, kv.Op{Kind: kv.OpPut, TTL: ttl, Lease: lease, ContentType: contentType}, func(r kv.OpResult) error {
		status := http.StatusNoContent
		if r.Created {
			status = http.StatusCreated
			x.setHeader("Content-Length", "0")
		}
		x.WriteHeader(status)
		return nil
	})
}

func (s *Server) deleteKey(ctx context.Context, x *exchange) error {
	return x.writeKey(ctx, kv.Op{Kind: kv.OpDelete}, func(r kv.OpResult) error {
		if r.Deleted == 0 {
			return kv.NotApplied(kv.CodeNotFound, "there is no such key")
		}
		return x.writeDone(nil)
	})
}

// postKey serves POST of a key: op=incr, append or touch.
func (s *Server) postKey(ctx context.Context, x *exchange) (err error) {
	var op kv.Op
	switch v := x.params.get("op"); v {
	case "incr":
		op, err = x.params.incr()
	case "append":
		op.Kind, err = kv.OpAppend, x.params.reject("op=append does not take it", "by", "min", "max", "ttl")
	case "touch":
		op.Kind = kv.OpTouch
		op.TTL, err = x.params.ttl()
		if !x.params.has("ttl") {
			return badParam("ttl", "op=touch needs it, for example ttl=30s")
		}
		err = cmp.Or(err, x.params.reject("op=touch does not take it", "by", "min", "max"))
	case "":
		err = badParam("op", "a POST needs op=incr, append or touch; %s", adviceStore)
	default:
		err = badParam("op", "%s is unknown; use incr (by=-1 subtracts), append or touch", quote(v))
	}
	if err != nil {
		return err
	}
	return x.writeKey(ctx, op, func(r kv.OpResult) error {
		if op.Kind == kv.OpIncr {
			return x.writeBytes(http.StatusOK, "text/plain; charset=utf-8", strconv.AppendInt(nil, r.Number, 10))
		}
		return x.writeBytes(http.StatusOK, "", nil)
	})
}

// incr parses the parameters of an increment.
func (p params) incr() (kv.Op, error) {
	by, badBy := p.integer("by")
	low, badMin := p.integer("min")
	high, badMax := p.integer("max")
	ttl, badTTL := p.ttl()
	op := kv.Op{Kind: kv.OpIncr, By: 1}
	if by != nil {
		op.By = *by
	}
	if c := (kv.Counter{Min: low, Max: high, TTL: ttl}); c != (kv.Counter{}) {
		op.Counter = new(c)
	}
	return op, cmp.Or(badBy, badMin, badMax, badTTL)
}

// integer parses a signed number. It returns nil if the parameter is missing.
func (p params) integer(name string) (*int64, error) {
	v, ok := p.lookup(name)
	if !ok {
		return nil, nil
	}
	n, err := input.Int(v)
	if err != nil {
		return nil, badParam(name, "%s is not a 64-bit integer", quote(v))
	}
	return &n, nil
}

// writeKey executes op on the request's key, with its preconditions and the value in its body. respond writes the response to
// a successful operation, unless the request asks for the previous item.
func (x *exchange) writeKey(ctx context.Context, op kv.Op, respond func(kv.OpResult) error) error {
	key, err := x.key()
	conds, badCond := x.preconditions(key)
	if err := cmp.Or(err, badCond, x.rejectEncoding()); err != nil {
		return err
	}
	op.Key, op.Previous = key, x.params.flag("previous")
	if op.Kind == kv.OpPut || op.Kind == kv.OpAppend {
		op.Value, err = x.readValue(key)
	} else if err = x.noBody(); err == nil {
		err = x.call.Grow(gate.RequestBytes + int64(len(key)))
	}
	if err != nil {
		return err
	}
	t := kv.Txn{If: conds, Then: []kv.Op{op}, Once: x.once(op.Value)}
	begun, err := x.session.Begin(ctx, t)
	if err != nil {
		return err
	}
	w := keyWrite{Write: begun, op: &t.Then[0], respond: respond}
	if p := x.part; p != nil && p.inTurn {
		p.postpone(w)
		return nil
	}
	return x.finishKey(ctx, &w)
}

// keyWrite is a write that writeKey has begun.
type keyWrite struct {
	gate.Write
	op      *kv.Op
	respond func(kv.OpResult) error
}

// finishKey waits for the result of w, and responds.
func (x *exchange) finishKey(ctx context.Context, w *keyWrite) error {
	result, err := w.Result(ctx)
	switch {
	case err != nil:
		return err
	case !result.Succeeded:
		e := kv.NotApplied(kv.CodePreconditionFailed, "the key is at revision %d, which is not what the precondition asks for", result.FailedRevision)
		if result.FailedRevision == 0 {
			e.Msg = "there is no such key, and the precondition asks for one"
		}
		e.CurrentRevision = result.FailedRevision
		return e
	}
	op, r := w.op, result.Ops[0]
	if op.Kind != kv.OpDelete {
		x.setHeader(headerETag, etag(r.ModRevision))
	}
	if op.Previous {
		return x.writeItem(r.Previous)
	}
	return w.respond(r)
}

// readValue reads a body that is the value of key.
func (x *exchange) readValue(key string) ([]byte, error) {
	limits := x.s.gate.Store().Settings()
	what, limit := "value", limits.MaxValueBytes
	if limits.MaxRequestBytes < limit {
		what, limit = "request", limits.MaxRequestBytes
	}
	return x.readBody(what, limit, gate.RequestBytes+int64(len(key)))
}

// writeItem responds with the JSON form of an item, or null if it is nil.
func (x *exchange) writeItem(it *kv.Item) error {
	return x.writeParts(func(buf []byte, next func([]byte) []byte) []byte {
		return wire.MarkItem(wire.AppendItem(buf, it, next), it != nil && x.call.HasToken())
	})
}

// rejectHeaders rejects a request with headers that it would have to ignore.
func (x *exchange) rejectHeaders(names ...string) error {
	for _, name := range names {
		if len(x.r.Header.Values(name)) > 0 {
			return kv.Errorf(kv.CodeInvalidArgument, "this request does not take the header %s", name)
		}
	}
	return nil
}

// rejectEncoding rejects a body with a Content-Encoding.
func (x *exchange) rejectEncoding() error {
	if v := x.r.Header.Get("Content-Encoding"); v != "" && !strings.EqualFold(v, "identity") {
		return kv.Errorf(kv.CodeInvalidArgument, "Content-Encoding is not supported; send the body decoded, or store an encoded value and name its encoding in Content-Type")
	}
	return nil
}
