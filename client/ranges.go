package client

import (
	"bytes"
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const rangePath = "/v1/kv"

// ListOptions are the options of List.
type ListOptions struct {
	kv.ReadOptions
	// Limit is the largest number of items and common prefixes in a page, from 1 to
	// kv.MaxRangeLimit. 0 means the server's default, 1000. A page also ends at 8 MiB.
	Limit int
	// After is Page.Next of the previous page, from a call with the same range and options. Another
	// cluster rejects it with kv.ErrCompacted.
	After string
	// Reverse lists from the last key to the first.
	Reverse bool
	// KeysOnly omits the values.
	KeysOnly bool
	// Sizes lets the node omit the values. Item.Size still returns their lengths.
	Sizes bool
	// Delimiter, if not empty, groups keys as object stores do. If a key contains it after the
	// prefix of the range, the page has only the common prefix that ends with the delimiter.
	Delimiter string
	// Match, from kv.Match, lists only the keys that it selects. The work for a page is bounded, so a
	// page may then be empty and still have More.
	Match *kv.Patterns
}

// Page is a part of a listing. All pages of a listing have the same revision.
type Page struct {
	Revision kv.Revision
	Items    []kv.Item
	// CommonPrefixes are the prefixes of grouped keys.
	CommonPrefixes []string
	// More is true if there is another page. Next is then its ListOptions.After.
	More bool
	Next string
	// RequiresTokens is true if the page has values of a cluster that requires tokens. Nodes of 0.3.0 don't tell.
	RequiresTokens bool
}

// List reads a page of the keys in r.
func (c *Client) List(ctx context.Context, r kv.Range, o ListOptions) (Page, error) {
	req := rangeRead(r, o.ReadOptions)
	setParam(req.query, "limit", o.Limit, strconv.Itoa)
	setMatch(req.query, o.Match)
	setText(req.query, "after", o.After)
	setText(req.query, "delimiter", o.Delimiter)
	setFlag(req.query, "reverse", o.Reverse)
	setFlag(req.query, "keys_only", o.KeysOnly)
	req.setSizes(o.Sizes)
	a, err := c.do(ctx, req)
	if err != nil {
		return Page{}, err
	}
	var res wire.Page
	if err := req.decode(a, &res); err != nil {
		return Page{}, err
	}
	p := Page{Revision: res.Revision, Items: res.Items, CommonPrefixes: res.CommonPrefixes, More: res.More, Next: res.Next}
	p.RequiresTokens = bytes.Contains(a.body, []byte(wire.ProtectedEnd)) // a string would escape its quotes
	for _, b := range res.CommonPrefixesBase64 {
		p.CommonPrefixes = append(p.CommonPrefixes, string(b))
	}
	if p.More && p.Next == "" {
		return p, kv.Errorf(kv.CodeInternal, "the node reported another page without its position: is it a Sett node of another version?")
	}
	return p, nil
}

// Count returns the number of keys in r and the revision at which it counted them.
func (c *Client) Count(ctx context.Context, r kv.Range, o kv.ReadOptions) (uint64, kv.Revision, error) {
	return c.CountMatching(ctx, r, nil, o)
}

// CountMatching is Count for the keys that match selects.
func (c *Client) CountMatching(
	ctx context.Context, r kv.Range, match *kv.Patterns, o kv.ReadOptions,
) (uint64, kv.Revision, error) {
	req := rangeRead(r, o)
	setMatch(req.query, match)
	req.query.Set("count_only", "1")
	var res wire.Page
	err := c.call(ctx, req, &res)
	return res.Count, res.Revision, err
}

// DeleteRangeOptions are the options of DeleteRange.
type DeleteRangeOptions struct {
	// Paged deletes a range of any size in several transactions, so readers may see it partly
	// deleted. Without Paged it is one transaction, which fails with kv.ErrTooLarge if the range
	// has more keys than the cluster setting MaxRevisionKeys.
	Paged bool
	// IdempotencyKey is as in WriteOptions.
	IdempotencyKey string
	// Match, from kv.Match, deletes only the keys that it selects, and needs the permission to read the
	// range. A key that is created during the call may stay. More than 10 000 keys need Paged.
	Match *kv.Patterns
}

// DeleteRangeResult is the result of DeleteRange.
type DeleteRangeResult struct {
	Deleted  uint64
	Revision kv.Revision
	// Replayed is as in WriteResult.
	Replayed bool
	// Pages has the revisions that have deleted the keys. It is nil if that was Revision alone.
	Pages *[]kv.Revision
}

// DeleteRange deletes all keys in r. It rejects an empty prefix or bound: use kv.AllKeys, kv.FirstKey or kv.NoEnd.
func (c *Client) DeleteRange(ctx context.Context, r kv.Range, o DeleteRangeOptions) (DeleteRangeResult, error) {
	if r.HasEmptyBound() {
		return DeleteRangeResult{}, errEmptyBound()
	}
	req := change(http.MethodDelete, rangePath, nil)
	setRange(req.query, r)
	setMatch(req.query, o.Match)
	if r == kv.AllKeys {
		req.query.Set("all", "true")
	}
	if o.Paged {
		req.query.Set("atomic", "0")
	} else if r == kv.AllKeys {
		req.query.Set("atomic", "1") // without it the server deletes all keys in pages
	}
	req.setOnce(o.IdempotencyKey)
	a, err := c.do(ctx, req)
	if err != nil {
		return DeleteRangeResult{Revision: revisionOf(a), Replayed: replayed(a)}, err
	}
	var res wire.Deleted
	if err := wire.Unmarshal(a.body, &res); err != nil {
		return DeleteRangeResult{}, req.unreadable(a, err)
	}
	return DeleteRangeResult{Deleted: res.Deleted, Revision: res.Revision, Replayed: replayed(a), Pages: res.Pages}, nil
}

func errEmptyBound() error {
	return kv.NotApplied(kv.CodeInvalidArgument, "the prefix or a bound of the range to delete is empty "+
		"(is a variable unset?); if you mean that, use kv.AllKeys, or kv.FirstKey or kv.NoEnd as a bound")
}

func rangeRead(r kv.Range, o kv.ReadOptions) apiCall {
	req := readWith(rangePath, o)
	setRange(req.query, r)
	return req
}

// setRange adds the parameters of r to q. It sends a prefix if r is a prefix range, because the
// server groups keys by the delimiter after the prefix.
func setRange(q url.Values, r kv.Range) {
	r = r.Short()
	if prefix, ok := r.Prefix(); ok {
		setText(q, "prefix", prefix)
		return
	}
	setText(q, "start", r.Start)
	setText(q, "end", r.End)
}

func setMatch(q url.Values, match *kv.Patterns) {
	if match != nil {
		q["match"] = match.Texts()
	}
}

// KeyRange returns the range that contains only key.
func KeyRange(key string) kv.Range { return kv.Range{Start: key, End: key + "\x00"} }
