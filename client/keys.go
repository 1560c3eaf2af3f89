package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// WriteOptions are the options of a write. The zero value has no conditions. A call fails with kv.ErrInvalidArgument
// if it gets an option that it does not take.
type WriteOptions struct {
	// IfMatch, a kv.Revision, makes the write fail unless it equals the key's mod revision. That of an absent key is 0.
	IfMatch kv.Expected
	// IfExists makes the write fail if the key is absent, and IfAbsent if it exists.
	IfExists, IfAbsent bool
	// TTL is the time after which the key of a Put expires; 0 means never.
	TTL time.Duration
	// Lease makes the key of a Put end with that lease, instead of a TTL.
	Lease kv.LeaseID
	// ContentType is stored with the value of a Put.
	ContentType string
	// Previous requests the item as it was before the write.
	Previous bool
	// IdempotencyKey identifies the write, in at most kv.MaxOnceKeyBytes bytes. If the same write
	// is sent again with the same key within kv.OnceWindow, it changes nothing and returns the
	// first result. Default: a new key for each call.
	IdempotencyKey string
}

// WriteResult is the result of a successful write.
type WriteResult struct {
	// Revision is the revision that the write made.
	Revision kv.Revision
	// Created is true if the key did not exist before. After Incr and Append it is valid only if
	// WriteOptions.Previous was set.
	Created bool
	// Number is the value after an Incr.
	Number int64
	// Previous is the item before the write, if WriteOptions.Previous was set. It is nil if the
	// key was absent.
	Previous *kv.Item
	// Replayed is true if an earlier request with the same idempotency key was already applied.
	// That can be an attempt of this call whose response was lost. The result is that request's.
	Replayed bool
}

// Put stores value under key. It returns kv.ErrPreconditionFailed if a condition of o does not
// hold. It does not keep value after it returns.
func (c *Client) Put(ctx context.Context, key string, value []byte, o WriteOptions) (WriteResult, error) {
	r := keyRequest(http.MethodPut, key)
	r.body = value
	setParam(r.query, "ttl", o.TTL, time.Duration.String)
	setParam(r.query, "lease", o.Lease, kv.LeaseID.String)
	if o.ContentType != "" {
		r.header.Set("Content-Type", o.ContentType)
	}
	return c.write(ctx, r, o)
}

// Delete deletes key. It returns kv.ErrNotFound if the key is absent.
func (c *Client) Delete(ctx context.Context, key string, o WriteOptions) (WriteResult, error) {
	return c.write(ctx, keyRequest(http.MethodDelete, key), o)
}

// Incr adds by to the decimal integer in key and returns the sum in WriteResult.Number. An
// absent key counts as 0. Incr returns kv.ErrConflict if the value or the sum is not a 64-bit
// integer.
func (c *Client) Incr(ctx context.Context, key string, by int64, o WriteOptions) (WriteResult, error) {
	return c.IncrCounter(ctx, key, by, kv.Counter{}, o)
}

// IncrCounter is Incr with bounds for the sum, and a time to live for a new key. Outside the bounds it changes nothing,
// and returns kv.ErrConflict with kv.ReasonOutOfBounds.
func (c *Client) IncrCounter(
	ctx context.Context, key string, by int64, counter kv.Counter, o WriteOptions,
) (WriteResult, error) {
	r := keyRequest(http.MethodPost, key)
	r.query.Set("op", "incr")
	r.query.Set("by", strconv.FormatInt(by, 10))
	bound := func(n *int64) string { return strconv.FormatInt(*n, 10) }
	setParam(r.query, "min", counter.Min, bound)
	setParam(r.query, "max", counter.Max, bound)
	setParam(r.query, "ttl", counter.TTL, time.Duration.String)
	res, a, err := c.writeWithResponse(ctx, r, o)
	if err != nil {
		return res, err
	}
	if o.Previous {
		// The response holds the item before the increment, so compute the sum here.
		var before int64
		if res.Previous != nil {
			before, err = strconv.ParseInt(string(res.Previous.Value), 10, 64)
		}
		res.Number = before + by
	} else {
		res.Number, err = strconv.ParseInt(strings.TrimSpace(string(a.body)), 10, 64)
	}
	if err != nil {
		return res, r.unreadable(a, err)
	}
	return res, nil
}

// Append appends value to the value of key. An absent key counts as empty.
func (c *Client) Append(ctx context.Context, key string, value []byte, o WriteOptions) (WriteResult, error) {
	r := keyRequest(http.MethodPost, key)
	r.query.Set("op", "append")
	r.body = value
	return c.write(ctx, r, o)
}

// Touch sets the time after which key expires and leaves its value unchanged. It returns
// kv.ErrNotFound if the key is absent.
func (c *Client) Touch(ctx context.Context, key string, ttl time.Duration, o WriteOptions) (WriteResult, error) {
	r := keyRequest(http.MethodPost, key)
	r.query.Set("op", "touch")
	r.query.Set("ttl", ttl.String())
	return c.write(ctx, r, o)
}

// Get reads key. It also returns the revision at which it read, which is valid with
// kv.ErrNotFound too. If the key has no content type, Item.ContentType is application/octet-stream.
func (c *Client) Get(ctx context.Context, key string, o kv.ReadOptions) (kv.Item, kv.Revision, error) {
	item, a, err := c.get(ctx, key, o, "")
	return item, revisionOf(a), err
}

// get is Get with the response, which may be nil. cluster is as in request.
func (c *Client) get(ctx context.Context, key string, o kv.ReadOptions, cluster string) (kv.Item, *response, error) {
	r := keyRequest(http.MethodGet, key)
	r.setReadOptions(o)
	r.cluster = cluster
	a, err := c.do(ctx, r)
	if err != nil {
		return kv.Item{}, a, err
	}
	item, err := itemOf(key, a)
	if err != nil {
		return kv.Item{}, nil, r.unreadable(a, err)
	}
	return item, a, nil
}

// keyRequest returns a request for key. Proxies decode and clean paths, so a key that this could change goes into the
// query.
func keyRequest(method, key string) apiCall {
	r := apiCall{method: method, path: keyPrefix + key, query: url.Values{}, header: http.Header{}, batchable: true}
	if !plainKey(key) {
		r.path = rangePath
		r.query.Set("key", key)
	}
	return r
}

// plainKey reports whether key needs no escapes in a path, and has no segment that is empty or ends in a dot.
func plainKey(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		if segment == "" || strings.HasSuffix(segment, ".") || strings.ContainsFunc(segment, reserved) {
			return false
		}
	}
	return true
}

func (c *Client) write(ctx context.Context, r apiCall, o WriteOptions) (WriteResult, error) {
	res, _, err := c.writeWithResponse(ctx, r, o)
	return res, err
}

func (c *Client) writeWithResponse(ctx context.Context, r apiCall, o WriteOptions) (WriteResult, *response, error) {
	if r.method != http.MethodPut && (o.TTL != 0 || o.Lease != 0 || o.ContentType != "") {
		return WriteResult{}, nil, kv.NotApplied(kv.CodeInvalidArgument,
			"only Put takes WriteOptions.TTL, Lease and ContentType; IncrCounter and Touch have a TTL of their own")
	}
	o.setConditions(r.header)
	setFlag(r.query, "previous", o.Previous)
	r.setTxnOnce(o.IdempotencyKey)
	a, err := c.do(ctx, r)
	res := WriteResult{Revision: revisionOf(a), Replayed: replayed(a)}
	if err != nil {
		return res, a, err
	}
	res.Created = a.status == http.StatusCreated
	if o.Previous {
		if err = wire.Unmarshal(a.body, &res.Previous); err != nil {
			return res, a, r.unreadable(a, err)
		}
		res.Created = res.Previous == nil
	}
	return res, a, nil
}

func (o WriteOptions) setConditions(h http.Header) {
	if o.IfExists {
		h.Set("If-Match", "*")
	}
	if o.IfMatch != nil {
		if rev := kv.Revision(o.IfMatch.Unchanged("").Number); rev != 0 {
			h.Set("If-Match", `"`+formatRevision(rev)+`"`)
		} else {
			o.IfAbsent = true
		}
	}
	if o.IfAbsent {
		h.Set("If-None-Match", "*")
	}
}

// unreadable returns the error of a successful response whose content is invalid. If r is a
// write, it was applied, but its result is lost, so the outcome is unknown.
func (r *apiCall) unreadable(a *response, err error) *kv.Error {
	e := kv.Errorf(kv.CodeInternal, "%s responded %d with content that cannot be read: is it a Sett node of this version?", a.endpoint, a.status)
	if r.write {
		e.Code, e.Outcome = kv.CodeOutcomeUnknown, kv.OutcomeUnknown
	}
	e.Err = err
	return e
}

const keyPrefix = "/v1/kv/"

// reserved reports whether c is not one of the unreserved characters of a URL.
func reserved(c rune) bool {
	return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '_' && c != '~' && c != '.'
}

// revisionOf returns the header Sett-Revision, or 0 if there is none.
func revisionOf(a *response) kv.Revision {
	if a == nil {
		return 0
	}
	n, err := strconv.ParseUint(a.get("Sett-Revision"), 10, 64)
	if err != nil {
		return 0
	}
	return kv.Revision(n)
}

// itemOf decodes an item from a response whose body is the value and whose headers are the rest.
func itemOf(key string, a *response) (kv.Item, error) {
	modified, ok := wire.ParseETag(a.get("Etag"))
	created, badCreated := strconv.ParseUint(a.get("Sett-Create-Revision"), 10, 64)
	version, badVersion := strconv.ParseUint(a.get("Sett-Version"), 10, 64)
	if !ok || badCreated != nil || badVersion != nil {
		return kv.Item{}, errors.New("no ETag, Sett-Create-Revision or Sett-Version")
	}
	item := kv.Item{
		Key: key, Value: a.body, ContentType: a.get("Content-Type"),
		ModRevision: modified, CreateRevision: kv.Revision(created), Version: version,
	}
	if text := a.get("Sett-Expires-At"); text != "" {
		at, err := time.Parse(time.RFC3339Nano, text)
		if err != nil {
			return kv.Item{}, fmt.Errorf("read Sett-Expires-At: %w", err)
		}
		item.ExpiresAt = at.UTC()
	}
	if text := a.get("Sett-Lease"); text != "" {
		var err error
		if item.Lease, err = kv.ParseLeaseID(text); err != nil {
			return kv.Item{}, fmt.Errorf("read Sett-Lease: %w", err)
		}
	}
	return item, nil
}
