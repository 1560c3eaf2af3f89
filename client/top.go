package client

import (
	"cmp"
	"context"
	"net/url"
	"strconv"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Top returns the busiest prefixes, keys and clients of the cluster. It needs the permission debug, and names only the prefixes
// and keys that the token may read. Nodes count only while somebody asks, so a first call takes a second. Later calls return the
// rates since the call before.
func (c *Client) Top(ctx context.Context, q kv.TopQuery) (kv.Top, error) {
	r := read("/v1/top")
	r.query = url.Values{"depth": {strconv.Itoa(cmp.Or(q.Depth, kv.DefaultTopDepth))}, "limit": {strconv.Itoa(cmp.Or(q.Limit, kv.DefaultTopLimit))}}
	if q.ByBytes {
		r.query.Set("by", "bytes")
	}
	return callAs(ctx, c, r, (*wire.Top).Top)
}
