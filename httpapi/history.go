package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// getHistory serves GET /v1/history. It returns a page of the changes of a key, the newest first.
func (s *Server) getHistory(ctx context.Context, x *exchange) error {
	if !x.params.has("key") {
		return badParam("key", "it is missing; name the key, as in /v1/history?key=app/mode")
	}
	opts, err := x.readOptions(ctx)
	limit, badLimit := x.params.number("limit", 1, kv.MaxRangeLimit, wire.DefaultLimit)
	if err := cmp.Or(err, badLimit); err != nil {
		return err
	}
	if x.params.has("after") {
		// The cursor names its cluster, because a revision means nothing in another one.
		number, cluster, _ := strings.Cut(x.params.get("after"), ".")
		rev, err := strconv.ParseUint(number, 10, 64)
		if err != nil || rev == 0 || cluster != s.clusterID() {
			return badParam("after", "it does not continue a history of this cluster; copy \"next\" from the last page")
		}
		opts.Revision = kv.Revision(rev)
	}
	key, sizes := x.params.get("key"), x.accepts(wire.SizesHeader)
	h, err := x.session.History(ctx, request.HistoryQuery{Key: key, Limit: limit, Sizes: sizes, ReadOptions: opts})
	if err != nil {
		return err
	}
	cursor := ""
	if h.More {
		cursor = fmt.Sprintf("%d.%s", h.Changes[len(h.Changes)-1].Revision-1, s.clusterID())
	}
	return x.writeParts(func(buf []byte, next func([]byte) []byte) []byte { return wire.AppendHistory(buf, &h, cursor, next) })
}
