package client

import (
	"context"
	"net/http"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Compact deletes the history before rev. rev is then the oldest readable revision, unless a
// pin protects an older one.
func (c *Client) Compact(ctx context.Context, rev kv.Revision) (kv.Compaction, error) {
	var res wire.Compaction
	err := c.call(ctx, change(http.MethodPost, "/v1/compact", wire.Compact{Revision: rev}), &res)
	return kv.Compaction(res), err
}

// Pin protects the history from rev on from compaction for ttl, which is at most kv.MaxPinTTL.
func (c *Client) Pin(ctx context.Context, rev kv.Revision, ttl time.Duration, o OnceOptions) (kv.Pin, error) {
	r := change(http.MethodPost, "/v1/pins", wire.HoldHistory{Revision: rev, TTL: wire.TTL(ttl)})
	r.setOnce(o.IdempotencyKey)
	var res wire.Pin
	err := c.call(ctx, r, &res)
	return kv.Pin(res), err
}

// Pins returns all pins, the oldest first.
func (c *Client) Pins(ctx context.Context) ([]kv.Pin, error) {
	var res wire.Pins
	err := c.call(ctx, read("/v1/pins"), &res)
	pins := make([]kv.Pin, len(res.Pins))
	for i, p := range res.Pins {
		pins[i] = kv.Pin(p)
	}
	return pins, err
}

// Unpin removes a pin. It returns kv.ErrNotFound if there is no pin with that id.
func (c *Client) Unpin(ctx context.Context, id string, o OnceOptions) error {
	const prefix = "/v1/pins/"
	r := change(http.MethodDelete, prefix+id, nil)
	r.rawPath = prefix + escapeKey(id)
	r.setOnce(o.IdempotencyKey)
	return c.call(ctx, r, nil)
}
