package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// topTimeout is short, because somebody watches the figures, and they name the members that are missing.
const topTimeout = time.Second

type topRequest struct {
	Depth int `json:"depth"`
}

// topResponse is a kv.Top as nodes send it.
type topResponse struct {
	Seconds  float64  `json:"seconds"`
	Total    topRow   `json:"total"`
	Prefixes []topRow `json:"prefixes"`
	Keys     []topRow `json:"keys"`
	Clients  []topRow `json:"clients"`
}

type topRow struct {
	Name   []byte  `json:"name"` // a JSON string can't hold every key
	Reads  float64 `json:"reads"`
	Writes float64 `json:"writes"`
	Bytes  float64 `json:"bytes"`
}

func newTopRow(r kv.TopRow) topRow { return topRow{[]byte(r.Name), r.Reads, r.Writes, r.Bytes} }

func (r topRow) row() kv.TopRow {
	return kv.TopRow{Name: string(r.Name), Reads: r.Reads, Writes: r.Writes, Bytes: r.Bytes}
}

func converted[From, To any](list []From, convert func(From) To) []To {
	out := make([]To, len(list))
	for i, v := range list {
		out[i] = convert(v)
	}
	return out
}

// TopWith sets the function that returns the traffic of this node's clients, with prefixes of the given depth.
func (c *Cluster) TopWith(top func(depth int) kv.Top) { c.top.Store(&top) }

func (c *Cluster) onTop(_ context.Context, in topRequest) (topResponse, error) {
	top := c.top.Load()
	if top == nil {
		return topResponse{}, kv.Errorf(kv.CodeNotFound, "this node serves no clients yet")
	}
	t := (*top)(in.Depth)
	return topResponse{t.Seconds, newTopRow(t.Total), converted(t.Prefixes, newTopRow), converted(t.Keys, newTopRow), converted(t.Clients, newTopRow)}, nil
}

// Tops asks every server of the Raft configuration for the traffic of its clients. For a server without figures, the result has a
// Top that only names it as Missing. early reports whether one of those has only begun to count.
func (c *Cluster) Tops(ctx context.Context, depth int) (tops []kv.Top, early bool) {
	ctx, cancel := context.WithTimeout(ctx, topTimeout)
	defer cancel()
	var begun atomic.Bool
	tops = forEachServer(ctx, c, func(ctx context.Context, s roster.Server) kv.Top {
		var t topResponse
		var err error
		if s.ID == c.cfg.ServerID {
			t, err = c.onTop(ctx, topRequest{depth})
		} else {
			err = c.call(ctx, c.Target(s.ID), pathTop, topRequest{depth}, &t)
		}
		if err == nil && t.Seconds == 0 {
			begun.Store(true)
		}
		if err != nil || t.Seconds == 0 {
			return kv.Top{Missing: []string{c.nameOf(s.ID)}}
		}
		return kv.Top{
			Seconds: t.Seconds, Total: t.Total.row(),
			Prefixes: converted(t.Prefixes, topRow.row), Keys: converted(t.Keys, topRow.row), Clients: converted(t.Clients, topRow.row),
		}
	})
	return tops, begun.Load()
}
