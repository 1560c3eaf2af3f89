package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Usage returns the usage of a directory and its subdirectories, depth levels down. A long list comes in several responses, each at a
// revision of its own.
func (c *Client) Usage(ctx context.Context, directory string, depth int) ([]kv.Usage, error) {
	r := read("/v1/usage")
	r.query = url.Values{"prefix": {directory}, "depth": {strconv.Itoa(depth)}, "limit": {strconv.Itoa(kv.MaxUsageLimit)}}
	var list []kv.Usage
	for {
		a, err := c.do(ctx, r)
		if err != nil {
			return nil, err
		}
		r.cluster = cmp.Or(r.cluster, a.header.Get(headerCluster))
		var f wire.Usage
		if err := wire.Unmarshal(a.body, &f); err != nil {
			return nil, r.unreadable(a, err)
		}
		more, err := f.List()
		if err != nil {
			return nil, err
		}
		list = append(list, more...)
		if f.Next == "" {
			return list, nil
		}
		r.query.Set("after", f.Next)
	}
}

// Quotas returns all quotas in the order of the directories.
func (c *Client) Quotas(ctx context.Context) ([]kv.DirectoryQuota, error) {
	var f wire.Quotas
	if err := c.call(ctx, read("/v1/quotas"), &f); err != nil {
		return nil, err
	}
	list := make([]kv.DirectoryQuota, len(f.Quotas))
	for i := range f.Quotas {
		var err error
		if list[i], err = f.Quotas[i].DirectoryQuota(); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// SetQuota replaces the quota of a directory. The zero quota removes it, or returns kv.ErrNotFound if there is none.
func (c *Client) SetQuota(ctx context.Context, q kv.DirectoryQuota) error {
	r := change(http.MethodPut, "/v1/quotas", wire.NewQuota(q))
	if q.Quota == (kv.Quota{}) {
		r.setOnce("") // a retry would not find the quota
	}
	return c.call(ctx, r, nil)
}
